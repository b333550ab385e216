// Roots in the state machine: another one signs, the one before goes, and replicas agree.
#include "server/ca/leaf_plan.h"
#include "server/ca/root_use.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::roots_test {

constexpr std::string_view kNode = "11111111-0000-4000-8000-000000000000";
const Bytes kKey(32, 'k');

Code code_of(const model::CommandResult& result) { return static_cast<Code>(result.code); }

model::CaRoot root(std::string id) {
  model::CaRoot out;
  out.id = std::move(id);
  out.active = true;
  return out;
}

model::SealedKey sealed(std::string id) {
  model::SealedKey out;
  out.root_id = std::move(id);
  out.sealed = "sealed";
  return out;
}

model::RootReplaceCommand replacement(const std::string& next, const std::string& before) { return {root(next), sealed(next), before}; }

struct Mesh : Applier {
  Mesh() {
    model::InitCommand init = first_init();
    init.root = root("one");
    init.sealed_key = sealed("one");
    model::Member& member = init.member.emplace();
    member.node_id = model::NodeId(std::string(kNode));
    member.name = "host-a";
    member.key_hash = kKey;
    model::Server& server = init.server.emplace();
    server.server_id = 1;
    server.node_id = member.node_id;
    server.name = member.name;
    init.leaf = leaf("01");
    REQUIRE_EQ(run(init).code, 0);
  }
  model::Leaf leaf(std::string serial) const {
    model::Leaf out;
    out.serial = std::move(serial);
    out.node_id = model::NodeId(std::string(kNode));
    out.not_before = time;
    out.not_after = time + kLeafLife;
    return out;
  }
  model::CommandResult renew(std::string serial) { return run(model::LeafIssuedCommand{leaf(std::move(serial)), kKey, ""}); }
  std::string signing() const { return active_root(catalog().roots())->id; }
};

TEST_CASE("another root signs from one command on; the one before is trusted until its last leaf has run out") {
  Mesh mesh;
  REQUIRE_EQ(mesh.run(replacement("two", "one")).code, 0);
  EXPECT_EQ(mesh.signing(), "two");
  REQUIRE_EQ(mesh.catalog().roots().size(), 2);
  EXPECT(mesh.state().sealed_key("one") == nullptr);  // nothing is left to sign with it
  EXPECT(mesh.state().sealed_key("two") != nullptr);
  EXPECT(mesh.state().sealed_key(model::kGossipKeyId) != nullptr);

  const model::CaResponse before = root_use(mesh.state(), mesh.time);
  REQUIRE_EQ(before.behind.size(), 1);
  EXPECT_EQ(before.behind[0].name, "host-a");
  EXPECT_EQ(before.roots[0].nodes, 0);
  EXPECT_EQ(before.roots[1].nodes, 1);
  mesh.renew("02");
  const model::CaResponse after = root_use(mesh.state(), mesh.time);
  EXPECT(after.behind.empty());
  EXPECT_EQ(after.roots[0].nodes, 1);
  EXPECT_EQ(after.roots[1].nodes, 0);

  mesh.time += kLeafLife;
  mesh.renew("03");
  EXPECT_EQ(mesh.catalog().roots().size(), 2);
  mesh.time += hours(24);
  mesh.renew("04");
  EXPECT_EQ(mesh.catalog().roots().size(), 1);
  EXPECT_EQ(mesh.signing(), "two");
}

TEST_CASE("a root is replaced by who knows it, and once at a time") {
  Mesh mesh;
  EXPECT(code_of(mesh.run(replacement("two", "zero"))) == Code::Conflict);
  EXPECT(code_of(mesh.run(model::RootRevokeCommand{"one"})) == Code::Precondition);  // it signs
  EXPECT_EQ(mesh.signing(), "one");
  REQUIRE_EQ(mesh.run(replacement("two", "one")).code, 0);
  EXPECT(code_of(mesh.run(replacement("two", "one"))) == Code::Conflict);
  EXPECT(code_of(mesh.run(replacement("three", "two"))) == Code::Precondition);
  REQUIRE_EQ(mesh.run(model::RootRevokeCommand{"one"}).code, 0);
  EXPECT(code_of(mesh.run(model::RootRevokeCommand{"one"})) == Code::NotFound);
  REQUIRE_EQ(root_use(mesh.state(), mesh.time).behind.size(), 1);  // cut off
  EXPECT_EQ(mesh.run(replacement("three", "two")).code, 0);
}

TEST_CASE("replicas agree on roots, also one that begins in the middle of a rotation from saved rows") {
  Mesh leader;
  Applier follower;
  leader.run(replacement("two", "one"));
  for (const Bytes& payload : leader.payloads) follower.apply(payload);
  Applier late;
  late.machine.begin_load();
  for (model::RowCursor cursor; !cursor.done;)
    for (const model::RowChange& row : leader.state().next_rows(cursor, 1)) REQUIRE(late.machine.load({row.table_id.value(), row.key, *row.value}).ok());
  REQUIRE(late.machine.end_load(raft::Index(leader.index)).ok());
  late.index = leader.index;

  leader.renew("02");
  leader.time += kLeafLife + hours(25);
  leader.renew("03");
  REQUIRE_EQ(leader.catalog().roots().size(), 1);
  for (std::size_t i = leader.payloads.size() - 2; i < leader.payloads.size(); ++i) {
    follower.apply(leader.payloads[i]);
    late.apply(leader.payloads[i]);
  }
  EXPECT_EQ(follower.machine.state_hash(), leader.machine.state_hash());
  EXPECT_EQ(late.machine.state_hash(), leader.machine.state_hash());
}

TEST_CASE("with a root go the join tokens that name it or one before, and no other") {
  Mesh mesh;
  const auto put = [&](const char* id) {
    model::JoinTokenPutCommand body;
    body.token.id = id;
    body.token.secret_hash = Bytes(32, 's');
    body.token.uses_left = 1;
    body.token.expires_at = mesh.time + hours(100);
    REQUIRE_EQ(mesh.run(body).code, 0);
  };
  put("old");
  REQUIRE_EQ(mesh.run(replacement("two", "one")).code, 0);
  put("new");
  EXPECT(mesh.state().join_token("old") != nullptr);
  REQUIRE_EQ(mesh.run(model::RootRevokeCommand{"one"}).code, 0);
  EXPECT(mesh.state().join_token("old") == nullptr);
  EXPECT(mesh.state().join_token("new") != nullptr);
}

TEST_CASE("servers without a certificate of the root that signs are told, also when they have none that is valid") {
  Mesh mesh;
  EXPECT(servers_behind(mesh.state(), mesh.time).empty());
  mesh.run(replacement("two", "one"));
  EXPECT_EQ(servers_behind(mesh.state(), mesh.time), std::vector<std::string>{"host-a"});
  mesh.renew("02");
  EXPECT(servers_behind(mesh.state(), mesh.time).empty());
  EXPECT_EQ(servers_behind(mesh.state(), mesh.time + kLeafLife), std::vector<std::string>{"host-a"});
}

TEST_CASE("hosts that would not follow a new root are told with the reason") {
  Mesh mesh;
  const auto why = [&](WallTime now) {
    const auto risks = root_risks(mesh.state(), now);
    return risks.empty() ? std::string() : risks.front().why;
  };
  EXPECT_EQ(why(mesh.time), "");
  EXPECT(why(mesh.time + hours(72)).find("has not renewed its certificate since 1970-01-01") == 0);
  EXPECT(why(mesh.time + kLeafLife).find("its certificate has expired") == 0);
  model::RegisterCommand body = registration("host-a");
  body.node.id = model::NodeId(std::string(kNode));
  model::Check& check = body.checks.emplace_back();
  check.check_id = model::kSerfHealth;
  check.status = model::CheckStatus::Critical;
  REQUIRE_EQ(mesh.run(body).code, 0);
  EXPECT(why(mesh.time).find("is unreachable") == 0);
}

}  // namespace mesh::server::roots_test
