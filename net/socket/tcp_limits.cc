#include "net/socket/tcp_limits.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <cerrno>

#include "net/socket/sockets.h"

namespace mesh::net {

namespace {

constexpr Duration kKeepAlive = seconds(60);  // until the first probe, as every Stream has it

void set_option(int descriptor, int option, std::int64_t value) {
  const int number = static_cast<int>(std::clamp<std::int64_t>(value, 1, INT32_MAX));
  (void)setsockopt(descriptor, IPPROTO_TCP, option, &number, sizeof number);
}

std::int64_t to_seconds(Duration time) { return duration_cast<seconds>(time).count(); }

}  // namespace

void limit_tcp(int descriptor, const Endpoint& remote, const TcpLimits& limits) {
  if (remote.is_unix() || remote.address().ip.is_loopback()) return;
  const Duration keepalive = limits.keepalive > Duration{} ? limits.keepalive : kKeepAlive;
  const bool timed = limits.user_timeout > Duration{};
  if (keepalive != kKeepAlive) set_option(descriptor, TCP_KEEPIDLE, to_seconds(keepalive));
  set_option(descriptor, TCP_KEEPINTVL, to_seconds(timed ? std::min(keepalive, limits.user_timeout) : keepalive));
  if (timed) set_option(descriptor, TCP_USER_TIMEOUT, to_millis(limits.user_timeout));
}

void clear_tcp_limits(int descriptor) {
  set_option(descriptor, TCP_KEEPIDLE, to_seconds(kKeepAlive));
  const int none = 0;
  (void)setsockopt(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, &none, sizeof none);
}

void limit_unsent(int descriptor, int bytes) { set_option(descriptor, TCP_NOTSENT_LOWAT, bytes); }

std::uint64_t send_rate(int descriptor) {
  tcp_info info{};
  socklen_t size = sizeof info;
  if (getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || info.tcpi_rtt == 0) return 0;
  return std::uint64_t{info.tcpi_snd_cwnd} * info.tcpi_snd_mss * 1'000'000 / info.tcpi_rtt;
}

void set_on_close(int descriptor, OnClose what) {
  const linger option{.l_onoff = what == OnClose::Reset ? 1 : 0, .l_linger = 0};
  (void)setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &option, sizeof option);
}

bool is_broken(int descriptor) {
  pollfd asked{.fd = descriptor, .events = 0, .revents = 0};
  return poll(&asked, 1, 0) == 1 && (asked.revents & POLLERR) != 0;
}

bool is_delivered(int descriptor) {
  int waiting = 0;
  return ioctl(descriptor, TIOCOUTQ, &waiting) == 0 && waiting == 0;
}

}  // namespace mesh::net
