#include "server/traffic/rollout_service.h"

#include "server/state/levels.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::rollout_service_test {

// Only kNode is alive.
struct Fleet : Fixture {
  explicit Fleet(std::size_t agents) {
    const model::JoinTicket ticket = rig.ticket({}, 100);
    for (std::size_t n = 0; n < agents; ++n) {
      const std::string id =
          n == 0 ? std::string(kNode) : fmt::format("{:08}-0000-4000-8000-000000000000", n);
      const std::string name = fmt::format("host-{}", n);
      REQUIRE(rig.join(rig.join_request(ticket, id, name)).ok());
      REQUIRE(rig.register_as_agent("web", id, name).ok());
    }
    gossip::MemberEvent event;
    event.member.id = Uuid::parse(kNode).value();
    rig.server->on_member(event);
    rig.server->gossip_started();
    REQUIRE(rig.wait([&] {
      return catalog().check(kNode, model::kSerfHealth) != nullptr &&
             level_in_force(rig.server->state()) == model::kCommandLevel;
    }));
    agent = rig.listener->connect(rig.loop, {Kind::Agent, std::string(kNode)});
  }

  [[nodiscard]] const model::Catalog& catalog() const { return rig.server->state().catalog(); }
  [[nodiscard]] std::uint64_t requested() const { return rig.server->notice_source()().rollout_index; }
  [[nodiscard]] model::RolloutReport current() const {
    return {catalog().index(), policy_hash(catalog()), model::kCommandLevel};
  }
  std::uint64_t add_token(char secret) {
    const auto result = rig.apply(model::AclPutCommand{.object = {.secret_hash = Bytes(32, secret)}}).value();
    REQUIRE_EQ(result.message, "");
    return result.index;
  }
  // Returns the receipt's on_request.
  bool report(const model::RolloutReport& held) {
    std::swap(agent, rig.channel);
    const bool on_request =
        rig.call<model::RolloutReceipt>(model::kRolloutReportPath, held).value().on_request;
    std::swap(agent, rig.channel);
    return on_request;
  }
  model::Rollout read(const model::RolloutReport& query) {
    return rig.call<model::Rollout>(model::kRolloutPath, query).value();
  }

  std::unique_ptr<net::RpcChannel> agent;
};

TEST_CASE("rollout: a small cluster reports every change, and a read requests nothing") {
  Fleet fleet(2);
  EXPECT(!fleet.report(fleet.current()));
  fleet.add_token('a');
  const model::Rollout rollout = fleet.read({});
  EXPECT_EQ(rollout.applied, 0U);
  EXPECT_EQ(rollout.index, 0U);
  EXPECT_EQ(fleet.requested(), 0U);
}

TEST_CASE("rollout: a read in a large cluster requests reports, and waits for the version that it found") {
  Fleet fleet(model::kEagerRolloutMembersMax + 1);
  EXPECT(fleet.report(fleet.current()));
  const std::uint64_t index = fleet.add_token('a');
  const model::RolloutReport with_token = fleet.current();
  EXPECT_EQ(fleet.read({.outdated_only = true}).applied, 0U);
  EXPECT_EQ(fleet.requested(), 0U);

  std::optional<Result<Bytes>> held;
  const auto call = fleet.rig.channel->call({model::kRolloutPath}, {}, fleet.rig.loop.now() + kPatience,
                                            [&](Result<Bytes> reply) { held = std::move(reply); });
  REQUIRE(fleet.rig.wait([&] { return fleet.requested() == index; }));
  EXPECT(!held.has_value());
  fleet.report(with_token);
  REQUIRE(fleet.rig.wait([&] { return held.has_value(); }));
  EXPECT_EQ(decode<model::Rollout>(held->value())->applied, 1U);
  EXPECT_EQ(decode<model::Rollout>(held->value())->index, index);

  fleet.add_token('b');
  EXPECT_EQ(fleet.read({.index = index}).applied, 1U);
  EXPECT_EQ(fleet.read({.outdated_only = true}).applied, 0U);
  EXPECT_EQ(fleet.requested(), index);
}

TEST_CASE("rollout: a read whose deadline is too short to wait gets what is known") {
  Fleet fleet(model::kEagerRolloutMembersMax + 1);
  fleet.report(fleet.current());
  const std::uint64_t index = fleet.add_token('a');
  std::optional<Result<Bytes>> reply;
  const auto call =
      fleet.rig.channel->call({model::kRolloutPath}, {}, fleet.rig.loop.now() + kRolloutReportWait,
                              [&](Result<Bytes> result) { reply = std::move(result); });
  REQUIRE(fleet.rig.wait([&] { return reply.has_value(); }));
  EXPECT(reply->ok());
  EXPECT_EQ(fleet.requested(), index);
}

TEST_CASE("notices name the leader, and only a server can make them request reports") {
  Fleet fleet(1);
  const model::ServerNotice notice = fleet.rig.server->notice_source()();
  const auto status =
      fleet.rig.call<model::StatusResponse>(model::kStatusPath, model::StatusRequest{}).value();
  EXPECT_EQ(notice.leader, status.leader);
  EXPECT_EQ(notice.term, status.term);

  const model::RolloutReport request{.index = 5};
  fleet.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT(!fleet.rig.call<model::RolloutReceipt>(model::kRolloutRequestPath, request).ok());
  fleet.rig.act_as({Kind::Server, fleet.made.node_id});
  EXPECT(fleet.rig.call<model::RolloutReceipt>(model::kRolloutRequestPath, request).ok());
  EXPECT_EQ(fleet.requested(), 5U);
}

}  // namespace mesh::server::rollout_service_test
