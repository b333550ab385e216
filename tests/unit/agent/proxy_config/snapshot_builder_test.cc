#include "agent/proxy_config/snapshot_builder.h"

#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::snapshot_builder_test {

struct RuleSource final : SnapshotSource {
  [[nodiscard]] bool loading() const override { return rules == nullptr; }
  void contribute(ProxyFeedInput&, proxy::SourcedParts& parts) const override {
    if (rules != nullptr) parts.processes = rules;
  }
  std::shared_ptr<const proxy::ProcessRules> rules;
};

// Makes the first publish last until a timer fires, so that the next one is throttled.
struct SlowSource final : SnapshotSource {
  void contribute(ProxyFeedInput&, proxy::SourcedParts&) const override {
    if (fired) return;
    net::Loop loop("slow");
    net::Timer timer(loop, [this] { fired = true; });
    timer.start_after(milliseconds(20));
    REQUIRE(net::wait_for(loop, [this] { return fired; }));
  }
  mutable bool fired = false;
};

struct World {
  explicit World(bool immediate = false, const proxy::SourcedParts& parts = {})
      : builder(loop, {"dc1", "uuid.mesh", [this](const proxy::ProxySnapshotPtr&) { ++published; }, parts,
                       immediate}) {}

  void update() {
    builder.update(std::make_shared<const AgentView>(AgentView{.datacenter = "dc1",
                                                               .domain = "mesh",
                                                               .local = local,
                                                               .catalog = catalog,
                                                               .replica_ready = true,
                                                               .leader = {}}));
  }

  net::Loop loop{"test"};
  LocalState local{model::Node{}};
  model::Catalog catalog;
  int published = 0;
  SnapshotBuilder builder;
};

TEST_CASE("costly regular expressions are compiled in the background, and only once") {
  World world(true);
  const auto put_router = [&world](const std::string& name, const std::string& regex, std::size_t routes) {
    model::ConfigEntry entry{.kind = model::ConfigKind::ServiceRouter, .name = name};
    entry.routes.resize(routes);
    entry.routes[0].match.http.path_regex = regex;
    REQUIRE(world.catalog.change({model::kTableConfig, config_key(entry.kind, name), encode(entry)}, 1).ok());
    world.update();
    return is_compiling(*world.builder.snapshot(), name);
  };
  EXPECT(put_router("costly", "/a{1,1000}", 1));
  EXPECT(!put_router("cheap", "/a+", 1));
  REQUIRE(net::wait_for(world.loop, [&] { return world.builder.snapshot()->compiling == nullptr; }));
  EXPECT(!put_router("costly", "/a{1,1000}", 2));
}

TEST_CASE("an added source delays the first snapshot, supplies its part and republishes only on change") {
  World world;
  RuleSource source;
  world.builder.add(source);
  world.update();
  EXPECT(world.builder.snapshot() == nullptr);

  source.rules = std::make_shared<const proxy::ProcessRules>();
  world.builder.publish();
  REQUIRE_EQ(world.published, 1);
  EXPECT(world.builder.snapshot()->processes == source.rules);
  world.update();
  EXPECT_EQ(world.published, 1);

  source.rules = std::make_shared<const proxy::ProcessRules>();
  world.builder.publish();
  REQUIRE(net::wait_for(world.loop, [&world] { return world.published == 2; }));
  EXPECT(world.builder.snapshot()->processes == source.rules);
}

TEST_CASE("a new local service is published synchronously despite the throttle") {
  World world;
  SlowSource source;
  world.builder.add(source);
  world.update();
  REQUIRE_EQ(world.published, 1);

  model::ServiceDefinition web;
  web.name = "web";
  web.id = "web-1";
  web.port = 80;
  REQUIRE(world.local.add_service(web, {}).ok());
  world.update();
  EXPECT(proxy::find_instance(*world.builder.snapshot(), "web-1") != nullptr);
}

TEST_CASE("a draining process waits for no source and retains the parts that none supplies") {
  const proxy::SourcedParts inherited;
  World world(true, inherited);
  RuleSource source;
  world.builder.add(source);
  world.update();
  REQUIRE_EQ(world.published, 1);
  EXPECT(world.builder.snapshot()->processes == inherited.processes);
  EXPECT(world.builder.snapshot()->registered == inherited.registered);
}

}  // namespace mesh::agent::snapshot_builder_test
