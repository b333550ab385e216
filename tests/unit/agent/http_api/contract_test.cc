// What programs that were written for Consul rely on, a line each: the behaviour, who needs it, and how it shows. The names of
// programs are those that were read or run; docs/reference/compatibility.md says what of Consul's API is here, and is held to the table of routes.
#include <algorithm>
#include <fstream>
#include <iterator>
#include <set>
#include <sstream>

#include "agent/http_api/routes.h"
#include "base/telemetry/log.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::contract_test {

using net::HttpMethod;

struct Behaviour {
  std::string what;
  std::string needed_by;
  ApiFixture::Ask ask;
  int status = 200;
  std::string has{};     // a part of the body; behind "=": all of it
  std::string header{};  // NAME: VALUE; without a value: there is one
};

ApiFixture::Ask put(std::string target, Bytes body = {}) { return {.method = HttpMethod::Put, .target = std::move(target), .body = std::move(body)}; }
ApiFixture::Ask post(std::string target, Bytes body = {}) { return {.method = HttpMethod::Post, .target = std::move(target), .body = std::move(body)}; }
ApiFixture::Ask del(std::string target) { return {.method = HttpMethod::Delete, .target = std::move(target)}; }
ApiFixture::Ask get(std::string target) { return {.target = std::move(target)}; }
ApiFixture::Ask get_as(std::string target, std::string accept) {
  ApiFixture::Ask ask = get(std::move(target));
  ask.headers.set("Accept", std::move(accept));
  return ask;
}

Member member(std::string_view id, const std::string& name, const std::string& address, MemberStatus status) {
  Member out{.node_id = std::string(id), .name = name, .address = address, .port = 8301, .status = status, .server = true, .version = "1"};
  out.coordinate = gossip::unknown_coordinate();
  return out;
}

// Two hosts, of which b has failed; on this one web-1 with a TTL check that warns, and worker in maintenance.
void set_up(ApiFixture& at) {
  at.put_example();
  at.next_result.applied = true;
  at.members = std::make_shared<const MemberList>(
      member(kHostA, "host-a", "10.0.0.1", MemberStatus::Alive), std::vector{member(kHostB, "host-b", "10.0.0.2", MemberStatus::Failed)});
  at.put_intention("web", "db", model::IntentionAction::Allow);
  const auto add = [&at](std::string id, std::string name) {
    model::ServiceDefinition service;
    service.id = std::move(id);
    service.name = std::move(name);
    service.port = 80;
    REQUIRE(at.local.add_service(service, {}).ok());
  };
  add("web-1", "web");
  add("worker", "worker");
  model::CheckDefinition check;
  check.check_id = "ttl";
  check.service_id = "web-1";
  check.ttl = seconds(10);
  check.status = model::CheckStatus::Warning;
  REQUIRE(at.local.add_check(check, Source::Api).ok());
  REQUIRE(at.local.begin_maintenance("worker", "disk").ok());
  at.publish();
}

const std::vector<Behaviour> kAgent = {
    {"the version is one of Consul's, and Server is there", "Nomad: places services from 1.8.0 on, and reads both untested", get("/v1/agent/self"), 200, R"("Server":true,"Revision":"meshd)"},
    {"a version for people", "Go api: Agent().Version", get("/v1/agent/version"), 200, R"("HumanVersion":"1.)"},
    {"the host, in numbers", "consul debug", get("/v1/agent/host"), 200, R"("CollectionTime":)"},
    {"members can be filtered", "Go api: MembersOpts", get("/v1/agent/members?filter=Status==4"), 200, R"([{"Name":"host-b")"},
    {"health by id is a status: warning", "load balancers, dapr", get("/v1/agent/health/service/id/web-1"), 429, R"({"AggregatedStatus":"warning","Service":{"ID":"web-1")"},
    {"health by name is a list", "consul_exporter", get("/v1/agent/health/service/name/WEB"), 429, R"([{"AggregatedStatus":"warning")"},
    {"health in one word", "load balancers", get("/v1/agent/health/service/name/web?format=text"), 429, "warning", "Content-Type: text/plain; charset=utf-8"},
    {"health in one word, by Accept", "load balancers", get_as("/v1/agent/health/service/id/worker", "text/plain"), 503, "maintenance"},
    {"health of what is not here", "Go api: critical, without a body", get("/v1/agent/health/service/id/none"), 404},
    {"a service has a ContentHash", "Go api: Agent().Service", get("/v1/agent/service/web-1"), 200, R"("ContentHash":")", "X-Consul-ContentHash"},
    {"another hash is answered at once", "consul connect proxy", get("/v1/agent/service/web-1?hash=1&wait=60s"), 200, R"("ID":"web-1")"},
    {"maintenance needs enable", "python3-consul, Spring", put("/v1/agent/maintenance"), 400, "Missing value for enable"},
    {"maintenance of a service that is not here", "Spring: setStatus", put("/v1/agent/service/maintenance/none?enable=true"), 404, "Unknown service ID"},
    {"maintenance ends twice", "Spring: setStatus", put("/v1/agent/maintenance?enable=false")},
    {"a report for a check that is gone", "Spring, Steeltoe, Micronaut: register anew", put("/v1/agent/check/pass/none"), 404,
     R"(Unknown check ID "none". Ensure that the check ID is passed, not the check name. CheckID "none" does not have associated TTL)"},
    {"a service that is gone", "Nomad, registrator", put("/v1/agent/service/deregister/none"), 404, R"(Unknown service ID "none". Ensure that the service ID is passed, not the service name.)"},
    {"a report by GET is no server error", "python3-consul 0.7.1 in Patroni", get("/v1/agent/check/pass/ttl"), 405, "", "Allow: PUT"},
    {"metrics as JSON, with a time as Go prints it", "Telegraf: inputs.consul_agent", get("/v1/agent/metrics"), 200, R"( +0000 UTC","Points":[],"Gauges":[{"Name":"meshd_)"},
    {"metrics for Prometheus", "Prometheus", get("/v1/agent/metrics?format=prometheus"), 200, "# TYPE meshd_http_requests_total counter", "Content-Type: text/plain; version=0.0.4; charset=utf-8"},
    {"metrics for Prometheus, by Accept", "Prometheus since 2.5", get_as("/v1/agent/metrics", "application/openmetrics-text;version=1.0.0"), 200, "# EOF", "Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8"},
    {"the configuration is read again", "Ansible, consul reload", put("/v1/agent/reload")},
    {"to join who is a member", "consul join, Ansible", put("/v1/agent/join/10.0.0.1:8301")},
    {"to join others", "consul join", put("/v1/agent/join/10.9.9.9"), 501, "meshctl join"},
    {"a node that has failed is taken out", "consul force-leave", put("/v1/agent/force-leave/host-b?prune")},
    {"one that lives is not", "consul force-leave", put("/v1/agent/force-leave/host-a"), 500, "is alive"},
    {"an unknown level of the log", "consul monitor", get("/v1/agent/monitor?loglevel=loud&token=" + std::string(kGoodToken)), 400, "Unknown log level: loud"},
};

const std::vector<Behaviour> kReads = {
    {"an index, a leader and an age", "Go api: stops reading at the first that is missing; vmagent", get("/v1/health/service/web"), 200, "", "X-Consul-Index"},
    {"the leader is known", "Go api", get("/v1/catalog/nodes"), 200, "", "X-Consul-KnownLeader: true"},
    {"the age of what is fresh", "Go api", get("/v1/catalog/nodes"), 200, "", "X-Consul-LastContact: 0"},
    {"how fresh it was meant to be", "Go api", get("/v1/catalog/nodes?stale"), 200, "", "X-Consul-Effective-Consistency: stale"},
    {"by default the leader vouches for it", "Go api", get("/v1/kv/a"), 404, "", "X-Consul-Effective-Consistency: leader"},
    {"the default policy", "Go api", get("/v1/agent/services"), 200, "", "X-Consul-Default-ACL-Policy: allow"},
    {"cached: a hit", "Go api, Vault agent", get("/v1/health/service/web?cached"), 200, "", "X-Cache: HIT"},
    {"cached: its age", "Go api", get("/v1/catalog/services?cached=true"), 200, "", "Age: 0"},
    {"cached and consistent exclude each other", "Consul's documentation", get("/v1/catalog/nodes?cached&consistent"), 400, "cached, consistent"},
    {"parameters without a value", "consul-template, Patroni", get("/v1/health/service/web?passing&near=_agent&stale"), 200, R"("ID":"web-1")"},
    {"a parameter for sidecars is no matter", "Go api: MergeCentralConfig", get("/v1/health/service/web?merge-central-config"), 200, R"("Service":"web")"},
    {"an unknown datacenter", "Prometheus, Traefik", get("/v1/catalog/services?dc=dc9"), 500, "No path to datacenter"},
    {"the default namespace and partition are the only ones", "Nomad, vmagent", get("/v1/catalog/services?ns=default&partition=default")},
    {"another namespace is not ignored", "vmagent", get("/v1/catalog/services?ns=shop"), 400, "ns"},
    {"coordinates have an index", "consul rtt", get("/v1/coordinate/nodes"), 200, R"("Coord":{"Vec":)", "X-Consul-Index"},
    {"an error is a line without its end", "go-kit users compare it as a whole", get("/v1/kv/"), 400, "=Missing key name"},
};

const std::vector<Behaviour> kOperators = {
    {"the state of the servers by id", "consul operator autopilot state", get("/v1/operator/autopilot/state"), 200, R"("Leader":"4b1c0000-0000-4000-8000-00000000000a")"},
    {"durations as Go writes them", "Go api: ReadableDuration", get("/v1/operator/autopilot/health"), 200, R"("LastContact":"20ms")"},
    {"how dead servers are judged", "consul operator autopilot get-config, Terraform", get("/v1/operator/autopilot/configuration"), 200, R"("ServerStabilizationTime":"500ms")"},
    {"how much there is", "consul operator usage instances", get("/v1/operator/usage"), 200, R"({"Usage":{"dc1":{"Nodes":2,"Services":2,"ServiceInstances":3)"},
    {"a server is taken out by id or address", "consul operator raft remove-peer", del("/v1/operator/raft/peer"), 400, "Must specify either ?id"},
    {"a server that is not there", "consul operator raft remove-peer", del("/v1/operator/raft/peer?address=1.2.3.4:5"), 500, "was not found in the Raft configuration"},
    {"who has no token is anonymous", "Nomad, Terraform, consul-k8s", get("/v1/acl/token/self"), 200, R"("SecretID":"anonymous")"},
    {"tokens that an agent does not need are taken", "consul acl set-agent-token", put("/v1/agent/token/agent", R"({"Token":""})"), 200, "="},
    {"a query that is not there, in these very words", "dapr, Terraform", get("/v1/query/web/execute"), 404, "=Query not found"},
    {"what is not offered says so", "Terraform", get("/v1/namespaces"), 501, "Consul Enterprise"},
    {"so does the legacy ACL API", "consul acl translate-rules", get("/v1/acl/rules/translate"), 501, "legacy ACL"},
    {"with a token's ID too", "consul acl translate-rules", get("/v1/acl/rules/translate/id"), 501, "legacy ACL"},
    {"an unknown peering", "Terraform", get("/v1/peering/east"), 404, "Peering not found"},
    {"and what Consul sells", "Go api", get("/v1/namespaces"), 501, "Enterprise"},
};

const std::vector<Behaviour> kConnect = {
    {"rules for a service, the nearest first", "consul intention match", get("/v1/connect/intentions/match?by=destination&name=db&name=web"), 200, R"({"db":[{)"},
    {"a rule is replaced by its id", "Terraform", put("/v1/connect/intentions/1c0d0000-0000-4000-8000-000000000001", R"({"SourceName":"web","DestinationName":"db","Action":"deny"})"), 200, R"({"ID":)"},
    {"the roots, in Consul's shape", "haproxy-consul-connect, consul-template", get("/v1/connect/ca/roots"), 200, R"("TrustDomain":"c1a00000-0000-4000-8000-000000000001)"},
    {"the roots, from the agent", "Go connect package", get("/v1/agent/connect/ca/roots"), 200, R"("ActiveRootID":)"},
    {"may the holder of a certificate call", "haproxy-consul-connect", post("/v1/agent/connect/authorize",
     R"({"Target":"db","ClientCertURI":"spiffe://c1a00000-0000-4000-8000-000000000001.mesh/ns/default/dc/dc1/svc/web","ClientCertSerial":"01"})"), 200, R"({"Authorized":true,"Reason":"Matched intention: 1c0d)"},
    {"not with one of another mesh", "haproxy-consul-connect", post("/v1/agent/connect/authorize",
     R"({"Target":"db","ClientCertURI":"spiffe://c1a00000-0000-4000-8000-000000000002.mesh/ns/default/dc/dc1/svc/web"})"), 200, R"({"Authorized":false,"Reason":"the certificate was issued by another mesh)"},
    {"intentions as configuration entries", "Terraform, consul config", get("/v1/config/service-intentions/db"), 200, R"("Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":"allow")"},
};

void hold(const std::vector<Behaviour>& behaviours) {
  for (const Behaviour& row : behaviours) {
    CAPTURE(row.what);
    CAPTURE(row.needed_by);
    ApiFixture at;
    set_up(at);
    at.open_like_dev();
    const net::HttpResponse response = at.call(row.ask);
    CAPTURE(response.body);
    EXPECT_EQ(response.status, row.status);
    EXPECT((row.has.starts_with('=') ? response.body == row.has.substr(1) : response.body.find(row.has) != std::string::npos));
    if (row.header.empty()) continue;
    const std::size_t colon = std::min(row.header.find(": "), row.header.size());
    const auto value = response.headers.get(row.header.substr(0, colon));
    REQUIRE(value.has_value());
    if (colon != row.header.size()) EXPECT_EQ(std::string(*value), row.header.substr(colon + 2));
  }
}

TEST_CASE("the agent's own endpoints do what clients rely on") { hold(kAgent); }
TEST_CASE("reads of shared data do") { hold(kReads); }
TEST_CASE("endpoints for operators do, and what is not offered is refused as clients expect") { hold(kOperators); }
TEST_CASE("intentions and certificates do") { hold(kConnect); }

TEST_CASE("a service is waited for by its hash, and only its own change wakes") {
  ApiFixture at;
  set_up(at);
  const std::string hash = header_of(at.get("/v1/agent/service/web-1"), "X-Consul-ContentHash");
  const auto pending = at.start("/v1/agent/service/web-1?wait=60s&hash=" + hash);
  REQUIRE(at.wait([&] { return at.waiting() == 1; }));
  EXPECT_EQ(at.put("/v1/agent/service/register", R"({"Name":"other"})").status, 200);
  EXPECT_FALSE(pending->done);
  EXPECT_EQ(at.put("/v1/agent/service/register", R"({"ID":"web-1","Name":"web","Port":81})").status, 200);
  REQUIRE(at.wait([&] { return pending->done; }));
  EXPECT_EQ(json_of(*pending->response).find("Port")->integer(), 81);
  EXPECT_NE(header_of(*pending->response, "X-Consul-ContentHash"), hash);
}

TEST_CASE("maintenance makes a service critical until it ends, and a registration does not end it") {
  ApiFixture at;
  set_up(at);
  const auto health = [&] { return at.get("/v1/agent/health/service/id/web-1?format=text").body; };
  EXPECT_EQ(at.put("/v1/agent/service/maintenance/web-1?enable=true&reason=new+disk").status, 200);
  EXPECT_EQ(health(), "maintenance");
  EXPECT_EQ(at.put("/v1/agent/service/register?replace-existing-checks", R"({"ID":"web-1","Name":"web"})").status, 200);
  EXPECT_EQ(health(), "maintenance");
  const JsonValue checks = json_of(at.get("/v1/agent/checks"));
  EXPECT_EQ(checks.find("_service_maintenance:web-1")->find("Notes")->string(), "new disk");
  EXPECT_EQ(at.put("/v1/agent/service/maintenance/web-1?enable=false").status, 200);
  EXPECT_EQ(health(), "passing");
  EXPECT_EQ(at.put("/v1/agent/maintenance?enable=true").status, 200);
  EXPECT_EQ(health(), "maintenance");
  EXPECT_EQ(json_of(at.get("/v1/agent/checks")).find("_node_maintenance")->find("Status")->string(), "critical");
}

TEST_CASE("the log is followed from now on, until the client goes; at most eight at a time") {
  ApiFixture at;
  const std::string token(kGoodToken);
  EXPECT_EQ(at.get("/v1/agent/monitor").status, 403);  // though everybody may write
  const auto monitor = at.start("/v1/agent/monitor?loglevel=WARN&token=" + token);
  std::vector<std::unique_ptr<ApiFixture::Pending>> others;
  for (int i = 0; i < 7; ++i) others.push_back(at.start("/v1/agent/metrics/stream?token=" + token));
  REQUIRE(at.wait([&] { return at.metrics.prometheus_text().find("meshd_http_requests_total 9\n") != std::string::npos; }));
  EXPECT_EQ(at.get("/v1/agent/monitor?token=" + token).status, 429);
  LOG_INFO("a line that is too fine");
  LOG_WARN("a line for who follows", {"n", 7});
  const MonoTime later = at.loop.now() + milliseconds(250);
  REQUIRE(at.wait([&] { return at.loop.now() >= later; }));
  at.release_waiting();
  REQUIRE(at.wait([&] { return monitor->done && others.front()->done; }));
  EXPECT_NE(monitor->response->body.find("[WARN] a line for who follows n=7\n"), std::string::npos);
  EXPECT_EQ(monitor->response->body.find("too fine"), std::string::npos);
  EXPECT(others.front()->response->body.starts_with(R"({"Timestamp":")"));
}

TEST_CASE("what shows much of the host needs what writing needs") {
  ApiFixture at;
  at.set_default(model::IntentionAction::Deny);
  for (const char* path : {"/v1/agent/host", "/v1/agent/monitor", "/v1/agent/metrics/stream", "/v1/snapshot"}) EXPECT_EQ(at.get(path).status, 403);
  EXPECT_EQ(at.call({.target = "/v1/agent/host", .by_socket = true}).status, 200);
}

std::string with_arguments(std::string path) {
  std::replace(path.begin(), path.end(), ':', 'x');
  std::replace(path.begin(), path.end(), '*', 'x');
  return path;
}

TEST_CASE("docs/reference/compatibility.md agrees with the table of routes on what is offered") {
  std::ifstream in(MESH_SOURCE_ROOT "/docs/reference/compatibility.md");
  bool offered = true;
  std::set<bool> kinds_seen;
  for (std::string line; std::getline(in, line);) {
    if (line.starts_with("## ")) offered = line != "## Not supported";
    std::istringstream pieces(line);
    // An endpoint is written as `METHOD /v1/PATH`.
    for (std::string piece; std::getline(pieces, piece, '`');) {
      const std::size_t space = piece.find(" /v1/");
      if (space == std::string::npos) continue;
      CAPTURE(piece);
      const std::string path = with_arguments(piece.substr(space + 1));
      const auto routed = find_route(net::method_of(piece.substr(0, space)), path);
      REQUIRE(routed.ok());
      EXPECT_EQ(routed->route != nullptr, offered);
      EXPECT((offered || find_not_offered(path) != nullptr || !routed->allowed.empty()));
      kinds_seen.insert(offered);
    }
  }
  EXPECT_EQ(kinds_seen.size(), 2U);
}

}  // namespace mesh::agent::contract_test
