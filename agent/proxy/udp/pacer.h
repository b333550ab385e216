// Keeps a backlog of datagrams from overflowing the application's receive buffer. A tunnel turns an even
// stream into bursts, such as after its handshake, and the kernel would drop the excess unnoticed.
// Worker loop only.
#pragma once

#include <algorithm>
#include <optional>

#include "base/time.h"
#include "net/host/socket_owner.h"

namespace mesh::proxy {

inline constexpr Duration kUdpBacklogTimeMax = seconds(3);

// The socket of this host that receives what `from` sends to `to`. None if there is none, or it is in
// another network namespace or on another machine.
[[nodiscard]] std::optional<net::SocketFacts> udp_receiver(const net::Address& from, const net::Address& to);

class UdpPacer {
 public:
  // Whether a datagram of this size may be sent without a new measurement.
  [[nodiscard]] bool take(std::size_t bytes);
  // Like take(), with a measurement. REQUIRES that the datagrams taken so far were sent.
  [[nodiscard]] bool measure_and_take(std::size_t bytes, const std::optional<net::SocketFacts>& receiver,
                                      MonoTime now);
  // After measure_and_take() failed: whether to drop the datagram rather than wait. A late request is
  // worthless, but a late log message is not, so an application that never replies only has to make progress.
  [[nodiscard]] bool is_overloaded(bool replies) const {
    return short_at_ - (replies ? short_since_ : std::max(short_since_, progress_at_)) >= kUdpBacklogTimeMax;
  }

 private:
  std::size_t credit_ = 0;  // bytes of the receive buffer
  MonoTime measured_at_{};
  MonoTime progress_at_{};
  MonoTime short_since_{};
  MonoTime short_at_{};
};

}  // namespace mesh::proxy
