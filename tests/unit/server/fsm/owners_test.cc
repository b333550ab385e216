#include "tests/unit/server/command_maker.h"

namespace mesh::server::owners_test {

model::RegisterCommand on_agent(std::string service, model::Owner owner = model::Owner::Agent) {
  model::RegisterCommand body{.node = {.name = "host", .address = "10.0.0.1", .version = "1"}, .services = {{.name = std::move(service)}}};
  set_owner(body, owner);
  return body;
}

TEST_CASE("a withdrawal of an agent's instance stays in its node's row until the agent has answered") {
  Applier a;
  a.run(first_init());
  a.run(on_agent("Web"));
  a.run(on_agent("foreign", model::Owner::Catalog));
  const auto withdrawn = [&a] { return a.catalog().node_by_name("host")->withdrawn; };
  for (const char* id : {"WEB", "foreign", "never"}) a.run(model::DeregisterCommand{.node = "host", .service_id = id, .withdraw = true});
  EXPECT_EQ(a.catalog().instance_count(), 0U);
  const MapOf<WallTime> noted{{"web", a.time}};
  a.run(on_agent("other"));  // was on its way
  EXPECT(withdrawn() == noted);
  a.run(model::DeregisterCommand{.node = "host", .service_id = "web"});
  EXPECT(withdrawn().empty());
}

TEST_CASE("nothing is noted for a node without an agent") {
  Applier a;
  a.run(first_init());
  model::RegisterCommand body = on_agent("web");
  body.node.version.clear();
  a.run(body);
  a.run(model::DeregisterCommand{.node = "host", .service_id = "web", .withdraw = true});
  EXPECT(a.catalog().node_by_name("host")->withdrawn.empty());
}

TEST_CASE("an instance stays its agent's when it is overridden, and an agent takes away no other") {
  Applier a;
  a.run(first_init());
  const auto instance = [&a] { return a.catalog().instance(a.catalog().node_by_name("host")->id, "web"); };
  a.run(on_agent("web"));
  a.run(on_agent("web", model::Owner::Catalog));
  EXPECT(instance()->owner == model::Owner::Agent);
  a.run(model::DeregisterCommand{.node = "host", .service_id = "web", .withdraw = true});
  a.run(on_agent("web", model::Owner::Catalog));
  a.run(model::DeregisterCommand{.node = "host", .service_id = "web"});  // the agent's answer
  REQUIRE(instance() != nullptr);
  EXPECT(instance()->owner == model::Owner::Catalog);
}

}  // namespace mesh::server::owners_test
