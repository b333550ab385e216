#include "net/socket/handshake_probe.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "net/socket/sockets.h"
#include "net/socket/tcp_limits.h"
#include "net/socket/tcp_path.h"

namespace mesh::net {

HandshakeProbe::HandshakeProbe(const Address& to)
    : socket_(::socket(to.ip.is_v4() ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
  if (!socket_) return;
  set_tcp_option(socket_.get(), TCP_DEFER_ACCEPT, 1);  // on a client, this delays the final acknowledgement
  set_on_close(socket_.get(), OnClose::Reset);
  const SocketName name = to_socket_name(to);
  (void)::connect(socket_.get(), name.get(), name.size);
}

std::optional<Duration> HandshakeProbe::round_trip() const {
  const Duration time = socket_ ? shortest_round_trip(socket_.get()) : Duration{};
  return time == Duration{} ? std::nullopt : std::optional(time);
}

}  // namespace mesh::net
