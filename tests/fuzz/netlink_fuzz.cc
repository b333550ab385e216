// A netlink datagram, read as a list of TCP sockets and as the elements of an nftables set.
#include <cstdint>
#include <string_view>
#include <vector>

#include "agent/capture/direct_connections.h"
#include "base/check.h"
#include "daemon/steer/nft/nft_exposure.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view datagram(reinterpret_cast<const char*>(data), size);
  if (const auto socket = agent::parse_diag_message(datagram)) {
    CHECK(socket->closed_ago >= Duration() && socket->closed_ago <= minutes(1));
    for (const agent::DirectClient& client : agent::group_by_client({&*socket, 1}, agent::OwnAddresses({}))) {
      CHECK(client.open + client.half_closed + client.closed == 1 && !client.client.is_loopback());
      CHECK(client.last_closed_ago.has_value() == (client.closed != 0));
    }
  }
  constexpr std::size_t kElementBytesMin = 40;  // a key and a counter, with their attribute headers
  std::vector<steer::Outsider> found;
  const bool is_udp = size % 8 == 0;
  const auto is_complete = steer::read_outsider_dump(datagram, is_udp, found);
  CHECK(is_complete.ok() || !is_complete.error().message.empty());
  CHECK(found.size() <= size / kElementBytesMin);
  for (const steer::Outsider& one : found) CHECK(one.udp == is_udp);
  return 0;
}
