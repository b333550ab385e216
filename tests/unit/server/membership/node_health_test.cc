#include "server/membership/node_health.h"

#include "model/catalog/silence_grace.h"
#include "server/kv/session_timers.h"
#include "server/peering/public_rows.h"
#include "server/rpc/validate.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::node_health_test {

using gossip::MemberEventKind;
using gossip::MemberState;
using model::CheckStatus;

constexpr std::string_view kToken = "70000000-0000-4000-8000-000000000000";
constexpr std::string_view kServer = "00000000-0000-4000-8000-000000000001";

std::string node_id(int n) { return fmt::format("10000000-0000-4000-8000-{:012}", n); }

gossip::MemberEvent event(const std::string& id, MemberState state, MemberEventKind kind = MemberEventKind::Changed) {
  gossip::MemberEvent out;
  out.kind = kind;
  out.member.id = Uuid::parse(id).value();
  out.member.state = state;
  return out;
}

// A cluster with its server and joined nodes that all gossip, under a leader that has been there for an hour.
struct Pool {
  Applier state;
  NodeHealth health{{}, std::string(kServer)};
  MonoTime now{hours(1)};

  explicit Pool(int nodes, std::uint32_t level = 0) {
    model::InitCommand init = first_init();
    init.level = level;
    if (level != 0) REQUIRE_EQ(state.run(init).code, 0);
    model::JoinTokenPutCommand token;
    token.token.id = kToken;
    token.token.secret_hash = Bytes(kHashBytes, 's');
    token.token.services = {"*"};
    token.token.uses_left = 1000;
    token.token.expires_at = WallTime(seconds(5000));
    REQUIRE_EQ(state.run(token).code, 0);
    add(std::string(kServer), "server");
    for (int n = 1; n <= nodes; ++n) add(node_id(n), fmt::format("host-{}", n));
    health.gossip_started(MonoTime(minutes(1)));
    health.lead();
    for (int n = 1; n <= nodes; ++n) health.on_member(event(node_id(n), MemberState::Alive, MemberEventKind::Joined));
  }

  void add(const std::string& id, const std::string& name) {
    model::AdmitCommand admission;
    admission.token_id = kToken;
    admission.secret_hash = Bytes(kHashBytes, 's');
    admission.member.node_id = model::NodeId(id);
    admission.member.name = name;
    admission.member.key_hash = Bytes(kHashBytes, 'k');
    admission.leaf.node_id = admission.member.node_id;
    admission.leaf.serial = name;
    admission.leaf.not_after = WallTime(seconds(9000));
    REQUIRE_EQ(state.run(admission).code, 0);
    model::RegisterCommand node;
    node.node.id = model::NodeId(id);
    node.node.name = name;
    REQUIRE_EQ(state.run(node).code, 0);
  }
  void fail(int n) { health.on_member(event(node_id(n), MemberState::Failed, MemberEventKind::Failed)); }

  // What is to be written, and written.
  std::size_t settle() {
    model::NodeHealthCommand command;
    command.verdicts = health.decide(now, state.state());
    const std::size_t count = command.verdicts.size();
    const model::Command made = model::make_command(std::move(command));
    REQUIRE(validate(made).ok());
    REQUIRE_EQ(state.run(made).code, 0);
    EXPECT(health.decide(now, state.state()).empty());
    return count;
  }
  [[nodiscard]] const model::Check* check(const std::string& id) const { return state.catalog().check(id, model::kSerfHealth); }
  [[nodiscard]] std::string status(const std::string& id) const {
    return check(id) == nullptr ? "none" : std::string(enum_text(check(id)->status));
  }
  [[nodiscard]] std::string status(int n) const { return status(node_id(n)); }
};

TEST_CASE("every node that joined gets Consul's serfHealth, those put there by hand get none") {
  Pool pool(2);
  pool.state.run(registration("by-hand", "db"));
  EXPECT_EQ(pool.settle(), 3);
  EXPECT_EQ(pool.status(std::string(kServer)), "passing");
  const model::Check* check = pool.check(node_id(1));
  REQUIRE(check != nullptr);
  EXPECT_EQ(check->check_id, "serfHealth");
  EXPECT_EQ(check->name, "Serf Health Status");
  EXPECT_EQ(check->output, "Agent alive and reachable");
  EXPECT(check->status == CheckStatus::Passing);
  EXPECT(check->service_id.empty());
  EXPECT(pool.check(pool.state.catalog().node_by_name("by-hand")->id.text()) == nullptr);
  EXPECT_EQ(pool.settle(), 0);
}

TEST_CASE("failed and left are critical, each in its words; who comes back passes at once") {
  Pool pool(3);
  pool.settle();
  pool.fail(1);
  pool.health.on_member(event(node_id(2), MemberState::Left, MemberEventKind::Left));
  EXPECT_EQ(pool.settle(), 2);
  EXPECT_EQ(pool.check(node_id(1))->output, "Agent not live or unreachable");
  EXPECT_EQ(pool.check(node_id(2))->output, "Agent was stopped");
  EXPECT_EQ(pool.status(1) + pool.status(2) + pool.status(3), "criticalcriticalpassing");
  pool.health.on_member(event(node_id(1), MemberState::Alive, MemberEventKind::Recovered));
  pool.health.on_member(event(node_id(2), MemberState::Alive, MemberEventKind::Joined));
  EXPECT_EQ(pool.settle(), 2);
  EXPECT_EQ(pool.status(1) + pool.status(2), "passingpassing");
}

// A pool whose first node has failed, with one session that depends on serfHealth and one that does not.
struct SilentPool : Pool {
  SessionTimers timers;
  std::string session;

  explicit SilentPool(std::uint32_t level = model::kCommandLevel) : Pool(2, level) {
    settle();
    model::SessionCreateCommand body;
    body.session.node = node_id(1);
    REQUIRE_EQ(state.run(body).code, 0);
    body.session.node_checks = {std::string(model::kSerfHealth)};
    session = state.run(body).id;
    timers.lead(now, state.state());
    become(MemberState::Failed);
  }
  void become(MemberState member_state) {
    health.on_member(event(node_id(1), member_state));
    REQUIRE_EQ(settle(), 1);
    model::ChangeSet changes;
    for (const raft::RowWrite& row : state.rows.back()) changes.rows.push_back({model::TableId(row.table), row.key, row.value});
    timers.on_changes(now, changes, state.state());
  }
  [[nodiscard]] bool has_session() const { return state.state().sessions().find(session) != nullptr; }
  [[nodiscard]] bool ends_after(Duration time) {
    return timers.next_deadline() == now + time && timers.due(now + time, state.state())->ids == std::vector{session};
  }
};

TEST_CASE("a silence begins with a grace, which the leader ends") {
  SilentPool pool;
  const model::Check first = *pool.check(node_id(1));
  const auto in_grace = [&pool] { return model::is_in_grace(*pool.check(node_id(1))); };
  REQUIRE(in_grace());
  EXPECT(model::is_in_grace(decode<model::Check>(public_row(first).value.value()).value()));
  EXPECT(pool.health.next_deadline() == pool.now + model::kSilenceGrace);
  SUBCASE("after its time, without restarting the silence") {
    pool.now += model::kSilenceGrace - milliseconds(1);
    EXPECT_EQ(pool.settle(), 0);
    const std::uint64_t index = pool.state.catalog().checks_index();
    pool.now += milliseconds(1);
    pool.become(MemberState::Failed);
    EXPECT(pool.state.catalog().checks_index() > index);
    EXPECT_EQ(pool.check(node_id(1))->modify_index, first.modify_index);
    EXPECT(pool.ends_after(kSilenceTimeout - model::kSilenceGrace));
  }
  SUBCASE("when the agent leaves") { pool.become(MemberState::Left); }
  SUBCASE("when a new leader takes over, even one that does not trust its gossip yet") {
    pool.health.gossip_started(pool.now);
    pool.health.lead();
    EXPECT_EQ(pool.settle(), 1);
  }
  EXPECT_FALSE(in_grace());
  EXPECT_EQ(pool.status(1), "critical");
}

TEST_CASE("a node that has left gets no grace, nor does one in a cluster with older servers") {
  Pool pool(2);
  pool.settle();
  for (const MemberState state : {MemberState::Left, MemberState::Failed}) {
    pool.health.on_member(event(node_id(1), state));
    EXPECT_EQ(pool.settle(), 1);
    EXPECT(pool.check(node_id(1))->notes.empty());
  }
  SilentPool older(model::kSilenceGraceLevel - 1);
  EXPECT(older.check(node_id(1))->notes.empty());
  older.now += model::kSilenceGrace;
  EXPECT_EQ(older.settle(), 0);
}

TEST_CASE("silence fails a node immediately, and ends its sessions after the timeout") {
  SilentPool pool;
  EXPECT_EQ(pool.status(1), "critical");
  REQUIRE(pool.has_session());
  pool.now += seconds(10);
  SUBCASE("a renewal does not extend it") {
    EXPECT(pool.timers.renew(pool.now, *pool.state.state().sessions().find(pool.session)));
    EXPECT(pool.ends_after(seconds(20)));
  }
  SUBCASE("each silence counts separately") {
    pool.become(MemberState::Alive);
    EXPECT(pool.timers.next_deadline() == kNever);
    pool.become(MemberState::Failed);
    EXPECT(pool.ends_after(kSilenceTimeout));
  }
  SUBCASE("a new leader restarts the timeout") {
    pool.timers.lead(pool.now, pool.state.state());
    EXPECT(pool.ends_after(kSilenceTimeout));
  }
  SUBCASE("a refused probe ends the wait") {
    EXPECT(pool.timers.silent_for(pool.now, seconds(11)).empty());
    EXPECT_EQ(pool.timers.silent_for(pool.now, seconds(10)).size(), 1);
    pool.timers.on_agent_gone(pool.now, model::NodeId(node_id(1)), pool.state.state());
    EXPECT(pool.ends_after(Duration{}));
  }
  SUBCASE("an end that may have been committed is proposed again after a recovery") {
    REQUIRE(pool.ends_after(seconds(20)));
    pool.now += seconds(20);
    pool.timers.settled(pool.now);
    pool.become(MemberState::Alive);
    EXPECT(pool.ends_after(Duration{}));
  }
  SUBCASE("a graceful leave does not wait") {
    pool.become(MemberState::Left);
    EXPECT_FALSE(pool.has_session());
    EXPECT(pool.timers.next_deadline() == kNever);
  }
  SUBCASE("a removal does not wait") {
    model::MemberRevokeCommand revocation;
    revocation.node_id = model::NodeId(node_id(1));
    REQUIRE_EQ(pool.state.run(revocation).code, 0);
    EXPECT_FALSE(pool.has_session());
  }
}

TEST_CASE("at the level of release 0.3.0, silence ends sessions immediately") {
  EXPECT_FALSE(SilentPool(model::kSilentSessionsLevel - 1).has_session());
}

TEST_CASE("a suspect is well, and so is this server whatever is said of it") {
  Pool pool(1);
  pool.health.on_member(event(node_id(1), MemberState::Suspect));
  pool.health.on_member(event(std::string(kServer), MemberState::Failed, MemberEventKind::Failed));
  pool.settle();
  EXPECT_EQ(pool.status(1) + pool.status(std::string(kServer)), "passingpassing");
}

TEST_CASE("without gossip nothing is decided, and just after its start nobody counts as failed") {
  Pool pool(2);
  NodeHealth fresh({}, std::string(kServer));
  fresh.lead();
  EXPECT(fresh.decide(pool.now, pool.state.state()).empty());
  EXPECT(fresh.next_deadline() == kNever);
  fresh.gossip_started(pool.now);
  fresh.on_member(event(node_id(1), MemberState::Failed, MemberEventKind::Failed));
  fresh.on_member(event(node_id(2), MemberState::Alive, MemberEventKind::Joined));
  EXPECT_EQ(fresh.decide(pool.now, pool.state.state()).size(), 2);  // the server and host-2 pass
  EXPECT(fresh.next_deadline() == pool.now + seconds(5));
  EXPECT_EQ(fresh.decide(pool.now + seconds(5), pool.state.state()).size(), 3);
}

TEST_CASE("who is not known to gossip gets time, from each new leader anew") {
  Pool pool(1);
  pool.settle();
  pool.add(node_id(9), "late");
  EXPECT_EQ(pool.settle(), 0);
  EXPECT(pool.health.next_deadline() == pool.now + seconds(30));
  pool.now += seconds(29);
  pool.health.lead();
  EXPECT_EQ(pool.settle(), 0);
  pool.now += seconds(29);
  EXPECT_EQ(pool.settle(), 0);
  EXPECT_EQ(pool.status(9), "none");
  pool.now += seconds(1);
  EXPECT_EQ(pool.settle(), 1);
  EXPECT_EQ(pool.status(9), "critical");
  pool.health.on_member(event(node_id(9), MemberState::Alive, MemberEventKind::Joined));
  EXPECT_EQ(pool.settle(), 1);
  EXPECT_EQ(pool.status(9), "passing");
}

TEST_CASE("a member that gossip has forgotten stays as it was") {
  Pool pool(1);
  pool.fail(1);
  pool.settle();
  pool.health.on_member(event(node_id(1), MemberState::Failed, MemberEventKind::Forgotten));
  EXPECT_EQ(pool.settle(), 0);
  pool.now += hours(1);
  EXPECT_EQ(pool.settle(), 0);
  EXPECT_EQ(pool.status(1), "critical");
}

TEST_CASE("when most of the pool seems gone the leader doubts itself: failures wait, recoveries do not") {
  Pool pool(5);
  pool.settle();
  for (int n = 1; n <= 4; ++n) pool.fail(n);
  EXPECT_EQ(pool.settle(), 0);
  EXPECT(pool.health.doubting());
  EXPECT(pool.health.next_deadline() == pool.now + seconds(30));
  SUBCASE("they come back: nothing was written") {
    for (int n = 1; n <= 4; ++n) pool.health.on_member(event(node_id(n), MemberState::Alive, MemberEventKind::Recovered));
    EXPECT_EQ(pool.settle(), 0);
    EXPECT_FALSE(pool.health.doubting());
  }
  SUBCASE("they stay away: it was true") {
    pool.now += seconds(30);
    EXPECT_EQ(pool.settle(), 4);
  }
  SUBCASE("half of it is back: the rest counts at once") {
    pool.health.on_member(event(node_id(1), MemberState::Alive, MemberEventKind::Recovered));
    EXPECT_EQ(pool.settle(), 3);
  }
}

TEST_CASE("a large pool is scanned in batches, and a change is decided immediately") {
  constexpr int kNodes = 600;
  Pool pool(kNodes);
  const auto write = [&pool] {
    model::NodeHealthCommand command;
    command.verdicts = pool.health.decide(pool.now, pool.state.state());
    const std::size_t count = command.verdicts.size();
    REQUIRE_EQ(pool.state.run(model::make_command(std::move(command))).code, 0);
    return count;
  };
  pool.fail(1);
  EXPECT_EQ(write(), kHealthScanMembers - 1);  // the failure waits for the size of the pool
  EXPECT(pool.health.next_deadline() == pool.now);
  EXPECT_EQ(write(), kNodes + 2 - kHealthScanMembers);
  EXPECT_EQ(pool.status(1) + pool.status(kNodes), "criticalpassing");

  for (int round = 0; round < 2; ++round) EXPECT_EQ(write(), 0);
  EXPECT_EQ(pool.health.unsettled(), 1);
  pool.fail(kNodes);
  pool.fail(kNodes - 1);
  pool.health.recheck(node_id(kNodes));
  EXPECT_EQ(write(), 1);
  EXPECT_EQ(pool.status(kNodes), "critical");
  for (int change = 0; change < 4; ++change) EXPECT_EQ(write(), 0);  // changes do not hasten the scan
  pool.now += kHealthScanInterval;
  EXPECT_EQ(write(), 0);
  pool.now += kHealthScanInterval;
  EXPECT_EQ(write(), 1);  // the scan finds the other

  // A new leader doubts itself by the whole pool, not by the first batch.
  for (int n = 2; n < 290; ++n) pool.fail(n);
  pool.health.lead();
  EXPECT_EQ(write(), 0);
  EXPECT_EQ(write(), 288 + 2);  // it also ends the grace of the two earlier failures
}

TEST_CASE("in a small pool two failures are no reason for doubt") {
  Pool pool(2);
  pool.settle();
  pool.fail(1);
  pool.fail(2);
  EXPECT_EQ(pool.settle(), 2);
}

TEST_CASE("what somebody else wrote to serfHealth, or removed, is put right") {
  Pool pool(1);
  pool.settle();
  model::CheckUpdateCommand update;
  update.node = node_id(1);
  update.check_id = std::string(model::kSerfHealth);
  update.status = CheckStatus::Critical;
  pool.state.run(update);
  EXPECT_EQ(pool.settle(), 1);
  EXPECT_EQ(pool.status(1), "passing");
  model::DeregisterCommand removal;
  removal.node = node_id(1);
  removal.check_id = std::string(model::kSerfHealth);
  pool.state.run(removal);
  EXPECT_EQ(pool.settle(), 1);
}

TEST_CASE("more verdicts than fit one command go in several") {
  Pool pool(static_cast<int>(kVerdictsMax) + 9);
  EXPECT_EQ(pool.health.decide(pool.now, pool.state.state()).size(), kVerdictsMax);
}

TEST_CASE("a verdict on a node that is gone, revoked or no member changes nothing") {
  Pool pool(2);
  pool.state.run(registration("by-hand", "db"));
  const std::string by_hand = pool.state.catalog().node_by_name("by-hand")->id.text();
  model::MemberRevokeCommand revocation;
  revocation.node_id = model::NodeId(node_id(1));
  REQUIRE_EQ(pool.state.run(revocation).code, 0);
  model::DeregisterCommand removal;
  removal.node = node_id(2);
  REQUIRE_EQ(pool.state.run(removal).code, 0);
  const auto before = pool.state.catalog().hash();
  model::NodeHealthCommand command;
  for (const std::string& id : {node_id(1), node_id(2), node_id(77), by_hand}) {
    model::NodeVerdict verdict;
    verdict.node_id = model::NodeId(id);
    verdict.status = CheckStatus::Critical;
    command.verdicts.push_back(verdict);
  }
  EXPECT_EQ(pool.state.run(command).code, 0);
  EXPECT_EQ(pool.state.catalog().hash(), before);
}

TEST_CASE("a command of verdicts is refused if it is too large or names no node") {
  model::NodeHealthCommand command;
  command.verdicts.resize(1);
  EXPECT(outcome_of(validate(model::make_command(command))) == Code::Invalid);
  command.verdicts[0].node_id = model::NodeId(node_id(1));
  EXPECT(validate(model::make_command(command)).ok());
  command.verdicts[0].output = std::string(kVerdictOutputMax + 1, 'x');
  EXPECT_FALSE(validate(model::make_command(command)).ok());
  command.verdicts[0].output.clear();
  command.verdicts.resize(kVerdictsMax + 1, command.verdicts[0]);
  EXPECT_FALSE(validate(model::make_command(command)).ok());
}

}  // namespace mesh::server::node_health_test
