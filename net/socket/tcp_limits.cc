#include "net/socket/tcp_limits.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <atomic>
#include <cerrno>

#include "base/silence.h"
#include "net/socket/sockets.h"

namespace mesh::net {

namespace {

constexpr Duration kKeepAliveIdleMax = seconds(15);  // some firewalls forget a connection after 30 s
constexpr std::int64_t kKeepAliveProbesMax = 10;
constexpr int kKernelProbes = 9;          // tcp_keepalive_probes
constexpr int kLoopbackIdleSeconds = 60;  // probes there only find a peer that has closed its socket
constexpr int kOlderIdleSeconds = 60;     // the default up to release 0.3.0

std::atomic<Duration> process_silence_timeout{kSilenceTimeout};

std::int64_t to_seconds(Duration time) { return std::max<std::int64_t>(duration_cast<seconds>(time).count(), 1); }

bool is_other_host(const Endpoint& remote) { return !remote.is_unix() && !remote.address().ip.is_loopback(); }

void set_keepalive(int descriptor, Duration idle, Duration interval, std::int64_t probes) {
  set_tcp_option(descriptor, TCP_KEEPIDLE, to_seconds(idle));
  set_tcp_option(descriptor, TCP_KEEPINTVL, to_seconds(interval));
  set_tcp_option(descriptor, TCP_KEEPCNT, probes);
}

void set_default_keepalive(int descriptor) {
  const Duration timeout = silence_timeout();
  const seconds interval = std::chrono::ceil<seconds>(timeout / kKeepAliveProbesMax);
  set_keepalive(descriptor, keepalive_idle_time(), interval, (timeout + interval - Duration(1)) / interval);
}

}  // namespace

void set_silence_timeout(Duration timeout) { process_silence_timeout.store(timeout, std::memory_order_relaxed); }
Duration silence_timeout() { return process_silence_timeout.load(std::memory_order_relaxed); }
Duration keepalive_idle_time() { return std::min<Duration>(kKeepAliveIdleMax, seconds(to_seconds(silence_timeout() / 2))); }

int tcp_option(int descriptor, int option) {
  int value = 0;
  socklen_t size = sizeof value;
  return getsockopt(descriptor, IPPROTO_TCP, option, &value, &size) == 0 ? value : 0;
}

void set_tcp_option(int descriptor, int option, std::int64_t value) {
  const int number = static_cast<int>(std::clamp<std::int64_t>(value, 0, INT32_MAX));
  (void)setsockopt(descriptor, IPPROTO_TCP, option, &number, sizeof number);
}

void set_stream_options(int descriptor, const Endpoint& address, int buffer_bytes) {
  const int on = 1;
  set_tcp_option(descriptor, TCP_NODELAY, on);
  (void)setsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  if (is_other_host(address)) set_default_keepalive(descriptor);
  else set_tcp_option(descriptor, TCP_KEEPIDLE, kLoopbackIdleSeconds);
  if (buffer_bytes == 0) return;
  // Neither limit restricts the bytes in flight between hosts, so a long path stays full.
  limit_unsent(descriptor, buffer_bytes / 2);
  if (!is_other_host(address)) (void)setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof buffer_bytes);
}

void renew_stream_options(int descriptor, const Endpoint& remote, int buffer_bytes) {
  if (remote.is_unix()) return;
  if (buffer_bytes != 0) limit_unsent(descriptor, buffer_bytes / 2);  // a smaller SO_RCVBUF would drop what its window allowed
}

// limit_tcp() probes at equal intervals, and many times. Releases up to 0.3.0 did so by default.
bool seems_limited(int descriptor, const Endpoint& remote) {
  if (!is_other_host(remote)) return false;
  if (tcp_option(descriptor, TCP_USER_TIMEOUT) != 0) return true;
  const int idle = tcp_option(descriptor, TCP_KEEPIDLE);
  return idle != kOlderIdleSeconds && idle == tcp_option(descriptor, TCP_KEEPINTVL) && tcp_option(descriptor, TCP_KEEPCNT) >= kKernelProbes;
}

void limit_tcp(int descriptor, const Endpoint& remote, const TcpLimits& limits) {
  const bool probed = limits.keepalive > Duration{}, timed = limits.user_timeout > Duration{};
  if ((!probed && !timed) || !is_other_host(remote)) return;
  const Duration idle = probed ? limits.keepalive : keepalive_idle_time();
  set_keepalive(descriptor, idle, timed ? std::min(idle, limits.user_timeout) : idle, kKeepAliveProbesMax);
  if (timed) set_tcp_option(descriptor, TCP_USER_TIMEOUT, to_millis(limits.user_timeout));
}

void clear_tcp_limits(int descriptor, const Endpoint& remote) {
  if (!is_other_host(remote)) return;
  set_default_keepalive(descriptor);
  set_tcp_option(descriptor, TCP_USER_TIMEOUT, 0);
}

void limit_unsent(int descriptor, int bytes) { set_tcp_option(descriptor, TCP_NOTSENT_LOWAT, bytes); }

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
