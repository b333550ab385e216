#include "agent/rpc/status_poll.h"

#include "tests/unit/agent/rpc/fake_channel.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::status_poll_test {

struct Rig {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient client{loop, channel, Rng(1)};
  std::vector<bool> current;  // of each response
  StatusPoll poll{loop, client, Rng(2), [this](const StatusSample* sample) {
                    current.push_back(sample != nullptr && sample->is_current);
                  }};

  [[nodiscard]] std::size_t calls() const { return channel.calls(model::kStatusPath).size(); }
  // Waits for call number `count`.
  void respond(std::size_t count, const model::StatusResponse& response) {
    REQUIRE(net::wait_for(loop, [&] { return calls() == count; }));
    FakeChannel::answer(*channel.calls(model::kStatusPath).back(), encode(response));
  }
  [[nodiscard]] bool calls_again() {
    return loop.run_until([this, before = calls()] { return calls() != before; }, 2 * kStatusRetry);
  }
};

WatchNews news_of(std::string leader, std::uint64_t member_revision = 1, std::uint64_t index = 0) {
  const model::ServerNotice notice{std::move(leader), 7, model::kWatchHeartbeatMax};
  return {notice, member_revision, index};
}

TEST_CASE("status poll: notices name the leader, and no call is made while there is none") {
  Rig rig;
  rig.poll.follow(news_of(""));
  rig.poll.start();
  rig.respond(1, {.leader = "outdated:8300"});
  EXPECT_EQ(rig.poll.leader(), "");
  EXPECT(!rig.calls_again());
  rig.poll.follow(news_of("10.0.0.1:8300"));
  EXPECT_EQ(rig.poll.leader(), "10.0.0.1:8300");
  EXPECT_EQ(rig.poll.term(), 7U);
  EXPECT(!rig.calls_again());
}

TEST_CASE("status poll: a changed member row is read until a current server has responded") {
  Rig rig;
  rig.poll.follow(news_of("a"));
  rig.poll.start();
  rig.poll.follow(news_of("a", 2, 50));  // during the first call
  rig.respond(1, {.applied_index = 50});
  rig.respond(2, {.applied_index = 49});
  rig.respond(3, {.applied_index = 50});
  EXPECT(!rig.calls_again());
  EXPECT(rig.current == std::vector<bool>{true, false, true});
}

TEST_CASE("status poll: without notices it polls until there is a leader") {
  Rig rig;
  rig.poll.start();
  rig.respond(1, {.term = 3});
  rig.respond(2, {.leader = "a", .term = 4});
  EXPECT_EQ(rig.poll.leader(), "a");
  EXPECT_EQ(rig.poll.term(), 4U);
}

TEST_CASE("status poll: the loss of the stream causes a call, which tells a removed node so") {
  Rig rig;
  rig.poll.follow(news_of("a"));
  rig.poll.start();
  rig.respond(1, {});
  rig.poll.follow({.member_revision = 1});
  rig.respond(2, {.removed = true});
  EXPECT_EQ(rig.poll.leader(), "");
}

}  // namespace mesh::agent::status_poll_test
