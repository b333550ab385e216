#include "agent/state/local_state.h"
#include "agent/state/local_store.h"
#include "agent/state/sync.h"
#include "base/schema/message_json.h"
#include "model/service/consul_proxy.h"
#include "net/socket/namespace_sockets.h"
#include "tests/test.h"

namespace mesh::agent::local_sidecars_test {

constexpr std::string_view kAllocation = "0f8c1d2e-3a4b-4c5d-8e6f-708192a3b4c5";

std::string nomad_id() { return fmt::format("_nomad-task-{}-group-api-api-9001", kAllocation); }

LocalState host(bool enabled) {
  model::Node node;
  node.id = model::NodeId("11111111-1111-1111-1111-111111111111");
  node.address = "10.0.0.1";
  LocalState local(node);
  local.configure_sidecars({.enabled = enabled, .mesh_address = "10.0.0.1"});
  return local;
}

Status add(LocalState& local, const std::string& id, std::string_view sidecar) {
  const std::string text = fmt::format(
      R"({{"ID": "{}", "Name": "api", "Port": 9001, "Connect": {{"SidecarService": {}}}}})", id, sidecar);
  const JsonValue json = parse_json(text).value();
  auto definition = from_json<model::ServiceDefinition>(json).value();
  model::retain_proxy_json(json, definition, model::Owner::Agent);
  return local.add_service(definition, {});
}

LocalState restarted(const LocalState& before, bool enabled) {
  LocalState local = host(enabled);
  const auto stored = parse_local_store(encode_local_store(before, {}), before.node().id);
  (void)restore_local(stored.value(), {}, local);
  return local;
}

std::vector<model::ServiceInstance> rows(const LocalState& local) {
  return diff(local, model::Catalog(), 0).registration.value().services;
}

TEST_CASE("only the ID of a Nomad group service names an allocation") {
  const std::string id = nomad_id();
  EXPECT_EQ(model::nomad_allocation_of(id), kAllocation);
  for (const std::string& other :
       {id.substr(0, 20), id.substr(0, 48), id.substr(1), id.substr(0, 48) + "-task-a"})
    EXPECT(model::nomad_allocation_of(other).empty());
}

TEST_CASE("a sidecar stays unlisted unless it was registered while the host had sidecars enabled") {
  LocalState local = host(false);
  REQUIRE(add(local, "api", R"({"Name": "db", "Proxy": {"Config": {"envoy_cluster_json": "x"}}})").ok());
  EXPECT_EQ(local.checks().size(), 0);
  EXPECT_EQ(rows(local).size(), 1);
  EXPECT(model::direct_address_of(rows(local)[0]) == nullptr);
  EXPECT(restarted(local, true).services().find("api")->direct == nullptr);
}

TEST_CASE("a served sidecar has a port, a row and checks, which go with its service") {
  LocalState local = host(true);
  REQUIRE(add(local, "a", "{}").ok());
  REQUIRE(add(local, "b", "{}").ok());
  REQUIRE(local.remove_service("a").ok());
  REQUIRE(add(local, "b", "{}").ok());
  local = restarted(local, true);
  EXPECT_EQ(local.services().size(), 1);
  REQUIRE_EQ(local.checks().size(), 2);
  EXPECT_EQ(local.checks().find("service:b-sidecar-proxy:1")->definition.tcp, "10.0.0.1:21001");
  const auto listed = rows(local);
  REQUIRE_EQ(listed.size(), 2);
  EXPECT(*model::direct_address_of(listed[0]) == (model::ServiceAddress{"10.0.0.1", 21001}));
  EXPECT(model::is_sidecar_row(listed[1]));
  EXPECT_EQ(outcome_of(add(local, "b-sidecar-proxy", "{}")), Code::Conflict);
  EXPECT_EQ(rows(restarted(local, false)).size(), 1);
}

TEST_CASE("a sidecar does not take the ID of a service") {
  LocalState local = host(true);
  REQUIRE(local.add_service({.id = "a-sidecar-proxy", .name = "other"}, {}).ok());
  EXPECT(error_text(add(local, "a", "{}")).starts_with("another service on this host has the sidecar's ID"));
  EXPECT_EQ(local.services().size(), 1);
}

TEST_CASE("a sidecar, its checks and its maintenance survive new settings and a new registration") {
  LocalState local = host(true);
  REQUIRE(add(local, "a", "{}").ok());
  REQUIRE(local.begin_maintenance("a-sidecar-proxy", "work").ok());
  REQUIRE(add(local, "a", "{}").ok());
  EXPECT_EQ(local.checks().size(), 3);
  model::ServiceDefinition settings{.name = "api"};
  settings.process.user = "4001";
  REQUIRE(local.configure_settings({settings}, {}, {}).ok());
  EXPECT_EQ(local.services().find("a")->instance.process->user, "4001");
  EXPECT_EQ(rows(local).size(), 2);
  EXPECT_EQ(local.checks().size(), 3);
}

TEST_CASE("an allocation's sidecar never listens on the host, and drains after it is deregistered") {
  LocalState local = host(true);
  const std::string id = nomad_id();
  REQUIRE(add(local, id, R"({"Address": "10.0.0.1", "Port": 25000, "Proxy": {"Mode": "transparent",
      "Config": {"bind_address": "0.0.0.0", "bind_port": 26000},
      "Expose": {"Paths": [{"Path": "/health", "ListenerPort": 27000, "LocalPathPort": 9001}]}}})")
              .ok());
  local = restarted(local, true);
  const model::DirectListener wanted{std::string(kAllocation),   "0.0.0.0", 26000,
                                     {{"/health", 27000, 9001}}, true,      15001};
  EXPECT(*local.services().find(id)->direct == wanted);
  const LocalState disabled = restarted(local, false);
  EXPECT(disabled.services().find(id)->direct == nullptr);
  EXPECT_EQ(disabled.services().find(id)->dialled().address, allocation_alias(id).to_string());
  EXPECT(allocation_alias(id) != net::namespace_alias(id));
  EXPECT(local.checks().contains(allocation_check_id(id)));
  const std::string borrowed =
      fmt::format(R"({{"Proxy": {{"LocalServiceAddress": "{}"}}}})", allocation_alias(id).to_string());
  EXPECT_EQ(outcome_of(add(local, "other", borrowed)), Code::Invalid);
  REQUIRE(local.remove_service(id + "-sidecar-proxy").ok());
  EXPECT_EQ(rows(local).size(), 1);
  REQUIRE(local.drain_service(id).ok());
  EXPECT(rows(local).empty());
  EXPECT(*local.services().find(id)->direct == wanted);
  EXPECT_EQ(outcome_of(local.drain_service(id)), Code::NotFound);
}

TEST_CASE("mistyped values of a sidecar are ignored") {
  for (const bool enabled : {false, true}) {
    LocalState local = host(enabled);
    REQUIRE(add(local, "a", R"({"Name": 1, "Port": "x", "Tags": [1, 2], "Meta": {"a": 1, "b": 2}})").ok());
    EXPECT_EQ(local.services().find("a")->sidecar->port, 21000);
    EXPECT(local.services().find("a")->sidecar->tags.empty());
  }
}

TEST_CASE("a sidecar that relies on Envoy or is malformed is rejected") {
  LocalState local = host(true);
  for (const char* proxy :
       {R"("Config": {"envoy_public_listener_json": "{}"})", R"("Config": {"bind_address": "eth0"})",
        R"("Upstreams": [{"DestinationType": "prepared_query", "DestinationName": "db"}])",
        R"("Upstreams": [{"DestinationName": "db", "LocalBindSocketPath": "/alloc/db"}])",
        R"("Expose": {"Paths": [{"Path": "health"}]})"})
    EXPECT_EQ(outcome_of(add(local, nomad_id(), fmt::format(R"({{"Proxy": {{{}}}}})", proxy))),
              Code::Invalid);
  EXPECT_EQ(local.services().size(), 0);
}

}  // namespace mesh::agent::local_sidecars_test
