// Who may write through the API, and what a foreign page may not.
#include "agent/http_api/routes.h"
#include "model/identity/join_ticket.h"
#include "net/crypto/crypto.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::access_test {

using net::HttpMethod;

net::HttpHeaders with(std::string name, std::string value) {
  net::HttpHeaders headers;
  headers.add(std::move(name), std::move(value));
  return headers;
}

constexpr const char* kWeb = R"({"Name":"web","Port":8080})";
constexpr const char* kRegister = "/v1/agent/service/register";

TEST_CASE("under default deny writing by TCP needs a token that the servers know") {
  ApiFixture at;
  at.set_default(model::IntentionAction::Deny);
  const auto refused = at.put(kRegister, kWeb);
  EXPECT_EQ(refused.status, 403);
  EXPECT(refused.body.find("X-Consul-Token") != std::string::npos);
  EXPECT_EQ(at.put("/v1/kv/a", "1").status, 403);
  EXPECT_EQ(at.del("/v1/kv/a").status, 403);
  EXPECT(at.commands.empty());
  EXPECT(at.local.services().empty());
  EXPECT_EQ(at.get("/v1/agent/services").status, 200);

  const auto put = [&](net::HttpHeaders headers) {
    return at.call({.method = HttpMethod::Put, .target = kRegister, .body = kWeb, .headers = std::move(headers)}).status;
  };
  EXPECT_EQ(put(with("X-Consul-Token", "wrong")), 403);
  EXPECT_EQ(put(with("Authorization", "Bearer wrong")), 403);
  EXPECT(at.local.services().empty());
  EXPECT_EQ(put(with("X-Consul-Token", std::string(kGoodToken))), 200);
  EXPECT_EQ(put(with("Authorization", "Bearer " + std::string(kGoodToken))), 200);
  EXPECT_EQ(at.put("/v1/agent/service/deregister/web?token=" + std::string(kGoodToken)).status, 200);
}

TEST_CASE("the token travels with a write to the servers, who decide") {
  ApiFixture at;
  at.set_default(model::IntentionAction::Deny);
  at.next_result.applied = true;
  EXPECT_EQ(at.call({.method = HttpMethod::Put, .target = "/v1/kv/a", .body = "1",
                     .headers = with("X-Consul-Token", std::string(kGoodToken))}).status, 200);
  EXPECT_EQ(at.command_token, kGoodToken);
}

TEST_CASE("the servers decide on a write to a row that this agent has not received yet") {
  ApiFixture at;
  at.put_example();
  at.set_default(model::IntentionAction::Deny);
  at.put_token("web", R"(service "web" { policy = "write" })");
  const auto reaches_servers = [&](const std::string& path, Bytes body) {
    at.commands.clear();
    (void)at.put(path + "?token=web", std::move(body));
    return at.commands.size() == 1 && at.command_token == "web";
  };
  for (const std::string id : {"new", "db"}) {
    CAPTURE(id);
    const std::string check = R"({"Node":"host-a","CheckID":"c","Name":"c","ServiceID":")" + id + R"("})";
    const std::string registration = R"({"Node":"host-a","Address":"10.0.0.1","SkipNodeUpdate":true,"Check":)" + check + "}";
    const std::string removal = R"([{"Service":{"Verb":"delete","Node":"host-a","Service":{"ID":")" + id + R"("}}}])";
    EXPECT_EQ(reaches_servers("/v1/catalog/register", registration), id == "new");
    EXPECT_EQ(reaches_servers("/v1/txn", R"([{"Check":{"Verb":"set","Check":)" + check + "}}]"), id == "new");
    EXPECT_EQ(reaches_servers("/v1/txn", removal), id == "new");
  }
  EXPECT(reaches_servers("/v1/txn", R"([{"Service":{"Verb":"set","Node":"new","Service":{"ID":"web","Service":"web"}}}])"));
}

TEST_CASE("the daemon's own user may write through the socket without a token") {
  ApiFixture at;
  at.set_default(model::IntentionAction::Deny);
  EXPECT_EQ(at.call({.method = HttpMethod::Put, .target = kRegister, .body = kWeb, .by_socket = true}).status, 200);
  EXPECT_EQ(at.call({.method = HttpMethod::Put, .target = "/v1/agent/leave", .by_socket = true}).status, 200);
  EXPECT(at.left);
}

TEST_CASE("trust in a socket's caller is root, the daemon's user or the trusted group") {
  const net::HttpRequest request;
  const auto trusted = [&](net::PeerCredentials who, std::optional<gid_t> group) {
    net::HttpPeer peer;
    peer.credentials = std::move(who);
    return caller_of(request, {}, peer, {.trusted_group = group, .domain = "mesh"}).trusted;
  };
  EXPECT(trusted({.pid = 1, .uid = 0, .gid = 0}, std::nullopt));
  EXPECT(!trusted({.pid = 1, .uid = 4711, .gid = 4711}, std::nullopt));
  EXPECT(!trusted({.pid = 1, .uid = 4711, .gid = 4711}, 9));
  EXPECT(trusted({.pid = 1, .uid = 4711, .gid = 9}, 9));
  EXPECT(trusted({.pid = 1, .uid = 4711, .gid = 4711, .groups = {7, 9}}, 9));
  EXPECT(!caller_of(request, {}, {}, {.trusted_group = 0, .domain = "mesh"}).trusted);  // TCP
}

TEST_CASE("a page of another site may read and not write") {
  ApiFixture at;
  const auto status = [&](HttpMethod method, const char* target, const char* origin) {
    return at.call({.method = method, .target = target, .body = method == HttpMethod::Put ? kWeb : "",
                    .headers = with("Origin", origin), .by_socket = true}).status;  // Host: localhost
  };
  for (const char* foreign : {"https://shop.example", "http://localhost:8080", "http://localhost.shop.example", "null", ""}) {
    CAPTURE(foreign);
    EXPECT_EQ(status(HttpMethod::Put, kRegister, foreign), 403);
    EXPECT_EQ(status(HttpMethod::Delete, "/v1/kv/a", foreign), 403);
    EXPECT_EQ(status(HttpMethod::Get, "/v1/agent/services", foreign), 200);
  }
  EXPECT(at.local.services().empty());
  EXPECT(at.commands.empty());
  EXPECT_EQ(status(HttpMethod::Put, kRegister, "http://localhost"), 200);  // our own page
  EXPECT_EQ(at.put(kRegister, kWeb).status, 200);                          // a program
}

TEST_CASE("a page that DNS turned onto the loopback address is refused") {
  const auto accepted = [](const char* host, const char* local) {
    net::HttpRequest request;
    request.headers.add("Host", host);
    net::HttpPeer peer;
    peer.local = net::Endpoint::parse(local).value();
    return check_host(request, peer, {.trusted_group = {}, .domain = "mesh"}).ok();
  };
  for (const char* good : {"127.0.0.1:8500", "localhost:8500", "localhost", "[::1]:8500", "consul:8500", "host-a.node.mesh",
                           "consul.service.consul:8500", "a.localhost", "host-a.node.mesh."})
    EXPECT(accepted(good, "127.0.0.1:8500"));
  for (const char* bad : {"evil.example", "evil.example:8500", "mesh.evil.example", "notmesh.mesh.example", "xmesh.org"}) {
    EXPECT(!accepted(bad, "127.0.0.1:8500"));
    EXPECT(!accepted(bad, "[::1]:8500"));
    EXPECT(accepted(bad, "10.0.0.1:8500"));  // whoever opened the API to the network chose its names
    EXPECT(accepted(bad, "unix:/run/meshd/agent.sock"));
  }
}

TEST_CASE("a join token is made by the servers and shown as they tell it") {
  ApiFixture at;
  at.open_like_dev();
  const auto made = at.call({.method = HttpMethod::Post, .target = "/v1/mesh/join-tokens",
                             .body = R"({"Kind":"server","Services":["web-*"],"Uses":3,"Life":"1h"})"});
  EXPECT_EQ(made.status, 200);
  EXPECT_EQ(json_of(made).find("Text")->string(), "mesh1.text");
  REQUIRE_EQ(at.join_tokens.size(), 1U);
  EXPECT_EQ(at.join_tokens[0].kind, model::JoinKind::Server);
  EXPECT_EQ(at.join_tokens[0].uses, 3U);
  EXPECT_EQ(at.join_tokens[0].life, hours(1));
  EXPECT_EQ(at.call({.method = HttpMethod::Post, .target = "/v1/mesh/join-tokens", .body = R"({"Kind":"boss"})"}).status, 400);
  EXPECT_EQ(json_of(at.get("/v1/mesh/cluster")).find("DefaultAction")->string(), "allow");
}

TEST_CASE("a token without rights changes nothing and learns nothing, by any route") {
  ApiFixture at;
  at.put_example();
  at.put_intention("web", "db", model::IntentionAction::Allow);
  at.put_config_entry({.kind = model::ConfigKind::ServiceDefaults, .name = "web"});
  REQUIRE_EQ(at.put(kRegister, R"({"Name":"web","Check":{"CheckID":"web","TTL":"9s"}})").status, 200);
  at.set_default(model::IntentionAction::Deny);
  at.put_token("none", "");
  const std::uint64_t revision = at.local.revision();
  const std::map<std::string_view, std::string> arguments{{":kind", "service-defaults"}, {":node", "host-a"}, {":state", "any"}};
  const std::map<std::string_view, std::string> bodies{{"/v1/txn", R"([{"KV":{"Verb":"check-index","Key":"web"}}])"}, {"/v1/config", R"({"Kind":"service-defaults","Name":"web"})"},
                                                      {"/v1/mesh/rights/config", R"({"Kind":"service-defaults","Name":"web"})"},
                                                      {"/v1/mesh/preview", R"({"DeleteIntentions":[{"SourceName":"web","DestinationName":"db"}]})"},
                                                      {"/v1/catalog/register", R"({"Node":"n","Address":"a"})"}, {"/v1/agent/check/register", R"({"Name":"c","TTL":"9s"})"}};
  for (const Route& route : routes()) {
    if (route.access == Access::Free) continue;
    std::string target(route.path);
    for (std::size_t from = target.find_first_of(":*"); from != target.npos; from = target.find_first_of(":*")) {
      const std::string name = target.substr(from, target.find('/', from) - from);
      target.replace(from, name.size(), arguments.contains(name) ? arguments.at(name) : "web");
    }
    if (target == "/v1/connect/intentions/web") target = "/v1/connect/intentions/00000000-0000-4000-8000-000000000001";
    CAPTURE(target);
    MapOf<std::string> fields{{"Name", "web"}, {"Node", "host-a"}, {"Target", "web"}, {"ClientCertURI", "u"},
                              {"DestinationName", "db"}, {"Action", "allow"}, {"Status", "passing"}};
    const auto send = [&] {
      std::string usual;
      for (const auto& [key, value] : fields) usual += fmt::format(R"({}"{}":"{}")", usual.empty() ? "" : ",", key, value);
      return at.call({.method = route.method, .target = target + "?source=web&destination=db&enable=true&by=source&name=web",
                      .body = route.method == HttpMethod::Get ? "" : bodies.contains(route.path) ? bodies.at(route.path) : "{" + usual + "}", .headers = with("X-Consul-Token", "none")});
    };
    auto answer = send();
    // Security settings reject unknown fields. Drop those, so that the request reaches the permission check.
    while (answer.status == 400 && fields.erase(answer.body.substr(0, answer.body.find(": unknown field"))) != 0) answer = send();
    CAPTURE(answer.body);
    if (answer.status == 403 || (route.method == HttpMethod::Get && answer.status == 404)) continue;
    REQUIRE(route.access == Access::Rows);
    if (route.path == "/v1/mesh/ui/codes") continue;  // a random code can contain any short name
    for (const char* secret : {"web", "db", "host-"}) EXPECT(answer.body.find(secret) == std::string::npos);
  }
  EXPECT((at.commands.empty() && at.user_events.empty() && at.local.revision() == revision));
  // The servers decide on listings.
  for (const model::KvReadRequest& read : at.kv_reads) EXPECT((read.subject != model::KvSubject::Keys && read.txn.ops.empty() && read.token == "none"));
}

TEST_CASE("a list has what the token may read and says that there is more; a reader that waits loses what its token loses") {
  ApiFixture at;
  at.put_example();
  at.set_default(model::IntentionAction::Deny);
  at.put_token("t", R"(service "web" { policy = "read" } node "host-a" { policy = "read" })");
  const auto some = at.get("/v1/health/service/web?token=t");
  EXPECT_EQ(json_of(some).items().size(), 1);
  EXPECT_EQ(header_of(some, "X-Consul-Results-Filtered-By-ACLs"), "true");
  const std::string waits = "/v1/health/service/web?index=" + header_of(some, "X-Consul-Index");
  const auto limited = at.start(waits + "&token=t"), anonymous = at.start(waits);
  REQUIRE(at.wait([&] { return at.waiting() == 2; }));
  at.put_token("t", "");
  at.put_service(kHostA, "web-3", "web");
  at.publish();
  REQUIRE(at.wait([&] { return limited->done && anonymous->done; }));
  EXPECT_EQ(limited->response->body, "[]");
  EXPECT_EQ(json_of(*anonymous->response).items().size(), 3);
}

TEST_CASE("a partly denied transaction is audited as a denial, even if it fails for another reason") {
  struct LastLine final : LogSink {
    void write(LogLevel, std::string_view line) override { text = line; }
    std::string text;
  } audit;
  ApiFixture at({.on = true, .sink = &audit});
  at.set_default(model::IntentionAction::Deny);
  at.put_token("t", R"(key "open" { policy = "read" })");
  const auto is_denial = [&](std::string_view key) {
    audit.text.clear();
    const std::string body = fmt::format(R"([{{"KV":{{"Verb":"get","Key":"open"}}}},{{"KV":{{"Verb":"get","Key":"{}"}}}}])", key);
    const auto response = at.put("/v1/txn?token=t", body);
    EXPECT_EQ(response.status, at.servers_fail ? 500 : 200);
    EXPECT_EQ(header_of(response, "X-Mesh-Cause") == "none", at.servers_fail);
    REQUIRE(at.wait([&] { return !audit.text.empty(); }));
    return audit.text.find("Permission denied") != std::string::npos;
  };
  for (const bool fails : {false, true}) {
    at.servers_fail = fails;
    EXPECT(is_denial("secret"));
    EXPECT_FALSE(is_denial("open"));
  }
}

TEST_CASE("a rejected token is explained") {
  ApiFixture at;
  at.set_default(model::IntentionAction::Deny);
  for (const std::string method : {"", "corp"}) {
    model::AclObject token{.id = "t" + method};
    token.secret_hash = net::sha256("expired" + method);
    token.expires_at = WallTime(hours(1));
    token.auth_method = method;
    REQUIRE(at.catalog.change({model::kTableAcl, model::acl_key(token.kind, token.id), encode(token)}, 1).ok());
  }
  const AgentView view{.datacenter = "dc1", .domain = "mesh", .local = at.local, .catalog = at.catalog, .leader = {}};
  EXPECT(!bearer_of(view, "expired").has_value());
  EXPECT(rejected_token_hint(view, "expired").starts_with("the token with AccessorID t expired at"));
  EXPECT(rejected_token_hint(view, "expiredcorp").ends_with("log in again"));
  EXPECT(rejected_token_hint(view, model::kJoinTicketPrefix).starts_with("this is a join token"));
}

TEST_CASE("after a migration from a Consul with ACLs, only acl:write explains an unnamed query") {
  ApiFixture at;
  at.set_default(model::IntentionAction::Deny);
  model::PreparedQuery query;
  query.id = kHostB;
  query.selection.service = "web";
  REQUIRE(at.catalog.change({model::kTableQueries, query.id, encode(query)}, 1).ok());
  at.put_token("reader", R"(query_prefix "" { policy = "read" })");
  at.put_token("admin", R"(query_prefix "" { policy = "read" } acl = "write")");
  const auto status = [&](const char* token) { return at.get(fmt::format("/v1/query/{}/explain?token={}", query.id, token)).status; };
  EXPECT_EQ(status("reader"), 200);
  model::Cluster cluster = *at.catalog.cluster();
  cluster.migration = model::Migration{.phase = model::MigrationPhase::Copying};
  REQUIRE(at.catalog.change({model::kTableCluster, {}, encode(cluster)}, 1).ok());
  at.publish();
  EXPECT_EQ(status("reader"), 403);
  EXPECT_EQ(status("admin"), 200);
}

TEST_CASE("a placeholder is not returned for a secret that the servers failed to provide") {
  ApiFixture at;  // its servers do not provide secrets
  const model::AclSettings settings{.secrets = model::SecretStorage::Readable};
  REQUIRE(at.catalog.change({model::kTableAclSettings, {}, encode(settings)}, 1).ok());
  at.put_token(kHostB, R"(acl = "write")");
  const std::string path = fmt::format("/v1/acl/tokens?token={}", kHostB);
  EXPECT(at.get(path).body.starts_with("cannot read token secrets"));
  EXPECT_EQ(at.get(path + "&redact").status, 200);
}

}  // namespace mesh::agent::access_test
