#include "net/socket/tcp_limits.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <cerrno>

#include "base/os/fd.h"
#include "net/socket/sockets.h"
#include "tests/test.h"

namespace mesh::net::tcp_limits_test {

// Keep-alive: until the first probe, between probes (s); user timeout (ms).
struct Options {
  int idle = 0, interval = 0, user = 0;
  friend bool operator==(const Options&, const Options&) = default;
  friend std::ostream& operator<<(std::ostream& out, const Options& o) { return out << o.idle << ' ' << o.interval << ' ' << o.user; }
};

int option(int descriptor, int name) {
  int value = -1;
  socklen_t size = sizeof value;
  REQUIRE_EQ(getsockopt(descriptor, IPPROTO_TCP, name, &value, &size), 0);
  return value;
}

Options limited(const char* remote, const TcpLimits& limits) {
  const UniqueFd fd(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int idle = 60;  // as a Stream has it
  const int interval = 1;
  REQUIRE_EQ(setsockopt(fd.get(), IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle), 0);
  REQUIRE_EQ(setsockopt(fd.get(), IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval), 0);
  limit_tcp(fd.get(), *Endpoint::parse(remote), limits);
  return {option(fd.get(), TCP_KEEPIDLE), option(fd.get(), TCP_KEEPINTVL), option(fd.get(), TCP_USER_TIMEOUT)};
}

TEST_CASE("a connection between hosts outlives a loss of the network for minutes, or for as long as it is told") {
  EXPECT_EQ(limited("10.0.0.2:8303", {}), (Options{60, 60, 0}));
  EXPECT_EQ(limited("10.0.0.2:8303", {.keepalive = seconds(10)}), (Options{10, 10, 0}));
  EXPECT_EQ(limited("10.0.0.2:8303", {.user_timeout = seconds(30)}), (Options{60, 30, 30'000}));
  EXPECT_EQ(limited("127.0.0.1:80", {.user_timeout = seconds(30)}), (Options{60, 1, 0}));
}

}  // namespace mesh::net::tcp_limits_test
