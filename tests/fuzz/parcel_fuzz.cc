// The manifest of a hot-restart parcel. The first byte is the number of descriptors that follow it. The
// second selects the contents of each: no socket, an empty socket, or a parcel of sockets. An accepted parcel
// is packed and unpacked again, and no descriptor leaks.
#include <fcntl.h>
#include <sys/socket.h>

#include <array>
#include <cstdint>
#include <vector>

#include "base/check.h"
#include "base/os/descriptor_channel.h"
#include "daemon/process/memory_file.h"
#include "daemon/process/parcel.h"

using namespace mesh;

namespace {

constexpr std::size_t kParcelDescriptorsMax = 8;

UniqueFd socket_holding(const std::vector<int>& descriptors) {
  std::array<int, 2> ends{};
  CHECK(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) == 0);
  const UniqueFd in(ends[0]);
  if (!descriptors.empty()) CHECK(send_frame(in.get(), ".", descriptors).ok());
  return UniqueFd(ends[1]);
}

auto contents_of(const daemon::Parcel& parcel) {
  std::vector<proxy::ConnectionState> states;
  for (const proxy::HandedConnection& one : parcel.connections) {
    CHECK(one.source && static_cast<bool>(one.destination) != one.state.http.has_value());
    states.push_back(one.state);
  }
  return std::tuple(parcel.sockets.size(), states, parcel.udp.has_value(),
                    parcel.udp ? parcel.udp->sockets.size() : 0,
                    parcel.udp ? parcel.udp->flows : std::vector<proxy::HandedUdpFlow>());
}

void read_parcel(ByteView manifest, std::size_t count, std::size_t inner_count) {
  const UniqueFd file = daemon::write_memory_file(manifest).value();
  const UniqueFd inner =
      inner_count == 0 ? UniqueFd() : socket_holding(std::vector<int>(inner_count - 1, file.get()));
  std::vector<int> descriptors(count + 1, inner ? inner.get() : file.get());
  descriptors.front() = file.get();
  auto parcel = daemon::unpack(socket_holding(descriptors));
  if (!parcel.ok()) return;
  std::size_t used = parcel->sockets.size() + (parcel->udp ? 1U : 0U);
  for (const proxy::HandedConnection& one : parcel->connections) used += one.destination ? 2U : 1U;
  CHECK(used == count);
  if (parcel->udp) CHECK(parcel->udp->sockets.size() == std::max<std::size_t>(inner_count, 2) - 2);
  const auto contents = contents_of(*parcel);
  const auto again = daemon::unpack(daemon::pack(std::move(*parcel)).value());
  CHECK(again.ok() && contents_of(*again) == contents, "another parcel came back");
}

int open_descriptors() {
  int count = 0;
  for (int descriptor = 0; descriptor < 48; ++descriptor) count += ::fcntl(descriptor, F_GETFD) >= 0 ? 1 : 0;
  return count;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  const int before = open_descriptors();
  read_parcel({reinterpret_cast<const char*>(data) + 2, size - 2}, data[0] % kParcelDescriptorsMax,
              data[1] % kParcelDescriptorsMax);
  CHECK(open_descriptors() == before, "a descriptor leaked");
  return 0;
}
