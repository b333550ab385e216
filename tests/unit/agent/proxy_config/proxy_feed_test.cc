#include "agent/proxy_config/proxy_feed.h"

#include "base/schema/message_json.h"
#include "model/catalog/tables.h"
#include "net/tls/certificate.h"
#include "tests/test.h"

namespace mesh::agent::proxy_feed_test {

using model::Catalog;
using model::RowChange;

const model::NodeId kOwn("aaaaaaaa-0000-4000-8000-000000000001");
const model::NodeId kOther("bbbbbbbb-0000-4000-8000-000000000002");

RowChange row_of(const model::Node& node) { return {model::kTableNodes, Bytes(node.id.text()), encode(node)}; }
RowChange row_of(const model::ServiceInstance& row) {
  return {model::kTableInstances, model::key_on_node(row.node_id, row.id), encode(row)};
}
RowChange row_of(const model::Check& row) {
  return {model::kTableChecks, model::key_on_node(row.node_id, row.check_id), encode(row)};
}
RowChange row_of(const model::Name& row) { return {model::kTableNames, model::fold_name(row.service), encode(row)}; }
RowChange row_of(const model::Intention& row) { return {model::kTableIntentions, row.id, encode(row)}; }
RowChange row_of(const model::Cluster& row) { return {model::kTableCluster, {}, encode(row)}; }

model::Node node(const model::NodeId& id, std::string name, std::string address, std::uint16_t mesh_port = 8303) {
  model::Node row;
  row.id = id;
  row.name = std::move(name);
  row.address = std::move(address);
  row.mesh_port = mesh_port;
  return row;
}

model::ServiceDefinition definition(std::string name, std::uint16_t port) {
  model::ServiceDefinition made;
  made.name = std::move(name);
  made.id = made.name + "-1";
  made.port = port;
  return made;
}

model::Name name(std::string service, std::string address, std::uint16_t port) {
  model::Name row;
  row.service = std::move(service);
  row.address = std::move(address);
  row.ports = {{port, std::string(model::kMainPort), model::Protocol::Tcp}};
  return row;
}

// Two nodes; db runs on both, web on the own one.
struct World {
  Catalog catalog;
  LocalState local{node(kOwn, "host-a", "10.0.0.1")};
  std::uint64_t index = 10;
  ProxyFeed feed;

  World() {
    apply({row_of(node(kOwn, "host-a", "10.0.0.1")), row_of(node(kOther, "host-b", "10.0.0.2")),
           row_of(model::instance_of(definition("db", 5432), kOther)),
           row_of(model::instance_of(definition("DB", 5432), kOwn)), row_of(name("db", "127.128.0.5", 5432))});
    add_local(definition("DB", 5432));
  }
  void apply(std::vector<RowChange> rows) {
    Result<Catalog> next = catalog.with_changes({++index, std::move(rows)});
    REQUIRE(next.ok());
    catalog = *next;
  }
  void add_local(const model::ServiceDefinition& service) { REQUIRE(local.add_service(service, {}).ok()); }
  proxy::ProxySnapshotPtr update() { return feed.update({catalog, local, "dc1", "uuid.mesh", nullptr, {}}); }
};

const net::Address kMesh{*net::IpAddress::parse("127.128.0.5"), 5432};

TEST_CASE("a host uses its own instances although its catalog says that the host is gone") {
  World world;
  const auto fail = [&world](const model::NodeId& host, std::string_view check_id) {
    model::Check check;
    check.node_id = host;
    check.check_id = check_id;
    check.status = model::CheckStatus::Critical;
    world.apply({row_of(check)});
    return proxy::find_endpoints(*world.update(), "db")->ports.at("main");
  };
  EXPECT(fail(kOwn, model::kSerfHealth)[0].usable());
  EXPECT_FALSE(fail(kOther, model::kSerfHealth)[1].usable());
  EXPECT_FALSE(fail(kOwn, "_node_maintenance")[0].usable());
}

TEST_CASE("an instance is a last resort only if its host is silent and nothing else is wrong") {
  World world;
  const auto fail = [&world](std::string_view check_id, std::string_view output) {
    model::Check check;
    check.node_id = kOther;
    check.check_id = check_id;
    check.output = output;
    check.status = model::CheckStatus::Critical;
    world.apply({row_of(check)});
    return proxy::find_endpoints(*world.update(), "db")->ports.at("main")[1].silent_since != 0;
  };
  EXPECT_FALSE(fail(model::kSerfHealth, model::kAgentStoppedOutput));
  EXPECT(fail(model::kSerfHealth, "Agent not live or unreachable"));
  EXPECT_FALSE(fail("_node_maintenance", ""));
}

TEST_CASE("a resolver's policy reaches the endpoints") {
  World world;
  model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "db"};
  resolver.load_balancer.policy = model::Balancer::RoundRobin;
  world.apply({{model::config_table(resolver.kind), model::config_key(resolver.kind, resolver.name), encode(resolver)}});
  EXPECT(proxy::find_endpoints(*world.update(), "db")->balancer == model::Balancer::RoundRobin);
}

TEST_CASE("a mesh address leads to the service's endpoints, with the mesh port of their hosts") {
  World world;
  const auto snapshot = world.update();
  const proxy::Route* route = proxy::find_route(*snapshot, kMesh);
  REQUIRE(route != nullptr);
  EXPECT_EQ(route->service, "db");
  EXPECT_EQ(route->port, "main");
  EXPECT(proxy::find_route(*snapshot, {kMesh.ip, 5433}) == nullptr);
  const auto endpoints = proxy::find_endpoints(*snapshot, "db");
  REQUIRE(endpoints != nullptr);
  for (const std::string_view port : {"main", ""}) {
    const auto& list = endpoints->ports.find(port)->second;
    REQUIRE_EQ(list.size(), 2u);
    EXPECT(list[0].local);
    EXPECT_FALSE(list[1].local);
    EXPECT_EQ(list[1].mesh.to_string(), "10.0.0.2:8303");
    EXPECT_EQ(list[1].instance_id, "db-1");
    EXPECT(list[1].healthy);
  }
  EXPECT_EQ(node_name(*snapshot, kOther.text()), "host-b");
  EXPECT_EQ(snapshot->node_name, "host-a");
}

std::string new_root() {
  const WallTime start = WallTime() + hours(500'000);
  return net::Signer::make_root({"west", "west.mesh", {start, start + hours(1)}}).value().certificate_pem;
}

model::Peering west_peering() {
  model::Peering row;
  row.name = "west";
  row.id = "peering-1";
  row.status.state = model::PeeringState::Active;
  row.remote.emplace().roots = {new_root()};
  return row;
}

RowChange row_of(const model::Peering& row) { return {model::kTablePeerings, row.name, encode(row)}; }

RowChange from_west(RowChange row) {
  row.table_id = model::import_table_of(row.table_id);
  row.key = model::import_prefix("west") + row.key;
  return row;
}

TEST_CASE("of two hosts that report a floating address, the later one is listed first") {
  World world;
  const model::NodeId third("cccccccc-0000-4000-8000-000000000003");
  world.apply({row_of(node(third, "host-c", "10.0.0.3"))});
  for (const model::NodeId& holder : {kOther, third, kOther}) {
    model::ServiceInstance row = model::instance_of(definition("db", 5432), holder);
    row.tagged_addresses["meshd_secondary_1"] = {.address = "10.0.0.50", .port = 5432};
    row.modify_index = world.index + 1;
    world.apply({row_of(row)});
    const auto endpoints = proxy::find_endpoints(*world.update(), "db");
    EXPECT_EQ(endpoints->direct.at(0).registered.to_string(), "10.0.0.50:5432");
    EXPECT_EQ(endpoints->direct.at(0).instance, model::instance_hash(holder.text(), row.id));
  }
}

TEST_CASE("an endpoint has the direct port of its catalog row") {
  World world;
  model::ServiceInstance row = model::instance_of(definition("db", 5432), kOther);
  row.tagged_addresses["meshd_direct"] = {.address = "10.0.0.2", .port = 21000};
  world.apply({row_of(row)});
  const auto endpoints = proxy::find_endpoints(*world.update(), "db");
  REQUIRE(endpoints != nullptr);
  EXPECT_EQ(endpoints->ports.at("").at(0).direct_address.port, 0);
  EXPECT_EQ(endpoints->ports.at("").at(1).direct_address.to_string(), "10.0.0.2:21000");
}

TEST_CASE("an imported service is routed while its peer is trusted, and its instances are never local") {
  World world;
  const std::string key = "peer/west/db";
  const net::Address address{*net::IpAddress::parse("127.160.0.1"), 5432};
  model::Peering west = west_peering();
  world.apply({row_of(west), from_west(row_of(node(kOwn, "host-a", "10.0.0.1"))),
               from_west(row_of(model::instance_of(definition("db", 5432), kOwn))),
               {model::kTableImportedNames, key, encode(name(key, "127.160.0.1", 5432))}});
  auto snapshot = world.update();
  REQUIRE(find_route(*snapshot, address) != nullptr);
  EXPECT_EQ(find_route(*snapshot, address)->service, key);
  REQUIRE(find_endpoints(*snapshot, key) != nullptr);
  EXPECT_FALSE(find_endpoints(*snapshot, key)->ports.at("main").at(0).local);
  EXPECT(snapshot->sites->by_alias.at("west").route != nullptr);
  EXPECT_FALSE(snapshot->sites->by_alias.at("west").reachable);

  model::ConfigEntry resolver;
  resolver.kind = model::ConfigKind::ServiceResolver;
  resolver.name = "db";
  resolver.subsets["v2"] = {};
  world.apply({from_west({model::kTableConfig, model::config_key(resolver.kind, "db"), encode(resolver)})});
  EXPECT(find_endpoints(*world.update(), "peer/west/v2.db") != nullptr);

  west.status.state = model::PeeringState::Deleting;
  world.apply({row_of(west)});
  snapshot = world.update();
  EXPECT(find_route(*snapshot, address) == nullptr);
  EXPECT_EQ(snapshot->endpoints->size(), 1u);
  EXPECT(snapshot->sites->by_alias.empty());
}

TEST_CASE("a peer's host has its imported name, even if a local node has the same ID") {
  World world;
  const std::string id = model::NodeId(kOwn).text();
  world.apply({row_of(west_peering())});
  EXPECT_EQ(proxy::host_name(*world.update(), model::ServiceName("peer/west/db"), id), "peer/west/node/" + id);
  world.apply({from_west(row_of(node(kOwn, "far", "10.0.0.1")))});
  const auto snapshot = world.update();
  EXPECT_EQ(proxy::host_name(*snapshot, model::ServiceName("peer/west/db"), id), "peer/west/node/far");
  EXPECT(world.update()->node_names == snapshot->node_names);
}

TEST_CASE("an upstream that is redirected to a peer uses the imported service's protocol") {
  World world;
  const std::string key = "peer/west/shop";
  model::ConfigEntry resolver;
  resolver.kind = model::ConfigKind::ServiceResolver;
  resolver.name = "shop";
  resolver.redirect.peer = "west";
  world.apply({row_of(west_peering()), from_west(row_of(node(kOwn, "host-a", "10.0.0.1"))),
               {model::kTableImportedNames, key, encode(name(key, "127.160.0.1", 80))},
               {model::kTableConfig, model::config_key(resolver.kind, "shop"), encode(resolver)}});
  model::ServiceInstance instance = model::instance_of(definition("shop", 80), kOwn);
  for (const auto protocol : {model::Protocol::Tcp, model::Protocol::Http}) {
    instance.ports.at(0).protocol = protocol;
    world.apply({from_west(row_of(instance))});
    const proxy::Route route{"shop", {}, model::Protocol::Tcp};
    EXPECT_EQ(leads_to_http(*world.update(), route), protocol == model::Protocol::Http);
  }
}

TEST_CASE("configuration entries give the protocol of a service only while it has no instances") {
  World world;
  const auto put = [&](const model::ConfigEntry& entry) {
    world.apply({{model::kTableConfig, model::config_key(entry.kind, entry.name), encode(entry)}});
  };
  const auto protocol = [&](const proxy::Route& route) { return protocol_without_instances(*world.update(), route); };
  const proxy::Route shop{"shop", {}, model::Protocol::Tcp};
  EXPECT_EQ(protocol(shop), model::Protocol::Tcp);
  model::ConfigEntry all;
  all.kind = model::ConfigKind::ProxyDefaults;
  all.name = model::kProxyDefaultsName;
  all.config.protocol = model::Protocol::Http;
  put(all);
  EXPECT_EQ(protocol(shop), model::Protocol::Http);
  EXPECT_EQ(protocol({"shop", "admin", model::Protocol::Tcp}), model::Protocol::Tcp);
  EXPECT_EQ(protocol({"db", {}, model::Protocol::Tcp}), model::Protocol::Tcp);
  model::ConfigEntry own;
  own.kind = model::ConfigKind::ServiceDefaults;
  own.name = "shop";
  for (const auto declared : {model::Protocol::Tcp, model::Protocol::Grpc}) {
    own.protocol = declared;
    put(own);
    EXPECT_EQ(protocol(shop), declared);
  }
  own.protocol.reset();
  put(own);
  EXPECT_EQ(protocol(shop), model::Protocol::Http);
}

TEST_CASE("the first snapshot has a peer's expired roots") {
  World world;
  model::Peering west = west_peering();
  const Bytes old_root = net::read_certificates(new_root()).value().front().key_hash;
  west.expired_root_keys = {to_hex(old_root)};
  world.apply({row_of(west)});
  EXPECT(world.update()->sites->by_alias.at("west").expired_roots == std::vector{old_root});
}

TEST_CASE("the route to a peer changes when a local gateway restarts") {
  World world;
  world.apply({row_of(west_peering())});
  model::MeshGateway gateway{.node_id = kOther, .address = "10.0.0.2:8304", .linked_peers = {"west"}};
  const auto route_with = [&](std::uint64_t incarnation) {
    gateway.incarnation = incarnation;
    ++gateway.modify_index;
    world.apply({{model::kTableMeshGateways, Bytes(kOther.text()), encode(gateway)}});
    return world.update()->sites->by_alias.at("west").route;
  };
  const auto first = route_with(1);
  EXPECT(route_with(1) == first);
  EXPECT(route_with(2) != first);
}

TEST_CASE("local instances say where they are dialled") {
  World world;
  auto elsewhere = definition("cache", 6379);
  elsewhere.address = "10.0.0.1";
  world.add_local(elsewhere);
  auto named = definition("named", 1);
  named.address = "db.example.org";
  world.add_local(named);
  auto ports = definition("many", 0);
  ports.ports = {{"api", 8080, model::Protocol::Http, 80}, {"admin", 9090, model::Protocol::Tcp, 0}};
  world.add_local(ports);
  const auto snapshot = world.update();
  const auto dial = [&](std::string_view id, std::string_view port) {
    const proxy::LocalInstance* instance = proxy::find_instance(*snapshot, id);
    REQUIRE(instance != nullptr);
    const net::Endpoint* where = proxy::find_dial(*instance, port);
    return where == nullptr ? std::string() : where->to_string();
  };
  EXPECT_EQ(dial("db-1", ""), "127.0.0.1:5432");
  EXPECT_EQ(dial("cache-1", "main"), "10.0.0.1:6379");
  EXPECT_EQ(dial("named-1", ""), "");
  EXPECT_EQ(dial("many-1", ""), "127.0.0.1:8080");
  EXPECT_EQ(dial("many-1", "admin"), "127.0.0.1:9090");
  EXPECT_EQ(dial("many-1", "none"), "");
  EXPECT_EQ(proxy::find_instance(*snapshot, "db-1")->service, "db");
}

TEST_CASE("instances of another zone are told apart if this node has one") {
  for (const char* own : {"", "east"})
    for (const char* other : {"", "east", "west"}) {
      World world;
      model::Node here = node(kOwn, "host-a", "10.0.0.1");
      model::Node there = node(kOther, "host-b", "10.0.0.2");
      if (*own != 0) here.meta[model::kZoneMeta] = own;
      if (*other != 0) there.meta[model::kZoneMeta] = other;
      world.apply({row_of(here), row_of(there)});
      world.local = LocalState(here);
      const auto list = proxy::find_endpoints(*world.update(), "db")->ports.at("main");
      REQUIRE_EQ(list.size(), 2u);
      EXPECT(list[0].own_zone);
      EXPECT_EQ(list[1].own_zone, *own == 0 || std::string_view(own) == other);
    }
}

TEST_CASE("timeouts and limits of a service reach both ends of its connections") {
  World world;
  model::ServiceDefinition db = definition("DB", 5432);
  db.timeouts.idle = hours(8);
  db.limits.max_connections = 100;
  world.add_local(db);
  world.apply({row_of(model::instance_of(db, kOther))});
  const auto snapshot = world.update();
  EXPECT(proxy::find_instance(*snapshot, "db-1")->timeouts == db.timeouts);
  EXPECT(proxy::find_endpoints(*snapshot, "db")->ports.at("main")[1].timeouts == db.timeouts);
  EXPECT_EQ(proxy::find_endpoints(*snapshot, "db")->connections_max, 100u);
}

TEST_CASE("what was declared last for requests counts, on every host") {
  World world;
  model::ServiceDefinition db = definition("DB", 5432);
  const auto seen = [&] { return proxy::find_endpoints(*world.update(), "db")->http; };
  const auto declare = [&](std::string id, std::uint32_t retries, std::uint64_t index) {
    db.id = std::move(id);
    db.http.retries = retries;
    model::ServiceInstance row = model::instance_of(db, kOther);
    row.modify_index = index;
    world.apply({row_of(row)});
  };
  declare("db-2", 0, 5);
  EXPECT(seen() == nullptr);
  declare("db-3", 1, 7);
  declare("db-4", 2, 6);
  declare("db-5", 0, 8);
  REQUIRE(seen() != nullptr);
  EXPECT_EQ(seen()->retries, 1u);
  EXPECT(seen()->retry_on == std::vector<std::uint32_t>{502, 503, 504, 14});
}

RowChange row_of(const model::ConfigEntry& row) { return {model::kTableConfig, model::config_key(row.kind, row.name), encode(row)}; }

TEST_CASE("subsets are the instances that a filter names, and follow their changes") {
  World world;
  model::ConfigEntry resolver;
  resolver.kind = model::ConfigKind::ServiceResolver;
  resolver.name = "Db";
  resolver.modify_index = 12;
  resolver.subsets["own"].filter = "Node.Node == host-a";
  resolver.subsets["blue"].filter = "Service.Meta.colour == blue";
  resolver.subsets["good"].only_passing = true;
  resolver.default_subset = "own";
  world.apply({row_of(resolver)});
  const auto instances = [&](const std::string& subset) {
    const auto found = proxy::find_endpoints(*world.update(), subset + ".db");
    REQUIRE(found != nullptr);
    const auto list = found->ports.find("main");
    return list == found->ports.end() ? std::size_t{0} : list->second.size();
  };
  EXPECT_EQ(instances("own"), 1u);
  EXPECT_EQ(instances("blue"), 0u);
  EXPECT_EQ(instances("good"), 2u);
  EXPECT_EQ(proxy::find_chain(*world.update(), "db")->targets().front().text(), "own.db");
  auto blue = definition("db", 5432);
  blue.meta["colour"] = "blue";
  model::Check slow;
  slow.node_id = kOwn;
  slow.check_id = "slow";
  slow.status = model::CheckStatus::Warning;
  world.apply({row_of(model::instance_of(blue, kOther)), row_of(slow)});
  EXPECT_EQ(instances("blue"), 1u);
  EXPECT_EQ(instances("good"), 1u);
  RowChange gone = row_of(resolver);
  gone.value.reset();
  world.apply({gone});
  EXPECT(proxy::find_endpoints(*world.update(), "own.db") == nullptr);
  EXPECT(proxy::find_chain(*world.update(), "db") == nullptr);
}

TEST_CASE("proxy-defaults say what is spoken where service-defaults do not") {
  World world;
  (void)world.update();
  world.apply({row_of(model::ConfigEntry{.kind = model::ConfigKind::ProxyDefaults, .name = "global", .config = {model::Protocol::Http}})});
  const auto snapshot = world.update();
  EXPECT(proxy::leads_to_http(*snapshot, {"db", "main", model::Protocol::Tcp}));
  EXPECT_EQ(proxy::protocol_of(*proxy::find_instance(*snapshot, "db-1"), {}), model::Protocol::Http);
  world.apply({row_of(model::ConfigEntry{.kind = model::ConfigKind::ServiceDefaults, .name = "db", .protocol = model::Protocol::Tcp})});
  EXPECT_FALSE(proxy::leads_to_http(*world.update(), {"db", "main", model::Protocol::Tcp}));
}

TEST_CASE("service-defaults say what a main port speaks whose definition does not") {
  World world;
  EXPECT_FALSE(proxy::leads_to_http(*world.update(), {"db", "main", model::Protocol::Tcp}));
  model::ConfigEntry defaults;
  defaults.kind = model::ConfigKind::ServiceDefaults;
  defaults.name = "db";
  defaults.modify_index = 12;
  defaults.protocol = model::Protocol::Http;
  world.apply({row_of(defaults)});
  const auto snapshot = world.update();
  EXPECT(proxy::leads_to_http(*snapshot, {"db", "main", model::Protocol::Tcp}));
  EXPECT_EQ(proxy::protocol_of(*proxy::find_instance(*snapshot, "db-1"), {}), model::Protocol::Http);
  EXPECT_FALSE(proxy::speaks_grpc(*proxy::find_endpoints(*snapshot, "db"), "main"));
  defaults.modify_index = 13;
  defaults.protocol = model::Protocol::Grpc;
  world.apply({row_of(defaults)});
  const auto later = world.update();
  EXPECT(proxy::leads_to_http(*later, {"db", "main", model::Protocol::Tcp}));
  for (const char* port : {"main", "of another service"}) EXPECT(proxy::speaks_grpc(*proxy::find_endpoints(*later, "db"), port));
}

TEST_CASE("rate limits and the authorizer of a service reach the hosts that run it, and no change of another entry touches them") {
  World world;
  model::ConfigEntry defaults;
  defaults.kind = model::ConfigKind::ServiceDefaults;
  defaults.name = "DB";
  defaults.modify_index = 12;
  defaults.rate_limits.instance_level.requests_per_second = 7;
  defaults.max_request_bytes = 9;
  defaults.single_use_connections = true;
  defaults.envoy_extensions.emplace_back().arguments.config.http_service.emplace().target.uri = "localhost:9000";
  world.apply({row_of(defaults)});
  const auto before = world.update();
  EXPECT(proxy::find_instance(*before, "db-1")->has_authorizer);
  EXPECT(proxy::find_instance(*before, "db-1")->has_filters);
  EXPECT(proxy::find_instance(*before, "db-1")->single_use_connections);
  EXPECT_EQ((*before->service_filters->find("db"))->acts->max_request_bytes, 9u);
  EXPECT_EQ((*before->authorizers->find("db"))->http_service->target.uri, "localhost:9000");
  EXPECT(proxy::find_instance(*before, "db-1")->has_request_limits);
  EXPECT_EQ(before->request_limits->find("db")->find("/x")->rate.per_second, 7u);
  model::ConfigEntry other = defaults;
  other.name = "web";
  other.rate_limits = {};
  world.apply({row_of(other)});
  EXPECT_EQ(world.update()->request_limits, before->request_limits);
}

TEST_CASE("what is critical or has no weight takes no traffic, what nobody can dial is left out") {
  World world;
  model::Check check;
  check.node_id = kOther;
  check.check_id = "db";
  check.service_id = "db-1";
  check.status = model::CheckStatus::Critical;
  world.apply({row_of(check)});
  auto list = proxy::find_endpoints(*world.update(), "db")->ports.find("main")->second;
  REQUIRE_EQ(list.size(), 2u);
  EXPECT(list[0].healthy);
  EXPECT_FALSE(list[1].healthy);
  check.status = model::CheckStatus::Warning;
  world.apply({row_of(check)});
  EXPECT(proxy::find_endpoints(*world.update(), "db")->ports.find("main")->second[1].healthy);
  world.apply({row_of(node(kOther, "host-b", "10.0.0.2", 0))});
  EXPECT_EQ(proxy::find_endpoints(*world.update(), "db")->ports.find("main")->second.size(), 1u);
  world.apply({row_of(node(kOther, "host-b", "host-b.example.org"))});
  EXPECT_EQ(proxy::find_endpoints(*world.update(), "db")->ports.find("main")->second.size(), 1u);
}

TEST_CASE("with fewer healthy instances than the panic threshold all are used, but those of hosts that are gone") {
  World world;
  model::Check check;
  check.node_id = kOther;
  check.check_id = "db";
  check.service_id = "db-1";
  check.status = model::CheckStatus::Critical;
  model::ConfigEntry resolver;
  resolver.kind = model::ConfigKind::ServiceResolver;
  resolver.name = "db";
  resolver.panic_threshold = 50;
  resolver.modify_index = 12;
  world.apply({row_of(check), row_of(resolver)});
  const auto usable = [&] {
    const auto db = proxy::find_endpoints(*world.update(), "db");
    const auto& list = db->ports.at("main");
    return fmt::format("{}{}", std::count_if(list.begin(), list.end(), [](const proxy::MeshEndpoint& one) { return one.usable(); }), db->in_panic ? " in panic" : "");
  };
  EXPECT_EQ(usable(), "1");
  resolver.panic_threshold = 51;
  ++resolver.modify_index;
  world.apply({row_of(resolver)});
  EXPECT_EQ(usable(), "2 in panic");
  check.type = "maintenance";
  world.apply({row_of(check)});
  EXPECT_EQ(usable(), "1");  // a drained instance stays out
  check.type.clear();
  world.apply({row_of(check)});
  model::Check gone = check;
  gone.check_id = std::string(model::kSerfHealth);
  gone.service_id.clear();
  world.apply({row_of(gone)});
  EXPECT_EQ(usable(), "1");  // nobody is left who may be well after all
  gone.status = model::CheckStatus::Passing;
  check.node_id = kOwn;
  world.apply({row_of(gone), row_of(check)});
  EXPECT_EQ(usable(), "2 in panic");
  model::ConfigEntry group{.kind = model::ConfigKind::SamenessGroup, .name = "all"};
  group.members.emplace_back().peer = "west";
  for (const bool is_default : {true, false}) {
    group.default_for_failover = is_default;
    world.apply({{model::config_table(group.kind), model::config_key(group.kind, group.name), encode(group)}});
    EXPECT_EQ(usable(), is_default ? "0" : "2 in panic");
  }
  resolver.failover["*"].service = "backup";  // who is well is better than who may be
  ++resolver.modify_index;
  world.apply({row_of(resolver)});
  EXPECT_EQ(usable(), "0");
}

TEST_CASE("limits for calls reach the data plane of every host, and go with their entry") {
  World world;
  EXPECT(proxy::find_upstream(*world.update(), "web", "db") == nullptr);
  model::ConfigEntry web;
  web.kind = model::ConfigKind::ServiceDefaults;
  web.name = "Web";
  web.modify_index = 12;
  web.upstream_config.defaults.limits.emplace().max_concurrent_requests = 7;
  world.apply({row_of(web)});
  EXPECT(proxy::find_upstream(*world.update(), "web", "db")->limits->max_concurrent_requests == 7U);
  EXPECT(proxy::find_upstream(*world.update(), "db", "web") == nullptr);
  RowChange deleted = row_of(web);
  deleted.value.reset();
  world.apply({deleted});
  EXPECT(proxy::find_upstream(*world.update(), "web", "db") == nullptr);
}

TEST_CASE("an inbound limit comes from the sidecar, else service-defaults, else proxy-defaults") {
  World world;
  const auto put = [&world](std::string_view json) {
    auto entry = from_json<model::ConfigEntry>(*parse_json(json), {.refuse_unknown = true});
    REQUIRE(entry.ok());
    entry->modify_index = world.index + 1;
    world.apply({row_of(*entry)});
  };
  const auto add_sidecar = [&world](std::string_view config) {
    const auto service = from_json<model::ServiceDefinition>(*parse_json(
        fmt::format(R"({{"Name":"db","ID":"db-1","Port":5432,"Connect":{{"SidecarService":{{"Proxy":{{"Config":{}}}}}}}}})", config)));
    REQUIRE(service.ok());
    world.add_local(*service);
  };
  const auto limits = [&world] { return proxy::find_instance(*world.update(), "db-1")->limits; };
  EXPECT(limits() == model::InboundLimits{});
  put(R"({"Kind":"proxy-defaults","Name":"global","Config":{"max_inbound_connections":"30","local_idle_timeout_ms":5000,"max_request_headers_kb":96}})");
  EXPECT(limits() == model::InboundLimits({.connections_max = 30, .idle_timeout = seconds(5)}));
  put(R"({"Kind":"service-defaults","Name":"db","MaxInboundConnections":20,"LocalConnectTimeoutMs":3000})");
  EXPECT(limits() == model::InboundLimits({.connections_max = 20, .connect_timeout = seconds(3), .idle_timeout = seconds(5)}));
  add_sidecar(R"({"max_inbound_connections":10,"local_idle_timeout_ms":0,"local_connect_timeout_ms":"soon","other":[]})");
  EXPECT(limits() == model::InboundLimits({.connections_max = 10, .connect_timeout = seconds(3)}));
  EXPECT_EQ(proxy::find_endpoints(*world.update(), "db")->inbound_limits.connections_max, 20U);

  put(R"({"Kind":"service-resolver","Name":"db","ConnectTimeout":"1s"})");
  put(R"({"Kind":"service-defaults","Name":"web","UpstreamConfig":{"Overrides":[{"Name":"db","ConnectTimeoutMs":300}]}})");
  EXPECT(proxy::connect_timeout(*world.update(), "web", "db") == milliseconds(300));
  EXPECT(proxy::connect_timeout(*world.update(), "api", "db") == seconds(1));
  put(R"({"Kind":"service-resolver","Name":"db","ConnectTimeout":5})");  // nanoseconds
  EXPECT(proxy::connect_timeout(*world.update(), "api", "db") == Duration{});
}

TEST_CASE("a direct port is bound on the mesh port's address, and closes with its definition") {
  World world;
  auto web = definition("Web", 8080);
  web.direct_port = 21000;
  world.add_local(web);
  const auto binds = world.update()->binds;
  REQUIRE_EQ(binds->size(), 1u);
  EXPECT_EQ(binds->front().at.to_string(), "127.0.0.1:21000");
  EXPECT_EQ(binds->front().owner, "web");
  EXPECT_EQ(binds->front().instance, "Web-1");
  world.add_local(definition("Web", 8080));
  EXPECT(world.update()->binds->empty());
}

TEST_CASE("binds of upstreams are taken from local services") {
  World world;
  auto web = definition("web", 8080);
  web.upstreams = {{"db", "127.0.0.1:9191", {}, {}},
                   {"DB", "/run/db.sock", "admin", "dc1"},
                   {"db", {}, {}, {}},
                   {"db", "127.0.0.1:9192", {}, "dc2"}};
  world.add_local(web);
  const auto& binds = *world.update()->binds;
  REQUIRE_EQ(binds.size(), 3u);
  EXPECT_EQ(binds[2].to.service, "peer/dc2/db");
  EXPECT_EQ(binds[0].at.to_string(), "127.0.0.1:9191");
  EXPECT_EQ(binds[0].owner, "web");
  EXPECT_EQ(binds[0].to.service, "db");
  EXPECT_EQ(binds[1].at.unix_path(), "/run/db.sock");
  EXPECT_EQ(binds[1].to.port, "admin");
}

TEST_CASE("a listener from service_settings precedes an earlier one from the API") {
  World world;
  auto early = definition("ant", 8080);
  model::ServiceDefinition settings;
  settings.name = "web";
  settings.upstreams = early.upstreams = {{"db", "127.0.0.1:9191", {}, {}}};
  REQUIRE(world.local.configure_settings({settings}, {}, WallTime()).ok());
  REQUIRE(world.local.add_service(early, {}).ok());
  REQUIRE(world.local.add_service(definition("web", 8081), {}).ok());
  const auto binds = world.update()->binds;
  REQUIRE_EQ(binds->size(), 2u);
  for (const auto& bind : *binds) EXPECT_EQ(bind.conflict.empty(), bind.owner == "web");
}

TEST_CASE("a grant is over at its time without anything being said") {
  World world;
  model::Grant grant;
  grant.id = "11111111-0000-4000-8000-000000000002";
  grant.source = "api";
  grant.destination = "db";
  grant.until = WallTime(seconds(100));
  world.apply({{model::kTableGrants, grant.id, encode(grant)}});
  const auto at = [&world](int second) {
    return world.feed.update({world.catalog, world.local, "dc1", "uuid.mesh", nullptr, {}, WallTime(seconds(second))});
  };
  const auto before = at(98);
  EXPECT(proxy::authorize(*before, "api", "db").allowed);
  EXPECT(before->rules->until() == grant.until);
  EXPECT(at(99) == before);
  const auto after = at(100);
  EXPECT_FALSE(proxy::authorize(*after, "api", "db").allowed);
  EXPECT(after->rules->until() == WallTime::max());
  EXPECT(at(101) == after);
}

TEST_CASE("a host name leads to the addresses that are known of it, to none before") {
  World world;
  auto legacy = definition("legacy", 7000);
  legacy.address = "legacy.example.com";
  world.add_local(legacy);
  EXPECT(proxy::find_dial(*proxy::find_instance(*world.update(), "legacy-1"), {}) == nullptr);
  const std::vector<net::IpAddress> ips{*net::IpAddress::parse("10.9.0.1"), *net::IpAddress::parse("fd00::1")};
  const auto names = std::make_shared<const NamedAddresses>(NamedAddresses{{"legacy.example.com", ips}});
  const auto snapshot = world.feed.update({.catalog = world.catalog, .local = world.local, .datacenter = "dc1", .trust_domain = "uuid.mesh",
                                           .names = names});
  const proxy::LocalInstance* instance = proxy::find_instance(*snapshot, "legacy-1");
  EXPECT_EQ(proxy::find_dial(*instance, {})->to_string(), "10.9.0.1:7000");
  EXPECT(instance->more_addresses == std::vector<net::IpAddress>{ips[1]});
}

TEST_CASE("ports for clients from outside are taken from local services") {
  World world;
  auto edge = definition("Edge", 0);
  edge.ingress.resize(2);
  edge.ingress[0].bind = "0.0.0.0:443";
  edge.ingress[0].sni = {{"Shop.example.com", "Web"}, {"*.api.example.com", "api"}};
  edge.ingress[0].allow = {"10.9.0.0/16"};
  edge.ingress[1].bind = "[::]:5432";
  edge.ingress[1].service = "DB";
  edge.ingress[1].port_name = "admin";
  REQUIRE(world.local.add_service(edge, {.source = Source::File}).ok());
  const auto& binds = *world.update()->binds;
  REQUIRE_EQ(binds.size(), 2u);
  EXPECT_EQ(binds[0].at.to_string(), "0.0.0.0:443");
  EXPECT_EQ(binds[0].owner, "edge");
  EXPECT_EQ(binds[0].ingress->names.at("shop.example.com"), "web");
  EXPECT_EQ(binds[0].ingress->allow[0].to_string(), "10.9.0.0/16");
  EXPECT_EQ(binds[1].to.service, "db");
  EXPECT_EQ(binds[1].to.port, "admin");
}

TEST_CASE("without a cluster row everything is denied; intentions and the default are taken over") {
  World world;
  EXPECT_FALSE(proxy::authorize(*world.update(), "web", "db").allowed);
  model::Cluster cluster;
  cluster.default_action = model::IntentionAction::Allow;
  model::Intention intention;
  intention.id = "11111111-0000-4000-8000-000000000001";
  intention.source = "api";
  intention.destination = "db";
  intention.action = model::IntentionAction::Deny;
  world.apply({row_of(cluster), row_of(intention)});
  const auto snapshot = world.update();
  EXPECT(proxy::authorize(*snapshot, "web", "db").allowed);
  EXPECT_EQ(proxy::authorize(*snapshot, "api", "db").rule, intention.id);
}

TEST_CASE("nothing changed: the same snapshot; something changed: the other parts are shared") {
  World world;
  auto web = definition("web", 8080);
  world.apply({row_of(name("web", "127.128.0.6", 80)), row_of(model::instance_of(web, kOwn))});
  const auto first = world.update();
  EXPECT(world.update() == first);
  world.catalog.advance(++world.index);
  EXPECT(world.update() == first);

  world.apply({row_of(model::instance_of(definition("db", 5433), kOther))});
  const auto second = world.update();
  EXPECT(second != first);
  EXPECT(second->routes == first->routes);
  EXPECT(second->rules == first->rules);
  EXPECT(second->instances == first->instances);
  EXPECT(second->endpoints != first->endpoints);
  EXPECT(find_endpoints(*second, "web") == find_endpoints(*first, "web"));
  EXPECT(find_endpoints(*second, "db") != find_endpoints(*first, "db"));

  world.add_local(web);
  const auto third = world.update();
  EXPECT(third->endpoints == second->endpoints);
  EXPECT(third->instances != second->instances);

  RowChange gone = row_of(name("web", "127.128.0.6", 80));
  gone.value.reset();
  world.apply({gone});
  const auto fourth = world.update();
  EXPECT_EQ(fourth->routes->size(), 1u);
  EXPECT(proxy::find_endpoints(*fourth, "web") == nullptr);
}

TEST_CASE("a change of only the minimum TLS version publishes a snapshot") {
  World world;
  EXPECT_FALSE(world.update()->incoming_tls13);
  model::ConfigEntry settings;
  settings.kind = model::ConfigKind::Mesh;
  settings.tls.incoming.min_version = model::EntryTlsVersion::V13;
  const Bytes key = model::config_key(settings.kind, settings.name);
  world.apply({{model::config_table(settings.kind), key, encode(settings)}});
  EXPECT(world.update()->incoming_tls13);
  EXPECT_FALSE(world.update()->outgoing_tls13);
  world.apply({{model::config_table(settings.kind), key, std::nullopt}});
  EXPECT_FALSE(world.update()->incoming_tls13);
}

TEST_CASE("another catalog, with lower indexes, is taken as a whole") {
  World world;
  (void)world.update();
  const auto next = Catalog().with_changes({2, {row_of(name("db", "127.128.0.9", 5432))}});
  REQUIRE(next.ok());
  world.catalog = *next;
  const auto snapshot = world.update();
  EXPECT(proxy::find_route(*snapshot, kMesh) == nullptr);
  EXPECT(proxy::find_endpoints(*snapshot, "db")->ports.empty());
  EXPECT_EQ(node_name(*snapshot, kOther.text()), kOther.text());
}

TEST_CASE("removed nodes reach the data plane, and nothing else changes with them") {
  World world;
  const auto before = world.update();
  EXPECT(before->removed->empty());
  model::Removal row;
  row.node_id = kOther;
  world.apply({{model::kTableRemovals, Bytes(kOther.text()), encode(row)}});
  const auto after = world.update();
  EXPECT(after->removed->contains(kOther.text()));
  EXPECT(after->routes == before->routes);
  EXPECT(after->endpoints == before->endpoints);
  EXPECT(world.update() == after);
}

}  // namespace mesh::agent::proxy_feed_test
