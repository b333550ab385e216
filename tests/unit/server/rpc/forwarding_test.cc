#include "base/text/base64.h"
#include "net/crypto/crypto.h"
#include "server/forwarding/policy_rows.h"
#include "server/forwarding/requests.h"
#include "tests/unit/server/peering_maker.h"

namespace mesh::server::forwarding_test {

using model::AclKind;
using model::AclResource;

constexpr const char* kSecret = "5ec2e700-0000-4000-8000-000000000000";

model::Command set_key(const std::string& key) { return make_command(model::KvCommand{.key = key}); }

model::SiblingRequest write_request(model::Command command, std::string peer = {}, std::string token = {}) {
  const model::ApplyRequest inner{std::move(command), std::move(token)};
  return {std::move(peer), std::string(model::kApplyPath), encode(inner)};
}

template <class Outcome>
bool is_denied(const Outcome& outcome) {
  return !outcome.ok() && outcome.error().code == Code::Denied;
}

// Acts as both the origin and the target. The peering's role and the token have different rules.
struct Site : Applier {
  std::string id;

  Site() {
    run(first_init());
    run(model::AclModeCommand{model::AclMode::Deny});
    id = run(join_site("west", 1)).id;
    configure(model::PeerMode::Sibling, "guest");
    add({.kind = AclKind::Policy, .name = "a", .text = R"(key_prefix "a" { policy = "write" })"});
    add({.kind = AclKind::Role, .name = "guest", .policies = {{.name = "a"}}});
    add({.kind = AclKind::Policy,
         .name = "far",
         .text = R"(key "a1" { policy = "write" }
                                                           key "b" { policy = "write" })",
         .datacenters = {"west"}});
    add({.kind = AclKind::Policy,
         .name = "near",
         .text = R"(key "a2" { policy = "write" })",
         .datacenters = {"dc1"}});
    add({.policies = {{.name = "far"}, {.name = "near"}}, .secret_hash = net::sha256(kSecret)});
  }
  void add(model::AclObject object) {
    object.rules = rules_of(object, "dc1").value();
    REQUIRE(run(model::AclPutCommand{.object = std::move(object)}).applied);
  }
  void configure(model::PeerMode mode, std::string role) {
    const model::PeeringSettings settings{.mode = mode, .role = std::move(role)};
    REQUIRE(run(model::PeeringPutCommand{.name = "west", .id = id, .settings = settings}).applied);
  }
  [[nodiscard]] Result<Bytes> send(model::Command command, std::string token = kSecret) const {
    return outbound_request(state(), {}, write_request(std::move(command), "west", std::move(token)));
  }
  [[nodiscard]] Result<InboundRequest> admit(ByteView wire) const {
    return inbound_request(catalog(), *catalog().peering("west"), wire);
  }
  [[nodiscard]] Result<Caller> receive(ByteView wire) const {
    MESH_TRY(inbound, admit(wire));
    MESH_TRY(write, decode<model::ApplyRequest>(inbound.body));
    MESH_TRY(caller, caller_of(state(), {net::RpcPeer::Kind::Sibling, id}, write.token));
    MESH_TRY_STATUS(authorize(caller, state(), write.command));
    return caller;
  }
};

TEST_CASE("a forwarded request needs a rule of both the token and the role, in every ACL mode") {
  Site site;
  for (const auto mode : {model::AclMode::Deny, model::AclMode::Allow, model::AclMode::Migrating}) {
    site.run(model::AclModeCommand{mode});
    const Bytes wire = site.send(set_key("a1")).value();
    EXPECT(wire.find(kSecret) == Bytes::npos);
    const auto caller = site.receive(wire);
    REQUIRE(caller.ok());
    EXPECT(!caller->rights.allows(to_read(AclResource::Key, "a2")));
    EXPECT(is_denied(site.send(set_key("a2"))));
    EXPECT(is_denied(site.receive(site.send(set_key("b")).value())));
    EXPECT(is_denied(site.receive(site.send(set_key("b"), "").value())));
    EXPECT_EQ(site.receive(site.send(set_key("a1"), "anonymous").value()).ok(), mode != model::AclMode::Deny);
  }
}

TEST_CASE("a delegation works only for a current sibling whose role exists") {
  Site site;
  model::Delegation delegation{true, true};
  const std::string token = base64_encode(encode(delegation));
  EXPECT(sibling_caller(site.state(), site.id, token).ok());
  EXPECT(is_denied(caller_of(site.state(), {}, token)));
  EXPECT(is_denied(sibling_caller(site.state(), "a former peering", token)));
  delegation.rules.resize(model::kDelegatedRulesMax + 1);
  EXPECT(!sibling_caller(site.state(), site.id, base64_encode(encode(delegation))).ok());
  site.configure(model::PeerMode::Sibling, "deleted");
  EXPECT(is_denied(sibling_caller(site.state(), site.id, token)));
  site.configure(model::PeerMode::Partner, "guest");
  EXPECT(is_denied(sibling_caller(site.state(), site.id, token)));
  EXPECT(is_denied(site.send(set_key("a1"))));
  EXPECT(is_denied(site.admit(encode(write_request(set_key("a1"))))));
}

TEST_CASE("administration, secrets and transit are rejected on both sides of a peering") {
  const Site site;
  for (const model::Command& command :
       {make_command(model::AclPutCommand{}), make_command(model::AclModeCommand{}),
        make_command(model::RestoreCommand{}), make_command(model::AutopilotPutCommand{}),
        make_command(model::MemberRevokeCommand{}), make_command(model::PeeringDeleteCommand{}),
        make_command(model::ConfigPutCommand{{.kind = model::ConfigKind::InlineCertificate}}),
        make_command(model::QueryPutCommand{{.token_hash = "x"}})}) {
    EXPECT(is_denied(site.send(command, "")));
    EXPECT(is_denied(site.admit(encode(write_request(command)))));
  }
  for (const auto path : {model::kSiblingPath, model::kForwardPath, model::kCaPath, model::kKeyringPath,
                          model::kSavePath, model::kSignPath, model::kHistoryPath}) {
    EXPECT(is_denied(outbound_request(site.state(), {}, {"west", std::string(path)})));
    EXPECT(is_denied(site.admit(encode(model::SiblingRequest{"", std::string(path)}))));
  }
  EXPECT(is_denied(site.admit(encode(write_request(set_key("a"), "north")))));
}

TEST_CASE("a sibling's writes are limited in size, charged by size and have separate request IDs") {
  const Site site;
  model::Command command = set_key("a");
  command.request_id = Bytes(model::kRequestIdBytes, 'x');
  command.kv()->value.resize(kSiblingBytesPerSecondMax / 8);
  const Bytes wire = encode(write_request(command));
  const InboundRequest admitted = site.admit(wire).value();
  EXPECT(admitted.cost > milliseconds(125));
  EXPECT(decode<model::ApplyRequest>(admitted.body)->command.request_id != command.request_id);
  EXPECT(site.admit(wire)->body == admitted.body);  // so a retry is applied once
  command.kv()->value.resize(model::kSiblingRequestBytesMax);
  EXPECT(!site.admit(encode(write_request(command))).ok());
}

TEST_CASE("policy rows for a sibling omit sealed keys and token descriptions") {
  model::ConfigEntry entry{.kind = model::ConfigKind::InlineCertificate, .name = "site"};
  entry.sealed_key = "private";
  entry.updated_by = fmt::format("uid 0 on a, with token {} (private)", model::kAnonymousAccessor);
  model::Catalog catalog;
  REQUIRE(
      catalog.change({config_table(entry.kind), config_key(entry.kind, entry.name), encode(entry)}, 1).ok());
  model::Rights all, none = model::Rights::of_rules({});
  const model::ChangeSet policy = policy_rows(catalog, all, {.kind = entry.kind});
  EXPECT_EQ(policy.rows.size(), 1U);
  EXPECT(encode(policy).find("private") == Bytes::npos);
  EXPECT(policy_rows(catalog, none, {.kind = entry.kind}).rows.empty());
}

TEST_CASE("an unreachable sibling is not retried, and its errors are printable") {
  const Error shown = sibling_error("west", error(Code::Unavailable, "a\nb"));
  EXPECT_EQ(shown.code, Code::Precondition);
  EXPECT_EQ(shown.message, "No path to datacenter \"west\": a?b");
}

TEST_CASE("a sibling gets the rules for people only with a token that may rewrite them") {
  model::Catalog catalog;
  for (const std::string source : {"web", "person/alice", "group/dba"}) {
    const model::Intention rule{.id = source, .source = source, .destination = "db"};
    REQUIRE(catalog.change({model::kTableIntentions, rule.id, encode(rule)}, 1).ok());
  }
  const auto rows = [&catalog](model::AclAccess access) {
    auto rights =
        model::Rights::of_rules({{.resource = AclResource::Intention, .access = access, .name = "db"}});
    return policy_rows(catalog, rights, {.subject = model::PolicySubject::Intentions}).rows.size();
  };
  EXPECT_EQ(rows(model::AclAccess::Read), 1U);
  EXPECT_EQ(rows(model::AclAccess::Write), 3U);
}

}  // namespace mesh::server::forwarding_test
