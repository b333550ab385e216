#include "server/membership/reap_plan.h"

#include "server/problems/cluster_problems.h"
#include "server/problems/problem_finder.h"
#include "server/rpc/validate.h"
#include "server/state/levels.h"
#include "server/state/members.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::reap_plan_test {

using gossip::MemberState;
using model::JoinKind;

model::NodeId host(std::uint64_t n) {
  return model::NodeId(fmt::format("10000000-0000-4000-8000-{:012}", n));
}

// Hosts 1 to `servers` are servers, and host 1 is the leader. The agents follow.
struct Fleet {
  Applier log;
  NodeHealth health{{}, host(1).text()};
  ReapPlan plan{model::ReapTimeouts{}};
  MonoTime now{hours(1)};

  Fleet(std::uint64_t servers, std::uint64_t agents, std::uint32_t level = model::kCommandLevel) {
    model::InitCommand init;
    init.cluster_id = host(0).text();
    init.level = level;
    REQUIRE_EQ(log.run(init).code, 0);
    health.gossip_started(MonoTime{});
    for (std::uint64_t n = 1; n <= servers + agents; ++n) {
      REQUIRE(admit(n, n, token(n <= servers ? JoinKind::Server : JoinKind::Agent)));
      start(n);
    }
    pass(minutes(1));
  }

  static model::JoinToken token(JoinKind kind, bool ephemeral = false) {
    model::JoinToken out;
    out.id = host(0).text();
    out.secret_hash = Bytes(kHashBytes, 's');
    out.kind = kind;
    out.ephemeral = ephemeral;
    out.uses_left = 1;
    out.expires_at = WallTime(hours(100'000));
    return out;
  }
  bool admit(std::uint64_t n, std::uint64_t name, const model::JoinToken& with) {
    REQUIRE_EQ(log.run(model::JoinTokenPutCommand{with}).code, 0);
    model::AdmitCommand body;
    body.token_id = with.id;
    body.secret_hash = with.secret_hash;
    body.command_level = model::kCommandLevel;
    body.member.node_id = body.leaf.node_id = host(n);
    body.member.kind = with.kind;
    body.member.name = body.leaf.serial = fmt::format("host-{}", name);
    return log.run(body).code == 0;
  }
  void start(std::uint64_t n) {
    model::RegisterCommand body;
    body.node.id = host(n);
    body.node.name = member(n)->name;
    REQUIRE_EQ(log.run(body).code, 0);
    report({n}, MemberState::Alive);
  }
  void report(std::initializer_list<std::uint64_t> hosts, MemberState state,
              gossip::MemberEventKind kind = gossip::MemberEventKind::Changed) {
    for (const std::uint64_t n : hosts) {
      gossip::MemberEvent event;
      event.kind = kind;
      event.member.id = Uuid::parse(host(n)).value();
      event.member.state = state;
      health.on_member(event);
    }
  }
  // Runs the leader's duties once a minute.
  void pass(Duration time) {
    for (const MonoTime end = now + time; now < end; now += minutes(1), log.time += minutes(1)) {
      if (auto verdicts = health.decide(now, log.state()); !verdicts.empty())
        log.run(model::NodeHealthCommand{verdicts});
      if (auto due = plan.decide(now, log.time, log.state(), health); !due.empty())
        log.run(model::ReapCommand{due});
      if (auto due = plan.prunable(now, log.time, log.state()); !due.empty())
        log.run(model::ReapCommand{.pruned = due});
    }
  }
  // Commands keep arriving, so that time does not appear to jump.
  void pass_days(int days) {
    for (int half = 0; half < 2 * days; ++half) {
      now += hours(12) - minutes(1);
      log.time += hours(12) - minutes(1);
      log.run(model::NodeHealthCommand{});
      pass(minutes(1));
    }
  }
  [[nodiscard]] bool listed(std::uint64_t n) const { return log.catalog().node(host(n)) != nullptr; }
  [[nodiscard]] const model::Member* member(std::uint64_t n) const { return log.state().member(host(n)); }

  // The ID of the server to remove (0 for none) when Raft has not heard from `silent` for an hour.
  [[nodiscard]] std::uint64_t removal(const std::vector<std::uint64_t>& silent,
                                      const MembershipOptions& options, MonoTime led_since = {}) const {
    MembershipView view;
    view.self = raft::ServerId(1);
    view.now = now;
    view.led_since = led_since;
    view.settled = true;
    for (const model::Server* server : log.catalog().servers()) {
      raft::FollowerView peer;
      peer.id = raft::ServerId(server->server_id);
      peer.heard = std::ranges::count(silent, server->server_id) != 0 ? now - hours(1) : now;
      view.servers[peer.id] = true;
      view.configuration.voters.push_back(peer.id);
      if (peer.id != view.self) view.followers.push_back(peer);
    }
    const model::Server* dead = dead_server_to_remove(view, log.state(), options);
    return dead == nullptr ? 0 : dead->server_id;
  }
};

TEST_CASE("a host that an intention restricts by name is not reaped") {
  Fleet fleet(3, 2);
  model::IntentionUpsertCommand deny;
  deny.intention.source = "node/host-4";
  deny.intention.destination = "db";
  deny.intention.action = model::IntentionAction::Deny;
  REQUIRE_EQ(fleet.log.run(deny).code, 0);
  fleet.report({4, 5}, MemberState::Failed);
  fleet.pass(hours(73));
  EXPECT(fleet.listed(4));
  EXPECT(!fleet.listed(5));
}

TEST_CASE("an agent is reaped after 72 hours despite elections, and remains a member") {
  Fleet fleet(3, 2);
  fleet.report({3, 4}, MemberState::Failed);
  for (int day = 0; day < 3; ++day) {
    fleet.plan.reset();
    fleet.pass(hours(24));
    EXPECT(fleet.listed(4));
  }
  fleet.pass(minutes(1));
  EXPECT(!fleet.listed(4));
  EXPECT(fleet.listed(3));  // a server
  EXPECT(check_may_have_leaf(fleet.log.state(), host(4), "").ok());
  fleet.start(4);
  fleet.pass(minutes(20));
  EXPECT(fleet.listed(4));
  EXPECT(!fleet.member(4)->down_since);
}

TEST_CASE("a brief recovery restarts the reap timeout and adds nothing to the policy history") {
  Fleet fleet(1, 2);
  const std::size_t history = fleet.log.state().history().bytes(model::HistoryPart::Policy);
  for (int round = 0; round < 2; ++round) {
    fleet.report({2}, MemberState::Failed);
    fleet.pass(hours(40));
    fleet.report({2}, MemberState::Alive);
    fleet.pass(minutes(1));
  }
  EXPECT(fleet.listed(2));
  EXPECT_EQ(fleet.log.state().history().bytes(model::HistoryPart::Policy), history);
}

TEST_CASE("nothing is reaped while most hosts are unreachable, or just afterwards") {
  Fleet fleet(1, 4);
  fleet.report({2, 3, 4}, MemberState::Failed);
  fleet.pass(hours(80));
  EXPECT(fleet.plan.paused());
  fleet.report({2}, MemberState::Alive);
  fleet.pass(kReapConfirmation);
  EXPECT_EQ(fleet.log.catalog().nodes().size(), 5);
  fleet.pass(minutes(1));
  EXPECT_EQ(fleet.log.catalog().nodes().size(), 3);
}

TEST_CASE("during a pause, which is a problem, only hosts that stopped cleanly are reaped") {
  Fleet fleet(1, 0);
  for (std::uint64_t n = 2; n <= 7; ++n) {
    REQUIRE(fleet.admit(n, n, Fleet::token(JoinKind::Agent, true)));
    fleet.start(n);
  }
  const auto problem = [&fleet] {
    return reap_pause_problem(fleet.plan.pause().value_or(ReapPause{}), fleet.log.time)
        .value_or(model::Problem());
  };
  fleet.report({2, 3, 4, 5, 6}, MemberState::Failed);
  fleet.pass(minutes(1));
  EXPECT(problem().id.empty());  // it has only just begun
  fleet.pass(hours(1));
  EXPECT(problem().cause.starts_with("The leader cannot reach 5 of 7 hosts"));
  model::Rights one_node =
      model::Rights::of_rules({{model::AclResource::Node, model::AclAccess::Read, "host-2"}});
  EXPECT(visible_problems({problem()}, one_node).empty());

  fleet.report({6, 7}, MemberState::Left);  // host 6 was only cut off, and gets its full timeout too
  fleet.pass(minutes(5));
  EXPECT_EQ(fleet.log.catalog().nodes().size(), 7);
  fleet.pass(minutes(2));
  EXPECT_EQ(fleet.log.catalog().nodes().size(), 5);
  EXPECT(is_removed(fleet.log.state(), host(7).text()));

  EXPECT(problem().actions.at(1).text.find("at least 3 of them") != std::string::npos);
  for (const std::uint64_t n : {2U, 3U, 4U}) fleet.log.run(model::MemberRevokeCommand{host(n), {}});
  fleet.pass(minutes(7));
  EXPECT(problem().id.empty());
  EXPECT(!fleet.listed(5));
}

TEST_CASE("a pause is no problem while it delays nothing") {
  Fleet fleet(1, 2);
  fleet.report({2, 3}, MemberState::Failed);
  const auto is_problem = [&fleet] {
    return reap_pause_problem(fleet.plan.pause().value_or(ReapPause{}), fleet.log.time).has_value();
  };
  fleet.pass(hours(71));
  EXPECT(!is_problem());
  fleet.pass(hours(1));
  EXPECT(is_problem());
  fleet.plan = ReapPlan({.ordinary = {}});
  fleet.pass(hours(1));
  EXPECT(!is_problem());
}

TEST_CASE("pruning reads the certificates in batches, and misses none that is issued meanwhile") {
  Fleet fleet(1, 4);
  fleet.report({2, 3}, MemberState::Failed);
  fleet.pass_days(90);  // the downtime is recorded after the first 12 hours
  const auto renew = [&fleet](std::uint64_t n, std::size_t serial, Duration life) {
    model::LeafIssuedCommand renewal;
    renewal.leaf = {.serial = std::to_string(serial), .node_id = host(n)};
    renewal.leaf.not_before = fleet.log.time;
    renewal.leaf.not_after = fleet.log.time + life;
    REQUIRE_EQ(fleet.log.run(renewal).code, 0);
  };
  for (std::size_t serial = 0; serial <= kPruneScanLeaves; ++serial) renew(4, serial, hours(168));
  fleet.log.time += hours(13);
  fleet.pass(minutes(1));
  EXPECT(!fleet.member(2)->revoked_at);
  renew(3, 0, hours(1));  // it sorts before the certificates that were already read
  fleet.pass(minutes(1));
  EXPECT(fleet.member(2)->revoked_at.has_value());
  EXPECT(!fleet.member(3)->revoked_at);
}

TEST_CASE("hosts that shut down cleanly do not pause reaping, even after gossip forgets them") {
  Fleet fleet(1, 3);
  fleet.report({2, 3, 4}, MemberState::Left);
  fleet.pass(hours(24));
  fleet.report({2, 3, 4}, MemberState::Left, gossip::MemberEventKind::Forgotten);
  fleet.pass(hours(49));
  EXPECT_EQ(fleet.log.catalog().nodes().size(), 1);
}

TEST_CASE("an ephemeral host is revoked after five minutes whatever the wall clock does, and later pruned") {
  Fleet fleet(1, 1);
  for (const std::uint64_t n : {3U, 4U}) REQUIRE(fleet.admit(n, n, Fleet::token(JoinKind::Agent, true)));
  fleet.start(3);  // host 4 never starts
  fleet.report({3}, MemberState::Failed);
  fleet.pass(minutes(1));
  fleet.log.time += hours(100);
  fleet.pass(minutes(4));
  EXPECT(fleet.listed(3));
  fleet.pass(minutes(1));
  for (const std::uint64_t n : {3U, 4U}) EXPECT(fleet.log.catalog().removal(host(n)) != nullptr);
  fleet.pass_days(31);
  EXPECT_EQ(fleet.log.state().members().size(), 2);
}

TEST_CASE("below level 5, Reap deletes old ephemeral members and nothing else is pruned") {
  Fleet fleet(1, 2, 4);
  REQUIRE(fleet.admit(4, 4, Fleet::token(JoinKind::Agent, true)));
  fleet.report({2}, MemberState::Failed);
  fleet.pass_days(100);
  fleet.log.run(model::ReapCommand{});
  EXPECT(fleet.member(4) == nullptr);
  EXPECT(!fleet.member(2)->revoked_at);
  const model::ReapCommand prune{.pruned = {host(2)}};
  EXPECT(!check_level(fleet.log.state(), model::make_command(prune)).ok());
}

TEST_CASE("an older host that is gone for 90 days stops blocking rules, and cannot return") {
  Fleet fleet(1, 2);
  REQUIRE(fleet.admit(4, 4, Fleet::token(JoinKind::Agent)));  // it never starts
  for (const std::uint64_t n : {2U, 4U}) fleet.log.run(model::AgentLevelCommand{host(n), 2});
  fleet.report({2}, MemberState::Failed);
  fleet.pass_days(89);
  model::IntentionUpsertCommand deny;
  deny.intention.source = "node/*";
  deny.intention.all_nodes = true;
  deny.intention.destination = "db";
  deny.intention.action = model::IntentionAction::Deny;
  EXPECT_NE(fleet.log.run(deny).code, 0);
  EXPECT(check_may_have_leaf(fleet.log.state(), host(2), "").ok());
  fleet.pass_days(6);
  EXPECT_EQ(fleet.log.run(deny).code, 0);
  EXPECT(!check_may_have_leaf(fleet.log.state(), host(2), "").ok());
  fleet.pass_days(30);
  EXPECT_EQ(fleet.log.state().members().size(), 2);
  EXPECT(!check_may_have_leaf(fleet.log.state(), host(2), "").ok());
}

TEST_CASE("the record of a server's removal is never pruned, nor is a live host") {
  Fleet fleet(3, 2);
  for (const std::uint64_t n : {3U, 4U}) fleet.log.run(model::MemberRevokeCommand{host(n), {}});
  fleet.pass_days(200);
  fleet.log.run(model::ReapCommand{.pruned = {host(2), host(3), host(5)}});
  EXPECT(is_removed(fleet.log.state(), host(3).text()));
  EXPECT(fleet.member(4) == nullptr);
  EXPECT(fleet.listed(2));
  EXPECT(fleet.listed(5));
}

TEST_CASE(
    "a reaped host is not removed by a time jump, with a zero timeout or while it renews certificates") {
  Fleet fleet(1, 2);
  fleet.report({2}, MemberState::Failed);
  fleet.pass_days(4);
  REQUIRE(!fleet.listed(2));
  SUBCASE("jump") {
    fleet.log.time += hours(365 * 24);
    fleet.pass(hours(1));
  }
  SUBCASE("zero") {
    fleet.plan = ReapPlan({.removal = {}});
    fleet.pass_days(100);
  }
  SUBCASE("renewal") {
    fleet.pass_days(85);
    model::LeafIssuedCommand renewal;
    renewal.leaf.node_id = host(2);
    renewal.leaf.not_before = fleet.log.time;
    renewal.leaf.not_after = fleet.log.time + hours(72);
    REQUIRE_EQ(fleet.log.run(renewal).code, 0);
    fleet.pass_days(3);
  }
  EXPECT(!fleet.member(2)->revoked_at);
}

TEST_CASE("a reaped host can be found by name, and a new host can take that name") {
  Fleet fleet(1, 2);
  fleet.report({2}, MemberState::Failed);
  fleet.pass(minutes(1));
  fleet.log.run(model::ReapCommand{{host(1), host(2), host(3), host(9)}});
  EXPECT_EQ(fleet.log.catalog().nodes().size(), 2);  // only host 2 is down
  model::MemberRevokeCommand removal{{}, "HOST-2"};
  REQUIRE(resolve_member_name(fleet.log.state(), removal).ok());
  EXPECT(removal.node_id == host(2));
  EXPECT(!fleet.admit(8, 3, Fleet::token(JoinKind::Agent)));
  EXPECT(fleet.admit(8, 2, Fleet::token(JoinKind::Agent)));
  EXPECT(fleet.member(2)->revoked_at.has_value());
}

TEST_CASE("reaping is off with a zero timeout, and until every server supports it") {
  Fleet disabled(1, 2);
  disabled.plan = ReapPlan({.ordinary = {}, .ephemeral = {}});
  Fleet mixed(1, 2, 2);
  for (Fleet* fleet : {&disabled, &mixed}) {
    fleet->report({2}, MemberState::Failed);
    fleet->pass(hours(73));
    EXPECT(fleet->listed(2));
  }
  EXPECT(!mixed.member(2)->down_since);
  const model::JoinTokenPutCommand put{Fleet::token(JoinKind::Agent, true)};
  EXPECT(!check_level(mixed.log.state(), model::make_command(put)).ok());
}

TEST_CASE("a dead server is removed only if configured, and only when Raft and gossip agree") {
  Fleet fleet(4, 0);
  MembershipOptions options;
  options.remove_dead_after = minutes(30);
  EXPECT_EQ(fleet.removal({4}, options), 0);
  fleet.report({4}, MemberState::Failed);
  fleet.pass(minutes(1));
  EXPECT_EQ(fleet.removal({4}, options), 4);
  EXPECT_EQ(fleet.removal({}, options), 0);
  EXPECT_EQ(fleet.removal({4}, {}), 0);
  EXPECT_EQ(fleet.removal({4}, options, fleet.now - minutes(29)), 0);
  options.autopilot.cleanup_dead_servers = false;
  EXPECT_EQ(fleet.removal({4}, options), 0);
}

TEST_CASE("removing a dead server leaves a quorum, three live voters and min_quorum") {
  MembershipOptions options;
  options.remove_dead_after = minutes(30);
  for (std::uint64_t servers = 2; servers <= 8; ++servers) {
    Fleet fleet(servers, 0);
    std::vector<std::uint64_t> dead;
    for (std::uint64_t live = servers - 1; live >= 1; --live) {
      dead.push_back(live + 1);
      fleet.report({live + 1}, MemberState::Failed);
      fleet.pass(minutes(2));
      for (const std::uint64_t min_quorum : {0U, 5U}) {
        options.autopilot.min_quorum = min_quorum;
        const bool safe = live >= 3 && live >= min_quorum && 2 * live > servers - 1;
        EXPECT_EQ(fleet.removal(dead, options), safe ? live + 1 : 0);
      }
    }
  }
}

}  // namespace mesh::server::reap_plan_test
