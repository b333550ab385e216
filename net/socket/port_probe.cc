#include "net/socket/port_probe.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <cerrno>

#include "net/socket/sockets.h"

namespace mesh::net {

PortProbe::PortProbe(const Address& to)
    : socket_(::socket(to.ip.is_v4() ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
  const int on = 1;
  const SocketName name = to_socket_name(to);
  const int level = to.ip.is_v4() ? IPPROTO_IP : IPPROTO_IPV6;
  if (!socket_ ||
      setsockopt(socket_.get(), level, to.ip.is_v4() ? IP_RECVERR : IPV6_RECVERR, &on, sizeof on) != 0 ||
      (::connect(socket_.get(), name.get(), name.size) != 0 && errno != EINPROGRESS))
    socket_ = UniqueFd();
}

bool PortProbe::was_reset() const {
  int failure = 0;
  socklen_t size = sizeof failure;
  if (!socket_ || getsockopt(socket_.get(), SOL_SOCKET, SO_ERROR, &failure, &size) != 0) return false;
  msghdr icmp_error{};
  return failure == ECONNREFUSED && recvmsg(socket_.get(), &icmp_error, MSG_ERRQUEUE | MSG_DONTWAIT) < 0;
}

}  // namespace mesh::net
