// Exports, intentions, routes and permissions that involve peers.
#include "model/acl/rights.h"
#include "model/peering/exports.h"
#include "model/plan/config_entries.h"
#include "model/plan/effects.h"
#include "model/plan/policy_file.h"
#include "model/policy/intention_check.h"
#include "model/policy/matching_rules.h"
#include "model/routing/route_chain.h"
#include "tests/test.h"

namespace mesh::model::peer_policy_test {

constexpr auto kAllow = IntentionAction::Allow;
constexpr auto kDeny = IntentionAction::Deny;
constexpr std::string_view kRemoteNode = "peer/twin/node/00000001-0000-4000-8000-000000000000";

// dc1 with the partners west and east and the sibling twin. It exports db to west and everything to east.
struct Sites {
  Sites() {
    add_peer("west", PeerMode::Partner);
    add_peer("east", PeerMode::Partner);
    add_peer("twin", PeerMode::Sibling);
    REQUIRE_EQ(apply(R"(
- {kind: sameness-group, name: all, include_local: true, members: [{peer: West}, {peer: east}]}
- {kind: sameness-group, name: far, members: [{peer: east}, {peer: north}]}
- kind: exported-services
  name: default
  services: [{name: DB, consumers: [{peer: west}]}, {name: "*", consumers: [{sameness_group: far}]}]
)"),
               "");
  }

  void put(TableId table, Bytes key, Bytes value) {
    REQUIRE(catalog.change({table, std::move(key), std::move(value)}, 1).ok());
  }
  void add_peer(const std::string& name, PeerMode mode, PeeringState state = PeeringState::Active) {
    const Peering peering{.name = name,
                          .id = name,
                          .settings = {.mode = mode},
                          .remote = PeerSite{.cluster_id = name},
                          .status = {.state = state}};
    put(kTablePeerings, name, encode(peering));
  }
  // Returns the error, if any.
  std::string apply(std::string_view yaml) {
    const auto file = read_policy_file(yaml, "policy.yaml");
    if (!file.ok()) return file.error().message;
    auto next = catalog_with(catalog, file->entries);
    if (!next.ok()) return next.error().message;
    catalog = std::move(*next);
    return {};
  }
  Intention& rule(const std::string& source, const std::string& destination, IntentionAction action) {
    rules.push_back(
        {.id = source + ">" + destination, .source = source, .destination = destination, .action = action});
    return rules.back();
  }
  // Also checks that previews name the rule that decides.
  bool allows(std::string_view source, std::string_view destination, const HttpFacts* request = nullptr) {
    std::vector<const Intention*> rows;
    for (const Intention& one : rules) rows.push_back(&one);
    const Decision decision =
        IntentionRules(rows, fallback, grants, &catalog).decide(source, destination, request);
    if (!decision.rule.empty() && !decision.granted) {
      const Intention* listed = deciding_rule(rules, source, destination, catalog);
      EXPECT((listed != nullptr && decision.rule.starts_with(listed->id)));
    }
    return decision.allowed;
  }
  [[nodiscard]] ExportPolicy exports(std::string_view peer) const {
    return ExportPolicy::of(catalog, *catalog.peering(peer));
  }
  [[nodiscard]] std::string targets(std::string_view service) const {
    const auto chain = RouteChain::of(catalog, service).value();
    std::string text;
    for (const RouteTarget& target : chain->targets()) text += (text.empty() ? "" : " ") + target.text();
    return text;
  }

  Catalog catalog = catalog_of({}, "dc1");
  std::vector<Intention> rules;
  std::vector<const Grant*> grants;
  IntentionAction fallback = kAllow;
};

TEST_CASE("exports follow the entry, the groups and the peering's state") {
  Sites sites;
  EXPECT(sites.exports("west").exports("db"));
  EXPECT_FALSE(sites.exports("west").exports("vault"));
  EXPECT(sites.exports("east").exports("vault"));
  EXPECT_FALSE(sites.exports("east").exports("consul"));
  EXPECT_FALSE(sites.exports("east").exports_all_nodes());
  EXPECT(sites.exports("twin").exports_all_nodes());
  EXPECT_FALSE(sites.exports("twin").exports("peer/west/db"));
  sites.add_peer("twin", PeerMode::Sibling, PeeringState::Deleting);
  EXPECT(sites.exports("twin") == ExportPolicy());
  EXPECT_FALSE(sites.allows("peer/twin/web", "db"));
}

TEST_CASE("a peer reaches only the hosts and terminating gateways of its exports") {
  Sites sites;
  const auto reaches = [&](const std::string& name, Owner owner, ServiceKind kind) {
    ServiceInstance instance = instance_of({.name = name}, NodeId("host"));
    instance.id = "only";
    instance.owner = owner;
    instance.kind = kind;
    sites.put(kTableInstances, key_on_node(instance.node_id, instance.id), encode(instance));
    return may_reach_node(sites.catalog, sites.exports("west"), "host");
  };
  EXPECT(reaches("db", Owner::Agent, ServiceKind::Typical));
  EXPECT_FALSE(reaches("db", Owner::Catalog, ServiceKind::Typical));
  EXPECT_FALSE(reaches("vault", Owner::Agent, ServiceKind::Typical));
  EXPECT_FALSE(reaches("exit", Owner::Agent, ServiceKind::TerminatingGateway));
  REQUIRE_EQ(sites.apply("{kind: terminating-gateway, name: exit, services: [db]}"), "");
  EXPECT(reaches("exit", Owner::Agent, ServiceKind::TerminatingGateway));
}

TEST_CASE("a partner needs an export and a rule that names it") {
  Sites sites;
  sites.rule("web", "db", kAllow);
  sites.rule("*", "db", kAllow);
  sites.rule("*", "*", kAllow).audit = true;
  const Grant local{.id = "local", .source = "*", .destination = "*"};
  sites.grants = {&local};
  EXPECT_FALSE(sites.allows("peer/west/web", "db"));
  sites.rule("peer/west/*", "*", kAllow);
  sites.rule("peer/west/batch", "db", kDeny);
  sites.rule("peer/north/*", "*", kAllow);
  EXPECT(sites.allows("peer/west/web", "db"));
  for (const char* source : {"peer/west/batch", "peer/east/web", "peer/north/web", "peer/west/node/a",
                             "peer/west", "peer//web", "peer/west/", "peer/twin/peer/west/web"})
    EXPECT_FALSE(sites.allows(source, "db"));
  const Grant remote{.id = "remote", .source = "peer/west/batch", .destination = "*"};
  sites.grants = {&remote};
  EXPECT(sites.allows("peer/west/batch", "db"));
  EXPECT_FALSE(sites.allows("peer/west/batch", "vault"));
}

TEST_CASE("default allow does not admit a partner's request that matches no permission") {
  Sites sites;
  for (const char* source : {"peer/west/web", "peer/twin/web"})
    sites.rule(source, "db", kDeny).permissions = {{.action = kAllow, .http = {.path_prefix = "/public"}}};
  const HttpFacts listed{"GET", "/public", {}}, other{"GET", "/admin", {}};
  EXPECT(sites.allows("peer/west/web", "db", &listed));
  EXPECT_FALSE(sites.allows("peer/west/web", "db", &other));
  EXPECT(sites.allows("peer/twin/web", "db", &other));
}

TEST_CASE("a sibling's services fall back to local rules, and its nodes do not") {
  Sites sites;
  sites.rule("node/*", "*", kAllow).all_nodes = true;
  EXPECT(sites.allows("peer/twin/web", "vault"));
  EXPECT_FALSE(sites.allows(kRemoteNode, "vault"));
  sites.fallback = kDeny;
  EXPECT_FALSE(sites.allows("peer/twin/web", "vault"));
  sites.rule("web", "vault", kAllow);
  EXPECT(sites.allows("peer/twin/web", "vault"));
  const std::vector<Flow> flows = {{.source = "peer/twin/web", .destination = "vault", .count = 1}};
  EXPECT(changed_flows(sites.rules, kDeny, flows, sites.catalog).empty());
  sites.rule("peer/twin/*", "*", kDeny);
  sites.rule("peer/twin/node/*", "vault", kAllow);
  EXPECT_FALSE(sites.allows("peer/twin/web", "vault"));
  EXPECT_EQ(changed_flows(sites.rules, kDeny, flows, sites.catalog).size(), 1U);
  EXPECT(sites.allows("web", "vault"));
  EXPECT(sites.allows(kRemoteNode, "vault"));
}

TEST_CASE("a group's rule applies to each member unless a more specific or stricter rule does") {
  Sites sites;
  sites.fallback = kDeny;
  sites.rule("sameness-group/all/web", "db", kAllow);
  for (const char* source : {"web", "peer/west/web", "peer/east/web"}) EXPECT(sites.allows(source, "db"));
  sites.rule("sameness-group/far/web", "db", kDeny);
  EXPECT_FALSE(sites.allows("peer/east/web", "db"));
  EXPECT(sites.allows("web", "db"));
  sites.rule("peer/east/web", "db", kAllow);
  EXPECT(sites.allows("peer/east/web", "db"));
}

TEST_CASE("qualified sources are validated and ranked") {
  for (const char* source : {"peer/west/web", "peer/west/*", "peer/west/node/*", "sameness-group/all/*"})
    EXPECT(check_can_match(source, "db").ok());
  EXPECT(check_can_match(kRemoteNode, "db").ok());
  for (const char* source : {"peer/*/web", "peer/west", "peer/west/", "peer/west/a/b", "peer/west/w*",
                             "peer/west/node/host-a", "sameness-group/all/node/*"})
    EXPECT_FALSE(check_can_match(source, "db").ok());
  EXPECT_FALSE(check_can_match("web", "peer/west/db").ok());
  EXPECT_EQ(intention_precedence("peer/west/*", "db"), 8U);
}

TEST_CASE("resolvers redirect and fail over to peers and groups") {
  Sites sites;
  REQUIRE_EQ(sites.apply(R"(
- kind: service-resolver
  name: web
  default_subset: v2
  subsets: {v2: {only_passing: true}}
  failover: {"*": {targets: [{peer: West}, {datacenter: twin}, {datacenter: dc1}, {peer: dc1}]}}
- {kind: service-resolver, name: db, failover: {"*": {sameness_group: all}}}
- {kind: service-resolver, name: moved, redirect: {service: web, peer: west}}
- {kind: service-resolver, name: cache, redirect: {sameness_group: all}}
- {kind: service-resolver, name: queue, redirect: {service: mq, sameness_group: far}}
)"),
             "");
  EXPECT_EQ(sites.targets("web"), "v2.web peer/west/web peer/twin/v2.web peer/dc1/web");
  EXPECT_EQ(sites.targets("cache"), "cache peer/west/cache peer/east/cache");
  EXPECT_EQ(sites.targets("queue"), "peer/east/mq peer/north/mq");
  EXPECT_EQ(sites.targets("other"), "other");
  REQUIRE_EQ(sites.apply("{kind: sameness-group, name: dr, default_for_failover: true,"
                         " members: [{partition: default}, {peer: twin}]}"),
             "");
  EXPECT_EQ(sites.targets("other"), "other peer/twin/other");
  EXPECT_EQ(sites.targets("db"), "db peer/west/db peer/east/db");
  EXPECT_EQ(sites.targets("moved"), "peer/west/web");
  EXPECT_EQ(sites.targets("peer/west/db"), "peer/west/db");
  std::set<std::string> keys;
  RouteChain::of(sites.catalog, "web").value()->collect_services(keys);
  EXPECT(keys.contains("peer/twin/web"));
}

TEST_CASE("invalid peer settings are rejected by name") {
  const std::pair<std::string_view, std::string_view> cases[] = {
      {"{kind: exported-services, name: other}", "must be default"},
      {"{kind: exported-services, name: default, services: [db]}", "Consumers is missing"},
      {"{kind: exported-services, name: default, services: [{name: a, consumers: [{peer: '*'}]}]}",
       "not valid"},
      {"{kind: exported-services, name: default, services: [{name: a, consumers: [{}]}]}", "exactly one"},
      {"{kind: terminating-gateway, name: a, services: [{name: a, consumers: [{peer: b}]}]}", "Consumers"},
      {"{kind: sameness-group, name: a, members: [{partition: team}]}", "Partition"},
      {"{kind: sameness-group, name: a, members: [{peer: b}, {peer: B}]}", "twice"},
      {"{kind: sameness-group, name: a, default_for_failover: true, members: [{peer: b}]}", "IncludeLocal"},
      {"[{kind: sameness-group, name: a, default_for_failover: true, members: [{partition: default}]},"
       " {kind: sameness-group, name: b, default_for_failover: true, members: [{partition: default}]}]",
       "only one"},
      {"{kind: service-resolver, name: a, redirect: {peer: b, datacenter: c}}", "mutually exclusive"},
      {"{kind: service-resolver, name: a, redirect: {sameness_group: typo}}", "no sameness-group typo"},
      {"[{kind: service-resolver, name: a, redirect: {service: b, sameness_group: all}},"
       " {kind: service-resolver, name: b, redirect: {service: a}}]",
       "circle"},
      {"{kind: service-intentions, name: a, sources: [{name: peer/b/c, peer: d, action: allow}]}",
       "only once"},
  };
  Sites sites;
  for (const auto& [yaml, expected] : cases) {
    const std::string message = sites.apply(yaml);
    EXPECT_EQ(message.find(expected) == std::string::npos ? std::string_view(message) : expected, expected);
  }
}

TEST_CASE("an upstream's peer is stored in a field that release 0.1 reads") {
  ServiceDefinition web{.name = "web"};
  web.upstreams = {{.name = "DB", .datacenter = "DC1"},
                   {.name = "db", .datacenter = "twin"},
                   {.name = "db", .peer = "dc1"}};
  web.connect.sidecar.emplace().proxy.upstreams = {{.name = "db", .port = 9000, .peer = "west"}};
  const ServiceInstance row = instance_of(web, NodeId("host"));
  std::string keys;
  for (const Upstream& upstream : row.upstreams) {
    EXPECT(upstream.peer.empty());
    keys += upstream.key("dc1").text() + " ";
  }
  EXPECT_EQ(keys, "db peer/twin/db peer/dc1/db peer/west/db ");
}

TEST_CASE("an upstream override applies to one site") {
  const UpstreamConfig config{.overrides = {{.name = "db", .limits = UpstreamLimits{}, .peer = "west"}}};
  EXPECT(upstream_settings(config, "peer/west/db").limits.has_value());
  EXPECT_FALSE(upstream_settings(config, "peer/east/db").limits.has_value());
  EXPECT_FALSE(upstream_settings(config, "db").limits.has_value());
}

TEST_CASE("a query's failover targets are validated and rendered") {
  PreparedQuery query{
      .name = "db-", .pattern = {.type = "name_prefix_match"}, .selection = {.service = "db"}};
  query.selection.failover.targets = {{.peer = "${name.suffix}"}};
  EXPECT(check_query(query).ok());
  EXPECT_EQ(render_query(query, "db-west")->selection.failover.targets.at(0).site(), "west");
  query.selection.failover.targets = {{}};
  EXPECT_FALSE(check_query(query).ok());
  query.selection.failover.targets = {{.peer = "west", .datacenter = "dc2"}};
  EXPECT(check_query(query).ok());
  EXPECT_EQ(query.selection.failover.targets.at(0).site(), "west");
  query.selection.failover.nearest = 1;
  EXPECT_FALSE(check_query(query).ok());
}

TEST_CASE("Datacenters selects the policies that apply to a request for a peer") {
  Sites sites;
  sites.put(kTableCluster, {}, encode(Cluster{.acl_mode = AclMode::Deny}));
  AclObject token{.id = "token"};
  for (const char* site : {"dc1", "twin"}) {
    AclObject policy{.kind = AclKind::Policy, .name = site};
    policy.id = fmt::format("{:08}-0000-4000-8000-000000000000", token.policies.size());
    policy.text = fmt::format(R"(key "{}" {{ policy = "write" }})", site);
    policy.datacenters = {site};
    policy.rules = rules_of(policy, "dc1").value();
    sites.put(kTableAcl, acl_key(policy.kind, policy.id), encode(policy));
    token.policies.push_back({.id = policy.id});
  }
  for (const bool local : {false, true}) {
    token.local = local;
    sites.put(kTableAcl, acl_key(token.kind, token.id), encode(token));
    const Rights here(sites.catalog, token.id, {});
    EXPECT(here.allows(to_write(AclResource::Key, "dc1")));
    EXPECT_FALSE(here.allows(to_write(AclResource::Key, "twin")));
    EXPECT_FALSE(here.in_datacenter("twin").allows(to_write(AclResource::Key, "dc1")));
    EXPECT_EQ(here.in_datacenter("twin").allows(to_write(AclResource::Key, "twin")), !local);
  }
}

}  // namespace mesh::model::peer_policy_test
