#include "agent/state/required_topics.h"

#include "agent/checks/alias.h"
#include "base/schema/message_json.h"
#include "base/text/json.h"
#include "tests/test.h"
#include "tests/unit/model/random_config.h"

namespace mesh::agent::required_topics_test {

using model::Topic;

template <class Row>
Row parsed(std::string_view text) {
  const auto document = parse_json(text);
  REQUIRE(document.ok());
  auto row = from_json<Row>(*document);
  INFO((row.ok() ? "" : row.error().message));
  REQUIRE(row.ok());
  return *row;
}

struct Host {
  void write(std::string_view text) {
    const auto entry = parsed<model::ConfigEntry>(text);
    REQUIRE(catalog
                .change({model::config_table(entry.kind), model::config_key(entry.kind, entry.name),
                         encode(entry)},
                        1)
                .ok());
  }
  void run(std::string_view text) {
    const Status added = local.add_service(parsed<model::ServiceDefinition>(text), {.source = Source::File});
    INFO((added.ok() ? "" : added.error().message));
    REQUIRE(added.ok());
  }
  [[nodiscard]] std::string services(const model::TopicSet& used = {}) {
    const auto topics = required_topics(catalog, local, used, chains);
    if (!topics) return "*";
    std::string names;
    for (const Topic& topic : *topics)
      if (topic.is_service()) names += fmt::format("{}{}", names.empty() ? "" : " ", topic.name());
    return names;
  }

  model::Catalog catalog;
  ChainCache chains;
  LocalState local{model::Node{}};
};

TEST_CASE("the servers can be found by name during an outage") {
  Host host;
  model::Server server;
  server.server_id = 1;
  server.address = "10.0.0.1:8300";
  REQUIRE(host.catalog.change({model::kTableServers, model::server_key(1), encode(server)}, 1).ok());
  EXPECT_EQ(host.services(), "consul");
}

TEST_CASE("a mesh gateway needs the complete catalog") {
  Host host;
  model::Node node;
  node.id = model::NodeId("00000000-0000-4000-8000-000000000001");
  model::MeshGateway gateway;
  gateway.node_id = node.id;
  REQUIRE(host.catalog.change({model::kTableMeshGateways, node.id.text(), encode(gateway)}, 1).ok());
  EXPECT_EQ(host.services(), "");
  host.local = LocalState(node);
  EXPECT_EQ(host.services(), "*");
}

TEST_CASE("a used service requires every target of its routes and their gateways") {
  Host host;
  host.write(R"({"Kind": "service-router", "Name": "api",
                 "Routes": [{"Destination": {"Service": "split", "RequestMirror": {"Service": "mirror"}}}]})");
  host.write(R"({"Kind": "service-splitter", "Name": "split",
                 "Splits": [{"Weight": 50, "Service": "a"}, {"Weight": 50, "Service": "old"}]})");
  host.write(R"({"Kind": "service-resolver", "Name": "old", "Redirect": {"Service": "new"}})");
  host.write(R"({"Kind": "service-resolver", "Name": "new", "Failover": {"*": {"Service": "standby"}}})");
  host.write(R"({"Kind": "terminating-gateway", "Name": "exit",
                 "Services": [{"Name": "standby"}, {"Name": "unused"}]})");
  EXPECT_EQ(host.services(), "");
  EXPECT_EQ(host.services({Topic::service("api")}), "a api exit mirror new standby");
}

TEST_CASE("upstreams, ingress backends and gateway backends are required") {
  Host host;
  host.run(R"({"Name": "web", "Port": 80, "Upstreams": [{"Name": "DB"}],
               "Ingress": [{"Bind": "127.0.0.1:443", "Service": "shop", "SNI": {"a.example": "blog"}}]})");
  host.run(R"({"Name": "edge", "Ingress": [{"Gateway": "127.0.0.1"}]})");
  host.write(R"({"Kind": "ingress-gateway", "Name": "edge", "Listeners": [
                 {"Port": 81, "Protocol": "tcp", "Services": [{"Name": "mail"}]},
                 {"Port": 82, "Protocol": "http", "Services": [{"Name": "wiki"}]}]})");
  EXPECT_EQ(host.services(), "blog db mail shop wiki");
}

TEST_CASE("a local service is required only if its limits depend on other instances") {
  Host host;
  host.run(R"({"Name": "web", "Port": 80})");
  host.write(R"({"Kind": "service-defaults", "Name": "web", "EnvoyExtensions": [{"Name": "builtin/ext-authz",
                 "Arguments": {"Config": {"HttpService": {"Target": {"Service": {"Name": "authz"}}}}}}]})");
  EXPECT_EQ(host.services(), "authz");
  host.write(R"({"Kind": "service-defaults", "Name": "web",
                 "RateLimits": {"ClusterLevel": {"RequestsPerSecond": 5}}})");
  host.run(R"({"Name": "db", "Port": 81, "Limits": {"MaxConnections": 10}})");
  EXPECT_EQ(host.services(), "db web");
}

TEST_CASE("a terminating gateway requires its linked services") {
  Host host;
  host.run(R"({"Name": "exit", "Kind": "terminating-gateway", "Port": 8443})");
  host.write(R"({"Kind": "terminating-gateway", "Name": "exit", "Services": [{"Name": "billing"}]})");
  EXPECT_EQ(host.services(), "billing exit");
  host.write(R"({"Kind": "terminating-gateway", "Name": "exit", "Services": [{"Name": "*"}]})");
  EXPECT_EQ(host.services(), "*");
}

TEST_CASE("an alias check requires its node, and is not evaluated without it") {
  Host host;
  const auto load = [&host](const Topic& topic) {
    REQUIRE(host.catalog.change({model::kTableTopics, topic.key, encode(topic)}, 1).ok());
  };
  load(Topic::node("own"));
  const auto alias = parsed<model::CheckDefinition>(R"({"Name": "peer", "AliasNode": "Host-B"})");
  REQUIRE(host.local.add_check(alias, Source::Api).ok());
  EXPECT(is_alias_loaded(alias, host.catalog));  // the node is known not to exist
  REQUIRE(host.catalog.change({model::kTableNodeNames, "b", encode(model::NodeName{"host-b"})}, 1).ok());
  EXPECT(required_topics(host.catalog, host.local, {}, host.chains)->contains(Topic::node("b")));
  EXPECT_FALSE(is_alias_loaded(alias, host.catalog));
  load(Topic::node("b"));
  EXPECT(is_alias_loaded(alias, host.catalog));
}

TEST_CASE("a chain is recompiled only when an entry that it reaches changes") {
  Host host;
  const model::TopicSet used{Topic::service("api")};
  host.write(R"({"Kind": "service-resolver", "Name": "api", "Redirect": {"Service": "Old"}})");
  host.write(R"({"Kind": "service-resolver", "Name": "old", "Redirect": {"Service": "new"}})");
  EXPECT_EQ(host.services(used), "api new");
  const auto chain = host.chains.find("api");
  host.write(R"({"Kind": "service-resolver", "Name": "other", "Redirect": {"Service": "api"}})");
  EXPECT_EQ(host.services(used), "api new");
  EXPECT(host.chains.find("api") == chain);
  host.write(R"({"Kind": "service-resolver", "Name": "new", "Failover": {"*": {"Service": "standby"}}})");
  EXPECT_EQ(host.services(used), "api new standby");
  host.catalog = {};
  EXPECT_EQ(host.services(used), "api");
}

TEST_CASE("a route change leaves the required topics alone unless affects_topics() reports it") {
  std::size_t skipped = 0;
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    model::RandomConfig config(seed);
    const LocalState local{model::Node{}};
    const model::TopicSet used{Topic::service("s0")};
    model::Catalog catalog;
    ChainCache chains;
    model::TopicSet topics = *required_topics(catalog, local, used, chains);
    for (int step = 0; step < 200; ++step) {
      INFO("seed ", seed, ", step ", step);
      REQUIRE(catalog.change(config.row(), 1).ok());
      if (affects_topics(chains.update(catalog), local, topics)) {
        topics = *required_topics(catalog, local, used, chains);
      } else {
        ++skipped;
      }
      ChainCache fresh;
      REQUIRE((topics == *required_topics(catalog, local, used, fresh)));
    }
  }
  EXPECT(skipped > 50);
}

}  // namespace mesh::agent::required_topics_test
