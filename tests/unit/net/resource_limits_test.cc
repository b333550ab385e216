// Loops, listeners, lookups and threads in a process that has run out of descriptors or tasks.
#include <fcntl.h>
#include <sys/resource.h>

#include "base/os/resources.h"
#include "base/os/thread.h"
#include "net/socket/resolver.h"
#include "tests/unit/net/tls/tls_fixture.h"
#include "tests/unit/task_shortage.h"

namespace mesh::net::resource_limits_test {

// While it lives, exactly `free` more descriptors can be opened.
class DescriptorShortage {
 public:
  explicit DescriptorShortage(std::size_t free) {
    REQUIRE_EQ(getrlimit(RLIMIT_NOFILE, &before_), 0);
    const rlimit low{own_descriptor_usage().open + 32, before_.rlim_max};
    REQUIRE_EQ(setrlimit(RLIMIT_NOFILE, &low), 0);
    while (UniqueFd fd{::open("/", O_PATH | O_CLOEXEC)}) held_.push_back(std::move(fd));
    held_.resize(held_.size() - free);
  }
  ~DescriptorShortage() { setrlimit(RLIMIT_NOFILE, &before_); }
  DescriptorShortage(const DescriptorShortage&) = delete;
  DescriptorShortage& operator=(const DescriptorShortage&) = delete;

 private:
  rlimit before_{};
  std::vector<UniqueFd> held_;
};

TEST_CASE("a loop or lookup that lacks descriptors fails, and leaks none") {
  const Loop first("first");  // libuv creates its global pipe only once
  for (const std::size_t free : {0U, 1U, 2U, 3U}) {
    const DescriptorShortage shortage(free);
    const std::size_t open = own_descriptor_usage().open;
    const auto loop = Loop::create("second");
    REQUIRE_FALSE(loop.ok());
    EXPECT_EQ(loop.error().code, Code::Overloaded);
    EXPECT(is_resource_shortage(loop.error()));
    const auto addresses = system_lookup("localhost");
    REQUIRE_FALSE(addresses.ok());
    EXPECT(is_resource_shortage(addresses.error()));
    EXPECT_EQ(own_descriptor_usage().open, open);
  }
  EXPECT(Loop::create("third").ok());
}

TEST_CASE("a unix socket path that is too long is an error") {
  Loop loop("test");
  const auto listener = StreamListener::listen(loop, UnixPath{"/" + std::string(200, 'a')}, {}, [](auto) {});
  REQUIRE_FALSE(listener.ok());
  EXPECT_EQ(listener.error().code, Code::Invalid);
}

TEST_CASE("a thread that cannot start is an error") {
  const TaskShortage shortage;
  const auto thread = Thread::start("test", [] {});
  REQUIRE_FALSE(thread.ok());
  EXPECT(is_resource_shortage(thread.error()));
}

TEST_CASE("a handshake pool without threads rejects handshakes until it can start one") {
  Loop loop("test");
  const Authority authority;
  const TlsClientOptions client = client_options(authority.identity(kClientUri), authority.trust);
  const TlsServerOptions server =
      server_options(authority.identity(kServerUri, {kServerName}), authority.trust);
  HandshakePool server_pool;
  std::optional<TaskShortage> shortage(std::in_place);
  HandshakePool client_pool;
  std::vector<std::unique_ptr<TlsHandshake>> handshakes;
  const auto listener =
      StreamListener::listen(loop, any_loopback_port(), {}, [&](std::unique_ptr<Stream> stream) {
        handshakes.push_back(
            std::make_unique<TlsHandshake>(server_pool, std::move(stream), server, [](auto) {}));
      }).value();
  const auto shake_hands = [&] {
    std::optional<Status> result;
    const auto on_done = [&](auto secured) { result = secured.ok() ? Status() : Status(secured.error()); };
    const StreamConnect connect(
        loop, listener->local(), {.deadline = loop.now() + kTestPatience}, [&](auto stream) {
          handshakes.push_back(
              std::make_unique<TlsHandshake>(client_pool, std::move(stream).value(), client, on_done));
        });
    REQUIRE(wait_for(loop, [&] { return result.has_value(); }));
    return *result;
  };
  const Status rejected = shake_hands();
  REQUIRE_FALSE(rejected.ok());
  EXPECT_EQ(rejected.error().code, Code::Overloaded);
  shortage.reset();
  EXPECT(shake_hands().ok());
}

}  // namespace mesh::net::resource_limits_test
