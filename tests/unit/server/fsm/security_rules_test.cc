// Rules that older agents cannot enforce: node/* and certificate revocations. Also the default action.
#include "model/config/config.h"
#include "model/policy/authorize.h"
#include "server/ca/certificate_list.h"
#include "server/rpc/policy_change.h"
#include "server/state/agent_levels.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::security_rules_test {

using model::IntentionAction;

constexpr WallTime kExpiry{hours(24)};

model::NodeId host_id(int number) {
  return model::NodeId(fmt::format("{:08}-0000-4000-8000-000000000000", number));
}

model::Intention every_host(IntentionAction action) {
  return {.source = "node/*", .destination = "db", .action = action};
}

// A cluster with default deny whose member host-1 is current and runs web.
struct Cluster : Applier {
  Cluster() {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    init.default_allow = false;
    REQUIRE_EQ(run(init).code, 0);
    model::JoinTokenPutCommand put;
    put.token.id = "token";
    put.token.secret_hash = "hash";
    put.token.services = {"*"};
    put.token.uses_left = 99;
    put.token.expires_at = kExpiry;
    REQUIRE_EQ(run(put).code, 0);
    REQUIRE_EQ(join(1, model::kCommandLevel).code, 0);
    model::RegisterCommand web = registration("host-1", "web");
    web.node.id = host_id(1);
    REQUIRE_EQ(run(web).code, 0);
  }

  model::CommandResult join(int number, std::uint32_t level) {
    model::AdmitCommand body{.token_id = "token", .secret_hash = "hash", .command_level = level};
    body.member.node_id = host_id(number);
    body.member.name = fmt::format("host-{}", number);
    body.leaf = {.serial = fmt::format("f{}", number), .node_id = host_id(number), .not_after = kExpiry};
    return run(body);
  }
  model::CommandResult issue(const std::string& serial) {
    return run(model::LeafIssuedCommand{
        .leaf = {.serial = serial, .node_id = host_id(1), .service = "web", .not_after = kExpiry}});
  }
  model::CommandResult revoke(const std::string& serial) {
    return run(model::CertificateRevokeCommand{.serial = serial});
  }
  // As the leader does it. run() alone stores a rule as release 0.1 did.
  Status write(const model::Intention& rule) {
    model::Command command = model::make_command(model::IntentionUpsertCommand{.intention = rule});
    MESH_TRY_STATUS(prepare_rule(state(), command));
    return model::status_of(run(command));
  }
  [[nodiscard]] bool allows(std::string_view source) const {
    return model::rules_at(catalog(), time).decide(source, "db").allowed;
  }
};

TEST_CASE("a CA configuration is stored only if every agent can cache it") {
  const model::CaConfigPutCommand lifetime{.leaf_ttl = hours(2), .config = R"({"LeafCertTTL":"2h"})"};
  Cluster mixed;
  REQUIRE_EQ(mixed.join(2, 3).code, 0);
  const model::CommandResult rejected = mixed.run(lifetime);
  EXPECT(rejected.message.find("LeafCertTTL: host-2;") != std::string::npos);
  const model::CommandResult skipped =
      mixed.run(model::CaConfigPutCommand{.config = R"({"PrivateKeyType":"ec"})"});
  EXPECT((skipped.code == 0 && !skipped.applied));
  EXPECT_EQ(mixed.catalog().table_hash(model::kTableSettings), 0);

  Cluster current;
  EXPECT(current.run(lifetime).applied);
  EXPECT(current.catalog().settings().leaf_ttl == hours(2));
  REQUIRE_EQ(current.join(2, 3).code, 0);  // it renews in time
  EXPECT(current.run(model::CaConfigPutCommand{}).applied);
  EXPECT(current.catalog().settings().leaf_ttl == Duration{});
}

TEST_CASE("a jwt-provider's own CA and an older agent exclude each other") {
  model::ConfigPutCommand put;
  put.entry.kind = model::ConfigKind::JwtProvider;
  put.entry.name = "idp";
  model::RemoteKeySet& remote = put.entry.json_web_key_set.emplace().remote.emplace();
  remote.uri = "https://idp.test/keys";
  EXPECT_EQ(model::level_of(model::make_command(put)), 2U);
  remote.cluster.tls_certificates.emplace().trusted_ca.filename = "/ca.pem";
  EXPECT_EQ(model::level_of(model::make_command(put)), model::kJwksClusterLevel);
  Cluster mixed;
  REQUIRE_EQ(mixed.join(2, model::kUnreportedAgentLevel).code, 0);
  EXPECT(mixed.run(put).message.find("host-2") != std::string::npos);
  Cluster upgraded;
  REQUIRE_EQ(upgraded.run(put).code, 0);
  EXPECT(upgraded.join(2, model::kUnreportedAgentLevel).message.find("JWKSCluster") != std::string::npos);
}

TEST_CASE("peer fields that an older agent would skip exclude it") {
  model::ConfigPutCommand resolver{.entry = {.kind = model::ConfigKind::ServiceResolver, .name = "web"}};
  resolver.entry.redirect.peer = "west";
  const model::QueryPutCommand query{.query = {.selection = {.service = "web", .peer = "west"}}};
  for (const model::Command& command : {model::make_command(resolver), model::make_command(query)}) {
    EXPECT_EQ(model::level_of(command), model::kPeerFieldsLevel);
    Cluster mixed;
    REQUIRE_EQ(mixed.join(2, model::kUnreportedAgentLevel).code, 0);
    EXPECT(mixed.run(command).message.find("host-2") != std::string::npos);
    EXPECT(check_peer_rules(mixed.state()).ok());  // nothing was stored
    Cluster upgraded;
    REQUIRE_EQ(upgraded.run(command).code, 0);
    EXPECT(upgraded.join(2, model::kUnreportedAgentLevel).message.find("SamenessGroup") != std::string::npos);
  }
}

TEST_CASE("joins and restores name rules in the released order and words") {
  model::ConfigPutCommand jwks{.entry = {.kind = model::ConfigKind::JwtProvider, .name = "idp"}};
  model::RemoteKeySet& remote = jwks.entry.json_web_key_set.emplace().remote.emplace();
  remote.uri = "https://idp.test/keys";
  remote.cluster.tls_certificates.emplace().trusted_ca.filename = "/ca.pem";
  const model::ConfigPutCommand mesh_entry{.entry = {.kind = model::ConfigKind::Mesh, .name = "mesh"}};
  const model::QueryPutCommand query{.query = {.selection = {.service = "web", .peer = "west"}}};
  model::IntentionUpsertCommand wildcard{.intention = every_host(IntentionAction::Allow)};
  wildcard.intention.all_nodes = true;

  // Each rule takes precedence over those before it.
  Cluster joined;
  const auto expect_join = [&joined](const auto& rule, std::string_view words) {
    REQUIRE_EQ(joined.run(rule).code, 0);
    EXPECT_EQ(rule_beyond(joined.state(), model::kUnreportedAgentLevel, joined.time), words);
  };
  expect_join(query, "Peer, SamenessGroup or Targets in a prepared query");
  expect_join(mesh_entry, "the mesh entry");
  REQUIRE_EQ(joined.issue("a1").code, 0);
  expect_join(model::CertificateRevokeCommand{.serial = "a1"}, "certificate revocations");
  expect_join(jwks, "JWKSCluster or UseSNI in idp");
  expect_join(wildcard, "the intention node/* -> db");

  Cluster restored;
  const auto expect_restore = [&restored](const auto& rule, std::string_view words) {
    restored.run(model::AgentLevelCommand{.node_id = host_id(1), .level = model::kCommandLevel});
    REQUIRE_EQ(restored.run(rule).code, 0);
    restored.run(model::AgentLevelCommand{.node_id = host_id(1), .level = model::kUnreportedAgentLevel});
    const Status checked = check_restored_rules(restored.state());
    REQUIRE(!checked.ok());
    EXPECT(checked.error().message.find(fmt::format("cannot enforce {}: host-1;", words)) !=
           std::string::npos);
  };
  expect_restore(jwks, "the snapshot's JWKSCluster or UseSNI");
  expect_restore(wildcard, "the snapshot's rules for node/*");
  expect_restore(mesh_entry, "the snapshot's mesh entry");
  expect_restore(query, "Peer, SamenessGroup or Targets in a prepared query");
}

TEST_CASE("capture networks and an agent of release 0.2 exclude each other") {
  model::PeeringPutCommand put{.name = "west",
                               .settings = model::PeeringSettings{.capture_networks = {"10.9.0.0/16"}}};
  EXPECT_EQ(model::make_command(put).level, model::kCaptureNetworksLevel);
  Cluster mixed;
  REQUIRE_EQ(mixed.join(2, 3).code, 0);
  EXPECT(mixed.run(put).message.find("host-2") != std::string::npos);
  Cluster upgraded;
  put.id = upgraded.run(put).id;
  EXPECT(upgraded.join(2, 3).message.find("capture networks of peer west") != std::string::npos);

  put.settings->capture_networks.clear();  // as an agent of that release writes the settings
  REQUIRE_EQ(upgraded.run(put).code, 0);
  EXPECT_EQ(upgraded.catalog().peering("west")->settings.capture_networks.size(), 1U);
  put.kept_settings = model::kClearPeerCaptureNetworks;
  REQUIRE_EQ(upgraded.run(put).code, 0);
  EXPECT_EQ(upgraded.join(2, 3).code, 0);
}

TEST_CASE("with an older agent, a group's rules may cover peers but not local callers") {
  Cluster mixed;
  REQUIRE_EQ(mixed.join(2, model::kUnreportedAgentLevel).code, 0);
  model::ConfigPutCommand group{.entry = {.kind = model::ConfigKind::SamenessGroup, .name = "prod"}};
  group.entry.members = {{.peer = "west"}};
  EXPECT_EQ(mixed.run(group).code, 0);
  EXPECT(mixed.write({.source = "peer/west/node/*", .destination = "db"}).ok());
  EXPECT(mixed.write({.source = "sameness-group/prod/web", .destination = "db"}).ok());
  group.entry.include_local = true;
  EXPECT(mixed.run(group).message.find("host-2") != std::string::npos);
  group.entry.name = "all";
  EXPECT_EQ(mixed.run(group).code, 0);
  EXPECT_FALSE(mixed.write({.source = "sameness-group/all/web", .destination = "db"}).ok());
}

TEST_CASE("an older agent that joins finds no coordinates or Proxy objects in the catalog") {
  Cluster cluster;
  model::RegisterCommand external = registration("far", "envoy");
  external.services.front().proxy.edit().json = R"({"Mode":"direct"})";
  REQUIRE_EQ(cluster.run(external).code, 0);
  external.node.coordinate = "encoded";
  REQUIRE_EQ(cluster.run(external).code, 0);
  for (const bool older : {false, true}) {
    REQUIRE_EQ(cluster.join(older ? 3 : 2, older ? model::kUnreportedAgentLevel : model::kCommandLevel).code,
               0);
    const model::InstanceView view = cluster.catalog().instances_of("envoy").at(0);
    EXPECT_EQ(view.node->coordinate.empty(), older);
    EXPECT_EQ(view.instance->proxy->json.empty(), older);
  }
}

TEST_CASE("a stored allow for every host stays inactive until it is activated explicitly") {
  Cluster cluster;
  model::Intention rule = every_host(IntentionAction::Allow);
  cluster.run(model::IntentionUpsertCommand{.intention = rule});
  cluster.run(model::GrantPutCommand{.grant = {.source = "node/*", .destination = "db", .until = kExpiry}});
  EXPECT_EQ(cluster.catalog().intentions().front()->precedence, 9);
  rule.description = "rewritten";
  EXPECT(cluster.write(rule).ok());
  model::Intention edited = rule;
  edited.audit = true;
  EXPECT(!cluster.write(edited).ok());
  EXPECT(!cluster.allows("node/host-1"));
  rule.all_nodes = true;
  EXPECT(cluster.write(rule).ok());
  EXPECT(cluster.write(every_host(IntentionAction::Allow)).ok());
  EXPECT(cluster.allows("node/host-1"));
  EXPECT(!cluster.allows("web"));
  EXPECT_EQ(cluster.catalog().intentions().front()->precedence, 8);
}

TEST_CASE("default allow does not open the API, and a stored deny for every host overrides it") {
  Cluster cluster;
  cluster.run(model::IntentionDefaultCommand{IntentionAction::Allow});
  EXPECT(cluster.allows("node/host-1"));
  EXPECT(cluster.catalog().acl_mode() == model::AclMode::Deny);
  cluster.run(model::IntentionUpsertCommand{.intention = every_host(IntentionAction::Deny)});
  EXPECT(!cluster.allows("node/host-1"));
}

TEST_CASE("new rules and older agents exclude each other") {
  Cluster cluster;
  cluster.issue("a1");
  REQUIRE_EQ(cluster.join(2, 2).code, 0);
  REQUIRE_EQ(cluster.join(3, 2).code, 0);
  EXPECT(cluster.revoke("a1").message.find(": host-2, host-3;") != std::string::npos);
  cluster.run(model::AgentLevelCommand{host_id(2), 3});
  EXPECT(!cluster.write(every_host(IntentionAction::Deny)).ok());
  cluster.run(model::MemberRevokeCommand{host_id(3)});
  EXPECT(cluster.write(every_host(IntentionAction::Deny)).ok());
  EXPECT(cluster.join(4, 2).message.find("node/* -> db") != std::string::npos);
  EXPECT_EQ(cluster.join(4, 3).code, 0);
  cluster.run(model::AgentLevelCommand{host_id(1), 2});
  EXPECT(cluster.issue("a2").message.find("older release") != std::string::npos);
}

TEST_CASE("a grant for every host keeps older agents out only until it expires") {
  Cluster cluster;
  cluster.run(model::GrantPutCommand{
      .grant = {
          .source = "node/*", .destination = "db", .until = cluster.time + hours(1), .all_nodes = true}});
  EXPECT(cluster.join(2, 2).code != 0);
  cluster.time += hours(1);
  EXPECT_EQ(cluster.join(2, 2).code, 0);
  EXPECT(!cluster.catalog().grants().front()->all_nodes);
}

TEST_CASE("the revocation list is bounded, and entries outlive the longest grace period") {
  Cluster cluster;
  cluster.issue("a1");
  for (std::size_t i = model::kRevocationsMax; i > 0; --i) {
    const std::string serial = fmt::format("1{:04}", i);
    cluster.issue(serial);
    REQUIRE_EQ(cluster.revoke(serial).code, 0);
  }
  EXPECT(cluster.revoke("a1").message.find("is full") != std::string::npos);
  EXPECT_EQ(list_certificates(cluster.state(), {.service = "web"}, cluster.time).omitted, 1);
  cluster.time = kExpiry;
  cluster.issue("a4");
  cluster.time += model::kTlsGraceMax - hours(24);
  cluster.issue("a5");
  cluster.time += hours(24);
  cluster.issue("a2");
  EXPECT_EQ(cluster.catalog().revocations().size(), model::kRevocationsMax);
  cluster.time += seconds(1);
  cluster.issue("a3");
  EXPECT_EQ(cluster.catalog().revocations().size(), 0);
}

TEST_CASE("a clock that jumps a year ahead does not clear the revocation list") {
  Cluster cluster;
  cluster.issue("a1");
  REQUIRE_EQ(cluster.revoke("a1").code, 0);
  cluster.time += hours(365 * 24);
  cluster.issue("a2");
  cluster.time += hours(23);
  cluster.issue("a3");
  EXPECT_EQ(cluster.catalog().revocations().size(), 1);
  cluster.time += hours(1);
  cluster.issue("a4");
  EXPECT_EQ(cluster.catalog().revocations().size(), 0);
}

TEST_CASE("a removal outlasts a certificate that was dated in the future") {
  Cluster cluster;
  const WallTime end = cluster.time + hours(400 * 24);
  cluster.run(model::LeafIssuedCommand{
      .leaf = {.serial = "a1", .node_id = host_id(1), .service = "web", .not_after = end}});
  REQUIRE_EQ(cluster.run(model::MemberRevokeCommand{.node_id = host_id(1)}).code, 0);
  EXPECT(cluster.catalog().removal(host_id(1).text())->until > end);
}

TEST_CASE("a removal under a clock that is ahead keeps the earlier removals") {
  for (const int days : {10, 365}) {
    Cluster cluster;
    REQUIRE_EQ(cluster.join(2, model::kCommandLevel).code, 0);
    REQUIRE_EQ(cluster.run(model::MemberRevokeCommand{.node_id = host_id(1)}).code, 0);
    cluster.time += hours(days * 24);
    REQUIRE_EQ(cluster.run(model::MemberRevokeCommand{.node_id = host_id(2)}).code, 0);
    EXPECT(cluster.catalog().removal(host_id(1).text()) != nullptr);
  }
}

}  // namespace mesh::server::security_rules_test
