// What meshctl explain says, as text: one line a step.
#include "agent/proxy/explain.h"

#include "model/telemetry/checks.h"
#include "tests/test.h"
#include "tests/unit/agent/proxy/tables.h"

namespace mesh::proxy::explain_test {

const std::string kOther = "0c7a7b52-9f2f-4b6e-8f10-3f6f58b5a022";

// Host-a runs web, whose certificate is missing; db runs on host-b.
ProxySnapshot site(bool allow) {
  ProxySnapshot made;
  made.node_name = "host-a";
  add_node_name(made, kOther, "host-b");
  made.instances = std::make_shared<const LocalInstances>(LocalInstances{{"web-1", LocalInstance{"web-1", "web", {}, "main"}}});
  made.processes = std::make_shared<const ProcessRules>(std::vector<ProcessRule>{{"web", 1000}});
  made.routes = table_of<RouteTable>(
      {{net::Address{*net::IpAddress::parse("127.128.0.5"), 5432}, Route{"db", "main", model::Protocol::Tcp}}});
  auto db = std::make_shared<ServiceEndpoints>();
  db->service = "db";
  for (const bool healthy : {true, false}) {
    MeshEndpoint one;
    one.node_id = model::NodeId(kOther);
    one.instance_id = healthy ? "db-1" : "db-2";
    one.mesh = *net::Address::parse("10.0.0.2:8303");
    one.healthy = healthy;
    db->ports["main"].push_back(one);
    db->ports[""].push_back(one);
  }
  made.endpoints = table_of<EndpointTable>({{"db", db}});
  made.rules = std::make_shared<const model::IntentionRules>(std::vector<const model::Intention*>{},
                                                             allow ? model::IntentionAction::Allow : model::IntentionAction::Deny);
  return made;
}

std::string text(const ProxySnapshot& snapshot, const std::string& source, const std::string& destination) {
  std::string out;
  for (const model::Finding& step : explain(snapshot, {source, destination}).findings)
    out += fmt::format("{} {} {}: {}\n", enum_text(step.level), step.check, step.where, step.what);
  return out;
}

TEST_CASE("each step of a connection is told, and what stands in its way") {
  EXPECT_EQ(text(site(false), "web", "db"),
            "ok caller web: is uid 1000\n"
            "error certificate web: no certificate has been issued, so it cannot call other hosts (NO_IDENTITY)\n"
            "ok address 127.128.0.5:5432: routes to port main\n"
            "ok instances db-1 on host-b: healthy, at 10.0.0.2:8303\n"
            "warning instances db-2 on host-b: is not healthy\n"
            "error policy web -> db: denied by the default (DENIED_BY_DEFAULT)\n");
}

TEST_CASE("the balancing policy and a silent host are reported") {
  ProxySnapshot snapshot = site(true);
  auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(snapshot, "db"));
  snapshot.endpoints = table_of<EndpointTable>({{"db", db}});
  const auto says = [&](std::string_view line) { return text(snapshot, "web", "db").find(line) != std::string::npos; };
  db->balancer = model::Balancer::RoundRobin;
  EXPECT(says("ok balancing db: instances are selected by the policy round_robin"));
  db->balancer = model::Balancer::Maglev;
  EXPECT(says("warning balancing db: policy maglev has nothing to hash"));
  db->ports["main"][0].healthy = false;
  db->ports["main"][0].silent_since = 1;
  EXPECT(says("only as a last resort"));
  EXPECT(says("HOST_TIMEOUT while calls wait"));
}

TEST_CASE("a service of another host and one that nobody knows") {
  EXPECT_EQ(text(site(true), "api", "cache"),
            "ok caller api: is not on this host; run explain on its host to check how its processes are identified\n"
            "error address cache: has no mesh address (NO_ROUTE)\n"
            "error instances cache: has no instances (NO_HEALTHY_INSTANCE)\n"
            "ok policy api -> cache: allowed by the default\n");
  EXPECT(text(site(false), "api", "db.mesh").ends_with("error address db.mesh: has no mesh address (NO_ROUTE)\n"));
}

TEST_CASE("an intention with permissions is told, and what it says of one request") {
  ProxySnapshot made = site(false);
  auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(made, "db"));
  db->http_ports = {"main"};
  made.endpoints = table_of<EndpointTable>({{"db", db}});
  model::Intention rule;
  rule.id = "rule-1";
  rule.source = "web";
  rule.destination = "db";
  model::HttpMatch read;
  read.path_prefix = "/public/";
  rule.permissions = {{model::IntentionAction::Allow, read}};
  made.rules = std::make_shared<const model::IntentionRules>(std::vector<const model::Intention*>{&rule}, model::IntentionAction::Deny);
  const auto policy = [&](const std::string& method, const std::string& path) {
    const model::Finding step = explain(made, {"web", "db", method, path}).findings.back();
    return fmt::format("{} {}: {}", enum_text(step.level), step.where, step.what);
  };
  EXPECT_EQ(policy("", ""), "ok web -> db: intention rule-1 is evaluated for each request");
  EXPECT_EQ(policy("GET", "/public//a"), "ok web -> db GET /public/a: allowed by intention rule-1#1");
  EXPECT_EQ(policy("GET", "/a"), "error web -> db GET /a: denied by intention rule-1 (DENIED_BY_DEFAULT)");
  EXPECT_EQ(policy("GET", "/public/a%2fb"), "ok web -> db GET /public/a%2fb: allowed by intention rule-1#1");
  EXPECT_EQ(policy("GET", "/public/..%2fb"),
            "error web -> db GET /public/..%2fb: /public/..%2fb is rejected: an application could read it as a path that intention rule-1 does not allow");
}

// The listener edge:443 routes these hosts to db.
ProxySnapshot gateway_site(const std::vector<std::string>& hosts, Ingress ingress = {}) {
  ProxySnapshot made = site(true);
  const auto to_db = model::RouteChain::of(model::Catalog(), "db");
  REQUIRE(to_db.ok());
  std::vector<model::RouteChain::Site> sites;
  sites.reserve(hosts.size());
  for (const std::string& host : hosts) sites.push_back({host, *to_db});
  made.chains = table_of<ChainTable>({{"edge:443", std::make_shared<const model::RouteChain>((*to_db)->rules(), std::vector<model::HashPolicy>(), sites)}});
  made.binds = std::make_shared<const std::vector<ServiceBind>>(std::vector{
      ServiceBind{net::Endpoint(net::IpAddress::loopback(), 443), "edge", Route{ServiceName::parse("edge:443"), {}, model::Protocol::Http},
                  std::make_shared<const Ingress>(std::move(ingress))}});
  return made;
}

TEST_CASE("a gateway's backend without an HTTP protocol is an error") {
  ProxySnapshot made = gateway_site({""});
  EXPECT(text(made, "edge", "edge:443").find("error protocol db: has instances that use tcp") != std::string::npos);
  auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(made, "db"));
  db->http_ports = {"", "main"};
  made.endpoints = table_of<EndpointTable>({{"db", db}});
  EXPECT(text(made, "edge", "edge:443").find("error") == std::string::npos);
}

TEST_CASE("a request without a Host gets the listener's only exact name") {
  const auto about_host = [](const std::vector<std::string>& hosts) {
    std::string last;
    for (const model::Finding& step : explain(gateway_site(hosts), {"edge", "edge:443", "GET", "/"}).findings)
      if (step.check == "listener") last = step.what;
    return last;
  };
  EXPECT_EQ(about_host({"a.test", "*.b.test"}), "assuming Host: a.test");
  EXPECT_EQ(about_host({"a.test", "b.test"}), "routes by host name, such as a.test; add -H Host:NAME");
  EXPECT(about_host({"*.b.test"}).ends_with("add -H Host:NAME"));
  EXPECT(about_host({"a.test", ""}).starts_with("accepts HTTP"));
}

TEST_CASE("an HTTPS listener without a certificate is an error, and its routes are still explained") {
  Ingress ingress;
  ingress.certificates.push_back({"a.test", nullptr, true});
  const std::string steps = text(gateway_site({"a.test"}, ingress), "edge", "edge:443");
  EXPECT(steps.find("error certificate edge:443: has no usable certificate for a.test") != std::string::npos);
  EXPECT(steps.find("accepts HTTPS") == std::string::npos);
  EXPECT(steps.find("ok routes") != std::string::npos);
}

TEST_CASE("times and retries that a service declares are told") {
  ProxySnapshot made = site(false);
  auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(made, "db"));
  db->http = std::make_shared<const model::ServiceHttp>(model::ServiceHttp{.timeout = seconds(10), .try_timeout = seconds(1), .retries = 2, .retry_on = {503, 14}});
  made.endpoints = table_of<EndpointTable>({{"db", db}});
  EXPECT(text(made, "web", "db").find("ok requests db: retried up to 2 times after a connection failure or status 503 or gRPC status 14; "
                                      "1s per-try timeout; 10s total timeout\n") != std::string::npos);
}

TEST_CASE("how many requests an instance takes is told, and for one request the limit that it counts with; and who else decides") {
  ProxySnapshot made = site(false);
  auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(made, "db"));
  db->http_ports = {"main"};
  made.endpoints = table_of<EndpointTable>({{"db", db}});
  model::RateLimitLevel limits;
  limits.requests_per_second = 10;
  limits.routes.resize(1);
  limits.routes[0].path_exact = "/search";
  limits.routes[0].requests_per_second = 2;
  RequestLimitTable table;
  table.set("db", RequestLimits(limits));
  made.request_limits = std::make_shared<const RequestLimitTable>(std::move(table));
  const std::string search = "ok requests db: each instance accepts 2 requests per second, burst 2, for path /search; excess requests get 429 (RATE_LIMITED)\n";
  const std::string others = "ok requests db: each instance accepts 10 requests per second, burst 10; excess requests get 429 (RATE_LIMITED)\n";
  EXPECT(text(made, "web", "db").find(search + others) != std::string::npos);
  model::ExtAuthz authz;
  authz.http_service.emplace().target.service.name = "authz";
  made.authorizers = std::make_shared<const AuthorizerTable>(AuthorizerTable{{"db", std::make_shared<const model::ExtAuthz>(authz)}});
  EXPECT(text(made, "web", "db").find("ok authorizer db: authz also authorizes each request; while it is unavailable, requests are denied (NO_AUTHORIZER)\n"
                                      "error authorizer db: db may not call authz\n") != std::string::npos);
  std::string one;
  for (const model::Finding& step : explain(made, {"web", "db", "GET", "/other"}).findings) one += step.check == "requests" ? step.what : "";
  EXPECT_EQ(one, others.substr(others.find("each"), others.size() - others.find("each") - 1));
}

TEST_CASE("routes are told, and for one request the one that it takes") {
  model::Catalog catalog;
  const auto add = [&](const model::ConfigEntry& one) { REQUIRE(catalog.change({model::kTableConfig, model::config_key(one.kind, one.name), encode(one)}, 1).ok()); };
  model::ConfigEntry router, splitter;
  router.kind = model::ConfigKind::ServiceRouter;
  splitter.kind = model::ConfigKind::ServiceSplitter;
  router.name = splitter.name = "db";
  router.routes.resize(1);
  router.routes[0].match.http.path_prefix = "/old/";
  router.routes[0].destination.prefix_rewrite = "/";
  router.routes[0].destination.service = "api";
  splitter.splits.resize(2);
  splitter.splits[0].weight = 99.5;
  splitter.splits[1].weight = 0.5;
  splitter.splits[1].service = "api";
  splitter.canary.emplace().service = "api";
  splitter.canary_status.emplace().weight = 0.5;
  add(router);
  add(splitter);
  ProxySnapshot made = site(true);
  auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(made, "db"));
  db->http_ports = {"main"};
  made.endpoints = table_of<EndpointTable>({{"db", db}});
  made.chains = std::make_shared<const ChainTable>(ChainTable{{"db", *model::RouteChain::compile(catalog, "db")}});
  const std::string all = text(made, "web", "db");
  CAPTURE(all);
  EXPECT(all.find("ok routes db /old/*: to api; /old/ becomes /\n"
                          "ok routes db /*: 99.5 % to db; 0.5 % to api\n"
                          "ok canary api: its weight is adjusted automatically; see meshctl config show service-splitter db\n"
                          "error instances api: has no instances (NO_HEALTHY_INSTANCE)\n") != all.npos);
  EXPECT(all.ends_with("ok policy web -> api: allowed by the default\nok policy web -> db: allowed by the default\n"));
  const model::Diagnosis one = explain(made, {"web", "db", "GET", "/old/x?a=b"});
  EXPECT_EQ(one.findings.back().where, "web -> api GET /x");
}

TEST_CASE("what a route does beside sending on is told, and a failure on purpose is a warning") {
  model::ConfigEntry router;
  router.kind = model::ConfigKind::ServiceRouter;
  router.name = "db";
  router.routes.resize(2);
  router.routes[0].match.http.path_prefix = "/old/";
  router.routes[0].destination.request_redirect = {.status_code = 0, .scheme = "https", .host = {}, .path = {}, .prefix_rewrite = "/new/"};
  router.routes[1].destination.request_mirror = {.service = "api", .service_subset = {}, .percentage = 5};
  router.routes[1].destination.fault.delay = model::FaultDelay{.fixed_delay = seconds(2), .percentage = 10};
  router.routes[1].destination.fault.response_rate_limit = model::FaultRate{.bytes_per_second = 1'000, .percentage = 20};
  router.routes[1].destination.fault.abort.emplace();
  model::Catalog catalog;
  REQUIRE(catalog.change({model::kTableConfig, model::config_key(router.kind, router.name), encode(router)}, 1).ok());
  ProxySnapshot made = site(true);
  auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(made, "db"));
  db->http_ports = {"main"};
  made.endpoints = table_of<EndpointTable>({{"db", db}});
  made.chains = std::make_shared<const ChainTable>(ChainTable{{"db", *model::RouteChain::compile(catalog, "db")}});
  const std::string all = text(made, "web", "db");
  CAPTURE(all);
  EXPECT(all.find("ok routes db /old/*: is redirected by the route: scheme https, host unchanged, path from /new/\n"
                  "ok routes db /*: to db\n"
                  "warning fault db /*: fault injection: 10% of requests are delayed by 2s; 20% of requests have their response throttled to 1000 bytes per second; all requests fail (FAULT_INJECTED)\n"
                  "ok mirror db /*: 5% of requests are mirrored to api\n") != all.npos);
}

TEST_CASE("what an audit lets through is told with the reason that it would be denied for") {
  ProxySnapshot here = site(false);
  model::Intention audit;
  audit.id = "a1";
  audit.source = audit.destination = "*";
  audit.action = model::IntentionAction::Allow;
  audit.audit = true;
  here.rules = std::make_shared<const model::IntentionRules>(std::vector<const model::Intention*>{&audit}, model::IntentionAction::Deny);
  EXPECT(text(here, "web", "db").ends_with("warning policy web -> db: allowed because intention a1 is in audit mode; it would be denied (DENIED_BY_INTENTION)\n"));
}

TEST_CASE("who a process is when it calls, and why") {
  ProxySnapshot here = site(true);
  const auto told = [&here](uid_t uid) {
    const model::ProcessIdentity who = identify(here, {.uid = uid}, SocketCallerProof());
    return fmt::format("{} | {} | {}", who.identity, who.process, who.reason);
  };
  EXPECT_EQ(told(1000), "web | uid 1000 | web is uid 1000");
  EXPECT_EQ(told(1001), "node/host-a | uid 1001 | no service on this host matches its user or unit");
  here.processes = std::make_shared<const ProcessRules>(std::vector<ProcessRule>{{"web", 1000}, {"db", 1000}});
  EXPECT(told(1000).starts_with(" | uid 1000 | rules of "));
}

TEST_CASE("a request to a service without HTTP is explained as the connection that it is") {
  const auto findings = explain(site(true), {"web", "db", "GET", "/a%2fb"}).findings;
  EXPECT(std::any_of(findings.begin(), findings.end(), [](const model::Finding& one) { return one.check == "protocol" && one.level == model::FindingLevel::Warning; }));
  EXPECT_EQ(findings.back().where + ": " + findings.back().what, "web -> db: allowed by the default");
}

TEST_CASE("a person is not admitted by the default, and is offered a temporary grant") {
  const ProxySnapshot snapshot = site(true);
  const auto steps = explain(snapshot, {"person/alice", "db"}).findings;
  EXPECT(text(snapshot, "person/alice", "db").starts_with("warning caller person/alice: cannot connect, because no forwarding host is enabled"));
  EXPECT(steps.back().level == model::FindingLevel::Error);
  EXPECT(steps.back().what.starts_with("denied, because no rule for people matches"));
  EXPECT_EQ(steps.back().fix, "meshctl intentions allow person/alice db --for 1h --why REASON");
  EXPECT_EQ(explain(snapshot, {"group/on call", "db"}).findings.back().fix, "meshctl intentions allow group/on\\ call db --for 1h --why REASON");
  EXPECT_EQ(text(snapshot, "person/alice", "db").find("certificate"), std::string::npos);
}

}  // namespace mesh::proxy::explain_test
