#include "agent/proxy_config/api_contracts.h"

#include "agent/doctor/facts.h"
#include "agent/proxy_config/proxy_feed.h"
#include "model/openapi/contract.h"
#include "model/plan/config_entries.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::api_contracts_test {

model::ConfigEntry api(std::size_t padding) {
  model::ConfigEntry entry{.kind = model::ConfigKind::OpenApi, .name = "Pets"};
  entry.contract.emplace().data = model::openapi::pack({.schemas = "[]" + std::string(padding, ' ')}).value();
  return entry;
}

model::ConfigEntry router() {
  model::ConfigEntry entry{.kind = model::ConfigKind::ServiceRouter, .name = "web"};
  entry.routes.emplace_back().destination.openapi = model::RouteContract{.name = "pets"};
  return entry;
}

struct Source {
  void show(const std::vector<model::ConfigEntry>& entries) {
    view.catalog = model::catalog_of(entries, "dc1");
    contracts.update(view);
  }
  // Empty if the contract is not loaded, and "wait" if requests must wait for it.
  [[nodiscard]] Bytes data() const {
    ProxyFeedInput input{.catalog = view.catalog, .local = view.local, .datacenter = {}, .trust_domain = {}};
    proxy::SourcedParts parts;
    contracts.contribute(input, parts);
    if (parts.contracts == nullptr) return {};
    const auto& contract = parts.contracts->at("pets");
    return contract == nullptr ? Bytes("wait") : contract->data();
  }

  net::Loop loop{"test"};
  AgentView view{"dc1", "mesh", LocalState(model::Node()), {}, true, true, {}, {}};
  bool published = false;
  ApiContracts contracts{loop, [this] { published = true; }};
};

TEST_CASE("ApiContracts: the previous version applies while a large contract compiles") {
  Source source;
  const model::ConfigEntry small = api(0), large = api(1'000'000);
  source.show({small, router()});
  EXPECT(source.data() == small.contract->data);
  source.show({large, router()});
  EXPECT(source.contracts.loading());
  EXPECT(source.data() == small.contract->data);
  REQUIRE(net::wait_for(source.loop, [&] { return source.published; }));
  EXPECT(source.data() == large.contract->data);
  source.show({large, router()});
  EXPECT(!source.contracts.loading());
}

TEST_CASE("ApiContracts: a small contract that is costly to compile stays off the loop") {
  std::string many = "[{}";
  for (int i = 0; i < 200; ++i) many += fmt::format(R"(,{{"pattern":"a{}"}})", i);
  const std::pair<std::string, bool> cases[] = {
      {R"([{"pattern":"^[a-z0-9]{1,255}$"},{"properties":{"pattern":{}}}])", false},
      {many + "]", true},
      {R"([{"pattern":"(.{30}.{30}.{30}){30}"}])", true},
      {R"([{"patternProperties":{"\\p{L}{20}":{}}}])", true},
      {R"([{"$dynamicAnchor":"a"}])", true}};
  for (const auto& one : cases) {
    INFO(one.first);
    const auto& [schemas, is_costly] = one;
    model::ConfigEntry entry = api(0);
    entry.contract->data = model::openapi::pack({.schemas = schemas}).value();
    Source source;
    source.show({entry, router()});
    EXPECT_EQ(source.contracts.loading(), is_costly);
    EXPECT_EQ(source.data() == "wait", is_costly);
    REQUIRE(net::wait_for(source.loop, [&] { return !source.contracts.loading(); }));
    EXPECT(source.data() == entry.contract->data);
  }
}

TEST_CASE("ApiContracts: one update compiles only a few contracts on the loop") {
  std::vector<model::ConfigEntry> entries;
  for (int i = 0; i < 10; ++i) {
    const std::string name = fmt::format("api{}", i);
    entries.emplace_back(api(0)).name = name;
    entries.emplace_back(router()).name = name;
    entries.back().routes.front().destination.openapi->name = name;
  }
  Source source;
  source.show(entries);
  EXPECT(source.contracts.loading());
  EXPECT(net::wait_for(source.loop, [&] { return !source.contracts.loading(); }));
}

TEST_CASE("ApiContracts: a contract of another host's gateway is not compiled") {
  model::ConfigEntry route{.kind = model::ConfigKind::HttpRoute, .name = "pets"};
  route.parents = {{.name = "edge"}};
  route.rules.emplace_back().filters.openapi = model::RouteContract{.name = "pets"};
  Source source;
  source.show({api(0), router(), route});
  EXPECT(!source.data().empty());
  source.show({api(0), route});
  EXPECT(source.data().empty());
}

TEST_CASE("ApiContracts: a contract that does not compile is withdrawn and reported") {
  Source source;
  source.show({api(0), router()});
  model::ConfigEntry broken = api(0);
  broken.contract->data = model::openapi::pack({.schemas = "["}).value();
  source.show({broken, router()});
  EXPECT(source.data().empty());
  DoctorFacts facts;
  source.contracts.add_facts(facts);
  EXPECT_EQ(facts.contracts.at(0).where, "pets");
}

TEST_CASE("ApiContracts: the contract of a service-defaults entry is compiled") {
  Source source;
  source.show({api(0),
               {.kind = model::ConfigKind::ServiceDefaults,
                .name = "web",
                .openapi = model::RouteContract{.name = "pets"}}});
  EXPECT(source.data() == api(0).contract->data);
}

}  // namespace mesh::agent::api_contracts_test
