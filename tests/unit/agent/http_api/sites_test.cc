#include "agent/http_api/sites.h"

#include "agent/grace_limit.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/remote/sibling_responses.h"
#include "model/identity/spiffe.h"
#include "model/rpc/txn.h"
#include "tests/unit/agent/http_api/api_fixture.h"
#include "tests/unit/agent/peer_rows.h"

namespace mesh::agent::sites_test {

struct Peered {
  Peered() {
    at.put_example();
    west = rows.add_peer("west", model::PeerMode::Sibling, 10);
    rows.add_peer("north", model::PeerMode::Sibling, 90);
    rows.add_peer("acme", model::PeerMode::Partner);
    for (const char* alias : {"west", "north", "acme"}) rows.import_shop(alias, "10.9.0.1");
    rows.set_reachable({"west", "north", "acme"});
    at.publish();
  }
  std::size_t count(const std::string& path) {
    const auto response = at.get(path);
    REQUIRE_EQ(response.status, 200);
    return json_of(response).items().size();
  }
  // The response of a blocking query that was waiting when `change` ran.
  net::HttpResponse after(const std::string& path, const std::function<void()>& change) {
    const auto read = at.start(path + "&stale&index=" + header_of(at.get(path), "X-Consul-Index"));
    REQUIRE(at.wait([&] { return at.waiting() == 1; }));
    change();
    at.publish();
    REQUIRE(at.wait([&] { return read->done; }));
    return *read->response;
  }

  ApiFixture at;
  PeerRows rows{at.catalog};
  model::Peering west;
};

std::string text_at(const net::HttpResponse& response, std::string_view key) {
  const JsonValue json = json_of(response);
  const JsonValue* value = (json.is_list() && !json.items().empty() ? json.items()[0] : json).find(key);
  return std::string(value == nullptr ? "" : value->string().value_or(""));
}

TEST_CASE("imports are labeled with the alias and separate from local rows") {
  Peered mesh;
  EXPECT_EQ(text_at(mesh.at.get("/v1/catalog/service/shop?dc=WEST"), "Datacenter"), "west");
  EXPECT_EQ(text_at(mesh.at.get("/v1/catalog/nodes?peer=acme"), "PeerName"), "acme");
  for (const char* name : {"shop", "web?peer=west", "peer%2Fwest%2Fshop", "PEER%2Fwest%2Fshop"})
    EXPECT_EQ(mesh.count(std::string("/v1/health/service/") + name), 0U);
  EXPECT_EQ(mesh.at.get("/v1/catalog/datacenters").body, R"(["dc1","west","north"])");
  EXPECT_EQ(mesh.count("/v1/imported-services"), 3U);
}

TEST_CASE("imported rows show local indexes") {
  Peered mesh;
  for (const char* path : {"catalog/nodes", "catalog/service/shop", "health/service/shop"}) {
    const auto response = mesh.at.get(fmt::format("/v1/{}?dc=west", path));
    const std::string key = "\"ModifyIndex\":";
    const std::string& body = response.body;
    REQUIRE(body.find(key) != std::string::npos);
    for (auto found = body.find(key); found != std::string::npos; found = body.find(key, found + 1))
      EXPECT_EQ(std::stoull(body.substr(found + key.size())),
                std::stoull(header_of(response, "X-Consul-Index")));
  }
}

TEST_CASE("a request for another site never acts on the local cluster") {
  Peered mesh;
  mesh.at.open_like_dev();
  EXPECT_EQ(mesh.at.put("/v1/kv/a?dc=acme").status, 403);
  EXPECT_EQ(mesh.at.put("/v1/kv/a?peer=west").status, 400);
  EXPECT_EQ(mesh.at.get("/v1/operator/keyring?dc=west").status, 400);
  EXPECT_EQ(mesh.at.get("/v1/operator/keyring?dc=wset").status, 500);
  EXPECT_EQ(mesh.at.get("/v1/catalog/nodes?dc=west&peer=acme").status, 400);
  EXPECT_EQ(mesh.at.get("/v1/agent/self?dc=west").status, 200);
  EXPECT((mesh.at.commands.empty() && mesh.at.keyring.empty()));
  for (const Route& route : routes()) {
    if (reach_of(route) == Reach::Import) EXPECT(route.scope == Scope::Shared);
    for (const char* prefix : {"/v1/acl", "/v1/connect/ca", "/v1/operator", "/v1/snapshot", "/v1/peering"})
      if (route.path.starts_with(prefix)) EXPECT(reach_of(route) == Reach::Local);
  }
}

TEST_CASE("a rule for a name covers a sibling's service but not a partner's") {
  Peered mesh;
  mesh.at.set_default(model::IntentionAction::Deny);
  mesh.at.put_token("named", R"(service "shop" { policy = "read" } node "far" { policy = "read" })");
  mesh.at.put_token("workload", R"(service "api" { policy = "write" })");
  EXPECT_EQ(mesh.count("/v1/health/service/shop?peer=west&token=named"), 1U);
  EXPECT_EQ(mesh.count("/v1/health/service/shop?peer=acme&token=named"), 0U);
  EXPECT_EQ(mesh.count("/v1/health/service/shop?peer=west&token=workload"), 0U);
  EXPECT_EQ(mesh.count("/v1/health/service/shop?peer=acme&token=workload"), 1U);
}

TEST_CASE("a failing peer's import reports its age and rejects consistent reads") {
  Peered mesh;
  mesh.west.status.state = model::PeeringState::Failing;
  mesh.west.status.stale_since = wall_now() - minutes(2);
  mesh.rows.put(mesh.west);
  mesh.at.publish();
  const auto response = mesh.at.get("/v1/catalog/nodes?dc=west");
  EXPECT_EQ(text_at(response, "Node"), "far");
  EXPECT(std::stoll(header_of(response, "X-Consul-LastContact")) > 60'000);
  EXPECT(mesh.at.get("/v1/catalog/nodes?dc=west&consistent").body.ends_with("FAILING"));
}

TEST_CASE("a blocking query follows an import until the peering is deleted") {
  Peered mesh;
  const std::string path = "/v1/catalog/service/shop?peer=west";
  EXPECT_EQ(text_at(mesh.after(path, [&] { mesh.rows.import_shop("west", "10.9.0.2"); }), "Address"),
            "10.9.0.2");
  mesh.west.status.state = model::PeeringState::Deleting;
  mesh.west.status.stale_since = wall_now();
  EXPECT_EQ(mesh.after(path, [&] { mesh.rows.put(mesh.west); }).status, 500);
  EXPECT_FALSE(text_at(mesh.at.get("/v1/peering/west"), "DeletedAt").empty());
}

TEST_CASE("a query fails over to the nearest reachable site, and back") {
  Peered mesh;
  mesh.rows.add_query({1, {"unknown", "acme"}, {}});
  mesh.at.publish();
  const std::string path = "/v1/query/any/execute?limit=1";
  EXPECT_EQ(text_at(mesh.at.get(path), "Datacenter"), "west");
  const auto site_after = [&](const std::function<void()>& change) {
    return text_at(mesh.after(path, change), "Datacenter");
  };
  EXPECT_EQ(site_after([&] { mesh.rows.set_reachable({"north", "acme"}); }), "north");
  EXPECT_EQ(site_after([&] { mesh.rows.set_reachable({"acme"}); }), "acme");
  EXPECT_EQ(site_after([&] { mesh.at.put_service(kHostA, "shop", "shop"); }), "dc1");
}

TEST_CASE("a sameness group returns its first member with a healthy instance") {
  Peered mesh;
  mesh.rows.add_group("acme");
  mesh.at.publish();
  EXPECT_EQ(mesh.count("/v1/health/service/shop?sameness-group=all"), 1U);
  EXPECT_EQ(mesh.count("/v1/health/service/web?sg=all"), 2U);
  EXPECT_EQ(mesh.at.get("/v1/health/service/web?sg=unknown").status, 400);
}

TEST_CASE("a host that has just fallen silent stays in a passing list that would otherwise be empty") {
  Peered mesh;
  mesh.rows.silence(kHostA, true);
  mesh.at.publish();
  const auto has = [&mesh](const std::string& path, std::string_view part) {
    return mesh.at.get(path).body.find(part) != std::string::npos;
  };
  EXPECT_EQ(mesh.count("/v1/health/service/web?passing"), 1U);  // web-2 has failed its check
  EXPECT_FALSE(has("/v1/health/service/db?passing", "critical"));
  EXPECT(has("/v1/health/service/db", "critical"));
  mesh.at.put_check(kHostB, "web-check", "web-2", model::CheckStatus::Passing);
  mesh.at.publish();
  EXPECT_FALSE(has("/v1/health/service/web?passing", "web-1"));
  EXPECT(has("/v1/health/service/web?passing&tag=v1", "web-1"));
  EXPECT(has("/v1/health/service/web?passing&filter=v1+in+Service.Tags", "web-1"));
  EXPECT_EQ(mesh.after("/v1/health/service/db?passing", [&] { mesh.rows.silence(kHostA, false); }).body,
            "[]");
}

TEST_CASE("a grace ends within 6 s although the agent hears nothing more from its leader") {
  for (const std::string alias : {"", "west"}) {
    Peered mesh;
    GraceLimit limit;
    MonoTime now{hours(1)};
    const auto receive = [&] {
      limit.follow(std::make_shared<const AgentView>(AgentView{.datacenter = "dc1",
                                                               .domain = "mesh",
                                                               .local = mesh.at.local,
                                                               .catalog = mesh.at.catalog,
                                                               .replica_ready = true,
                                                               .connected = true,
                                                               .leader = "127.0.0.1:8300"}),
                   now);
    };
    const auto passing = [&] {
      mesh.at.api().publish(limit.view_at(now));
      return mesh.count(alias.empty() ? "/v1/health/service/db?passing&stale"
                                      : "/v1/health/service/shop?passing&stale&dc=west");
    };
    receive();
    EXPECT(limit.next_deadline(now) == kNever);
    for (int silence = 0; silence < 2; ++silence) {  // each has its own grace
      const MonoTime began = now;
      mesh.rows.silence(kHostA, true, alias);
      receive();
      now += model::kSilenceGrace;
      mesh.at.put_service(kHostB, fmt::format("other-{}", silence), "other");
      receive();
      EXPECT_EQ(passing(), 1U);
      now = limit.next_deadline(now);
      REQUIRE(now <= began + seconds(6));
      EXPECT_EQ(passing(), 0U);
      receive();
      EXPECT_EQ(passing(), 0U);
      EXPECT(limit.next_deadline(now) == kNever);
      mesh.rows.silence(kHostA, false, alias);
      receive();
    }
  }
}

TEST_CASE("failover comes before the grace of a silent host") {
  Peered mesh;
  mesh.at.put_service(kHostA, "shop", "shop");
  mesh.rows.add_query({0, {"west"}, {}});
  mesh.rows.add_group("west");
  mesh.rows.silence(kHostA, true);
  const auto expect_only = [&mesh](std::string_view address) {
    mesh.at.publish();
    for (const char* path : {"/v1/query/any/execute", "/v1/health/service/shop?passing&sg=all"})
      for (const char* each : {"10.0.0.1", "10.9.0.1"})
        EXPECT_EQ(mesh.at.get(path).body.find(each) != std::string::npos, each == address);
  };
  expect_only("10.9.0.1");
  mesh.rows.silence(PeerRows::kNodeId, true, "west");
  expect_only("10.0.0.1");
  mesh.rows.silence(kHostA, false);
  expect_only("10.9.0.1");
  mesh.rows.silence(PeerRows::kNodeId, false, "west");
  expect_only("");
}

TEST_CASE("a partial catalog waits for each site's topic before failing over") {
  Peered mesh;
  mesh.rows.add_query({0, {"west", "north"}, {}});
  mesh.rows.load(model::Topic::node(kHostA));
  mesh.at.publish();
  const auto read = mesh.at.start("/v1/query/any/execute?stale");
  REQUIRE(mesh.at.wait([&] { return mesh.at.waiting() == 1; }));
  for (const char* key : {"shop", "peer/west/shop"}) {
    EXPECT_EQ(mesh.at.waiting(), 1U);
    mesh.rows.load(model::Topic::service(key));
    mesh.at.publish();
  }
  REQUIRE(mesh.at.wait([&] { return read->done; }));
  EXPECT_EQ(text_at(*read->response, "Datacenter"), "west");
}

TEST_CASE("an imported instance with many checks is rendered off the API loop") {
  Peered mesh;
  const auto read =
      mesh.at.start(fmt::format("/v1/health/service/shop?dc=west&stale&index={}", mesh.at.catalog.index()));
  REQUIRE(mesh.at.wait([&] { return mesh.at.waiting() == 1; }));
  model::Check check;
  check.node_id = model::NodeId(PeerRows::kNodeId);
  check.service_id = check.service_name = "shop";
  for (std::size_t i = 0; i < kInlineImportedRowsMax; ++i) {
    check.check_id = std::to_string(i);
    mesh.rows.put(model::kTableImportedChecks,
                  model::import_prefix("west") + model::key_on_node(check.node_id, check.check_id),
                  encode(check));
  }
  mesh.at.publish();
  EXPECT_EQ(mesh.at.waiting(), 1U);
  REQUIRE(mesh.at.wait([&] { return read->done; }));
  EXPECT_EQ(read->response->status, 200);
}

TEST_CASE("a sibling's transaction results cannot multiply a service's tags") {
  const auto accepted = [](std::size_t tag_bytes, std::size_t checks) {
    model::KvReadResponse read;
    read.txn.rows.emplace_back().service.emplace().tags = {std::string(tag_bytes, 't')};
    for (std::size_t i = 0; i < checks; ++i) read.txn.rows.emplace_back().check.emplace().check_id = "c";
    for (int i = 0; i < 500; ++i) read.txn.rows.emplace_back().kv.emplace().key = "k";
    model::CommandResult written;
    written.txn = read.txn;
    const bool valid = check_sibling_response(model::kKvReadPath, encode(read)).ok();
    EXPECT_EQ(check_sibling_response(model::kApplyPath, encode(written)).ok(), valid);
    return valid;
  };
  EXPECT(accepted(60'000, model::kTxnOpsMax - 1));
  EXPECT(!accepted(1, model::kTxnOpsMax));
  EXPECT(!accepted(100'000, 100));
}

TEST_CASE("a peer's certificate is authorized only if it is not revoked and the target is exported") {
  Peered mesh;
  const std::string domain = "c1a00000-0000-4000-8000-000000000002.mesh";
  mesh.west.settings.mode = model::PeerMode::Partner;
  mesh.west.remote->trust_domain = domain;
  mesh.west.remote->revoked_serials = {"a1b"};
  mesh.west.remote->removed_nodes = {std::string(kHostB)};
  mesh.rows.put(mesh.west);
  model::ConfigEntry exports{.kind = model::ConfigKind::ExportedServices, .name = "default"};
  exports.services.emplace_back().name = "db";
  exports.services.back().consumers.emplace_back().peer = "west";
  mesh.rows.put(config_table(exports.kind), config_key(exports.kind, exports.name), encode(exports));
  for (const char* target : {"db", "web"}) {
    const model::Intention allow{.id = target,
                                 .source = "peer/west/shop",
                                 .destination = target,
                                 .action = model::IntentionAction::Allow};
    mesh.rows.put(model::kTableIntentions, allow.id, encode(allow));
  }
  mesh.at.publish();
  const auto ask = [&](const char* target, const std::string& path, const char* serial = "") {
    const auto body =
        fmt::format(R"({{"Target":"{}","ClientCertURI":"spiffe://{}/{}","ClientCertSerial":"{}"}})", target,
                    domain, path, serial);
    return mesh.at.call({net::HttpMethod::Post, "/v1/agent/connect/authorize", body}).body;
  };
  const auto denial = [](std::string_view reason) {
    return fmt::format(R"({{"Authorized":false,"Reason":"{}"}})", reason);
  };
  const std::string shop = "ns/default/dc/dc1/svc/shop", node = "agent/client/dc/dc1/id/";
  const std::string no_rule =
      denial("the service is not exported to this peer, or no intention allows the caller");
  EXPECT(ask("db", shop, "0a:1c").starts_with(R"({"Authorized":true)"));
  EXPECT_EQ(ask("db", shop, "0A:1B"), denial("certificate a1b was revoked"));
  EXPECT_EQ(ask("web", shop), no_rule);
  EXPECT_EQ(ask("db", node + std::string(kHostA)), no_rule);  // a local node has this ID too
  EXPECT_EQ(ask("db", node + std::string(kHostB)),
            denial(fmt::format("the peer removed its node {}", kHostB)));
}

TEST_CASE("the certificate of an unknown node is not authorized, even under default allow") {
  Peered mesh;
  const auto ask = [&](std::string_view node) {
    const std::string domain = model::trust_domain(mesh.at.catalog.cluster()->id, "mesh");
    const auto body = fmt::format(
        R"({{"Target":"db","ClientCertURI":"spiffe://{}/agent/client/dc/dc1/id/{}"}})", domain, node);
    return mesh.at.call({net::HttpMethod::Post, "/v1/agent/connect/authorize", body}).body;
  };
  EXPECT(ask(kHostB).starts_with(R"({"Authorized":true)"));
  EXPECT(ask("4b1c0000-0000-4000-8000-00000000000c")
             .starts_with(R"({"Authorized":false,"Reason":"the mesh has no node)"));
}

}  // namespace mesh::agent::sites_test
