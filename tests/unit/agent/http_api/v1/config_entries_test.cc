// Configuration entries over HTTP, as Consul's clients write and read them.
#include "model/routing/config_entry.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::config_entries_test {

std::string line(const net::HttpResponse& response) {
  return fmt::format("{} {}", response.status, response.body.substr(0, response.body.find('\n')));
}

constexpr std::string_view kRouter = R"({"Kind":"service-router","Name":"web","Routes":[{"Match":{"HTTP":{"PathPrefix":"/v1"}},
    "Destination":{"Service":"api","RequestTimeout":"3s"}}],"CreateIndex":0,"ModifyIndex":0})";

TEST_CASE("an entry is written with what it says, by compare-and-set if asked, and deleted") {
  ApiFixture at;
  at.next_result.applied = true;
  EXPECT_EQ(line(at.put("/v1/config", Bytes(kRouter))), "200 true");
  const model::ConfigPutCommand& put = *at.commands.at(0).config_put();
  EXPECT_EQ(put.entry.kind, model::ConfigKind::ServiceRouter);
  EXPECT_EQ(put.entry.routes.at(0).destination.service, "api");
  EXPECT(put.entry.routes.at(0).destination.request_timeout == seconds(3));
  EXPECT_FALSE(put.cas);
  EXPECT_EQ(line(at.del("/v1/config/service-router/web")), "200 {}");
  EXPECT_EQ(at.commands.at(1).config_delete()->name, "web");
  at.next_result.applied = false;
  EXPECT_EQ(line(at.put("/v1/config?cas=0", Bytes(kRouter))), "200 false");
  EXPECT(at.commands.at(2).config_put()->cas);
  EXPECT_EQ(line(at.del("/v1/config/service-router/web?cas=9")), "200 false");
  EXPECT_EQ(at.commands.at(3).config_delete()->index, 9);
  EXPECT(line(at.put("/v1/config?cas=new", Bytes(kRouter))).starts_with("400 cas"));
}

TEST_CASE("what Consul's clients send along is no matter while it says nothing") {
  ApiFixture at;
  const auto put = [&](std::string more) { return line(at.put("/v1/config", R"({"Kind":"service-defaults","Name":"web",)" + more + "}")); };
  at.next_result.applied = true;
  EXPECT_EQ(put(R"("Protocol":"","MeshGateway":{},"Expose":{"Paths":[]},"UpstreamConfig":null,"MaxInboundConnections":0,"Namespace":"default","Partition":"default")"),
            "200 true");
  EXPECT(put(R"("EnvoyExtensions":[{"Name":"builtin/lua","Arguments":{"Script":"x"}}])").starts_with("400 EnvoyExtensions[0].Arguments.Script: not supported (only builtin/ext-authz"));
  EXPECT_EQ(put(R"("Protocoll":"http")"), "400 Protocoll: unknown name (did you mean Protocol?)");
  EXPECT(put(R"("Namespace":"shop")").starts_with("400 Namespace: not supported"));
  EXPECT_EQ(at.commands.size(), 1U);
}

TEST_CASE("other kinds than there are: what to use instead") {
  ApiFixture at;
  EXPECT_EQ(line(at.get("/v1/config/file-system-certificate")), "200 []");
  EXPECT(line(at.put("/v1/config", R"({"Kind":"file-system-certificate"})")).find("`certificates:`") != std::string::npos);
  EXPECT(line(at.get("/v1/config/nonsense/web")).starts_with("400 unsupported entry kind 'nonsense'; supported kinds: service-defaults"));
  EXPECT_EQ(at.del("/v1/config/file-system-certificate/a").status, 400);
  EXPECT_EQ(line(at.put("/v1/config", R"({"Name":"web"})")), "400 Kind: required");
  EXPECT(at.commands.empty());
}

TEST_CASE("with older servers, the rules of a service-intentions entry are written one by one, and those left out end") {
  ApiFixture at;
  at.next_result.applied = true;
  at.put_intention("old", "db", model::IntentionAction::Allow);
  EXPECT_EQ(
      line(at.put(
          "/v1/config",
          R"({"Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":"allow","Precedence":9,"Type":"consul",
      "LegacyID":"7c5e","LegacyMeta":{"a":"b"},"LegacyCreateTime":"2020-10-06T13:31:41Z","LegacyUpdateTime":"2020-10-06T13:31:41Z"},
      {"Name":"*","Permissions":[{"Action":"deny","HTTP":{"PathPrefix":"/admin"}}]}]})")),
      "200 true");
  REQUIRE_EQ(at.commands.size(), 3U);
  EXPECT_EQ(at.commands[0].intention_upsert()->intention.source, "web");
  EXPECT_EQ(at.commands[1].intention_upsert()->intention.permissions.size(), 1U);
  EXPECT_EQ(at.commands[2].intention_delete()->source, "old");
  const JsonValue entry = json_of(at.get("/v1/config/service-intentions/DB"));
  EXPECT_EQ(entry.find("Sources")->items().at(0).find("Action")->string(), "allow");
  EXPECT_EQ(json_of(at.get("/v1/config/service-intentions")).items().size(), 1U);
  EXPECT_EQ(line(at.del("/v1/config/service-intentions/db")), "200 {}");
  EXPECT_EQ(at.commands.back().intention_delete()->destination, "db");
  const auto refused = [&](const std::string& target, const std::string& sources) {
    return line(at.put(target, R"({"Kind":"service-intentions","Name":"db","Sources":[)" + sources + "]}"));
  };
  EXPECT(refused("/v1/config", "").starts_with("400 Sources: at least one"));
  EXPECT(refused("/v1/config", R"({"Name":"a"})").starts_with("400 a -> db: specify an action"));
  EXPECT(refused("/v1/config", R"({"Name":"a","Action":"deny"},{"Name":"A","Action":"deny"})")
             .starts_with("400 Sources: A is given twice"));
  EXPECT(refused("/v1/config?cas=1", R"({"Name":"a","Action":"deny"})").starts_with("501 cas"));
  EXPECT_EQ(at.commands.size(), 4U);
}

TEST_CASE("entries are read one by one and by kind, and waited for") {
  ApiFixture at;
  at.put_example();
  EXPECT_EQ(line(at.get("/v1/config/service-defaults")), "200 []");
  EXPECT_EQ(line(at.get("/v1/config/service-defaults/web")), R"(404 Config entry not found for "service-defaults" / "web")");
  const auto waits = at.start("/v1/config/service-defaults?index=" + header_of(at.get("/v1/config/service-defaults"), "X-Consul-Index"));
  REQUIRE(at.wait([&] { return at.waiting() == 1; }));
  model::ConfigEntry entry;
  entry.kind = model::ConfigKind::ServiceDefaults;
  entry.name = "web";
  entry.protocol = model::Protocol::Http;
  at.put_config_entry(entry);
  REQUIRE(at.wait([&] { return waits->done; }));
  REQUIRE(waits->response.ok());
  EXPECT_EQ(json_of(*waits->response).items().size(), 1U);
  const JsonValue read = json_of(at.get("/v1/config/service-defaults/WEB"));
  EXPECT_EQ(read.find("Protocol")->string(), "http");
  EXPECT_EQ(read.find("Kind")->string(), "service-defaults");
  EXPECT(read.find("Routes") == nullptr);
}

TEST_CASE("the discovery chain leads from the service to its targets") {
  ApiFixture at;
  at.put_example();
  at.publish();
  const JsonValue plain = *json_of(at.get("/v1/discovery-chain/db")).find("Chain");
  EXPECT(plain.find("Default")->boolean().value_or(false));
  EXPECT(plain.find("StartNode")->string()->starts_with("resolver:db.default.default."));
  model::ConfigEntry router, splitter;
  router.kind = model::ConfigKind::ServiceRouter;
  splitter.kind = model::ConfigKind::ServiceSplitter;
  router.name = splitter.name = "web";
  router.routes.resize(1);
  router.routes[0].match.http.path_prefix = "/db/";
  router.routes[0].destination.service = "db";
  splitter.splits.resize(2);
  splitter.splits[0].weight = 75;
  splitter.splits[1].weight = 25;
  splitter.splits[1].service = "db";
  at.put_config_entry(router);
  at.put_config_entry(splitter);
  at.publish();
  const JsonValue chain = *json_of(at.get("/v1/discovery-chain/Web")).find("Chain");
  const JsonValue& nodes = *chain.find("Nodes");
  const auto node = [&](const JsonValue& at_node) { return nodes.find(*at_node.find("NextNode")->string()); };
  const JsonList& routes = nodes.find(*chain.find("StartNode")->string())->find("Routes")->items();
  REQUIRE(routes.size() == 2);
  EXPECT_EQ(routes[0].find("Definition")->find("Match")->find("HTTP")->find("PathPrefix")->string(), "/db/");
  EXPECT(node(routes[0])->find("Name")->string()->starts_with("db.default.default."));
  const JsonList& splits = node(routes[1])->find("Splits")->items();
  REQUIRE(splits.size() == 2);
  EXPECT_EQ(splits[1].find("Weight")->real(), 25);
  const std::string_view target = *node(splits[0])->find("Resolver")->find("Target")->string();
  EXPECT_EQ(chain.find("Targets")->find(target)->find("Service")->string(), "web");
}

}  // namespace mesh::agent::config_entries_test
