#include "base/schema/message_yaml.h"
#include "model/acl/chain_guard.h"
#include "model/acl/delegation.h"
#include "model/acl/entry_permit.h"
#include "model/routing/chain_checker.h"
#include "tests/test.h"

namespace mesh::model::ownership_test {

ConfigEntry entry(std::string_view kind, std::string_view name, std::string_view fields) {
  std::vector<YamlFinding> findings;
  const std::string text = fmt::format("{{kind: {}, name: {}, {}}}", kind, name, fields);
  auto out = from_yaml<ConfigEntry>(parse_yaml(text, "f", findings), "f", findings);
  if (!findings.empty()) FAIL(findings_error(findings).message);
  return out;
}

ConfigEntry route(std::string_view name, std::string_view host, std::string_view backend,
                  std::string_view filters = {}) {
  return entry("http-route", name,
               fmt::format("parents: [edge], hostnames: ['{}'], rules: [{{services: [{}], filters: {{{}}}}}]",
                           host, backend, filters));
}

ConfigEntry split(std::string_view name, std::string_view to) {
  return entry("service-splitter", name, fmt::format("splits: [{{weight: 100, service: {}}}]", to));
}

ConfigEntry redirect(std::string_view name, std::string_view to) {
  return entry("service-resolver", name, fmt::format("redirect: {{service: {}}}", to));
}

ConfigEntry authorized(std::string_view name, const std::string& by) {
  return entry("service-defaults", name,
               "envoy_extensions: [{name: builtin/ext-authz, arguments: {config: {http_service: {target: "
               "{service: {name: " +
                   by + "}}}}}}]");
}

Catalog with(Catalog catalog, const std::vector<ConfigEntry>& entries) {
  for (const ConfigEntry& one : entries)
    REQUIRE(catalog.change({config_table(one.kind), config_key(one.kind, one.name), encode(one)}, 1).ok());
  return catalog;
}

Rights team(const std::string& prefix, bool reads_all = false) {
  std::vector<AclRule> rules(reads_all ? 2 : 1);
  for (AclRule& rule : rules) {
    rule.resource = AclResource::Service;
    rule.prefix = true;
    rule.access = AclAccess::Read;
  }
  rules[0].name = prefix;
  rules[0].access = AclAccess::Write;
  return Rights::of_rules(std::move(rules));
}

bool may_put(Rights rights, const Catalog& catalog, const ConfigEntry& one) {
  return permit_entry_put(rights, catalog, one).ok();
}

Catalog shared_gateway() {
  return with(
      {}, {entry("api-gateway", "edge",
                 "listeners: [{name: web, port: 80, protocol: http, delegations: ["
                 "{hostname: '*.ant.test', service_prefix: ant-, providers: [ant-keys]}, "
                 "{hostname: lent.ant.test, service_prefix: pay-}]}, {name: raw, port: 81}]"),
           route("open", "open.test", "ant-web"), route("admin", "admin.test", "pay-admin", "login: corp")});
}

RouteWay way_at(const Catalog& catalog, const std::string& host) {
  const std::vector<std::pair<std::string, std::string>> headers{{"Host", host}};
  const HttpFacts request{"GET", "/", headers, {}};
  return *gateway_ports(catalog, "edge").at(0).chain->site_for(request).way(request, 0);
}

TEST_CASE("a new or changed reference needs read access, and a stored one does not") {
  for (const ConfigEntry& one :
       {split("ant-web", "PAY-api"), redirect("ant-web", "pay-api"), authorized("ant-web", "pay-api"),
        entry("service-resolver", "ant-web", "failover: {'*': {targets: [{service: pay-api}]}}"),
        entry("service-router", "ant-web",
              "routes: [{destination: {request_mirror: {service: pay-api}}}]")}) {
    EXPECT_FALSE(may_put(team("ant-"), {}, one));
    EXPECT(may_put(team("ant-", true), {}, one));
    EXPECT(may_put(team("ant-"), with({}, {one}), one));
  }
  EXPECT_FALSE(may_put(team("ant-"), with({}, {split("ant-web", "pay-api")}),
                       split("ant-web", "pay-api, request_headers: {set: {a: b}}")));
  EXPECT_FALSE(may_put(team("ant-", true), with(shared_gateway(), {split("pay-admin", "blue")}),
                       split("ant-web", "blue")));
}

TEST_CASE("an unpublished alias does not open a protected backend's target") {
  const Catalog catalog = with(shared_gateway(), {split("pay-admin", "blue"), redirect("pay-old", "blue")});
  const ConfigEntry through_alias = split("ant-web", "pay-old");
  EXPECT_FALSE(may_put(team("ant-", true), catalog, through_alias));
  EXPECT(may_put(team("ant-", true), with(catalog, {route("old", "old.test", "pay-old")}), through_alias));
}

TEST_CASE("a gateway's host-defined ingress gets no new way past a login") {
  Node node;
  node.id = NodeId("00000000-0000-0000-0000-000000000001");
  node.name = "a";
  ServiceInstance edge;
  edge.node_id = node.id;
  edge.id = edge.name = "edge";
  edge.ingress = {{.bind = "0.0.0.0:82", .service = "ant-web"}};
  Catalog catalog = shared_gateway();
  REQUIRE(catalog.change({kTableNodes, node.id.text(), encode(node)}, 1).ok());
  REQUIRE(catalog.change({kTableInstances, key_on_node(node.id, edge.id), encode(edge)}, 1).ok());
  const ConfigEntry router =
      entry("service-router", "ant-web", "routes: [{destination: {service: pay-admin}}]");
  EXPECT(may_put(team("ant-", true), shared_gateway(), router));
  EXPECT_FALSE(may_put(team("ant-", true), catalog, router));
  EXPECT_FALSE(may_put(team("ant-", true), catalog, redirect("ant-hop", "pay-admin")));
  EXPECT(may_put(team("ant-", true), catalog, split("ant-web", "pay-api")));
}

TEST_CASE("a gateway does not follow a chain past a login") {
  const std::vector<ConfigEntry> cases[] = {
      {split("ant-web", "pay-admin")},
      {split("ant-web", "ant-hop"), redirect("ant-hop", "Pay-Admin")},
      {redirect("ant-web", "pay-admin"), redirect("pay-admin", "blue")},
      {split("ant-web", "pay"), split("pay-admin", "pay")},
      {route("admin", "admin.test", "app-admin", "login: corp"), split("ant-web", "app-admin-v2"),
       split("app-admin", "app-admin-v2"),
       entry("service-resolver", "app-admin", "failover: {'*': {service: app}}")},
      {split("ant-web", "pay-canary"), split("pay-admin", "pay-canary")},
      {split("ant-web", "pay-admin"), route("open", "open.test", "ant-web", "login: other")},
      {split("ant-web", "pay-admin"), route("health", "health.test", "pay-admin")}};
  for (const auto& entries : cases) {
    const Catalog catalog = with(shared_gateway(), entries);
    EXPECT(way_at(catalog, "open.test").denied);
    EXPECT_FALSE(way_at(catalog, "admin.test").denied);
    EXPECT_EQ(withheld_chains(catalog, "edge").size(), 1U);
  }
  const Catalog tcp =
      with(shared_gateway(), {entry("tcp-route", "raw", "parents: [edge], services: [ant-web]")});
  const Catalog failover =
      with(tcp, {entry("service-resolver", "ant-web", "failover: {'*': {service: pay-admin}}")});
  EXPECT_FALSE(way_at(failover, "open.test").denied);
  EXPECT_EQ(way_at(failover, "open.test").targets.size(), 1U);
  EXPECT_EQ(gateway_ports(tcp, "edge").size(), 2U);
  EXPECT_EQ(gateway_ports(failover, "edge").size(), 1U);
  EXPECT(withheld_chains(tcp, "edge").empty());
  const Catalog tcp_only = with(failover, {route("open", "open.test", "ant-api")});
  EXPECT_EQ(withheld_chains(tcp_only, "edge").size(), 1U);
}

TEST_CASE("a listener for one service does not follow its router or mirror past a login") {
  const auto guarded = [](const ConfigEntry& one) {
    const Catalog catalog = with(shared_gateway(), {one, redirect("pay-admin", "blue")});
    return ChainGuard(catalog, *guarding_gateway(catalog, "edge"))
        .guarded(**RouteChain::of(catalog, "ant-web"), "ant-web");
  };
  const auto routed = [&](const std::string& to) {
    const GuardedChain chain =
        guarded(entry("service-router", "ant-web", "routes: [{destination: {" + to + "}}]"));
    EXPECT(chain.tcp_refusal.empty());
    REQUIRE((chain.http != nullptr));
    return *chain.http->rules().front().shares.front().way;
  };
  EXPECT(routed("service: Pay-Admin").denied);
  const RouteWay mirrored = routed("request_mirror: {service: pay-admin}");
  EXPECT((!mirrored.denied && mirrored.mirror == nullptr));
  EXPECT_FALSE(guarded(redirect("ant-web", "pay-admin")).tcp_refusal.empty());
  EXPECT((guarded(split("ant-web", "pay-api")).http == nullptr));
}

TEST_CASE("aliases, canaries and equal logins pass a gateway") {
  const auto partly_open = [](const std::string& name) {
    return entry("http-route", name,
                 fmt::format("parents: [edge], hostnames: [{0}.test], rules: [{{services: [{0}]}}, "
                             "{{matches: [{{path: {{match: prefix, value: /admin}}}}], filters: {{login: "
                             "corp}}, services: [{0}]}}]",
                             name));
  };
  const std::vector<ConfigEntry> cases[] = {
      {split("ant-web", "pay-admin"), route("open", "open.test", "ant-web", "login: CORP")},
      {redirect("ant-web", "app"), redirect("pay-admin", "app")},
      {route("app", "app.test", "app-admin", "login: corp"), split("ant-web", "app"),
       split("app-admin", "app"), split("app", "app-v2")},
      {route("open", "open.test", "pay-public"), split("pay-public", "pay"), split("pay-admin", "pay")},
      {split("pay-admin", "pay-admin-v2"), route("health", "health.test", "pay-admin")},
      {split("ant-web", "ant-v2"), split("pay-admin", "ant-v2")},
      {partly_open("shop"), partly_open("shop-v2"), split("shop", "shop-v2")}};
  for (const auto& entries : cases) EXPECT(withheld_chains(with(shared_gateway(), entries), "edge").empty());
}

TEST_CASE("a similar name does not claim a service that is delegated to another team") {
  const Catalog catalog = with(
      {}, {entry("api-gateway", "edge",
                 "listeners: [{name: web, port: 80, protocol: http, delegations: ["
                 "{hostname: pay.test, service_prefix: team-pay-}]}]"),
           route("open", "open.test", "shop"), split("shop", "team-pay-v2"),
           route("ant", "ant.test", "team-ant-web", "login: corp"), split("team-ant-web", "team-pay-v2")});
  EXPECT_FALSE(way_at(catalog, "open.test").denied);
}

TEST_CASE("only a gateway's own route sets identity headers") {
  const Catalog catalog = with(
      shared_gateway(),
      {entry("jwt-provider", "corp", "oidc: {claim_headers: {X-Role: role}}"),
       route("open", "open.test", "ant-web", "headers: [{set: {x-forwarded-user: guest}}]"),
       split("ant-web", "ant-web, request_headers: {set: {X_Forwarded_User: a, b: c}, add: {x-role: a}}")});
  std::vector<std::pair<std::string, std::string>> headers;
  change(headers, way_at(catalog, "open.test").request_headers);
  EXPECT((headers == decltype(headers){{"x-forwarded-user", "guest"}, {"b", "c"}}));
}

TEST_CASE("a delegation covers only its hosts, backends and providers") {
  const ConfigEntry own = route("shop", "a.ant.test", "ant-web", "api_key: ant-keys");
  const Catalog catalog =
      with(shared_gateway(), {route("wide", "*.test", "pay-api"), route("old", "*.old.ant.test", "pay-api"),
                              route("locked", "locked.ant.test", "ant-web", "login: corp")});
  Rights ant = team("ant-", true);
  EXPECT(may_put(ant, catalog, own));
  EXPECT(may_put(ant, catalog, route("shop", "a.ant.test", "ant-web", "headers: [{add: {x-team: ant}}]")));
  const auto rules = parse_acl_rules(R"(service_prefix "ant-" { policy = "write" } mesh = "read")");
  EXPECT(may_put(Rights::of_rules(*rules), catalog, route("shop", "a.ant.test", "ant-web", "openapi: pay")));
  for (const char* host : {"admin.test", "ant.test", "*.test", "*.ant.test", "LENT.ant.test",
                           "x.old.ant.test", "locked.ant.test", ""}) {
    CAPTURE(host);
    EXPECT_FALSE(may_put(ant, catalog, route("shop", host, "ant-web")));
  }
  for (const char* name : {"admin", "locked", "pay-next"})
    EXPECT_FALSE(may_put(ant, catalog, route(name, "a.ant.test", "ant-web")));
  for (const char* filters :
       {"login: corp", "api_key: pay-keys", "openapi: pay", "headers: [{add: {x-forwarded-user: a}}]"})
    EXPECT_FALSE(may_put(ant, catalog, route("shop", "a.ant.test", "ant-web", filters)));
  EXPECT_FALSE(may_put(ant, catalog, route("shop", "a.ant.test", "ant-web, pay-api")));
  ConfigEntry waiting = own;
  waiting.parents.push_back({.name = "later"});
  EXPECT_FALSE(may_put(ant, catalog, waiting));

  const Catalog stored = with(catalog, {own, split("ant-web", "pay-api")});
  EXPECT(way_at(stored, "a.ant.test").denied);
  for (const std::string_view name : {"shop", "admin", "locked"}) {
    EXPECT(permit_entry_delete(ant, stored, ConfigKind::HttpRoute, name).ok() == (name == "shop"));
    EXPECT(ant.allows(need_to_read(ant, stored, ConfigKind::HttpRoute, name)) == (name == "shop"));
  }
}

TEST_CASE("a reader's reference does not block the owner") {
  std::vector<ConfigEntry> deep{redirect("ant-0", "pay-api")};
  for (int i = 1; i < 16; ++i)
    deep.push_back(redirect(fmt::format("ant-{}", i), fmt::format("ant-{}", i - 1)));
  const std::pair<std::vector<ConfigEntry>, ConfigEntry> cases[] = {
      {{entry("service-resolver", "pay-api", "subsets: {v1: {only_passing: true}}"),
        split("ant-15", "pay-api, service_subset: v1")},
       entry("service-resolver", "pay-api", "request_timeout: 1s")},
      {{authorized("ant-15", "pay-api")}, authorized("pay-api", "pay-auth")},
      {deep, redirect("pay-api", "pay-v2")}};
  for (const auto& [stored, written] : cases) {
    const Catalog before = with({}, stored), after = with(before, {written});
    ChainChecker chains;
    REQUIRE(chains.check(before).ok());
    EXPECT_FALSE(chains.check_change(before, after).ok());
    EXPECT_FALSE(chains.breaks_only_others(before, after, team("")));
    EXPECT(chains.breaks_only_others(before, after, team("pay-")));
    EXPECT(chains.check_change(before, after, true).ok());
    EXPECT(RouteChain::of(after, "ant-15").ok());
    EXPECT(chains.check_change(after, with(after, {split("other", "other")})).ok());
    EXPECT_FALSE(
        chains.check_change(after, with(after, {split("other", "other, service_subset: v9")}), true).ok());
  }
}

}  // namespace mesh::model::ownership_test
