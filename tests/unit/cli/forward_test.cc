// The workstation's end of a forward, with the test as the forwarding host.
#include "cli/forward/forward_relay.h"
#include "cli/forward/own_user.h"
#include "net/socket/tcp_limits.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::cli::forward_test {

using End = ForwardRelay::End;
using net::wait_for;

// The test holds the application's end in `local.a`, and the forwarding host's in `remote.b`.
struct Relayed {
  explicit Relayed(Bytes early = "CONNECTED\n", Duration timeout = hours(1)) {
    relay.emplace(
        std::move(local.b), [this] { ++dials; },
        [this](End how, const std::string& why) {
          end = how;
          reason = why;
        });
    relay->start({std::move(remote.a), std::move(early)}, timeout);
    local.a->resume_reading();
    remote.b->resume_reading();
  }
  void expect_reset(End expected) {
    REQUIRE(wait_for(loop, [this] { return local.at_a.failure && remote.at_b.failure; }));
    EXPECT(end == expected);
    EXPECT_FALSE(local.at_a.ended);
  }

  net::Loop loop{"test"};
  net::StreamPair local{loop};
  net::StreamPair remote{loop};
  std::optional<End> end;
  std::string reason;
  int dials = 0;
  std::optional<ForwardRelay> relay;
};

TEST_CASE("forward: no byte passes before the status line, which may come in pieces") {
  Relayed test("CONN");
  test.local.a->write("query");
  net::settle(test.loop);
  EXPECT_EQ(test.remote.at_b.received, "");
  EXPECT(test.relay->has_unsent());
  test.remote.b->write("ECTED\ngreeting\n");
  REQUIRE(wait_for(test.loop, [&] { return test.remote.at_b.received == "query"; }));
  REQUIRE(wait_for(test.loop, [&] { return test.local.at_a.received == "greeting\n"; }));
}

TEST_CASE("forward: any other status resets the client, and is made printable") {
  Relayed test("NO_INSTANCES none is \x1b[2Jhealthy\nrest");
  test.expect_reset(End::Rejected);
  EXPECT_EQ(test.reason, "NO_INSTANCES none is ?[2Jhealthy");
  EXPECT_EQ(test.local.at_a.received, "");
}

TEST_CASE("forward: a restarting host is dialed again, and the client's data waits") {
  Relayed test("DRAINING the agent is restarting\n");
  test.local.a->write("query");
  REQUIRE(wait_for(test.loop, [&] { return test.dials == 1; }));
  net::StreamPair next(test.loop);
  next.b->resume_reading();
  test.relay->start({std::move(next.a), "CONNECTED\n"}, hours(1));
  REQUIRE(wait_for(test.loop, [&] { return next.at_b.received == "query"; }));
}

TEST_CASE("forward: a rejection remembers that the client's data was lost") {
  Relayed test("");
  EXPECT_FALSE(test.relay->has_unsent());
  test.local.a->write("upload");
  REQUIRE(wait_for(test.loop, [&] { return test.relay->has_unsent(); }));
  test.relay->reject("denied");
  EXPECT(test.relay->is_over());
  EXPECT(test.relay->has_unsent());
}

TEST_CASE("forward: the status line has limits in size and time") {
  Relayed(Bytes(5000, 'x')).expect_reset(End::Rejected);
  Relayed("CONN", milliseconds(1)).expect_reset(End::Rejected);
}

TEST_CASE("forward: each direction ends separately") {
  Relayed test;
  test.local.a->write("request");
  test.local.a->shutdown_write();
  REQUIRE(wait_for(test.loop, [&] { return test.remote.at_b.ended; }));
  EXPECT_EQ(test.remote.at_b.received, "request");
  EXPECT_FALSE(test.relay->is_over());
  test.remote.b->write("response");
  test.remote.b->shutdown_write();
  REQUIRE(wait_for(test.loop, [&] { return test.end.has_value(); }));
  test.relay.reset();
  REQUIRE(wait_for(test.loop, [&] { return test.local.at_a.ended; }));
  EXPECT_EQ(test.local.at_a.received, "response");
  EXPECT(test.end == End::Closed);
}

TEST_CASE("forward: a reset reaches the other side as a reset") {
  Relayed by_host;
  by_host.remote.b->reset();
  REQUIRE(wait_for(by_host.loop, [&] { return by_host.local.a->reset_by_peer(); }));
  EXPECT(by_host.end == End::Cut);

  Relayed by_client;
  by_client.local.a->reset();
  REQUIRE(wait_for(by_client.loop, [&] { return by_client.remote.b->reset_by_peer(); }));
  EXPECT(by_client.end == End::Closed);
}

TEST_CASE("forward: a reset after a half-close is noticed") {
  Relayed test;
  test.remote.b->shutdown_write();
  REQUIRE(wait_for(test.loop, [&] { return test.local.at_a.ended; }));
  test.remote.b->reset();
  REQUIRE(wait_for(test.loop, [&] { return test.end.has_value(); }));
  EXPECT(test.end == End::Cut);
}

TEST_CASE("forward: stopping resets an open connection") {
  Relayed test;
  test.relay.reset();
  REQUIRE(
      wait_for(test.loop, [&] { return test.local.a->reset_by_peer() && test.remote.b->reset_by_peer(); }));
}

TEST_CASE("forward: a host that does not read pauses the client, and nothing is lost") {
  Relayed test;
  test.remote.b->pause_reading();
  const Bytes piece(1 << 20, 'x');
  std::size_t sent = 0;
  for (; test.local.a->queued_bytes() < 2 * piece.size(); sent += piece.size()) {
    REQUIRE(sent < 256 * piece.size());
    test.local.a->write(piece);
    net::settle(test.loop, 40);
  }
  EXPECT(test.relay->has_unsent());
  test.local.a->shutdown_write();
  test.remote.b->resume_reading();
  REQUIRE(wait_for(test.loop, [&] { return test.remote.at_b.ended; }));
  EXPECT_EQ(test.remote.at_b.received.size(), sent);
}

TEST_CASE("forward: the port admits its own user, but not a client that is gone") {
  net::Loop loop("test");
  net::StreamPair pair(loop);
  auto own_user = OwnUser::open(pair.listener->local().address());
  REQUIRE(own_user.ok());
  EXPECT(own_user->admit(*pair.b).ok());
  pair.a->shutdown_write();
  EXPECT(own_user->admit(*pair.b).ok());
  pair.a->reset();
  pair.a.reset();
  REQUIRE(wait_for(loop, [&] { return net::is_broken(pair.b->descriptor()); }));
  EXPECT_FALSE(own_user->admit(*pair.b).ok());
}

TEST_CASE("forward: it does not start if the kernel cannot name the port's owner") {
  net::Loop loop("test");
  net::StreamPair pair(loop);
  const auto own_user = OwnUser::open(pair.a->local().address());  // not a listener
  REQUIRE(!own_user.ok());
  EXPECT_EQ(own_user.error().code, Code::Unsupported);
}

}  // namespace mesh::cli::forward_test
