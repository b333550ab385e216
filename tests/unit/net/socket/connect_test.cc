#include <fstream>
#include <sstream>

#include "base/os/file.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net::connect_test {

// The local address of a socket in SYN_SENT to this port, as the kernel prints it. Empty: none.
std::string connecting_from(std::uint16_t port) {
  std::ifstream table("/proc/self/net/tcp");
  for (std::string line; std::getline(table, line);) {
    std::string number, local, remote, state;
    std::istringstream(line) >> number >> local >> remote >> state;
    if (state == "02" && remote.ends_with(fmt::format(":{:04X}", port))) return local;
  }
  return {};
}

TEST_CASE("an unanswered connect starts again, instead of waiting for the kernel's backoff") {
  Loop loop("test");
  const auto full = StreamListener::listen(loop, any_loopback_port(), {.backlog = 0, .paused = true},
                                           [](std::unique_ptr<Stream>) {})
                        .value();
  std::unique_ptr<Stream> queued;
  const StreamConnect filler(
      loop, full->local(), {.deadline = loop.now() + kTestPatience},
      [&](Result<std::unique_ptr<Stream>> result) { queued = std::move(result).value(); });
  REQUIRE(wait_for(loop, [&] { return queued != nullptr; }));
  std::optional<bool> connected;
  const StreamConnect connect(loop, full->local(), {.deadline = loop.now() + minutes(5)},
                              [&](Result<std::unique_ptr<Stream>> result) { connected = result.ok(); });
  const std::uint16_t port = full->local().address().port;
  const std::string first = connecting_from(port);
  REQUIRE(!first.empty());
  for (int second = 0; second < 20 && connecting_from(port) == first; ++second)
    (void)loop.run_until([] { return false; }, seconds(1));
  EXPECT_NE(connecting_from(port), first);
  full->resume();
  REQUIRE(wait_for(loop, [&] { return connected.has_value(); }));
  EXPECT((connected == true));
}

TEST_CASE("a connect to a Unix socket waits for room in its accept queue, until the deadline") {
  Loop loop("test");
  const TempDir dir = TempDir::make().value();
  const Endpoint at = UnixPath{dir.file("app.sock")};
  const auto full =
      StreamListener::listen(loop, at, {.backlog = 0, .paused = true}, [](std::unique_ptr<Stream>) {
      }).value();
  std::vector<Result<std::unique_ptr<Stream>>> results;
  const auto keep = [&](Result<std::unique_ptr<Stream>> result) { results.push_back(std::move(result)); };
  const StreamConnect filler(loop, at, {.deadline = loop.now() + kTestPatience}, keep);
  const StreamConnect patient(loop, at, {.deadline = loop.now() + kTestPatience}, keep);
  const StreamConnect hasty(loop, at, {.deadline = loop.now() + milliseconds(20)}, keep);
  REQUIRE(wait_for(loop, [&] { return results.size() >= 2; }));
  full->resume();
  REQUIRE(wait_for(loop, [&] { return results.size() == 3; }));
  EXPECT_EQ(std::ranges::count_if(results, [](const auto& result) { return result.ok(); }), 2);
  for (const auto& result : results) EXPECT((result.ok() || result.error().code == Code::Timeout));
}

}  // namespace mesh::net::connect_test
