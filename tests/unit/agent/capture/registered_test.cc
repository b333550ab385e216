#include "agent/capture/exposure.h"
#include "agent/state/local_config.h"
#include "agent/capture/registered_feed.h"
#include "agent/doctor/balanced_capture.h"
#include "agent/doctor/udp_senders.h"
#include "model/catalog/tables.h"
#include "tests/test.h"

namespace mesh::agent::registered_test {

using model::RowChange;

const model::NodeId kOne("aaaaaaaa-0000-4000-8000-000000000001");
const model::NodeId kTwo("bbbbbbbb-0000-4000-8000-000000000002");

RowChange node(const model::NodeId& id, const std::string& address) {
  model::Node row;
  row.id = id;
  row.name = "host-" + address;
  row.address = address;
  return {model::kTableNodes, Bytes(id.text()), encode(row)};
}

RowChange instance(const model::NodeId& on, const std::string& name, std::uint16_t port, const std::string& address = {}) {
  model::ServiceInstance row;
  row.node_id = on;
  row.id = row.name = name;
  row.address = address;
  row.ports = {{std::string(model::kMainPort), port, model::Protocol::Tcp, 0}};
  return {model::kTableInstances, model::key_on_node(on, name), encode(row)};
}

RowChange name(const std::string& service, const std::string& mesh, std::vector<std::uint16_t> ports) {
  model::Name row;
  row.service = service;
  row.address = mesh;
  for (const std::uint16_t port : ports) row.ports.push_back({port, std::string(model::kMainPort), model::Protocol::Tcp});
  return {model::kTableNames, service, encode(row)};
}

struct World {
  model::Catalog catalog;
  std::uint64_t index = 10;
  RegisteredFeed feed;

  bool apply(const std::vector<RowChange>& rows) {
    for (const RowChange& row : rows) CHECK(catalog.change(row, ++index).ok());
    return feed.update(catalog);
  }
  // "ADDRESS MESH" of each, separated by ", ".
  [[nodiscard]] std::string text() const {
    std::string out;
    for (const RegisteredAddress& one : feed.addresses())
      out += fmt::format("{}{} {}", out.empty() ? "" : ", ", one.address.to_string(), one.mesh.to_string());
    return out;
  }
};

TEST_CASE("an instance is registered where it can be dialled: the declared address, else its node's") {
  World world;
  EXPECT(world.apply({node(kOne, "10.0.0.1"), node(kTwo, "10.0.0.2"), instance(kOne, "db", 5432), instance(kTwo, "db", 5433, "fd00::2"),
                      name("db", "127.128.0.5", {5432})}));
  EXPECT_EQ(world.text(), "10.0.0.1:5432 127.128.0.5:5432, [fd00::2]:5433 127.128.0.5:5432");
  EXPECT_FALSE(world.feed.update(world.catalog));
  EXPECT(world.apply({node(kOne, "10.0.0.9")}));
  EXPECT_EQ(world.text(), "10.0.0.9:5432 127.128.0.5:5432, [fd00::2]:5433 127.128.0.5:5432");
  EXPECT(world.apply({{model::kTableInstances, model::key_on_node(kOne, "db"), std::nullopt}}));
  EXPECT_EQ(world.text(), "[fd00::2]:5433 127.128.0.5:5432");
}

RowChange peering(const std::string& alias, model::PeeringSettings settings,
                  model::PeeringState state = model::PeeringState::Active) {
  const model::Peering row{.name = alias, .id = alias, .settings = std::move(settings), .remote = model::PeerSite{}, .status = {.state = state}};
  return {model::kTablePeerings, alias, encode(row)};
}

RowChange imported(const std::string& alias, RowChange row) {
  return {model::import_table_of(row.table_id), model::import_prefix(alias) + row.key, std::move(row.value)};
}

RowChange imported_name(const std::string& key, const std::string& mesh, std::vector<std::uint16_t> ports) {
  return {model::kTableImportedNames, key, name(key, mesh, std::move(ports)).value};
}

TEST_CASE("a peer's address is captured only inside its own capture networks") {
  World world;
  world.apply({peering("east", {}), peering("north", {.capture_networks = {"10.2.0.0/16"}}), imported("east", node(kOne, "10.1.0.1")),
               imported("east", instance(kOne, "api", 80)), imported("east", instance(kOne, "db", 81, "10.2.0.1")),
               imported("east", instance(kOne, "own", 82, "127.0.0.1")), imported_name("peer/east/api", "127.160.0.1", {80}),
               imported_name("peer/east/db", "127.160.0.2", {81}), imported_name("peer/east/own", "127.160.0.3", {82})});
  EXPECT_EQ(world.text(), "");
  const model::PeeringSettings listed{.capture_networks = {"10.1.0.0/16", "127.0.0.0/8"}};
  EXPECT(world.apply({peering("east", listed)}));
  EXPECT_EQ(world.text(), "10.1.0.1:80 127.160.0.1:80");
  EXPECT_FALSE(world.apply({peering("east", listed, model::PeeringState::Failing)}));
  EXPECT(world.apply({imported("east", node(kOne, "10.3.0.1"))}));
  EXPECT_EQ(world.text(), "");
  EXPECT(world.apply({imported("east", node(kOne, "10.1.0.2"))}));
  EXPECT(world.apply({peering("east", listed, model::PeeringState::Terminated)}));
  EXPECT_EQ(world.text(), "");
}

TEST_CASE("a peer cannot claim any port of a local node's or instance's IP address") {
  World world;
  world.apply({peering("east", {.capture_networks = {"10.0.0.0/8"}}), imported("east", node(kOne, "10.0.0.1")),
               imported("east", instance(kOne, "api", 22)), imported_name("peer/east/api", "127.160.0.1", {22})});
  EXPECT_EQ(world.text(), "10.0.0.1:22 127.160.0.1:22");
  world.apply({node(kTwo, "10.0.0.1")});
  EXPECT_EQ(world.text(), "");
  world.apply({node(kTwo, "10.0.0.2"), instance(kTwo, "db", 5432), name("db", "127.128.0.5", {5432})});
  EXPECT_EQ(world.text(), "10.0.0.1:22 127.160.0.1:22, 10.0.0.2:5432 127.128.0.5:5432");
  world.apply({instance(kTwo, "db", 5432, "10.0.0.1")});
  EXPECT_EQ(world.text(), "10.0.0.1:5432 127.128.0.5:5432");
}

TEST_CASE("of a peer with overlapping address ranges, only the WAN addresses are captured") {
  World world;
  model::Node far{.id = kOne, .name = "far", .address = "10.0.0.1"};
  far.tagged_addresses["wan"] = "192.0.2.1";
  model::ServiceInstance db = decode<model::ServiceInstance>(*instance(kOne, "db", 5432).value).value();
  db.port = 5432;
  db.tagged_addresses["wan"] = {"192.0.2.2", 15432};
  world.apply({peering("east", {.network = model::PeerNetwork::Overlapping, .capture_networks = {"10.0.0.0/8", "192.0.2.0/24"}}),
               imported("east", {model::kTableNodes, Bytes(kOne.text()), encode(far)}), imported("east", instance(kOne, "api", 80)),
               imported("east", {model::kTableInstances, model::key_on_node(kOne, "db"), encode(db)}),
               imported_name("peer/east/api", "127.160.0.1", {80}), imported_name("peer/east/db", "127.160.0.2", {5432})});
  EXPECT_EQ(world.text(), "192.0.2.1:80 127.160.0.1:80, 192.0.2.2:15432 127.160.0.2:5432");
}

TEST_CASE("a mesh port that is the port itself is taken before others; loopback, host names and services without a mesh address are left out") {
  World world;
  world.apply({node(kOne, "10.0.0.1"), instance(kOne, "web", 8080), instance(kOne, "own", 1, "127.0.0.1"), instance(kOne, "named", 2, "db.example"),
               instance(kOne, "unnamed", 3), name("web", "127.128.0.5", {80, 8080}), name("own", "127.128.0.6", {1}), name("named", "127.128.0.7", {2})});
  EXPECT_EQ(world.text(), "10.0.0.1:8080 127.128.0.5:8080");
}

TEST_CASE("whoever registers the address of another node does not get its callers") {
  World world;
  world.apply({node(kOne, "10.0.0.1"), node(kTwo, "10.0.0.2"), instance(kTwo, "a-thief", 5432, "10.0.0.1"), instance(kOne, "db", 5432),
               name("a-thief", "127.128.0.5", {5432}), name("db", "127.128.0.6", {5432})});
  EXPECT_EQ(world.text(), "10.0.0.1:5432 127.128.0.6:5432");
}

TEST_CASE("registered addresses come back as they were written; a line that is wrong is named, not shown") {
  const Registered registered{.agent_cgroup = "system.slice/meshd.service",
                              .addresses = {{{*net::IpAddress::parse("fd00::1"), 80}, {*net::IpAddress::parse("127.128.0.5"), 80}}},
                              .guards = {{80, model::Exposure::Count, {}}, {81, model::Exposure::Mesh, {*net::IpNetwork::parse("10.0.0.0/8"), *net::IpNetwork::parse("fd00::/8")}}}};
  const auto back = parse_registered(to_text(registered));
  REQUIRE(back.ok());
  EXPECT_EQ(back->agent_cgroup, registered.agent_cgroup);
  EXPECT(back->addresses == registered.addresses);
  EXPECT(back->guards == registered.guards);
  for (const char* text : {"secret\n", "10.0.0.1:80\n", "10.0.0.1:80 10.0.0.2:80\n", "127.0.0.1:80 127.128.0.5:80\n", "10.0.0.1:80 127.128.0.5:80", "guard 80 open\n", "guard 0 mesh\n",
                           "guard 80 mesh x\n"}) {
    const auto refused = parse_registered(text);
    REQUIRE(!refused.ok());
    EXPECT(refused.error().message.find("line 1") != std::string::npos);
    EXPECT(refused.error().message.find("secret") == std::string::npos);
  }
}

TEST_CASE("of two services on one port the stricter exposure holds, and nobody closes a port by the API") {
  LocalState local{model::Node{}};
  std::vector<model::ServiceDefinition> configured;
  const auto add = [&](const std::string& name, std::uint16_t port, model::Exposure exposure, Source source) {
    model::ServiceDefinition made;
    made.name = made.id = name;
    made.port = port;
    made.exposure = exposure;
    made.exposure_except = {"10.9.0.0/16"};
    if (source == Source::File) configured.push_back(made);
    return local.add_service(made, {.source = source});
  };
  EXPECT(add("a", 80, model::Exposure::Count, Source::File).ok());
  EXPECT(add("b", 80, model::Exposure::Mesh, Source::File).ok());
  EXPECT(add("c", 81, model::Exposure::Open, Source::File).ok());
  EXPECT(add("api", 22, model::Exposure::Open, Source::Api).ok());
  const Status refused = add("ssh", 22, model::Exposure::Mesh, Source::Api);
  REQUIRE(!refused.ok());
  EXPECT(refused.error().message.find("conf.d") != std::string::npos);
  const std::vector<GuardedPort> ports = guarded_ports(configured);
  REQUIRE(ports.size() == 1u);
  EXPECT(ports[0] == GuardedPort{80, model::Exposure::Mesh, {*net::IpNetwork::parse("10.9.0.0/16")}});
}

model::ServiceDefinition guarded_service(const std::string& name, std::uint16_t port, std::vector<std::string> except) {
  model::ServiceDefinition made;
  made.name = made.id = name;
  made.port = port;
  made.exposure = model::Exposure::Mesh;
  made.exposure_except = std::move(except);
  return made;
}

TEST_CASE("a shared port admits only the networks that all of its services admit") {
  const auto ports = guarded_ports({guarded_service("a", 80, {"10.0.0.0/8", "fd00::/8"}),
                                    guarded_service("b", 80, {"10.9.0.0/16", "192.0.2.1"})});
  EXPECT(ports.at(0).exceptions == std::vector{*net::IpNetwork::parse("10.9.0.0/16")});
}

TEST_CASE("only exposure_scope: service spares another application, and not from the guards of other services") {
  const net::Address other = *net::Address::parse("10.0.0.50:80");
  const AddressesByInstance found{{"a", {.secondary = {}, .foreign = {other}}}};
  std::vector services{guarded_service("a", 80, {})};
  EXPECT_EQ(guarded_ports(services, found).size(), 1u);
  services[0].exposure_scope = model::ExposureScope::Service;
  EXPECT_EQ(guarded_ports(services).size(), 1u);
  EXPECT(guarded_ports(services, found) == std::vector<GuardedPort>{{80, model::Exposure::Mesh, {}, {}}, {80, model::Exposure::Open, {}, other.ip}});
  services.push_back(guarded_service("b", 80, {"10.9.0.0/16"}));
  EXPECT(guarded_ports(services, found).at(1) == GuardedPort{80, model::Exposure::Mesh, {*net::IpNetwork::parse("10.9.0.0/16")}, other.ip});
}

TEST_CASE("overrides and secondary addresses are written as lines that a released helper ignores") {
  const net::Address floating = *net::Address::parse("10.0.0.50:80");
  const Registered registered{.addresses = {{floating, *net::Address::parse("127.128.0.5:80"), true}},
                              .guards = {{80, model::Exposure::Mesh, {}, {}}, {80, model::Exposure::Open, {}, floating.ip}}};
  const std::string text = to_text(registered);
  EXPECT_EQ(text, "guard 80 mesh\nagent /override 10.0.0.50 80 open\nagent /secondary 10.0.0.50:80 127.128.0.5:80\nagent \n");
  const auto back = parse_registered(text);
  REQUIRE(back.ok());
  EXPECT_EQ(back->agent_cgroup, "");
  EXPECT(back->addresses == registered.addresses);
  EXPECT(back->guards == registered.guards);
  for (const char* line : {"agent /override x 80 open\n", "agent /override 10.0.0.1 80\n", "agent /secondary 10.0.0.1:80\n"})
    EXPECT_FALSE(parse_registered(line).ok());
}

RowChange redis(const model::NodeId& on, std::optional<bool> dialed_directly) {
  model::ServiceDefinition made;
  made.name = "redis";
  made.port = 6379;
  made.dialed_directly = dialed_directly;
  return {model::kTableInstances, model::key_on_node(on, made.name), encode(model::instance_of(made, on))};
}

RowChange redis_defaults(bool dialed_directly) {
  model::ConfigEntry entry;
  entry.kind = model::ConfigKind::ServiceDefaults;
  entry.name = "redis";
  entry.transparent_proxy.dialed_directly = dialed_directly;
  return {model::kTableConfig, model::config_key(entry.kind, entry.name), encode(entry)};
}

TEST_CASE("a definition's dialed_directly applies to its own address, and doctor names services without it") {
  World world;
  world.apply({node(kOne, "10.0.0.1"), node(kTwo, "10.0.0.2"), redis(kOne, std::nullopt), name("redis", "127.128.1.5", {6379})});
  EXPECT(doctor::balanced_capture_findings(world.catalog).empty());
  world.apply({redis(kTwo, true)});
  const net::Address service = *net::Address::parse("127.128.1.5:6379");
  EXPECT(world.feed.addresses().at(0).mesh == service);
  EXPECT(world.feed.addresses().at(1).mesh != service);
  EXPECT(doctor::balanced_capture_findings(world.catalog).at(0).what.ends_with("another instance of redis"));
  world.apply({redis(kOne, true)});
  EXPECT(doctor::balanced_capture_findings(world.catalog).empty());
  world.apply({redis(kOne, std::nullopt), redis_defaults(false)});
  EXPECT(doctor::balanced_capture_findings(world.catalog).empty());
  EXPECT(world.feed.addresses().at(1).mesh != service);
}

TEST_CASE("doctor accepts interchangeable instances, and warns if they disagree") {
  World world;
  world.apply({node(kOne, "10.0.0.1"), node(kTwo, "10.0.0.2"), redis(kOne, false), redis(kTwo, false), name("redis", "127.128.1.5", {6379})});
  EXPECT(doctor::balanced_capture_findings(world.catalog).empty());
  EXPECT(doctor::mixed_dialing_findings(world.catalog).empty());
  world.apply({redis(kTwo, true)});
  EXPECT(doctor::balanced_capture_findings(world.catalog).empty());
  EXPECT(doctor::mixed_dialing_findings(world.catalog).at(0).what.ends_with("according to host-10.0.0.1, but pinned on host-10.0.0.2"));
  world.apply({redis(kTwo, false), redis_defaults(true)});
  EXPECT(doctor::mixed_dialing_findings(world.catalog).at(0).what.ends_with("a config entry pins them"));
}

TEST_CASE("doctor names released agents, which know dialed_directly only from config entries") {
  World world;
  world.apply({node(kOne, "10.0.0.1"), node(kTwo, "10.0.0.2"), redis(kOne, true), redis(kTwo, true), name("redis", "127.128.1.5", {6379})});
  EXPECT(doctor::older_caller_findings(world.catalog).empty());
  model::Node released = *world.catalog.node(kTwo);
  released.version = "0.3.0";
  world.apply({{model::kTableNodes, Bytes(kTwo.text()), encode(released)}});
  EXPECT(doctor::older_caller_findings(world.catalog).at(0).what.starts_with("connections captured on host-10.0.0.2 ignore"));
  world.apply({redis_defaults(true)});
  EXPECT(doctor::older_caller_findings(world.catalog).empty());
}

TEST_CASE("doctor and explain name the hosts that cannot carry UDP") {
  World world;
  world.apply({node(kOne, "10.0.0.1"), node(kTwo, "10.0.0.2"), redis(kOne, true), name("redis", "127.128.1.5", {6379})});
  model::Node released = *world.catalog.node(kTwo);
  released.version = "0.3.0";
  world.apply({{model::kTableNodes, Bytes(kTwo.text()), encode(released)}});
  EXPECT(doctor::older_udp_sender_findings(world.catalog, kOne.text()).empty());
  auto change = redis(kOne, true);
  model::ServiceInstance receiver = *world.catalog.instances_of("redis").at(0).instance;
  receiver.tagged_addresses["meshd_udp_514"] = {.address = "10.0.0.1", .port = 514};
  world.apply({{change.table_id, change.key, encode(receiver)}});
  EXPECT(doctor::older_udp_sender_findings(world.catalog, kOne.text()).at(0).what.ends_with("host-10.0.0.2"));
  EXPECT(doctor::older_udp_sender_findings(world.catalog, kTwo.text()).empty());
  EXPECT(doctor::older_udp_path_findings(world.catalog, "node/host-10.0.0.2", "redis").size() == 1);
  EXPECT(doctor::older_udp_path_findings(world.catalog, "node/host-10.0.0.1", "redis").empty());
  world.apply({redis(kTwo, true)});
  EXPECT(doctor::hosts_without_udp(world.catalog, "redis") == std::set<std::string>{"host-10.0.0.2"});
}

TEST_CASE("a configuration with too many guarded ports is rejected") {
  std::vector<model::ServiceDefinition> services;
  for (std::uint16_t port = 1; port <= kGuardedPortsMax;) {
    auto& service = services.emplace_back(guarded_service(fmt::format("s{}", port), 0, {}));
    for (int n = 0; n < 16; ++n, ++port) {
      service.ports.emplace_back().name = fmt::format("p{}", n);
      service.ports.back().port = port;
    }
  }
  const LocalConfig empty{LocalState{model::Node{}}, {}};
  EXPECT(apply_local_config(empty, services, {}, WallTime()).ok());
  services.push_back(guarded_service("extra", 5000, {}));
  const auto rejected = apply_local_config(empty, services, {}, WallTime());
  REQUIRE(!rejected.ok());
  EXPECT(rejected.error().message.find("exposure on port 5000") != std::string::npos);
}

}  // namespace mesh::agent::registered_test
