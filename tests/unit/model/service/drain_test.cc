#include "model/service/drain.h"

#include "model/catalog/tables.h"
#include "tests/test.h"

namespace mesh::model::drain_effect_test {

const NodeId kDrained("aaaaaaaa-0000-4000-8000-000000000001");
const NodeId kOther("bbbbbbbb-0000-4000-8000-000000000002");

using Names = std::vector<std::string>;

struct TwoHosts {
  [[nodiscard]] DrainEffect effect() const {
    std::vector<RowChange> rows;
    for (const NodeId& id : {kDrained, kOther}) {
      const Node node{.id = id,
                      .name = id == kOther ? "b" : "a",
                      .address = "10.0.0.1",
                      .mesh_port = id == kOther ? other_mesh_port : std::uint16_t{8303}};
      ServiceInstance instance = instance_of(id == kOther ? other : drained, id);
      instance.owner = id == kOther ? other_owner : Owner::Agent;
      rows.push_back({kTableNodes, Bytes(id.text()), encode(node)});
      rows.push_back({kTableInstances, key_on_node(id, instance.id), encode(instance)});
    }
    const auto catalog = Catalog().with_changes({10, std::move(rows)});
    REQUIRE(catalog.ok());
    return drain_effect(*catalog, "shop", kDrained, "shop");
  }

  ServiceDefinition drained{.name = "shop", .port = 80};
  ServiceDefinition other{.name = "shop", .port = 81};
  Owner other_owner = Owner::Agent;
  std::uint16_t other_mesh_port = 8303;
};

TEST_CASE("drain effect: only an instance that the proxy can reach takes over") {
  TwoHosts hosts;
  EXPECT_EQ(hosts.effect().healthy_elsewhere, 1U);
  EXPECT(hosts.effect().last_of.empty());
  SUBCASE("it has no port") { hosts.other.port = 0; }
  SUBCASE("it has no agent") { hosts.other_owner = Owner::Catalog; }
  SUBCASE("its host has no proxy") { hosts.other_mesh_port = 0; }
  EXPECT_EQ(hosts.effect().healthy_elsewhere, 0U);
  EXPECT(hosts.effect().last_of == Names{"shop"});
}

TEST_CASE("drain effect: each port needs another instance") {
  TwoHosts hosts;
  hosts.drained.ports = {{.name = "main", .port = 80}, {.name = "admin", .port = 9000}};
  hosts.drained.udp_ports = {{.port = 514}};
  EXPECT(hosts.effect().last_of == Names{"shop (port admin)", "shop (port udp/514)"});
  hosts.other = hosts.drained;
  EXPECT(hosts.effect().last_of.empty());
}

TEST_CASE("drain effect: a service that cannot be called loses nothing") {
  TwoHosts hosts;
  hosts.drained.port = 0;
  hosts.other.name = "other";
  EXPECT(hosts.effect().last_of.empty());
}

}  // namespace mesh::model::drain_effect_test
