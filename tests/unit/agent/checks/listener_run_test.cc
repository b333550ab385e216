#include "agent/checks/listener_run.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <optional>

#include "agent/checks/check_tls.h"
#include "base/os/file.h"
#include "net/http/client.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::listener_run_test {

using model::CheckStatus;

struct Fixture {
  CheckResult run(std::string where, Duration time = net::kTestPatience) {
    const model::CheckDefinition definition{.listener = std::move(where)};
    std::optional<CheckResult> result;
    const ListenerRun check({loop, http, tls, definition, loop.now() + time},
                            [&](CheckResult found) { result = std::move(found); });
    REQUIRE(net::wait_for(loop, [&] { return result.has_value(); }));
    return result.value_or(CheckResult{});
  }

  std::unique_ptr<net::Stream> connect(const net::Endpoint& to) {
    std::unique_ptr<net::Stream> stream;
    const net::StreamConnect attempt(
        loop, to, {.deadline = loop.now() + net::kTestPatience},
        [&](Result<std::unique_ptr<net::Stream>> result) { stream = std::move(result).value(); });
    REQUIRE(net::wait_for(loop, [&] { return stream != nullptr; }));
    return stream;
  }

  // It accepts nothing, and one connection fills its queue.
  std::unique_ptr<net::StreamListener> listen(const net::Endpoint& at) {
    return net::StreamListener::listen(loop, at, {.backlog = 0, .paused = true}, [](auto) {}).value();
  }

  net::Loop loop{"test"};
  net::Http1Client http{loop};
  CheckTls tls;
};

TEST_CASE("listener check: makes no connection, and fails if the queue is full or the application is gone") {
  Fixture f;
  auto listener = f.listen(net::any_loopback_port());
  const std::string where = listener->local().to_string();
  for (int i = 0; i < 3; ++i) EXPECT_EQ(f.run(where).status, CheckStatus::Passing);
  const auto client = f.connect(listener->local());
  EXPECT_EQ(f.run(where, milliseconds(1)).output,
            "Listener " + where + ": the application's accept queue is full");
  listener.reset();
  const CheckResult gone = f.run(where);
  EXPECT_EQ(gone.status, CheckStatus::Critical);
  EXPECT_EQ(gone.output, "Listener " + where + ": no process listens");
}

TEST_CASE("listener check: a UDP port passes only while a socket is bound to it") {
  Fixture f;
  UniqueFd socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_in name{};
  name.sin_family = AF_INET;
  name.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof name;
  REQUIRE_EQ(::bind(socket.get(), reinterpret_cast<sockaddr*>(&name), size), 0);
  REQUIRE_EQ(::getsockname(socket.get(), reinterpret_cast<sockaddr*>(&name), &size), 0);
  const std::string where = fmt::format("udp://127.0.0.1:{}", ntohs(name.sin_port));
  EXPECT_EQ(f.run(where).status, CheckStatus::Passing);
  socket = {};
  EXPECT_EQ(f.run(where).output, "Listener " + where + ": no process listens");
}

TEST_CASE("listener check: another host's address is critical") {
  Fixture f;
  EXPECT_EQ(f.run("203.0.113.77:80").output,
            "Listener 203.0.113.77:80: this host does not have that address");
}

TEST_CASE("listener check: a Unix socket passes only while a process holds it") {
  Fixture f;
  const TempDir dir = TempDir::make().value();
  const std::string path = dir.file("app.sock");
  auto listener = f.listen(net::UnixPath{path});
  for (int i = 0; i < 3; ++i) EXPECT_EQ(f.run(path).status, CheckStatus::Passing);
  const auto client = f.connect(net::UnixPath{path});
  EXPECT(f.run(path, milliseconds(1)).output.ends_with("accept queue is full"));
  listener.reset();
  EXPECT_EQ(f.run(path).status, CheckStatus::Critical);
}

}  // namespace mesh::agent::listener_run_test
