#include "server/state/levels.h"

#include "server/membership/membership_plan.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::levels_test {

constexpr raft::ServerId s(std::uint64_t id) { return raft::ServerId(id); }

// A cluster that uses level 1, led by server 1 of this release.
struct OldCluster : Applier {
  OldCluster() {
    model::InitCommand init;
    init.cluster_id = "c0000000-0000-4000-8000-000000000000";
    run(init);
    view.self = s(1);
    view.command_level = model::kCommandLevel;
    view.servers[s(1)] = true;
  }
  raft::FollowerView& add(std::uint64_t id, std::uint32_t level) {
    view.servers[s(id)] = true;
    raft::FollowerView& seen = view.followers.emplace_back();
    seen.id = s(id);
    seen.command_level = level;
    return seen;
  }
  [[nodiscard]] std::uint32_t next(std::uint32_t level_max = UINT32_MAX) const {
    const auto raise = next_level(view, state(), level_max);
    return raise ? raise->level : 0;
  }
  MembershipView view;
};

model::Command lock() {
  model::KvCommand body = kv_command(model::KvOp::Lock, "k");
  body.session = "s";
  return model::make_command(body);
}

TEST_CASE("an upgraded cluster has no settings row until the replication mode is changed") {
  OldCluster cluster;
  const model::ReplicationPutCommand opt_in{model::Replication::Auto};
  cluster.run(model::LevelRaiseCommand{2});
  EXPECT_FALSE(check_level(cluster.state(), model::make_command(opt_in)).ok());
  cluster.run(model::LevelRaiseCommand{3});
  EXPECT(check_level(cluster.state(), model::make_command(opt_in)).ok());
  cluster.run(model::ReplicationPutCommand{model::Replication::Full});
  EXPECT_EQ(cluster.state().catalog().table_hash(model::kTableSettings), 0);
  cluster.run(opt_in);
  EXPECT(cluster.state().catalog().settings().replication == model::Replication::Auto);
}

TEST_CASE("what not every server knows is refused until the level is raised, with what to do") {
  OldCluster cluster;
  EXPECT(check_level(cluster.state(), model::make_command(kv_command(model::KvOp::Set, "k"))).ok());
  model::RegisterCommand with_timeouts;
  with_timeouts.services.emplace_back().timeouts.edit().idle = hours(1);
  EXPECT_FALSE(check_level(cluster.state(), model::make_command(with_timeouts)).ok());
  model::RegisterCommand with_exposure;
  with_exposure.services.emplace_back().exposure = model::Exposure::Mesh;
  EXPECT_FALSE(check_level(cluster.state(), model::make_command(with_exposure)).ok());
  model::RegisterCommand with_limits;
  with_limits.services.emplace_back().limits.max_connections = 100;
  EXPECT_FALSE(check_level(cluster.state(), model::make_command(with_limits)).ok());
  model::RegisterCommand with_retries;
  with_retries.services.emplace_back().http.edit().retries = 2;
  EXPECT_FALSE(check_level(cluster.state(), model::make_command(with_retries)).ok());
  const Status refused = check_level(cluster.state(), lock());
  REQUIRE_FALSE(refused.ok());
  EXPECT(refused.error().code == Code::Unsupported);
  EXPECT(refused.error().message.find("meshctl cluster status") != std::string::npos);
  cluster.run(model::LevelRaiseCommand{2});
  EXPECT(check_level(cluster.state(), lock()).ok());
  cluster.run(model::LevelRaiseCommand{1});  // of a leader that was overtaken
  EXPECT_EQ(level_in_force(cluster.state()), 2u);
}

TEST_CASE("a tree is deleted at once while a server knows no steps") {
  OldCluster cluster;
  model::Command command = model::make_command(kv_command(model::KvOp::DeleteTree, "k", "", 7));
  lower_to_level(cluster.state(), command);
  EXPECT_EQ(command.kv()->index, 0u);
  EXPECT(check_level(cluster.state(), command).ok());
  cluster.run(model::LevelRaiseCommand{2});
  command.kv()->index = 7;
  lower_to_level(cluster.state(), command);
  EXPECT_EQ(command.kv()->index, 7u);
}

TEST_CASE("the level rises when the last server has told that it knows it") {
  OldCluster cluster;
  EXPECT_EQ(cluster.next(), model::kCommandLevel);  // alone
  EXPECT_EQ(cluster.next(1), 0u);
  cluster.add(2, 2);
  raft::FollowerView& silent = cluster.add(3, 0);
  EXPECT_EQ(cluster.next(), 0u);
  silent.command_level = 2;
  EXPECT_EQ(cluster.next(), 2u);
  cluster.view.servers[s(4)] = true;  // was let in, and is not in Raft yet
  EXPECT_EQ(cluster.next(), 0u);
  cluster.add(4, 3);
  EXPECT_EQ(cluster.next(), 2u);
  cluster.run(model::LevelRaiseCommand{2});
  EXPECT_EQ(cluster.next(), 0u);
}

TEST_CASE("a server of a release that is too old is not let in, an agent is") {
  OldCluster cluster;
  const auto joins = [&](model::JoinKind kind, std::uint32_t level) { return check_joins_level(cluster.state(), kind, level); };
  EXPECT(joins(model::JoinKind::Server, 0).ok());  // of a release without levels
  cluster.run(model::LevelRaiseCommand{2});
  EXPECT(joins(model::JoinKind::Server, 0).error().code == Code::Unsupported);
  EXPECT(joins(model::JoinKind::Agent, 0).ok());
  EXPECT(joins(model::JoinKind::Server, 2).ok());
}

TEST_CASE("a server that joins while the level is being raised is not overlooked") {
  OldCluster cluster;
  const auto raise = next_level(cluster.view, cluster.state(), UINT32_MAX);
  REQUIRE(raise.has_value());
  model::JoinTokenPutCommand token;
  token.token.id = "t";
  token.token.kind = model::JoinKind::Server;
  token.token.secret_hash = Bytes(32, 's');
  token.token.uses_left = 2;
  token.token.expires_at = cluster.time + hours(1);
  cluster.run(token);
  model::AdmitCommand joins;
  joins.token_id = "t";
  joins.secret_hash = token.token.secret_hash;
  joins.member.kind = model::JoinKind::Server;
  joins.member.node_id = model::NodeId("11111111-0000-4000-8000-000000000000");
  joins.member.name = "old";
  joins.member.key_hash = Bytes(32, 'k');
  joins.leaf.node_id = joins.member.node_id;
  joins.leaf.serial = "01";
  joins.server_address = "10.0.0.9:8300";
  EXPECT_EQ(cluster.run(joins).code, 0u);
  EXPECT_EQ(cluster.run(*raise).code, static_cast<std::uint32_t>(Code::Conflict));
  EXPECT_EQ(level_in_force(cluster.state()), 1u);
  cluster.run(model::LevelRaiseCommand{2, cluster.catalog().cluster()->last_server_id});
  joins.member.node_id = joins.leaf.node_id = model::NodeId("22222222-0000-4000-8000-000000000000");
  joins.member.name = "older";
  EXPECT_EQ(cluster.run(joins).code, static_cast<std::uint32_t>(Code::Unsupported));
}

TEST_CASE("a state of a later release is refused") {
  OldCluster cluster;
  EXPECT(check_release(cluster.state()).ok());
  cluster.run(model::LevelRaiseCommand{model::kCommandLevel + 1});
  const Status refused = check_release(cluster.state());
  REQUIRE_FALSE(refused.ok());
  EXPECT(refused.error().code == Code::Unsupported);
}

}  // namespace mesh::server::levels_test
