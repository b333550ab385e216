#include <fmt/ranges.h>

#include "agent/xds/cpu_budget.h"
#include "agent/xds/explain.h"
#include "agent/xds/session.h"
#include "base/schema/wire.h"
#include "model/routing/entry_json.h"
#include "tests/test.h"

namespace mesh::agent::xds::xds_test {

enum Type : std::uint8_t { kLds, kRds, kCds, kEds };

// The values at a path of field numbers. Varints are returned as decimal text.
std::vector<std::string> at(ByteView message, std::initializer_list<std::uint32_t> path) {
  std::vector<std::string> level{std::string(message)};
  for (const std::uint32_t wanted : path) {
    std::vector<std::string> next;
    for (const std::string& parent : level) {
      WireReader reader(parent);
      std::uint32_t field = 0;
      WireType type{};
      while (reader.next(field, type)) {
        std::string value =
            type == WireType::Varint ? std::to_string(reader.varint()) : std::string(reader.bytes());
        if (field == wanted) next.push_back(std::move(value));
      }
      REQUIRE(reader.ok());
    }
    level = std::move(next);
  }
  return level;
}

std::string text_at(ByteView message, std::initializer_list<std::uint32_t> path) {
  return fmt::format("{}", fmt::join(at(message, path), " "));
}

proxy::MeshEndpoint instance(std::uint16_t port, std::uint32_t weight = 1, bool own_zone = true) {
  proxy::MeshEndpoint endpoint;
  endpoint.instance_id = fmt::format("i{}", port);
  endpoint.direct_address = {net::IpAddress::loopback(), port};
  endpoint.weight = weight;
  endpoint.healthy = weight != 0;
  endpoint.own_zone = own_zone;
  return endpoint;
}

// The caller is web. It may call every service but secret.
struct World {
  proxy::ProxySnapshot snapshot;
  Session session{"web"};
  MonoTime now{};
  std::string client;

  World() {
    snapshot.datacenter = "dc1";
    snapshot.trust_domain = "cluster.mesh";
    deny("secret");
    set("api", {instance(1)});
    set("secret", {instance(9)});
  }
  void deny(const std::string& service) {
    model::Intention rule;
    rule.source = "web";
    rule.destination = service;
    snapshot.rules = std::make_shared<model::IntentionRules>(std::vector<const model::Intention*>{&rule},
                                                             model::IntentionAction::Allow);
  }
  void set(const std::string& target, std::vector<proxy::MeshEndpoint> instances) {
    auto known = std::make_shared<proxy::ServiceEndpoints>();
    known->ports[""] = std::move(instances);
    known->http_ports = {""};
    auto table = std::make_shared<proxy::EndpointTable>(*snapshot.endpoints);
    table->set(target, std::move(known));
    snapshot.endpoints = std::move(table);
  }
  void remove(const std::string& target) {
    auto table = std::make_shared<proxy::EndpointTable>(*snapshot.endpoints);
    table->erase(target);
    snapshot.endpoints = std::move(table);
  }
  void unload(const std::string& service) {
    remove(service);
    auto table = std::make_shared<proxy::UnloadedServices>();
    table->set(service, std::make_shared<model::Name>());
    snapshot.unloaded = std::move(table);
  }
  // Replaces the entries of api with a JSON list.
  void configure(std::string_view entries) {
    const auto json = parse_json(entries);
    REQUIRE(json.ok());
    model::Catalog catalog;
    std::vector<std::string> ignored;
    for (const JsonValue& item : json->items()) {
      const auto entry = model::read_entry(item, ignored);
      REQUIRE(entry.ok());
      const Bytes key = model::config_key(entry->kind, entry->name);
      REQUIRE(catalog.change({model::kTableConfig, key, encode(*entry)}, 1).ok());
    }
    const auto chain = model::RouteChain::of(catalog, "api");
    REQUIRE(chain.ok());
    auto table = std::make_shared<proxy::ChainTable>();
    table->set("api", *chain);
    snapshot.chains = std::move(table);
  }
  void route(std::string_view rule) {
    configure(fmt::format(R"([{{"Kind": "service-router", "Name": "api", "Routes": [{}]}}])", rule));
  }

  Bytes routes(const std::string& name = "api") { return Translation(snapshot, "web").routes(name).body; }
  Bytes endpoints(const std::string& name) { return Translation(snapshot, "web").endpoints(name).body; }
  std::string clusters(const std::string& name = "api") { return text_at(routes(name), {2, 3, 2, 1}); }
  std::string explained() {
    std::string text;
    for (const model::Finding& finding : explain(snapshot, "web", "api")) text += finding.what + '\n';
    return text;
  }

  std::vector<Bytes> poll() {
    REQUIRE(session.update(snapshot));
    return session.poll(now);
  }
  std::vector<Bytes> request(Type type, std::set<std::string> names,
                             const std::vector<Bytes>& acknowledged = {}) {
    DiscoveryRequest next;
    next.type_url = kTypeUrls[type];
    next.names = std::move(names);
    next.client = client;
    if (!acknowledged.empty()) next.nonce = text_at(acknowledged.front(), {5});
    EXPECT_FALSE(session.on_request(next));
    return poll();
  }
};

std::string ports(ByteView assignment) { return text_at(assignment, {2, 2, 1, 1, 1, 3}); }
bool contains(std::string_view text, std::string_view part) { return text.find(part) != text.npos; }

TEST_CASE("xDS routes carry matches, splits, failover, timeouts and retries") {
  World world;
  world.configure(R"([
    {"Kind": "service-resolver", "Name": "api", "Subsets": {"v1": {}, "v2": {}}, "Failover": {"v1": {"Service": "backup"}}},
    {"Kind": "service-splitter", "Name": "api",
     "Splits": [{"Weight": 90, "ServiceSubset": "v1"}, {"Weight": 10, "ServiceSubset": "v2"}]},
    {"Kind": "service-router", "Name": "api", "Routes": [
      {"Match": {"Sources": ["other"]}, "Destination": {"Service": "theirs"}},
      {"Match": {"HTTP": {"Methods": ["GET"]}}, "Destination": {"Service": "pages"}},
      {"Match": {"HTTP": {"PathExact": "/a.B/C", "Header": [{"Name": "X-A", "Prefix": "a.", "IgnoreCase": true}]}},
       "Destination": {"ServiceSubset": "v2", "RequestTimeout": "1500ms", "NumRetries": 2}}]}])");
  const auto routes = at(world.routes(), {2, 3});
  REQUIRE_EQ(routes.size(), 2U);
  EXPECT_EQ(text_at(routes[0], {1, 2}), "/a.B/C");
  EXPECT_EQ(text_at(routes[0], {1, 6, 11, 2}), R"((?:[aA]\..*))");
  EXPECT_EQ(text_at(routes[0], {2, 1}), "v2.api");
  EXPECT_EQ(text_at(routes[0], {2, 36, 1, 2}), "500000000");
  EXPECT_EQ(text_at(routes[0], {2, 9, 1}), "unavailable");
  EXPECT_EQ(text_at(routes[1], {2, 3, 1, 1}), "v1.api,backup v2.api");
  EXPECT_EQ(text_at(routes[1], {2, 3, 1, 2, 1}), "900000 100000");
}

TEST_CASE("xDS hides a service that the caller may not call, on every path to it") {
  World world;
  EXPECT_EQ(world.clusters("secret"), kFailingCluster);
  EXPECT_EQ(ports(world.endpoints("secret")), "");
  EXPECT_EQ(ports(world.endpoints("secret,api")), "");
  EXPECT_EQ(ports(world.endpoints("api,secret")), "1");
  for (const std::string_view fields :
       {R"("Kind": "service-resolver", "Redirect": {"Service": "secret"})",
        R"("Kind": "service-resolver", "Failover": {"*": {"Service": "secret"}})",
        R"("Kind": "service-router", "Routes": [{"Destination": {"Service": "secret"}}])",
        R"("Kind": "service-splitter", "Splits": [{"Weight": 50, "Service": "secret"}, {"Weight": 50}])"}) {
    world.configure(fmt::format(R"([{{"Name": "api", {}}}])", fields));
    const Resource routes = Translation(world.snapshot, "web").routes("api");
    EXPECT_FALSE(contains(routes.body, "secret"));
    EXPECT_FALSE(routes.services.contains("secret"));
    EXPECT(contains(world.explained(), "may not call"));
  }
}

TEST_CASE("xDS shows a service only if some permission can allow a request") {
  model::Intention rule;
  rule.source = "web";
  rule.destination = "api";
  rule.permissions.emplace_back().http.path_prefix = "/a";
  EXPECT_FALSE(model::IntentionRules({&rule}, model::IntentionAction::Deny).allows_any("web", "api"));
  EXPECT(model::IntentionRules({&rule}, model::IntentionAction::Allow).allows_any("web", "api"));
  rule.permissions.back().action = model::IntentionAction::Allow;
  EXPECT(model::IntentionRules({&rule}, model::IntentionAction::Deny).allows_any("web", "api"));
}

TEST_CASE("an xDS cluster always requires the identity of one of its targets") {
  const World world;
  const auto identities = [&world](const std::string& name) {
    return text_at(Translation(world.snapshot, "web").cluster(name).body, {24, 3, 2, 1, 3, 9, 1});
  };
  EXPECT_EQ(identities("v1.api,v2.api"), "spiffe://cluster.mesh/ns/default/dc/dc1/svc/api");
  for (const char* name : {"", ",", "api,", ".api", "API", "peer/west/api", "a,a,a,a,a,a,a,a,a"})
    EXPECT_EQ(identities(name), "spiffe://invalid/none");
}

TEST_CASE("calls fail if xDS cannot express what blocks or changes them, and explain says so") {
  World world;
  for (const std::string_view rule :
       {R"({"Destination": {"DirectResponse": {"Status": 403}}})",
        R"({"Destination": {"RequestHeaders": {"Remove": ["x-admin"]}}})",
        R"({"Destination": {"Fault": {"Abort": {"HTTPStatus": 403}}}})",
        R"({"Destination": {"MaxRequestBytes": 100}})", R"({"Destination": {"OpenAPI": "shop"}})",
        R"({"Match": {"HTTP": {"PathPrefix": "/a"}}, "Destination": {"PrefixRewrite": "/b"}})",
        R"({"Match": {"HTTP": {"Header": [{"Name": "x-a", "Present": true, "Invert": true}]}}})"}) {
    world.route(rule);
    EXPECT_EQ(world.clusters(), fmt::format("{} api", kFailingCluster));
    EXPECT(contains(world.explained(), "cannot express"));
  }
  world.route(R"({"Destination": {"RequestMirror": {"Service": "secret"}}})");
  world.set("api", {instance(0)});
  EXPECT_EQ(world.clusters(), "api api");
  EXPECT_EQ(world.explained(),
            "RequestMirror is not applied\nhas no direct port, so it gets no proxyless calls\n");
}

TEST_CASE("xDS passes on the balancing policy, except of a service that the caller may not call") {
  World world;
  const auto cluster = [&world](const std::string& name, model::Balancer policy) {
    auto known = std::make_shared<proxy::ServiceEndpoints>(*find_endpoints(world.snapshot, name));
    known->balancer = policy;
    auto table = std::make_shared<proxy::EndpointTable>(*world.snapshot.endpoints);
    table->set(name, std::move(known));
    world.snapshot.endpoints = std::move(table);
    return Translation(world.snapshot, "web").cluster(name).body;
  };
  EXPECT_EQ(text_at(cluster("api", model::Balancer::Maglev), {6}), "2");
  EXPECT_EQ(text_at(cluster("secret", model::Balancer::Maglev), {6}), "");
  EXPECT_EQ(text_at(cluster("api", model::Balancer::LeastRequest), {41, 1, 4, 2, 2, 1, 1, 4, 1}),
            "least_request round_robin");
  EXPECT_EQ(text_at(cluster("api", model::Balancer::Random), {6}), "");
  EXPECT(contains(world.explained(), "no policy random"));
  world.configure(R"([{"Kind": "service-resolver", "Name": "api", "LoadBalancer": {"Policy": "maglev",
                       "HashPolicies": [{"Field": "header", "FieldValue": "X-User"}]}}])");
  EXPECT_EQ(text_at(world.routes(), {2, 3, 2, 15, 1, 1}), "x-user");
}

TEST_CASE("xDS lists an instance on a silent host only if there is no other") {
  World world;
  proxy::MeshEndpoint silent = instance(2);
  silent.healthy = false;
  silent.silent_since = 1;
  const auto ports = [&world] {
    return text_at(Translation(world.snapshot, "web").endpoints("api").body, {2, 2, 1, 1, 1, 3});
  };
  world.set("api", {instance(1), silent});
  EXPECT_EQ(ports(), "1");
  world.set("api", {silent});
  EXPECT_EQ(ports(), "2");
}

TEST_CASE("xDS endpoints follow health, weights, zones and failover") {
  World world;
  world.set("api", {instance(1), instance(2, 3), instance(0), instance(3, 1, false)});
  world.set("backup", {instance(1), instance(4)});
  const Bytes healthy = world.endpoints("none,api,backup");
  EXPECT_EQ(ports(healthy), "1 2 3 4");
  EXPECT_EQ(text_at(healthy, {2, 5}), "0 0 1 2");
  EXPECT_EQ(text_at(healthy, {2, 3, 1}), "250000 750000 1000000 1000000");
  world.set("api", {instance(1), instance(2, 0), instance(3, 1, false)});
  const Bytes degraded = world.endpoints("api");
  EXPECT_EQ(ports(degraded), "1 3");
  EXPECT_EQ(text_at(degraded, {2, 5}), "0 0");
  EXPECT_EQ(text_at(degraded, {2, 3, 1}), "700000 300000");
}

TEST_CASE("an xDS session sends only changes, and waits for each acknowledgment") {
  World world;
  const auto listeners = world.request(kLds, {"api", "unknown"});
  EXPECT_EQ(text_at(listeners.at(0), {2, 2, 1}), "api unknown");
  EXPECT(world.request(kLds, {"api", "unknown"}, listeners).empty());
  EXPECT_EQ(text_at(world.request(kLds, {"api", "new"}).at(0), {2, 2, 1}), "api new");

  const auto first = world.request(kEds, {"api", "backup"});
  world.set("api", {instance(2)});
  EXPECT(world.poll().empty());
  const auto second = world.request(kEds, {"api", "backup"}, first);
  REQUIRE_EQ(second.size(), 1U);
  EXPECT_EQ(text_at(second[0], {2, 2, 1}), "api");

  EXPECT(world.session.on_request(
      {std::string(kTypeUrls[kEds]), {"api"}, true, text_at(second[0], {5}), "bad", {}}));
  EXPECT_EQ(world.session.rejection(), "bad");
  EXPECT(world.poll().empty());
  world.deny("api");
  const auto third = world.poll();
  EXPECT_EQ(ports(at(third.at(0), {2, 2}).at(0)), "");
  EXPECT(world.request(kEds, {"api"}, third).empty());
  EXPECT_EQ(world.session.rejection(), "");
}

TEST_CASE("an xDS session waits for a service to load, and does not replace what the client has") {
  World world;
  world.unload("api");
  SUBCASE("a new client gets the service when it is loaded") {
    EXPECT(world.request(kEds, {"api"}).empty());
    EXPECT(world.session.services() == std::set<std::string>{"api"});
    world.set("api", {instance(1)});
    EXPECT_EQ(world.poll().size(), 1U);
  }
  SUBCASE("or no endpoints at the deadline") {
    EXPECT(world.request(kEds, {"api"}).empty());
    world.now = world.session.next_deadline();
    EXPECT(world.now == MonoTime{} + kLoadWaitMax);
    EXPECT_EQ(world.poll().size(), 1U);
  }
  SUBCASE("a client of the previous agent keeps its endpoints") {
    EXPECT_FALSE(world.session.on_request({std::string(kTypeUrls[kEds]), {"api"}, true, {}, {}, {}}));
    EXPECT(world.poll().empty());
    world.now += hours(1);
    EXPECT(world.poll().empty());
  }
}

TEST_CASE("the endpoints of a deleted subset stay until the xDS client has changed its routes") {
  World world;
  world.set("v1.api", {instance(1)});
  EXPECT(world.request(kEds, {"v1.api"}, world.request(kEds, {"v1.api"})).empty());
  world.remove("v1.api");
  EXPECT(world.poll().empty());
}

TEST_CASE("only gRPC's C core gets a longer timeout") {
  for (const auto& [name, expected] :
       {std::pair{"gRPC C-core linux", "2"}, {"gRPC Go", "0"}, {"gRPC Java", "0"}}) {
    World world;
    world.route(R"({"Destination": {"RequestTimeout": "250ms"}})");
    const Proto request = Proto().message(2, Proto().text(6, name)).text(3, "api").text(4, kTypeUrls[kRds]);
    EXPECT_FALSE(world.session.on_request(*parse_request(request.bytes())));
    const Bytes response = world.poll().at(0);
    EXPECT_EQ(text_at(response, {2, 2, 2, 3, 2, 36, 1, 1}), expected);
    EXPECT_EQ(text_at(response, {2, 2, 2, 3, 2, 36, 1, 2}), "250000000");
  }
}

TEST_CASE("grpc-java gets an unreachable endpoint in place of none") {
  World world;
  world.client = "gRPC Java 1.85.1";
  const auto first = world.request(kEds, {"api"});
  EXPECT(world.request(kEds, {"api"}, first).empty());
  SUBCASE("the last instance is unhealthy") { world.set("api", {instance(1, 0)}); }
  SUBCASE("the service is gone") { world.remove("api"); }
  SUBCASE("the caller is denied") { world.deny("api"); }
  const Bytes assignment = at(world.poll().at(0), {2, 2}).at(0);
  EXPECT_EQ(ports(assignment), "0");
  EXPECT_EQ(text_at(assignment, {2, 2, 1, 1, 1, 2}), "127.0.0.1");
  EXPECT_EQ(text_at(assignment, {2, 3, 1}), "1000000");  // Java skips a locality without a weight
}

TEST_CASE("grpc-go loads a new cluster before a route selects it") {
  World world;
  world.client = "gRPC Go 1.85.0";
  world.set("backup", {instance(2)});
  const auto clusters = [](const std::vector<Bytes>& sent) {
    return text_at(sent.at(0), {2, 2, 2, 3, 2, 1});
  };
  EXPECT(world.request(kRds, {"api"}, world.request(kRds, {"api"})).empty());
  EXPECT(world.request(kEds, {"api"}, world.request(kEds, {"api"})).empty());
  world.configure(
      R"([{"Kind": "service-resolver", "Name": "api", "Failover": {"*": {"Service": "backup"}}}])");
  const auto announced = world.poll();
  EXPECT_EQ(clusters(announced), "api api,backup");
  EXPECT_EQ(text_at(announced.at(0), {2, 2, 2, 3, 1, 2}), "unmatched");
  EXPECT(world.request(kRds, {"api"}, announced).empty());
  SUBCASE("the routes follow the endpoints") {
    const auto endpoints = world.request(kEds, {"api", "api,backup"});
    REQUIRE_EQ(endpoints.size(), 1U);
    EXPECT_EQ(text_at(endpoints[0], {4}), kTypeUrls[kEds]);
    const auto routes = world.request(kEds, {"api", "api,backup"}, endpoints);
    EXPECT_EQ(clusters(routes), "api,backup");
    EXPECT(world.request(kRds, {"api"}, routes).empty());
  }
  SUBCASE("or the deadline") {
    world.now = world.session.next_deadline();
    EXPECT(world.now == MonoTime{} + kAnnounceWaitMax);
    EXPECT_EQ(clusters(world.poll()), "api,backup");
  }
  SUBCASE("another change is announced too") {
    world.route(R"({"Destination": {"Service": "backup"}})");
    EXPECT_EQ(clusters(world.poll()), "api backup");
  }
  SUBCASE("an undone change is withdrawn") {
    world.snapshot.chains = std::make_shared<proxy::ChainTable>();
    EXPECT_EQ(clusters(world.poll()), "api");
  }
  SUBCASE("a denial does not wait") {
    world.deny("api");
    EXPECT_EQ(clusters(world.poll()), kFailingCluster);
  }
}

TEST_CASE("grpc-js loads the clusters of its routes before it gets other routes") {
  World world;
  world.client = "gRPC Node Pure JS 1.14.1";
  world.set("backup", {instance(2)});
  const auto clusters = [](const std::vector<Bytes>& sent) {
    return text_at(sent.at(0), {2, 2, 2, 3, 2, 1});
  };
  const auto first = world.request(kRds, {"api"});
  world.configure(R"([{"Kind": "service-resolver", "Name": "api", "Redirect": {"Service": "backup"}}])");
  world.now += hours(1);  // the wait begins with the acknowledgment
  EXPECT(world.request(kRds, {"api"}, first).empty());
  SUBCASE("the routes follow the endpoints") {
    const auto endpoints = world.request(kEds, {"api"});
    REQUIRE_EQ(endpoints.size(), 1U);
    EXPECT_EQ(text_at(endpoints[0], {4}), kTypeUrls[kEds]);
    EXPECT_EQ(clusters(world.request(kEds, {"api"}, endpoints)), "backup");
  }
  SUBCASE("or the deadline") {
    EXPECT(world.session.next_deadline() == world.now + kAnnounceWaitMax);
    world.now = world.session.next_deadline();
    EXPECT_EQ(clusters(world.poll()), "backup");
  }
}

TEST_CASE("an xDS session stops building resources at its memory limit") {
  World world;
  EXPECT_EQ(world.request(kEds, {"api,a", "api,b", "api,c"}).size(), 1U);
  const std::size_t all = world.session.bytes();
  EXPECT(world.session.update(world.snapshot, all));
  EXPECT_FALSE(world.session.update(world.snapshot, all / 2));
  EXPECT_LT(world.session.bytes(), all);
}

TEST_CASE("the xDS CPU budget allows a burst, then delays updates, then rejects requests") {
  const MonoTime now = MonoTime{} + hours(1);
  CpuBudget budget;
  budget.charge(kCpuBurst, now);
  EXPECT(budget.available_at() == now);
  budget.charge(milliseconds(100), now);
  EXPECT(budget.available_at() == now + seconds(1));
  EXPECT(budget.resume_at() == budget.available_at() + kCpuBatch * kCpuShareDivisor);
  EXPECT_FALSE(budget.is_exhausted(now));
  budget.charge(kCpuDebtMax, now);
  EXPECT(budget.is_exhausted(now));
  EXPECT_FALSE(budget.is_exhausted(now + seconds(4)));
}

TEST_CASE("discovery requests are bounded") {
  Proto request;
  EXPECT_EQ(outcome_of(parse_request(request.bytes())), Code::Invalid);
  request.text(4, kTypeUrls[kLds]).message(6, Proto().text(2, "a\nb"));
  EXPECT_EQ(outcome_of(parse_request(request.bytes() + "\x1a\x05")), Code::Corrupt);
  EXPECT_EQ(outcome_of(parse_request(Proto(request).text(3, std::string(kNameBytesMax + 1, 'a')).bytes())),
            Code::Invalid);
  for (std::size_t n = 0; n < kNamesMax; ++n) request.text(3, std::to_string(n));
  const auto full = parse_request(request.bytes());
  REQUIRE(full.ok());
  EXPECT_EQ(full->error.value_or(""), "a b");
  EXPECT_EQ(outcome_of(parse_request(request.text(3, "more").bytes())), Code::Invalid);
}

}  // namespace mesh::agent::xds::xds_test
