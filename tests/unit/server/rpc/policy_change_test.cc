#include "server/rpc/policy_change.h"

#include "net/crypto/crypto.h"
#include "server/state/levels.h"
#include "server/rpc/validate.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::policy_change_test {

constexpr WallTime kNow(seconds(5000));

// A cluster of this level, with host-a as its one node.
State state_of(std::uint32_t level) {
  Applier a;
  model::InitCommand init = first_init();
  init.level = level;
  model::Member& member = init.member.emplace();
  member.node_id = model::NodeId("11111111-0000-4000-8000-000000000000");
  member.name = "host-a";
  model::ManagementToken& token = init.management_token.emplace();
  token.id = "22222222-0000-4000-8000-000000000000";
  token.description = "ops";
  token.secret_hash = net::sha256("secret");
  a.run(init);
  return a.state();
}

PolicyChange take(const State& state, const net::RpcPeer& peer, std::string_view token, model::Command& command) {
  const auto caller = caller_of(state, peer, token);
  REQUIRE(caller.ok());
  const auto change = take_policy_change(state, *caller, "11111111-0000-4000-8000-000000000000", kNow, command);
  REQUIRE(change.has_value());
  return *change;
}

model::Command intention_by(std::string user) {
  model::IntentionUpsertCommand body;
  body.intention.source = "web";
  body.intention.destination = "db";
  body.by = std::move(user);
  return model::make_command(body);
}

TEST_CASE("who changes a policy: the user by the word of the agent, host and token as the servers know them") {
  const State state = state_of(2);
  model::Command command = intention_by("uid 0 (ann)");
  EXPECT_EQ(take(state, {net::RpcPeer::Kind::Local, ""}, {}, command).by, "uid 0 (ann) on host-a");
  EXPECT_EQ(command.intention_upsert()->intention.updated_by, "uid 0 (ann) on host-a");
  command = intention_by("");
  const PolicyChange change = take(state, {net::RpcPeer::Kind::Agent, "11111111-0000-4000-8000-000000000000"}, "secret", command);
  EXPECT_EQ(change.by, "somebody on host-a, with token 22222222-0000-4000-8000-000000000000 (ops)");
  EXPECT_EQ(change.what, "deny");
  command.intention_upsert()->intention.permissions.emplace_back();
  EXPECT_EQ(take(state, {net::RpcPeer::Kind::Local, ""}, {}, command).what, "HTTP rules");
  command = model::make_command(kv_command(model::KvOp::Set, "k"));
  EXPECT_FALSE(take_policy_change(state, {}, {}, kNow, command).has_value());
}

TEST_CASE("who changes a configuration entry is told as of an intention") {
  model::ConfigPutCommand body;
  body.entry.kind = model::ConfigKind::ServiceRouter;
  body.entry.name = "web";
  body.entry.updated_by = "nobody";
  body.by = "uid 0";
  model::Command command = model::make_command(body);
  EXPECT_EQ(take(state_of(2), {net::RpcPeer::Kind::Local, ""}, {}, command).what, "set service-router");
  EXPECT_EQ(command.config_put()->entry.updated_by, "uid 0 on host-a");
  model::ConfigDeleteCommand gone;
  gone.kind = model::ConfigKind::ServiceRouter;
  gone.name = "web";
  command = model::make_command(gone);
  const PolicyChange change = take(state_of(2), {net::RpcPeer::Kind::Local, ""}, {}, command);
  EXPECT_EQ(change.what, "delete service-router");
  EXPECT_EQ(change.destination, "web");
  EXPECT_EQ(change.by, "somebody on host-a");
  EXPECT_FALSE(check_level(state_of(1), command).ok());
}

TEST_CASE("while a server of the release before is there an intention does not tell who made it") {
  const State state = state_of(1);
  model::Command command = intention_by("uid 0");
  take(state, {net::RpcPeer::Kind::Local, ""}, {}, command);
  EXPECT(check_level(state, command).ok());
  command.intention_upsert()->intention.audit = true;
  EXPECT_FALSE(check_level(state, command).ok());
}

TEST_CASE("a grant begins and ends by the leader's clock, whatever comes with it") {
  model::GrantPutCommand body;
  body.grant.source = "web";
  body.grant.destination = "db";
  body.grant.until = kNow + hours(9999);
  body.grant.ended_at = kNow;
  body.life = minutes(30);
  EXPECT_FALSE(validate(model::make_command(body)).ok());  // no reason
  body.grant.why = "incident 42";
  EXPECT(validate(model::make_command(body)).ok());
  model::Command command = model::make_command(body);
  take(state_of(2), {net::RpcPeer::Kind::Local, ""}, {}, command);
  EXPECT(command.grant_put()->grant.until == kNow + minutes(30));
  EXPECT_FALSE(command.grant_put()->grant.ended_at.has_value());
  for (const Duration life : {Duration(0), Duration(-1), Duration(hours(169))}) {
    body.life = life;
    EXPECT_FALSE(validate(model::make_command(body)).ok());
  }
}

}  // namespace mesh::server::policy_change_test
