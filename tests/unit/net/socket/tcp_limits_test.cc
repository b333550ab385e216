#include "net/socket/tcp_limits.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <cerrno>

#include "base/os/fd.h"
#include "base/silence.h"
#include "net/socket/silence_watch.h"
#include "net/socket/sockets.h"
#include "tests/test.h"

namespace mesh::net::tcp_limits_test {

// Keep-alive: until the first probe, between probes (s); user timeout (ms).
struct Options {
  int idle = 0, interval = 0, user = 0;
  friend bool operator==(const Options&, const Options&) = default;
  friend std::ostream& operator<<(std::ostream& out, const Options& o) { return out << o.idle << ' ' << o.interval << ' ' << o.user; }
};

Options options_of(const UniqueFd& fd) {
  return {tcp_option(fd.get(), TCP_KEEPIDLE), tcp_option(fd.get(), TCP_KEEPINTVL), tcp_option(fd.get(), TCP_USER_TIMEOUT)};
}

UniqueFd socket_to(const char* remote, const TcpLimits& limits = {}, int buffer_bytes = 0) {
  UniqueFd fd(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  set_stream_options(fd.get(), *Endpoint::parse(remote), buffer_bytes);
  limit_tcp(fd.get(), *Endpoint::parse(remote), limits);
  return fd;
}

constexpr const char* kRemote = "10.0.0.2:8303";

TEST_CASE("another host is probed for silence_timeout, unless the service has its own timeouts") {
  EXPECT_EQ(options_of(socket_to(kRemote)), (Options{15, 3, 0}));
  EXPECT_EQ(options_of(socket_to(kRemote, {.keepalive = seconds(10)})), (Options{10, 10, 0}));
  EXPECT_EQ(options_of(socket_to(kRemote, {.user_timeout = seconds(5)})), (Options{15, 5, 5'000}));
  const Options loopback = options_of(socket_to("127.0.0.1:80", {.user_timeout = seconds(30)}));
  EXPECT((loopback.idle == 60 && loopback.user == 0));
  for (const Duration timeout : {kSilenceTimeoutMin, Duration(seconds(11)), kSilenceTimeoutMax, kSilenceTimeout}) {
    set_silence_timeout(timeout);
    const UniqueFd fd = socket_to(kRemote);
    const Options options = options_of(fd);
    const Duration probing = seconds(options.interval * tcp_option(fd.get(), TCP_KEEPCNT));
    EXPECT((options.idle <= 15 && probing >= timeout && probing < timeout + seconds(options.interval)));
  }
}

TEST_CASE("a service's timeouts are recognized on a socket, and can be cleared") {
  const Endpoint remote = *Endpoint::parse(kRemote);
  const UniqueFd own = socket_to(kRemote, {.user_timeout = minutes(5), .keepalive = seconds(60)});
  EXPECT(seems_limited(own.get(), remote));
  EXPECT(seems_limited(socket_to(kRemote, {.keepalive = seconds(15)}).get(), remote));
  clear_tcp_limits(own.get(), remote);
  EXPECT_EQ(options_of(own), (Options{15, 3, 0}));
  const UniqueFd older = socket_to(kRemote, {.keepalive = seconds(60)});  // the default of 0.3.0
  EXPECT_FALSE(seems_limited(older.get(), remote));
  for (const Duration timeout : {kSilenceTimeoutMin, Duration(minutes(5)), kSilenceTimeoutMax, kSilenceTimeout}) {
    set_silence_timeout(timeout);
    EXPECT_FALSE(seems_limited(socket_to(kRemote).get(), remote));
  }
}

TEST_CASE("unsent data is bounded everywhere, and the receive buffer only on loopback") {
  constexpr int kBytes = 100'000;
  for (const char* remote : {kRemote, "127.0.0.1:80"}) {
    const UniqueFd fd = socket_to(remote, {}, kBytes);
    int buffer = 0;
    socklen_t size = sizeof buffer;
    REQUIRE_EQ(getsockopt(fd.get(), SOL_SOCKET, SO_RCVBUF, &buffer, &size), 0);
    EXPECT_EQ(buffer == 2 * kBytes, remote != kRemote);
    EXPECT_EQ(tcp_option(fd.get(), TCP_NOTSENT_LOWAT), kBytes / 2);
  }
}

TEST_CASE("a host with undelivered output is lost only if it is quiet and ignores packets") {
  constexpr Duration kLimit = seconds(45);
  SilenceJudge judge;
  const auto lost = [&](int quiet, std::uint32_t probes, std::uint32_t retransmits) {
    return judge.is_lost({seconds(quiet), probes, retransmits}, kLimit);
  };
  SUBCASE("retransmissions") {
    EXPECT_FALSE(lost(4, 0, 4));
    for (int quiet = 9; quiet < 45; quiet += 5) EXPECT_FALSE(lost(quiet, 0, 7));
    EXPECT(lost(49, 0, 7));
  }
  SUBCASE("a paused reader, whose window probes are rare and may be lost") {
    for (int quiet = 0; quiet < 240; quiet += 5) EXPECT_FALSE(lost(quiet, quiet < 120 ? 0 : 1, 0));
    EXPECT_FALSE(lost(240, 2, 0));  // the response may be on its way
    EXPECT(lost(245, 2, 0));
  }
  SUBCASE("a host that responds to retransmissions without accepting them") {
    EXPECT_FALSE(lost(1, 0, 9));
    for (int quiet = 6; quiet < 120; quiet += 5) EXPECT_FALSE(lost(quiet, 0, 9));
  }
}

}  // namespace mesh::net::tcp_limits_test
