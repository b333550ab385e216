// A saved state comes back: what is exactly as it was, what stays, and what is refused.
#include <map>

#include "server/fsm/apply.h"
#include "server/backup/saved_state.h"
#include "tests/random_command.h"
#include "tests/unit/server/peering_maker.h"

namespace mesh::server::restore_test {

using model::RestoreOp;

constexpr const char* kClusterId = "c0000000-0000-4000-8000-000000000000";

model::InitCommand init_command() {
  model::InitCommand init;
  init.cluster_id = kClusterId;
  init.datacenter = "dc1";
  init.domain = "mesh";
  init.default_allow = true;
  model::ManagementToken& token = init.management_token.emplace();
  token.id = "70000000-0000-4000-8000-000000000000";
  token.secret_hash = Bytes(32, 'h');
  return init;
}

Bytes save(const State& state) {
  Bytes file;
  SavedState saved(state);
  for (Bytes piece = saved.next(); !piece.empty(); piece = saved.next()) file += piece;
  return file;
}

struct Table {
  std::uint64_t rows = 0;
  std::uint64_t hash = 0;
  friend bool operator==(const Table&, const Table&) = default;
};
std::map<std::string, Table> tables_of(const State& state) {
  model::SnapshotReader reader;
  reader.feed(save(state));
  for (auto record = reader.next(); record.ok() && *record;) record = reader.next();
  REQUIRE(reader.finish().ok());
  std::map<std::string, Table> out;
  for (const model::SnapshotTable& table : reader.end().tables) out[std::string(model::table_name(table.table_id))] = {table.rows, table.hash};
  return out;
}

// The commands that an agent makes of a file.
std::vector<model::RestoreCommand> commands_of(const Bytes& file, Bytes id = Bytes(16, 'r')) {
  std::vector<model::RestoreCommand> out;
  model::SnapshotReader reader;
  reader.feed(file);
  for (auto record = reader.next();; record = reader.next()) {
    REQUIRE(record.ok());
    if (!*record) break;
    if ((*record)->kind != model::SnapshotKind::Rows) continue;
    model::RestoreCommand command;
    command.restore_id = id;
    command.cluster_id = reader.head().cluster_id;
    command.sequence = out.size();
    command.rows = (*record)->payload;
    out.push_back(command);
  }
  REQUIRE(reader.complete());
  model::RestoreCommand commit;
  commit.op = RestoreOp::Commit;
  commit.restore_id = id;
  commit.cluster_id = reader.head().cluster_id;
  commit.sequence = out.size();
  for (const model::SnapshotTable& table : reader.end().tables) commit.hashes.push_back({table.table_id, table.hash});
  out.push_back(commit);
  return out;
}

model::CommandResult restore(Applier& a, const Bytes& file) {
  model::CommandResult last;
  for (const model::RestoreCommand& command : commands_of(file)) {
    last = a.run(command);
    if (last.code != 0) return last;
  }
  return last;
}

Code code_of(const model::CommandResult& result) { return static_cast<Code>(result.code); }

const char* const kRestored[] = {"nodes", "instances", "checks", "names", "intentions", "config", "acl", "queries", "kv", "join-tokens", "management-tokens"};

TEST_CASE("after a restore the tables are those that were saved, whatever happened since, on every server") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    Rng rng(seed);
    Applier a;
    a.run(init_command());
    for (int i = 0; i < 100; ++i) a.run(random_command(rng));
    const Bytes file = save(a.state());
    auto saved = tables_of(a.state());
    for (int i = 0; i < 100; ++i) a.run(random_command(rng));
    const model::CommandResult result = restore(a, file);
    if (result.code != 0) FAIL(result.message);
    auto now = tables_of(a.state());
    for (const char* table : kRestored) EXPECT(now[table] == saved[table]);
    EXPECT_EQ(a.state().restore_chunks().size(), 0);
    EXPECT_EQ(a.catalog().cluster()->generation, 2);
    EXPECT_EQ(a.catalog().cluster()->restored_index, a.index);

    StateMachine other;  // that applied the same
    for (std::size_t i = 0; i < a.payloads.size(); ++i) (void)other.apply(raft::Index(i + 1), a.payloads[i]);
    EXPECT_EQ(other.state().hash(), a.state().hash());

    std::map<std::pair<raft::TableId, Bytes>, Bytes> disk;  // and one that begins from the rows on its disk
    for (const auto& batch : a.rows)
      for (const raft::RowWrite& row : batch)
        if (row.value) disk[{row.table, row.key}] = *row.value;
        else disk.erase({row.table, row.key});
    StateMachine reloaded;
    reloaded.begin_load();
    for (const auto& [place, value] : disk) REQUIRE(reloaded.load({place.first, place.second, value}).ok());
    REQUIRE(reloaded.end_load(raft::Index(a.index)).ok());
    EXPECT_EQ(reloaded.state().hash(), a.state().hash());
  }
}

TEST_CASE("a blocking read of a key sees that an older value came back") {
  Applier a;
  a.run(init_command());
  a.run(kv_command(model::KvOp::Set, "k", "old"));
  const Bytes file = save(a.state());
  a.run(kv_command(model::KvOp::Set, "k", "new"));
  const std::uint64_t seen = a.state().kv().index_of("k");
  REQUIRE_EQ(restore(a, file).code, 0);
  EXPECT_EQ(a.state().kv().entry("k")->value, "old");
  EXPECT(a.state().kv().index_of("k") > seen);
  EXPECT(a.state().kv().index_below("") > seen);
}

TEST_CASE("locks stay with who has them when the values come back") {
  Applier a;
  a.run(init_command());
  a.run(registration("host-a"));
  model::SessionCreateCommand session;
  session.session.node = "host-a";
  const auto lock = [&](const std::string& id, const char* key, const char* value) {
    model::KvCommand body = kv_command(model::KvOp::Lock, key, value);
    body.session = id;
    return a.run(body).applied;
  };
  const std::string gone = a.run(session).id;
  for (const char* key : {"a", "b"}) REQUIRE(lock(gone, key, "old"));
  const Bytes file = save(a.state());
  model::SessionEndCommand end;
  end.ids = {gone};
  a.run(end);
  const std::string now = a.run(session).id;
  REQUIRE(lock(now, "new", "new"));
  REQUIRE_EQ(restore(a, file).code, 0);
  EXPECT_EQ(a.state().kv().entry("a")->value, "old");
  EXPECT_EQ(a.state().kv().entry("a")->session, "");
  EXPECT_EQ(a.state().kv().entry("new")->session, now);
  EXPECT(a.state().sessions().find(gone) == nullptr);
  EXPECT(a.state().sessions().find(now) != nullptr);
}

TEST_CASE("nothing changes before the last step, nor when a step is refused") {
  Applier a;
  a.run(init_command());
  a.run(registration("host-a", "web"));
  const Bytes file = save(a.state());
  a.run(kv_command(model::KvOp::Set, "later", "x"));
  auto commands = commands_of(file);
  for (std::size_t i = 0; i + 1 < commands.size(); ++i) REQUIRE_EQ(a.run(commands[i]).code, 0);
  REQUIRE(a.state().kv().find("later") != nullptr);

  model::RestoreCommand wrong = commands.back();
  wrong.hashes.front().hash ^= 1;
  EXPECT(code_of(a.run(wrong)) == Code::Corrupt);
  wrong = commands.back();
  ++wrong.sequence;
  EXPECT(code_of(a.run(wrong)) == Code::Conflict);
  EXPECT(a.state().kv().find("later") != nullptr);
  EXPECT_EQ(a.catalog().cluster()->generation, 1);

  EXPECT_EQ(a.run(commands.back()).code, 0);
  EXPECT(a.state().kv().find("later") == nullptr);
}

TEST_CASE("rows that no state can hold are refused by the state machine, not by its end") {
  Applier a;
  a.run(init_command());
  model::SnapshotHead head;
  head.cluster_id = kClusterId;
  model::SnapshotWriter writer;
  Bytes file = writer.begin(head);
  model::KvEntry entry;
  entry.key = "another";
  file += writer.rows({{model::kTableKv, "key", encode(entry)}});
  file += writer.end();
  EXPECT(code_of(restore(a, file)) == Code::Corrupt);
  EXPECT_EQ(a.state().kv().size(), 0);
}

TEST_CASE("a restore rejects a row with an empty key") {
  for (const model::TableId table : {model::kTableConfig, model::kTableExtendedConfig, model::kTableGatewayConfig}) {
    Applier a;
    a.run(init_command());
    REQUIRE(a.run(model::LevelRaiseCommand{.level = 5}).code == 0);
    model::SnapshotHead head;
    head.cluster_id = kClusterId;
    model::SnapshotWriter writer;
    Bytes file = writer.begin(head);
    file += writer.rows({{table, "", encode(model::ConfigEntry{})}});
    file += writer.end();
    EXPECT(code_of(restore(a, file)) == Code::Corrupt);
  }
}

TEST_CASE("a state of another cluster, and a restore that another one has overtaken, are refused") {
  Applier a;
  a.run(init_command());
  const Bytes file = save(a.state());
  auto foreign = commands_of(file);
  foreign.front().cluster_id = "d0000000-0000-4000-8000-000000000000";
  EXPECT(code_of(a.run(foreign.front())) == Code::Precondition);

  const auto first = commands_of(file, Bytes(16, 'a'));
  const auto second = commands_of(file, Bytes(16, 'b'));
  REQUIRE_EQ(a.run(first.front()).code, 0);
  REQUIRE_EQ(a.run(second.front()).code, 0);
  EXPECT(code_of(a.run(first.back())) == Code::Conflict);
  EXPECT_EQ(a.run(second.back()).code, 0);
}

TEST_CASE("what is staged goes by an abort, and by itself after an hour") {
  Applier a;
  a.run(init_command());
  const auto commands = commands_of(save(a.state()));
  REQUIRE_EQ(a.run(commands.front()).code, 0);
  EXPECT(a.state().restore_chunks().size() != 0);
  model::RestoreCommand abort = commands.front();
  abort.op = RestoreOp::Abort;
  a.run(abort);
  EXPECT_EQ(a.state().restore_chunks().size(), 0);
  REQUIRE_EQ(a.run(commands.front()).code, 0);
  a.time += kRestoreKept + seconds(1);
  a.run(kv_command(model::KvOp::Set, "k", "v"));
  EXPECT_EQ(a.state().restore_chunks().size(), 0);
}

struct WithMembers : Applier {
  WithMembers() {
    run(init_command());
    model::JoinTokenPutCommand put;
    put.token.id = "80000000-0000-4000-8000-000000000000";
    put.token.secret_hash = Bytes(32, 's');
    put.token.services = {"*"};
    put.token.uses_left = 10;
    put.token.expires_at = time + hours(1);
    run(put);
  }
  void join(const std::string& node, const std::string& name) {
    model::AdmitCommand admit;
    admit.token_id = "80000000-0000-4000-8000-000000000000";
    admit.secret_hash = Bytes(32, 's');
    admit.member.node_id = model::NodeId(node);
    admit.member.name = name;
    admit.member.key_hash = Bytes(32, 'k');
    admit.leaf.node_id = admit.member.node_id;
    admit.leaf.serial = name;
    admit.leaf.not_after = time + hours(1);
    const model::CommandResult result = run(admit);
    if (result.code != 0) FAIL(result.message);
    model::RegisterCommand body = registration(name, "web-" + name);
    body.node.id = admit.member.node_id;
    run(body);
  }
};

TEST_CASE("who is in the mesh now stays so: a host that joined since is a member, one that was removed is none and has no node") {
  const std::string a_id = "a0000000-0000-4000-8000-000000000000", b_id = "b0000000-0000-4000-8000-000000000000";
  WithMembers a;
  a.join(a_id, "host-a");
  const Bytes file = save(a.state());
  a.join(b_id, "host-b");
  model::MemberRevokeCommand revoke;
  revoke.node_id = model::NodeId(a_id);
  REQUIRE_EQ(a.run(revoke).code, 0);
  REQUIRE_EQ(restore(a, file).code, 0);
  REQUIRE(a.state().member(a_id) != nullptr);
  EXPECT(a.state().member(a_id)->revoked_at.has_value());
  EXPECT(a.catalog().removal(a_id) != nullptr);
  EXPECT(a.catalog().node(a_id) == nullptr);
  EXPECT_FALSE(a.catalog().has_service("web-host-a"));
  REQUIRE(a.state().member(b_id) != nullptr);
  EXPECT_FALSE(a.state().member(b_id)->revoked_at.has_value());
  EXPECT(a.catalog().node(b_id) == nullptr);  // until its agent writes it again
}

TEST_CASE("from level 5, a restore returns no ended login, deleted join token or use of one") {
  const std::string join_id = "80000000-0000-4000-8000-000000000000", login_id = "90000000-0000-4000-8000-000000000000";
  for (const std::uint32_t level : {4U, 5U}) {
    WithMembers a;
    a.run(model::LevelRaiseCommand{.level = level});
    State saved = a.state();
    const model::AclObject login{.kind = model::AclKind::Token, .id = login_id, .secret_hash = Bytes(32, 'l'), .auth_method = "sso"};
    REQUIRE(saved.change({model::kTableAcl, model::acl_key(login.kind, login.id), encode(login)}, a.index).ok());
    const Bytes file = save(saved);
    a.join("a0000000-0000-4000-8000-000000000000", "host-a");
    REQUIRE_EQ(restore(a, file).code, 0);
    EXPECT_EQ(a.state().join_token(join_id)->uses_left, level == 5 ? 9U : 10U);
    EXPECT_EQ(a.catalog().acl_object(login.kind, login_id) == nullptr, level == 5);
    a.run(model::JoinTokenDeleteCommand{.id = join_id});
    REQUIRE_EQ(restore(a, file).code, 0);
    EXPECT_EQ(a.state().join_token(join_id) == nullptr, level == 5);
  }
}

TEST_CASE("a cluster that was rebuilt from an older backup gets the join tokens of a snapshot") {
  WithMembers lost;
  Applier rebuilt;
  rebuilt.run(init_command());
  rebuilt.run(model::LevelRaiseCommand{.level = model::kCommandLevel});
  Transaction tx(rebuilt.state(), {rebuilt.index + 10, rebuilt.time, {}});
  REQUIRE(change_cluster(tx, [](model::Cluster& cluster) { cluster.generation = 1'800'000'000; }).ok());
  for (const model::RestoreCommand& command : commands_of(save(lost.state()))) REQUIRE(server::apply(tx, command).ok());
  EXPECT_EQ(tx.state().join_tokens().size(), 1);
}

TEST_CASE("a restore does not bring back a forgotten host, or a node whose name another host has taken") {
  WithMembers earlier;
  earlier.run(model::LevelRaiseCommand{.level = model::kCommandLevel});
  earlier.join("a0000000-0000-4000-8000-000000000000", "rejoined");
  model::RegisterCommand forgotten = registration("forgotten", "cache");
  forgotten.node.version = "0.3.0";
  REQUIRE_EQ(earlier.run(forgotten).code, 0);
  REQUIRE_EQ(earlier.run(registration("external", "db")).code, 0);

  const model::NodeId new_id("b0000000-0000-4000-8000-000000000000");
  WithMembers now;
  now.index = earlier.index;
  now.run(model::LevelRaiseCommand{.level = model::kCommandLevel});
  now.join(new_id.text(), "rejoined");
  REQUIRE_EQ(restore(now, save(earlier.state())).code, 0);
  EXPECT(now.catalog().node_by_name("rejoined") == nullptr);
  EXPECT_FALSE(now.catalog().has_service("cache"));
  EXPECT(now.catalog().has_service("db"));
  model::RegisterCommand again = registration("rejoined", "web");
  again.node.id = new_id;
  EXPECT_EQ(now.run(again).code, 0);
}

TEST_CASE("a restore keeps the current peers and does not bring back a deleted one") {
  Applier local, remote;
  remote.run(registration("far", "web"));
  local.run(init_command());
  const auto join = [&](const std::string& alias, int number) {
    std::string id = local.run(join_site(alias, number)).id;
    local.run(model::PeerImportCommand{alias, id, missing_rows({}, remote.catalog()), 0, false});
    return id;
  };
  const std::string west = join("west", 1);
  const Bytes file = save(local.state());
  local.run(model::PeeringDeleteCommand{"west", west});
  join("east", 2);
  for (const model::RestoreCommand& command : commands_of(file)) REQUIRE(local.run(command).applied);
  EXPECT(local.catalog().peering("west") == nullptr);
  EXPECT_EQ(local.catalog().instances_of("peer/east/web").size(), 1);
  EXPECT_EQ(local.catalog().imported_names().size(), 1);
}

}  // namespace mesh::server::restore_test
