#include "agent/proxy/auth/client_ip.h"

#include "agent/proxy/transport/program_dial.h"
#include "model/catalog/catalog.h"
#include "net/host/own_address.h"
#include "net/socket/namespace_sockets.h"
#include "tests/test.h"
#include "tests/unit/agent/proxy/http/bare_calls.h"

namespace mesh::proxy::client_ip_test {

const std::string kNode = "aaaaaaaa-0000-4000-8000-000000000001";
const std::string kOtherNode = "bbbbbbbb-0000-4000-8000-000000000002";
const std::string kAgent = "198.51.100.2";
const std::string kUnknown = "247.0.0.1";

net::IpAddress ip(const std::string& text) { return net::IpAddress::parse(text).value(); }

// A destination's view of the calling nodes.
struct Directory {
  Directory() { publish(); }

  void add_node(const std::string& id, bool runs_pods) {
    model::Node node;
    node.id = model::NodeId(id);
    node.name = id;
    if (runs_pods) node.meta[model::kContainersOnlyMeta] = "true";
    apply({model::kTableNodes, id, encode(node)});
  }
  void add(const model::ServiceDefinition& definition, model::Owner owner = model::Owner::Agent) {
    model::ServiceInstance row = model::instance_of(definition, model::NodeId(kNode));
    row.owner = owner;
    apply({model::kTableInstances, model::key_on_node(row.node_id, row.id), encode(row)});
  }
  void apply(model::RowChange row) {
    catalog = catalog.with_changes({catalog.index() + 1, {std::move(row)}}).value();
    publish();
  }
  void publish() {
    snapshot.callers = std::make_shared<const CallerDirectory>(
        CallerDirectory{std::make_shared<const model::Catalog>(catalog), ip("198.51.100.1")});
  }
  [[nodiscard]] std::string seen(const char* source, const char* reported, const std::string& node = kNode,
                                 const std::string& agent = kAgent) const {
    const auto client = reported_client(snapshot, {CallerName::parse(source), node, ip(agent), reported});
    return client ? client->ip.to_string() : "waits";
  }

  model::Catalog catalog;
  ProxySnapshot snapshot;
};

model::ServiceDefinition named(const char* name) {
  model::ServiceDefinition definition;
  definition.name = name;
  return definition;
}

model::ServiceDefinition ingress() {
  model::ServiceDefinition definition = named("edge");
  definition.ingress.emplace_back().bind = "0.0.0.0:25";
  return definition;
}

model::ServiceDefinition pod(const char* id, const char* address) {
  model::ServiceDefinition definition = named("shop");
  definition.id = id;
  definition.meta[std::string(model::kPodIpMeta)] = address;
  return definition;
}

TEST_CASE("a process on another host has that host's address, whatever is reported") {
  Directory directory;
  directory.add_node(kNode, false);
  directory.add(named("web"));
  for (const char* reported : {"", "junk", "127.0.0.1:5", "[::1]:5", "203.0.113.9:5", "0.0.0.0:0"}) {
    CAPTURE(reported);
    EXPECT_EQ(directory.seen("web", reported), kAgent);
    EXPECT_EQ(directory.seen("node/a", reported), kAgent);
  }
  EXPECT_EQ(directory.seen("web", "", kNode, "127.0.0.2"), kUnknown);
}

TEST_CASE("only the node of an ingress can report its clients") {
  Directory directory;
  directory.add_node(kNode, false);
  EXPECT_EQ(directory.seen("edge", "203.0.113.9:5"), "waits");
  directory.add(ingress(), model::Owner::Catalog);
  EXPECT_EQ(directory.seen("edge", "203.0.113.9:5"), "waits");
  directory.add(ingress());
  EXPECT_EQ(directory.seen("edge", "203.0.113.9:5"), "203.0.113.9");
  EXPECT_EQ(directory.seen("edge", "[2001:db8::9]:5"), "2001:db8::9");
  EXPECT_EQ(directory.seen("edge", "[::ffff:127.0.0.1]:5"), kAgent);
  for (const char* reported : {"0.0.0.0:5", "[::]:5", "224.0.0.1:5", "247.1.0.7:5"})
    EXPECT_EQ(directory.seen("edge", reported), kUnknown);
  EXPECT_EQ(directory.seen("edge", "203.0.113.9:5", kOtherNode), "waits");
  EXPECT_EQ(directory.seen("edge", "203.0.113.9:5", ""), kUnknown);
  EXPECT_EQ(directory.seen("web", "203.0.113.9:5"), "waits");
}

TEST_CASE("a pod has its registered address, which counts only on a Kubernetes node") {
  Directory directory;
  directory.add_node(kNode, true);
  directory.add(pod("a", "10.88.0.2"));
  EXPECT_EQ(directory.seen("shop", "10.88.0.2:5"), "10.88.0.2");
  EXPECT_EQ(directory.seen("shop", "10.88.0.3:5"), "waits");
  directory.add(pod("b", "10.88.0.3"));
  EXPECT_EQ(directory.seen("shop", "10.88.0.3:5"), "10.88.0.3");
  directory.add_node(kNode, false);
  EXPECT_EQ(directory.seen("shop", "10.88.0.3:5"), kAgent);
}

TEST_CASE("each peer has one reserved address") {
  const Directory directory;
  const std::string west = directory.seen("peer/west/web", "203.0.113.9:5");
  EXPECT(west.starts_with("247.1."));
  EXPECT_EQ(directory.seen("peer/west/node/x", ""), west);
  EXPECT_NE(directory.seen("peer/east/web", ""), west);
}

TEST_CASE("a local process has the node's address, and a container its own") {
  const Directory directory;
  const auto seen = [&directory](const char* from, std::optional<net::IpAddress> container = {}) {
    return local_client(directory.snapshot, net::Endpoint::parse(from).value(), container).ip.to_string();
  };
  EXPECT_EQ(seen("127.0.0.1:5"), "198.51.100.1");
  EXPECT_EQ(seen("unix:/run/a.sock"), "198.51.100.1");
  EXPECT_EQ(seen("203.0.113.9:5", ip("198.51.100.77")), "198.51.100.77");
  EXPECT_EQ(seen("127.0.0.1:5", net::IpAddress()), kUnknown);
}

TEST_CASE("a remote client never has the destination's address") {
  const ClientIpSetting host{.own_ip = ip("198.51.100.1"), .at_any_address = true};
  const auto shown = [](const ClientIpSetting& setting, const ClientIp& client) {
    return shown_addresses(setting, net::IpAddress::loopback(), client).value_or(net::ShownAddresses{});
  };
  for (const char* own : {"198.51.100.1", "127.0.0.1", "::1", "0.0.0.0"})
    EXPECT_EQ(shown(host, {.ip = ip(own)}).client.to_string(), kUnknown);
  const auto assigned = net::assigned_addresses();
  for (const net::AssignedAddress& own : assigned.value())
    EXPECT_EQ(shown(host, {.ip = own.ip}).client.to_string(), kUnknown);
  EXPECT_EQ(shown(host, {.ip = ip(kAgent)}).client.to_string(), kAgent);
  EXPECT_EQ(shown(host, {.ip = ip(kAgent)}).server.to_string(), "198.51.100.1");
  EXPECT(shown({.own_ip = host.own_ip}, {.ip = ip(kAgent)}).server.is_any());
  const ClientIpSetting in_pod{.own_ip = ip("198.51.100.77"), .in_namespace = true};
  EXPECT(shown(in_pod, {in_pod.own_ip, ClientIp::Origin::Container}).client == in_pod.own_ip);
  EXPECT_EQ(shown(in_pod, {.ip = in_pod.own_ip}).client.to_string(), kUnknown);
}

void preserve_client_ip(Host& host) {
  LocalInstances instances = *host.next.instances;
  instances.at("db-1").client_ip.emplace();
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  host.next.callers = Directory().snapshot.callers;
  host.publish();
}

TEST_CASE("without the helper's route, remote calls are refused instead of coming from loopback") {
  if (net::has_client_route()) return;  // this machine runs a service with the setting
  TwoHosts two;
  preserve_client_ip(two.b);
  CallingProgram caller(two.loop, two.a.mesh_address());
  EXPECT(two.is_reset(caller));
  EXPECT(two.program.calls.empty());
  HttpSite site;
  EXPECT_EQ(site.get("/").substr(0, 3), "200");
  preserve_client_ip(site.two.b);
  EXPECT_EQ(site.get("/").substr(0, 3), "503");
}

TEST_CASE("the pools of the least recent client addresses make room") {
  BareCalls bare;
  LocalInstance instance = bare.worker.snapshot()->instances->at("db-1");
  instance.client_ip.emplace();
  // Without a table, this host's own addresses are bound directly.
  const auto pool = [&](std::uint32_t number) -> net::HttpClientPool& {
    const ClientIp client{net::IpAddress::v4(0x7f010000 + number), ClientIp::Origin::Host};
    return bare.worker.http().for_client(instance, "main", {}, client);
  };
  for (const std::uint32_t number : {1U, 2U}) {
    net::HttpRecord record;
    record.stream = pool(number).request(net::http_request("GET", "/"), true, record);
    REQUIRE(net::wait_for(bare.one.loop, [&record] { return record.over(); }));
    EXPECT_EQ(record.answer.status, 200);
  }
  for (std::uint32_t number = 3; number <= kClientPoolsMax + 1; ++number) {
    EXPECT_EQ(pool(2).connections(), 1U);
    EXPECT_EQ(pool(number).connections(), 0U);
  }
  EXPECT_EQ(pool(1).connections(), 0U);
}

TEST_CASE("a person has the placeholder, whatever is reported, and shares no pool") {
  const CallerName alice = CallerName::parse("person/alice");
  const ClientIp client = person_client(alice);
  EXPECT(reported_client(Directory().snapshot, {alice, kNode, ip(kAgent), "203.0.113.9:1"}) == client);
  BareCalls bare;
  const LocalInstance& instance = bare.worker.snapshot()->instances->at("db-1");
  const auto pool = [&](const ClientIp& of) {
    return &bare.worker.http().for_client(instance, "main", {}, of);
  };
  EXPECT(pool(client) == pool(person_client(alice)));
  EXPECT(pool(client) != pool(person_client(CallerName::parse("person/bob"))));
  EXPECT(pool(client) != pool({}));
}

TEST_CASE("a person's placeholder is used for this host and its containers, but not for another machine") {
  ProxySnapshot snapshot;
  ServiceBind bind;
  bind.container_ip = ip("198.51.100.77");
  snapshot.containers = std::make_shared<const std::vector<ServiceBind>>(1, bind);
  for (const net::IpAddress& to :
       {ip("127.0.0.1"), ip("::1"), bind.container_ip, net::namespace_alias("pod")})
    EXPECT(shown_for_person(snapshot, to).value_or(net::ShownAddresses{}).is_person);
  EXPECT(!shown_for_person(snapshot, ip("198.51.100.78")));
}

TEST_CASE("without the helper's route, a person is refused unless the host makes it optional") {
  if (net::has_client_route()) return;
  BareCalls bare;
  const LocalInstance& instance = bare.worker.snapshot()->instances->at("db-1");
  const auto dial = [&](bool optional) {
    net::set_person_route_optional(optional);
    std::optional<std::string> failure;
    const ProgramDial attempt(
        bare.worker, instance, *find_dial(instance, "main"), kNever,
        [&](auto result) { failure = result.ok() ? "" : result.error().message; },
        person_client(CallerName::parse("person/alice")));
    EXPECT(net::wait_for(bare.one.loop, [&] { return failure.has_value(); }));
    return failure.value_or("no result");
  };
  EXPECT_EQ(dial(true), "");
  EXPECT(
      dial(false).starts_with("the host " + bare.worker.snapshot()->node_name + " is not set up for people"));
  EXPECT(dial(false).find("meshd-steer has not added the route") != std::string::npos);
}

}  // namespace mesh::proxy::client_ip_test
