#include "agent/proxy/udp/pacer.h"

#include <algorithm>

#include "agent/proxy/transport/shown_addresses.h"

namespace mesh::proxy {
namespace {

// For a buffer that cannot be measured: about 70,000 small datagrams a second, in bursts that fit the
// default size.
constexpr std::size_t kUnmeasuredBytesPerMicrosecond = 100;
constexpr std::size_t kUnmeasuredBurstBytes = std::size_t{192} << 10;
constexpr Duration kUdpRecoveryTime = milliseconds(200);  // without a shortage

// An upper bound of what the kernel charges the receiver.
std::size_t receive_buffer_cost(std::size_t bytes) { return (2 * bytes) + 1280; }

}  // namespace

std::optional<net::SocketFacts> udp_receiver(const net::Address& from, const net::Address& to) {
  if (!is_host_address(to.ip)) return std::nullopt;  // the lookup would match a wildcard socket
  thread_local Result<net::SocketOwner> kernel = net::SocketOwner::open();
  if (!kernel.ok()) kernel = net::SocketOwner::open();
  if (!kernel.ok()) return std::nullopt;
  const auto found = kernel->sender_of({.client = to, .dialled = from});
  return found.ok() ? std::optional(*found) : std::nullopt;
}

bool UdpPacer::take(std::size_t bytes) {
  if (credit_ < receive_buffer_cost(bytes)) return false;
  credit_ -= receive_buffer_cost(bytes);
  return true;
}

bool UdpPacer::measure_and_take(std::size_t bytes, const std::optional<net::SocketFacts>& receiver,
                                MonoTime now) {
  const Duration elapsed = std::min<Duration>(now - std::exchange(measured_at_, now), seconds(1));
  if (receiver && receiver->receive_buffer != 0) {
    // Other senders get half of the free space. An empty queue accepts a datagram of any size.
    credit_ = (receiver->receive_buffer - std::min(receiver->receive_buffer, receiver->receive_queue)) / 2;
    if (receiver->receive_queue == 0) credit_ = std::max(credit_, receive_buffer_cost(bytes));
  } else {
    const auto time = static_cast<std::size_t>(elapsed / microseconds(1));
    credit_ = std::min(credit_ + (time * kUnmeasuredBytesPerMicrosecond), kUnmeasuredBurstBytes);
  }
  if (take(bytes)) {
    progress_at_ = now;
    return true;
  }
  if (now - std::exchange(short_at_, now) > kUdpRecoveryTime) short_since_ = now;
  return false;
}

}  // namespace mesh::proxy
