// Sessions and locks in the state machine, and what a leader counts down for them.
#include <map>

#include "raft/options.h"
#include "server/fsm/apply.h"
#include "server/kv/session_timers.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::sessions_test {

using model::CheckStatus;
using model::KvOp;

Code code_of(const model::CommandResult& result) { return static_cast<Code>(result.code); }

model::SessionCreateCommand session_on(std::string node, std::vector<std::string> checks = {}) {
  model::SessionCreateCommand body;
  body.session.node = std::move(node);
  body.session.node_checks = std::move(checks);
  body.session.lock_delay = Duration(seconds(15)).count();
  return body;
}

model::KvCommand lock_command(KvOp op, std::string key, std::string session, std::string value = "") {
  model::KvCommand body = kv_command(op, std::move(key), std::move(value));
  body.session = std::move(session);
  return body;
}

model::SessionEndCommand end_of(std::string session) {
  model::SessionEndCommand body;
  body.ids = {std::move(session)};
  return body;
}

model::SessionEndCommand delay_over(const State& state, const std::string& key) {
  model::SessionEndCommand body;
  model::DelayOver& over = body.delays.emplace_back();
  over.key = key;
  over.index = state.lock_delays().find(key)->create_index;
  return body;
}

// A node with a check of its own and one of a service, both passing.
struct Rig : Applier {
  Rig() {
    model::RegisterCommand body = registration("host-a", "web");
    for (const char* id : {"alive", "web-up"}) {
      model::Check& check = body.checks.emplace_back();
      check.check_id = id;
      check.status = CheckStatus::Passing;
    }
    body.checks.back().service_id = "web";
    run(body);
  }
  std::string make(std::vector<std::string> checks = {"alive"}) {
    const model::CommandResult result = run(session_on("host-a", std::move(checks)));
    REQUIRE_EQ(result.code, 0);
    return result.id;
  }
  bool lock(const std::string& key, const std::string& session, std::string value = "") {
    return run(lock_command(KvOp::Lock, key, session, std::move(value))).applied;
  }
  void set_check(const char* id, CheckStatus status) {
    model::CheckUpdateCommand update;
    update.node = "host-a";
    update.check_id = id;
    update.status = status;
    run(update);
  }
  [[nodiscard]] bool lives(const std::string& session) const { return state().sessions().find(session) != nullptr; }
  [[nodiscard]] std::optional<model::KvEntry> entry(const char* key) const { return state().kv().entry(key); }
};

TEST_CASE("a session needs its node and checks that are not critical") {
  Rig a;
  const std::string id = a.make({"ALIVE", "web-up"});
  const model::Session* session = a.state().sessions().find(id);
  REQUIRE(session != nullptr);
  EXPECT_EQ(session->node_id.text(), a.catalog().node_by_name("host-a")->id.text());
  EXPECT_EQ(a.state().sessions().on_node(session->node_id.text()), std::vector{id});
  EXPECT_EQ(a.state().sessions().index(), a.index);
  EXPECT(a.run(session_on("host-b")).message.starts_with("Missing node registration"));
  EXPECT(a.run(session_on("host-a", {"other"})).message.starts_with("Missing check 'other' registration"));
  a.set_check("alive", CheckStatus::Critical);
  const model::CommandResult critical = a.run(session_on("host-a", {"alive"}));
  EXPECT(code_of(critical) == Code::Precondition);
  EXPECT(critical.message.starts_with("Check 'alive' is in critical state"));
}

TEST_CASE("a lock is one session's until it gives it up, and LockIndex counts its holders") {
  Rig a;
  const std::string one = a.make(), two = a.make();
  EXPECT(a.lock("k", one, "1"));
  EXPECT_FALSE(a.lock("k", two, "2"));
  EXPECT(a.lock("k", one, "3"));  // writes once more
  EXPECT_EQ(a.entry("k")->value, "3");
  EXPECT_EQ(a.entry("k")->lock_index, 1);
  a.run(kv_command(KvOp::Set, "k", "4"));  // a lock binds those who ask for it
  EXPECT_EQ(a.entry("k")->session, one);
  EXPECT_FALSE(a.run(lock_command(KvOp::Unlock, "k", two)).applied);
  EXPECT(a.run(lock_command(KvOp::Unlock, "k", one, "5")).applied);
  EXPECT_EQ(a.entry("k")->value, "5");
  EXPECT_EQ(a.entry("k")->session, "");
  EXPECT_FALSE(a.run(lock_command(KvOp::Unlock, "k", one)).applied);
  EXPECT(a.lock("k", two));  // no delay after that
  EXPECT_EQ(a.entry("k")->lock_index, 2);
  a.run(kv_command(KvOp::Delete, "k"));
  EXPECT(a.state().kv().held_by(two).empty());
  EXPECT_FALSE(a.run(lock_command(KvOp::Unlock, "none", two)).applied);
}

TEST_CASE("a lock for a session that has ended is an error in Consul's words and changes nothing") {
  Rig a;
  const std::string id = a.make();
  a.run(end_of(id));
  const std::uint64_t hash = a.state().kv().hash();
  const model::CommandResult result = a.run(lock_command(KvOp::Lock, "k", id, "v"));
  EXPECT(code_of(result) == Code::Precondition);
  EXPECT(result.message.starts_with("invalid session"));
  EXPECT_EQ(a.state().kv().hash(), hash);
}

TEST_CASE("when a session ends its locks are released, and free when the leader says that their delay is over") {
  Rig a;
  const std::string one = a.make(), two = a.make();
  for (const char* key : {"a", "b"}) REQUIRE(a.lock(key, one, "v"));
  a.run(end_of(one));
  EXPECT_EQ(a.entry("a")->session, "");
  EXPECT_EQ(a.entry("a")->value, "v");
  EXPECT_EQ(a.entry("a")->modify_index, a.index);  // whoever waits for it hears of it
  EXPECT_EQ(a.state().lock_delays().size(), 2);
  EXPECT_FALSE(a.lock("a", two));
  a.run(kv_command(KvOp::Set, "a", "w"));  // writing is free
  const model::SessionEndCommand first = delay_over(a.state(), "a");
  a.run(first);
  EXPECT(a.lock("a", two));
  EXPECT_FALSE(a.lock("b", two));
  a.run(end_of(two));
  a.run(first);  // a late copy says nothing of the next delay
  EXPECT_EQ(a.state().lock_delays().size(), 2);
  EXPECT_EQ(a.run(end_of("nobody")).code, 0);
}

TEST_CASE("a session may have its keys deleted, and no delay") {
  Rig a;
  model::SessionCreateCommand body = session_on("host-a");
  body.session.behavior = model::SessionBehavior::Delete;
  body.session.lock_delay = 0;
  const std::string one = a.run(body).id;
  REQUIRE(a.lock("k", one));
  a.run(end_of(one));
  EXPECT(!a.entry("k"));
  EXPECT(a.lock("k", a.make()));
}

TEST_CASE("a session ends with any of its checks, or with its node, by whatever command") {
  const auto ends = [](auto how) {
    Rig a;
    const std::string bound = a.make({"alive", "web-up"}), free = a.make({});
    REQUIRE(a.lock("k", bound));
    how(a);
    EXPECT_FALSE(a.lives(bound));
    EXPECT_EQ(a.entry("k")->session, "");
    return a.lives(free);
  };
  const auto deregister = [](Rig& a, const char* service, const char* check) {
    model::DeregisterCommand body;
    body.node = "host-a";
    body.service_id = service;
    body.check_id = check;
    a.run(body);
  };
  EXPECT(ends([](Rig& a) { a.set_check("web-up", CheckStatus::Critical); }));
  EXPECT(ends([&](Rig& a) { deregister(a, "web", ""); }));
  EXPECT(ends([&](Rig& a) { deregister(a, "", "alive"); }));
  EXPECT_FALSE(ends([&](Rig& a) { deregister(a, "", ""); }));
  EXPECT(ends([](Rig& a) {
    model::RegisterCommand body = registration("host-a");
    body.checks.emplace_back().check_id = "alive";  // critical
    a.run(body);
  }));
  Rig a;
  const std::string id = a.make();
  a.set_check("alive", CheckStatus::Warning);
  EXPECT(a.lives(id));
}

TEST_CASE("sessions of a node and locks of a session are bounded") {
  Rig a;
  const std::string id = a.make();
  for (std::size_t i = 0; i < kSessionLocksMax; ++i) REQUIRE(a.lock(fmt::format("{}", i), id));
  EXPECT(code_of(a.run(lock_command(KvOp::Lock, "more", id))) == Code::Overloaded);
  EXPECT(a.lock("0", id));
  model::Command command = model::make_command(session_on("host-a"));
  const auto make = [&](std::size_t number) {
    command.random = fmt::format("{:032}", number);
    return a.apply(model::encode_command(command));
  };
  for (std::size_t i = 1; i < kSessionsOnNodeMax; ++i) REQUIRE_EQ(make(i).code, 0);
  EXPECT(code_of(make(kSessionsOnNodeMax)) == Code::Overloaded);
}

// --- properties over random commands

model::Command random_lock_command(Rng& rng, const State& state) {
  const auto rows = state.sessions().on_node(state.catalog().nodes().empty() ? "" : state.catalog().nodes()[0]->id.text());
  const std::string session = rows.empty() ? "none" : rows[rng.below(rows.size())];
  switch (rng.below(8)) {
    case 0:
    case 1: {
      model::SessionCreateCommand body = session_on(fmt::format("n{}", rng.below(3)));
      if (rng.below(2) == 0) body.session.node_checks = {fmt::format("c{}", rng.below(2))};
      if (rng.below(2) == 0) body.session.behavior = model::SessionBehavior::Delete;
      return model::make_command(body);
    }
    case 2:
      return model::make_command(end_of(session));
    case 3: {
      model::SessionEndCommand body;
      state.lock_delays().each({}, [&](const Bytes& key, const model::LockDelay&) { body = delay_over(state, key); });
      return model::make_command(body);
    }
    default:
      return model::make_command(lock_command(rng.below(3) == 0 ? KvOp::Unlock : KvOp::Lock, fmt::format("{}/{}", rng.below(3), rng.below(3)), session));
  }
}

std::size_t check_locks(const State& state) {
  std::size_t locked = 0;
  for (const KvRow* row : state.kv().list("")) {
    if (row->session().empty()) continue;
    REQUIRE(state.sessions().find(row->session()) != nullptr);
    REQUIRE(state.lock_delays().find(row->key()) == nullptr);
    ++locked;
  }
  state.sessions().rows().each({}, [&](const Bytes&, const model::Session& session) {
    REQUIRE(state.catalog().node(session.node_id) != nullptr);
    for (const std::string& id : model::check_ids(session)) {
      const model::Check* check = state.catalog().check(session.node_id, id);
      REQUIRE(check != nullptr);
      REQUIRE(check->status != CheckStatus::Critical);
    }
  });
  return locked;
}

TEST_CASE("whatever happens, who has a lock lives, and a state made from its rows goes on as the original") {
  std::size_t locked = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    Rng rng(seed);
    Applier a, b;
    std::map<std::pair<raft::TableId, Bytes>, Bytes> disk;
    for (int i = 0; i < 400; ++i) {
      if (i == 200) {
        b.machine.begin_load();
        for (const auto& [place, value] : disk) REQUIRE(b.machine.load({place.first, place.second, value}).ok());
        REQUIRE(b.machine.end_load(raft::Index(a.index)).ok());
        b.index = a.index;
      }
      a.run(rng.below(2) == 0 ? random_lock_command(rng, a.state()) : random_command(rng));
      locked += check_locks(a.state());
      for (const raft::RowWrite& row : a.rows.back())
        if (row.value) disk[{row.table, row.key}] = *row.value;
        else disk.erase({row.table, row.key});
      if (i < 200) continue;
      b.apply(a.payloads.back());
      REQUIRE(a.rows.back() == b.rows.back());
      REQUIRE_EQ(a.state().hash(), b.state().hash());
    }
  }
  EXPECT(locked > 500);
}

// --- time

struct Timed : Rig {
  SessionTimers timers;
  MonoTime now = MonoTime(seconds(100));
  std::string make_with_ttl(std::string ttl) {
    model::SessionCreateCommand body = session_on("host-a");
    body.session.ttl = std::move(ttl);
    const std::string id = run(body).id;
    tell();
    return id;
  }
  void tell() {
    model::ChangeSet changes;
    for (const raft::RowWrite& row : rows.back()) changes.rows.push_back({model::TableId(row.table), row.key, row.value});
    timers.on_changes(now, changes, state());
  }
  std::vector<std::string> due() {
    auto command = timers.due(now, state());
    return command ? command->ids : std::vector<std::string>{};
  }
};

TEST_CASE("a session ends at twice its time after it was last renewed, not before") {
  Timed a;
  a.timers.lead(a.now, a.state());
  const std::string id = a.make_with_ttl("10s");
  a.make_with_ttl("");
  EXPECT(a.timers.next_deadline() == a.now + seconds(20));
  a.now += seconds(19);
  EXPECT(a.due().empty());
  EXPECT(a.timers.renew(a.now, *a.state().sessions().find(id)));
  a.now += seconds(19);
  EXPECT(a.due().empty());
  a.now += seconds(1);
  EXPECT_EQ(a.due(), std::vector{id});
  EXPECT(a.timers.next_deadline() == kNever);
  EXPECT_FALSE(a.timers.renew(a.now, *a.state().sessions().find(id)));  // nobody knows what comes of the command
  a.timers.settled(a.now + seconds(1));                                  // nothing did
  EXPECT_FALSE(a.timers.renew(a.now, *a.state().sessions().find(id)));  // it may still happen
  EXPECT(a.due().empty());
  a.now += seconds(1);
  EXPECT_EQ(a.due(), std::vector{id});
  a.run(end_of(id));
  a.tell();
  a.timers.settled();
  EXPECT(a.timers.next_deadline() == kNever);
}

TEST_CASE("a new leader counts anew, sessions and delays") {
  Timed a;
  const std::string id = a.make_with_ttl("10s");
  REQUIRE(a.lock("k", a.make({})));
  a.run(end_of(a.entry("k")->session));
  a.now += hours(1);
  a.timers.lead(a.now, a.state());
  EXPECT(a.timers.next_deadline() == a.now + seconds(15));
  a.now += seconds(15);
  auto command = a.timers.due(a.now, a.state());
  REQUIRE(command.has_value());
  EXPECT(command->ids.empty());
  REQUIRE_EQ(command->delays.size(), 1);
  a.run(*command);
  a.tell();
  a.timers.settled();
  EXPECT_EQ(a.state().lock_delays().size(), 0);
  EXPECT(a.timers.next_deadline() == a.now + seconds(5));
}

TEST_CASE("the lock delays of long keys end in commands that fit a log entry") {
  Timed a;
  for (int holder = 0; holder < 3; ++holder) {
    const std::string id = a.make({});
    for (int i = 0; i < 64; ++i) REQUIRE(a.lock(fmt::format("{:k<{}}", holder * 64 + i, model::kKvKeyMax), id));
    a.run(end_of(id));
  }
  a.timers.lead(a.now, a.state());
  a.now += seconds(15);
  for (int round = 0; round < 3; ++round) {
    const auto command = a.timers.due(a.now, a.state());
    REQUIRE(command.has_value());
    EXPECT(encode(*command).size() < raft::CoreOptions().entry_bytes_max.value());
    a.run(*command);
    a.tell();
    a.timers.settled();
  }
  EXPECT_EQ(a.state().lock_delays().size(), 0);
}

}  // namespace mesh::server::sessions_test
