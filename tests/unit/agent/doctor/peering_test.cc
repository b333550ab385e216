#include "agent/doctor/peers/peering.h"

#include "agent/doctor/peers/peer_references.h"
#include "model/plan/config_entries.h"
#include "tests/test.h"
#include "tests/unit/agent/peer_rows.h"

namespace mesh::agent::doctor::peering_test {

using model::PeeringState;

constexpr WallTime kNow{hours(1000)};

struct Cluster {
  void put(model::TableId table, Bytes key, Bytes value) {
    REQUIRE(catalog.change({table, std::move(key), std::move(value)}, 1).ok());
  }
  void add_rule(const std::string& source, model::IntentionAction action) {
    put(model::kTableIntentions, source,
        encode(model::Intention{.id = source, .source = source, .destination = "db", .action = action}));
  }
  std::string warnings() {
    put(model::kTablePeerings, west.name, encode(west));
    put(model::kTableMeshGateways, std::string(gateway.node_id), encode(gateway));
    std::string text;
    for (const model::Finding& finding : peering_findings(catalog, kNow))
      if (finding.level != model::FindingLevel::Ok) text += finding.what + ": " + finding.fix;
    return text;
  }
  bool warns(std::string_view text) { return warnings().find(text) != std::string::npos; }

  model::Catalog catalog;
  model::Peering west{.name = "west",
                      .id = "1",
                      .remote = model::PeerSite{.cluster_id = "w"},
                      .status = {.state = PeeringState::Active}};
  model::MeshGateway gateway{.node_id = model::NodeId{"00000001-0000-4000-8000-000000000000"},
                             .linked_peers = {"west"}};
};

TEST_CASE("a failing peering is reported with its cause") {
  Cluster cluster;
  EXPECT(peering_findings(cluster.catalog, kNow).empty());
  EXPECT_EQ(cluster.warnings(), "");
  cluster.west.status = {
      .state = PeeringState::Failing, .stale_since = kNow - seconds(30), .error = "timeout"};
  EXPECT(cluster.warns("FAILING; imports have been stale for 30s; last error: timeout"));
  cluster.west.status.stale_since = kNow - seconds(11);
  EXPECT(cluster.warns("the peer is not responding"));
  cluster.west.status.over_quota = true;
  EXPECT(cluster.warns("'meshctl peer update west --max-rows 40000'"));
  cluster.west.settings.rows_max = 200'000;
  EXPECT(!cluster.warns("--max-rows"));
  cluster.gateway.linked_peers.clear();
  EXPECT(cluster.warns("no gateway has a link"));
  cluster.west.status.state = PeeringState::Terminated;
  EXPECT(cluster.warns("'meshctl peer delete west'"));
}

TEST_CASE("a missing link is explained by a moved peer, a rebuilt peer or the peer's clocks") {
  Cluster cluster;
  cluster.gateway.linked_peers.clear();
  cluster.west.status = {.state = PeeringState::Failing,
                         .error = "mesh gateway 10.0.0.9:8304 did not respond"};
  EXPECT(cluster.warns("'meshctl peer update west --remote-address HOST:PORT'"));
  EXPECT(!cluster.warns("peer delete"));
  cluster.west.status.error = "no link to the peer (mesh gateway 10.0.0.9:8304 does not know this peering)";
  EXPECT(cluster.warns("'meshctl peer delete west' and join again"));
  cluster.west.status.error = "a certificate in the chain is not valid yet";
  EXPECT(cluster.warns("correct that site's clocks"));
}

TEST_CASE("a sibling's role must exist") {
  Cluster cluster;
  cluster.west.settings.role = "guests";
  EXPECT(!cluster.warns("acl role set"));
  cluster.west.settings.mode = model::PeerMode::Sibling;
  EXPECT(cluster.warns("'meshctl acl role set guests --policy POLICY'"));
  model::AclObject role;
  role.kind = model::AclKind::Role;
  role.id = "00000003-0000-4000-8000-000000000000";
  role.name = "guests";
  cluster.put(model::kTableAcl, model::acl_key(role.kind, role.id), encode(role));
  EXPECT(!cluster.warns("acl role set"));
}

TEST_CASE("servers that stand in for a dedicated gateway are reported, and count as a link") {
  Cluster cluster;
  model::MeshGateway dedicated{.node_id = model::NodeId{"00000002-0000-4000-8000-000000000000"},
                               .address = "10.0.0.2:8304",
                               .dedicated = true,
                               .linked_peers = {"west"}};
  const auto warnings = [&] {
    cluster.put(model::kTableMeshGateways, std::string(dedicated.node_id), encode(dedicated));
    return cluster.warnings();
  };
  EXPECT_EQ(warnings(), "");
  dedicated.failed = true;
  EXPECT_EQ(warnings(),
            "no dedicated gateway has a link to the peer, so the servers are standing in: "
            "run 'systemctl start meshd' on 10.0.0.2:8304");
  cluster.gateway.linked_peers.clear();
  EXPECT(warnings().starts_with("no gateway has a link"));
  EXPECT(!cluster.warns("standing in"));
}

TEST_CASE("a first import and an exceeded limit are reported as such") {
  Cluster cluster;
  cluster.west.status = {.state = PeeringState::Establishing, .stale_since = kNow};
  EXPECT(cluster.warns("the first import is incomplete"));
  cluster.west.status = {.state = PeeringState::Failing, .error = "too many checks", .over_quota = true};
  EXPECT(cluster.warns("imports are not updated: too many checks"));
}

TEST_CASE("a sibling is a problem while the API is open") {
  for (const auto mode : {model::AclMode::Deny, model::AclMode::Allow, model::AclMode::Migrating}) {
    Cluster cluster;
    model::Cluster row;
    row.acl_mode = mode;
    cluster.put(model::kTableCluster, {}, encode(row));
    EXPECT_EQ(cluster.warnings(), "");
    cluster.west.settings.mode = model::PeerMode::Sibling;
    EXPECT_EQ(cluster.warns("without a token"), mode != model::AclMode::Deny);
  }
}

TEST_CASE("a pending peering is a problem only after its token expires") {
  Cluster cluster;
  cluster.west = {.name = "west", .id = "1", .token_expires_at = kNow + seconds(1)};
  EXPECT_EQ(cluster.warnings(), "");
  cluster.west.token_expires_at = kNow;
  EXPECT(cluster.warns("token expired"));
}

TEST_CASE("an export needs an intention that allows the peer or its group") {
  for (const char* source : {"peer/West/web", "peer/west/*", "sameness-group/prod/web"}) {
    model::ConfigEntry exports{.kind = model::ConfigKind::ExportedServices, .name = "default"};
    exports.services.push_back({.name = "db", .consumers = {{.peer = "west"}}});
    model::ConfigEntry group{.kind = model::ConfigKind::SamenessGroup, .name = "prod"};
    group.members.push_back({.peer = "west"});
    Cluster cluster;
    cluster.catalog = model::catalog_of({exports, group}, "dc1");
    cluster.add_rule("*", model::IntentionAction::Allow);
    cluster.add_rule("peer/east/web", model::IntentionAction::Allow);
    cluster.add_rule(source, model::IntentionAction::Deny);
    EXPECT(cluster.warns("'meshctl peer unexport west db'"));
    cluster.add_rule(source, model::IntentionAction::Allow);
    EXPECT_EQ(cluster.warnings(), "");
  }
}

TEST_CASE("policy that names an unknown peer or group is reported once per name") {
  model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "db"};
  resolver.failover["*"].targets = {{.datacenter = "dc1"}, {.peer = "West"}, {.peer = "wset"}};
  model::ConfigEntry group{.kind = model::ConfigKind::SamenessGroup, .name = "prod"};
  group.members = {{.peer = "west"}, {.peer = "north"}};
  model::PreparedQuery query;
  query.id = "q";
  query.selection.failover.datacenters = {"dc1", "${match(1)}", "south"};
  Cluster cluster;
  cluster.catalog = model::catalog_of({resolver, group}, "dc1");
  cluster.put(model::kTableQueries, query.id, encode(query));
  for (const char* source : {"web", "peer/wset/web", "sameness-group/prod/web", "sameness-group/prd/web"})
    cluster.add_rule(source, model::IntentionAction::Deny);
  EXPECT(peer_reference_findings(cluster.catalog).empty());

  cluster.put(model::kTablePeerings, cluster.west.name, encode(cluster.west));
  std::string text;
  for (const model::Finding& finding : peer_reference_findings(cluster.catalog))
    text += finding.where + ": " + finding.what + '\n';
  EXPECT_EQ(text,
            "service-resolver/db: west does not export 'db', or has no instance of it\n"
            "service-resolver/db: there is no peer 'wset'\n"
            "sameness-group/prod: there is no peer 'north'\n"
            "intentions: there is no sameness group 'prd'\n"
            "prepared queries: there is no peer 'south'\n");
}

TEST_CASE(
    "a missing import is reported only while imports are current, and for a group only if all lack it") {
  model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "db"};
  resolver.failover["*"].sameness_group = "prod";
  model::ConfigEntry group{.kind = model::ConfigKind::SamenessGroup, .name = "prod"};
  group.members = {{.peer = "west"}, {.peer = "north"}};
  Cluster cluster;
  cluster.catalog = model::catalog_of({resolver, group}, "dc1");
  cluster.put(model::kTablePeerings, "west", encode(cluster.west));
  model::Peering north = cluster.west;
  north.name = "north";
  north.status.state = PeeringState::Establishing;
  cluster.put(model::kTablePeerings, "north", encode(north));
  EXPECT(peer_reference_findings(cluster.catalog).empty());
  north.status.state = PeeringState::Active;
  cluster.put(model::kTablePeerings, "north", encode(north));
  EXPECT_EQ(peer_reference_findings(cluster.catalog).at(0).what,
            "no peer in the sameness group prod exports an instance of 'db'");
  PeerRows{cluster.catalog}.import_shop("north", "10.9.0.1");
  resolver.failover["*"].service = "shop";
  cluster.put(model::kTableConfig, model::config_key(resolver.kind, "db"), encode(resolver));
  EXPECT(peer_reference_findings(cluster.catalog).empty());
}

TEST_CASE("capture networks that include another peer's instance are reported") {
  Cluster cluster;
  PeerRows rows{cluster.catalog};
  cluster.west.settings.capture_networks = {"10.9.0.0/16"};
  rows.put(cluster.west);
  rows.add_peer("north", model::PeerMode::Partner);
  rows.import_shop("west", "10.9.0.1");
  rows.import_shop("north", "10.8.0.1");
  EXPECT(peer_reference_findings(cluster.catalog).empty());
  rows.import_shop("north", "10.9.0.2");
  EXPECT_EQ(peer_reference_findings(cluster.catalog).at(0).what,
            "the capture networks of west include 10.9.0.2, an address of peer north");
}

TEST_CASE("a long list of outdated hosts is abbreviated") {
  EXPECT(outdated_host_findings({}).empty());
  EXPECT(outdated_host_findings(std::vector<std::string>(10, "a")).at(0).what.ends_with("a and 2 more"));
}

}  // namespace mesh::agent::doctor::peering_test
