#include "model/service/port_ranges.h"

#include "agent/callers/rule_finder.h"
#include "agent/capture/exposure.h"
#include "agent/capture/registered_feed.h"
#include "agent/claims/file_claims.h"
#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/balancing/sessions.h"
#include "agent/proxy/listeners/negotiated.h"
#include "model/catalog/tables.h"
#include "tests/test.h"
#include "tests/unit/agent/callers/fake_host.h"

namespace mesh::agent::port_ranges_test {

using model::PortRanges;

net::Address at(std::string_view text) { return net::Address::parse(text).value(); }

model::ServiceDefinition ftp(const std::string& name = "ftp") {
  return {.name = name,
          .port = 21,
          .process = {.user = "4001"},
          .exposure = model::Exposure::Mesh,
          .port_ranges = {"30000-30100"}};
}

std::string fault_of(const model::ServiceDefinition& definition) {
  const auto faults = model::service_definition_faults(definition);
  return faults.empty() ? "" : faults.front();
}

struct Site {
  const model::NodeId node_id{"aaaaaaaa-0000-4000-8000-000000000001"};
  model::Catalog catalog;
  std::uint64_t index = 0;
  RegisteredFeed feed;

  Site() { put({model::kTableNodes, Bytes(node_id.text()), encode(node())}); }
  [[nodiscard]] model::Node node() const {
    model::Node row;
    row.id = node_id;
    row.name = "host";
    row.address = "10.0.0.2";
    return row;
  }
  void put(const model::RowChange& row) {
    REQUIRE(catalog.change(row, ++index).ok());
    feed.update(catalog);
  }
  void add(const model::ServiceDefinition& definition, const std::string& reported = {}) {
    model::ServiceInstance row = model::instance_of(definition, node_id);
    row.owner = model::Owner::Agent;
    if (!reported.empty()) row.tagged_addresses[std::string(model::kPortRangeTag) + reported] = {};
    put({model::kTableInstances, model::key_on_node(node_id, row.id), encode(row)});
  }
};

TEST_CASE("port ranges are parsed, merged and split") {
  for (const char* text : {"", "0", "0-5", "6-5", "1-65536", "5-", "-5", "1-2-3", "x"})
    EXPECT(!model::PortRange::parse(text));
  model::ServiceDefinition service = ftp();
  service.port_ranges = {"65535", "20-30", "10-19", "22-23"};
  PortRanges ranges = model::port_ranges_of(service);
  EXPECT(ranges == PortRanges{{10, 30}, {65535, 65535}});
  for (const int port : {65535, 10, 20, 40}) model::remove_port(ranges, static_cast<std::uint16_t>(port));
  EXPECT(ranges == PortRanges{{11, 19}, {21, 30}});
  service.all_listeners = true;
  EXPECT(model::port_ranges_of(service) == PortRanges{{1, 65535}});
}

TEST_CASE("port ranges require a port and a process rule that is narrower than root") {
  model::ServiceDefinition service = ftp();
  EXPECT_EQ(fault_of(service), "");
  for (const char* user : {"", "root", "0", "00"}) {
    service.process.user = user;
    EXPECT(fault_of(service).starts_with("port_ranges requires process.unit"));
  }
  service.process.unit = "ftp.service";
  EXPECT_EQ(fault_of(service), "");
  service.proxy_protocol = model::ProxyProtocol::V2;
  EXPECT(fault_of(service).starts_with("port_ranges cannot be combined with proxy_protocol"));
  service.port = 0;
  EXPECT(fault_of(service).starts_with("port_ranges requires port"));
  service.port_ranges = {"2-1"};
  EXPECT(fault_of(service).starts_with("port_ranges[0] \"2-1\" is not a valid range"));
}

TEST_CASE("only lasting non-loopback listeners change what is reported of a range") {
  const auto host = std::make_shared<FakeHost>();
  RuleFinder finder(std::make_unique<FakeHostView>(host));
  const auto look = [&finder] {
    return finder
        .find({{.id = "ftp",
                .service = "ftp",
                .rule = {.user = "4001"},
                .listens = {},
                .ranges = {{100, 200}}}})
        .addresses.at("ftp");
  };
  const auto listen = [&host](std::string_view where, std::uint32_t uid) {
    host->sockets.push_back({.local = at(where),
                             .remote = {},
                             .listening = true,
                             .facts = {.uid = uid, .inode = at(where).port}});
  };
  EXPECT(look().ranges == PortRanges{{100, 200}});
  listen("0.0.0.0:110", 4001);
  listen("0.0.0.0:150", 4002);
  listen("127.0.0.1:160", 4002);
  listen("127.0.0.1:170", 4001);
  listen("0.0.0.0:300", 4001);
  EXPECT(look() == FoundAddresses{.ranges = {{100, 200}}});
  EXPECT(look() == FoundAddresses{.ranges = {{100, 149}, {151, 200}}, .range_listeners = {110}});
}

TEST_CASE("UDP ports and listeners are guarded in lines that a released helper ignores") {
  model::ServiceDefinition first = ftp();
  first.udp_ports = {{.port = 21}};
  first.process.cgroup = "/a b.slice/in x";
  first.exposure_except = {"10.0.0.0/8"};
  model::ServiceDefinition second = first;
  second.id = "second";
  second.port_ranges = {"5"};
  second.exposure_except = {"10.9.0.0/16"};
  const Registered written{.addresses = {{at("10.0.0.2:53"), at("127.128.0.5:53"), false, true}},
                           .guards = guarded_ports({first}, {{"ftp", {.range_listeners = {30001}}}}),
                           .ranges = {{at("10.0.0.2:1").ip, {7, {{1, 5}, {9, 9}}}}},
                           .processes = guarded_processes({first, second}, {})};
  EXPECT_EQ(to_text(written),
            "guard 21 mesh 10.0.0.0/8\nguard 30001 mesh 10.0.0.0/8\nagent /udp-guard 21 mesh 10.0.0.0/8\n"
            "agent /listeners 5-5,30000-30100 user:4001 mesh 10.9.0.0/16 in /a b.slice/in x\n"
            "agent /udp 10.0.0.2:53 127.128.0.5:53\nagent /ranges 10.0.0.2 7 1-5,9-9\nagent \n");
  const auto read = parse_registered(to_text(written));
  REQUIRE(read.ok());
  EXPECT((read->guards == written.guards && read->processes == written.processes));
  EXPECT((read->addresses == written.addresses && read->ranges == written.ranges));
  for (const char* line : {"agent /listeners 1-2 user: mesh\n", "agent /listeners 1-2, user:a mesh\n",
                           "agent /ranges 127.0.0.1 1 1-2\n", "agent /udp-guard 5 open\n"})
    EXPECT(!parse_registered(line).ok());
}

TEST_CASE("a closed range leaves out the port of an open service") {
  const std::vector services{ftp(), model::ServiceDefinition{.name = "open", .port = 30050}};
  EXPECT(guarded_processes(services, services).at(0).ranges == PortRanges{{30000, 30049}, {30051, 30100}});
  EXPECT_EQ(guarded_ports(services, {{"ftp", {.range_listeners = {30050}}}}).size(), 1U);
}

TEST_CASE("the listeners of every unit of a list are guarded") {
  model::ServiceDefinition service = ftp();
  service.process = {.units = {"ftp.service", "ftp-data.service"}};
  EXPECT_EQ(fault_of(service), "");
  const std::vector<GuardedProcess> guards = guarded_processes({service}, {});
  REQUIRE(guards.size() == 2);
  EXPECT(guards[1].process == model::ProcessMatch{.unit = "ftp-data.service"});
  EXPECT(guards[1].ranges == PortRanges{{30000, 30100}});
}

TEST_CASE("exposure_scope spares a UDP port where only another application is bound") {
  const auto host = std::make_shared<FakeHost>();
  const auto bind = [&host](std::string_view where, std::uint32_t uid) {
    host->sockets.push_back({.local = at(where), .remote = {}, .listening = true, .facts = {.uid = uid}});
  };
  for (const char* where : {"10.0.0.2:53", "10.9.0.1:53", "10.9.0.2:53", "10.9.0.1:54", "0.0.0.0:53"})
    bind(where, 4002);
  bind("10.9.0.2:53", 4001);
  model::ServiceDefinition dns = ftp();
  dns.udp_ports = {{.port = 53}};
  dns.exposure_scope = model::ExposureScope::Service;
  ServiceProcess process{.id = "ftp", .service = "ftp", .rule = dns.process, .listens = {}};
  process.addresses = declared_addresses(Site().node(), model::instance_of(dns, {}), "");
  const auto found = RuleFinder(std::make_unique<FakeHostView>(host)).find({process}).addresses;
  const Registered written{.guards = guarded_ports({dns}, found)};
  EXPECT_EQ(to_text(written),
            "guard 21 mesh\nagent /udp-guard 53 mesh\nagent /udp-override 10.9.0.1 53 open\nagent \n");
  EXPECT(parse_registered(to_text(written)).value().guards == written.guards);
}

TEST_CASE("a registration gets no calls on a closed service's UDP port") {
  model::Catalog catalog;
  model::Cluster cluster;
  cluster.acl_mode = model::AclMode::Deny;
  REQUIRE(catalog.change({model::kTableCluster, {}, encode(cluster)}, 1).ok());
  LocalState local{Site().node()};
  model::ServiceDefinition closed = ftp();
  closed.udp_ports = {{.port = 53}};
  REQUIRE(local.add_service(closed, {.source = Source::File}).ok());
  const auto loses = [&](const model::ServiceDefinition& alias) {
    REQUIRE(local.add_service(alias, {.source = Source::Api}).ok());
    return !FileClaims(local, catalog).winners_over(*local.services().find(alias.name)).empty();
  };
  EXPECT(loses({.name = "udp", .udp_ports = {{.port = 53}}}));
  EXPECT(!loses({.name = "other", .port = 53, .udp_ports = {{.port = 21}}}));
}

TEST_CASE("a port is captured separately for TCP and UDP") {
  Site site;
  site.add({.name = "dns", .port = 53, .udp_ports = {{.port = 53, .mesh_port = 5353}, {.port = 54}}});
  site.put({model::kTableNames, "dns",
            encode(model::Name{.service = "dns", .address = "127.128.0.5", .ports = {{53, "main"}}})});
  const auto own = [](std::string_view address) {
    return proxy::direct_capture_address(at("127.128.0.5:0").ip, at(address)).to_string();
  };
  EXPECT_EQ(to_text(Registered{.addresses = site.feed.addresses()}),
            fmt::format(
                "10.0.0.2:53 127.128.0.5:53\nagent /udp 10.0.0.2:53 {}\nagent /udp 10.0.0.2:54 {}\nagent \n",
                own("10.0.0.2:53"), own("10.0.0.2:54")));
  proxy::ProxySnapshot snapshot;
  snapshot.registered = site.feed.shared();
  EXPECT(redirected_address(snapshot, at("10.0.0.2:53")) == at("127.128.0.5:53"));
  EXPECT(redirected_address(snapshot, at("10.0.0.2:54")) == at("10.0.0.2:54"));
}

TEST_CASE("each UDP address of a balanced service has its own mesh address, if the service has a block") {
  Site site;
  for (const char* ip : {"10.0.0.2", "10.0.0.3"})
    site.add({.id = ip, .name = "snmp", .address = ip, .udp_ports = {{.port = 161}}});
  const auto captured = [&site](const char* mesh) {
    site.put({model::kTableNames, "snmp", encode(model::Name{.service = "snmp", .address = mesh})});
    REQUIRE_EQ(site.feed.addresses().size(), 2U);
    return site.feed.addresses();
  };
  const auto in_block = captured("127.128.0.5");
  EXPECT(in_block[0].mesh != in_block[1].mesh);
  EXPECT(captured("127.128.200.5")[1].mesh == at("127.128.200.5:161"));
}

TEST_CASE("a captured port is tried at each service whose range has it, the narrowest first") {
  Site site;
  site.add(ftp("wide"), "1-65535");
  site.add(ftp(), "30000-30100");
  model::ServiceDefinition foreign = ftp("foreign");
  foreign.address = "10.0.0.9";
  site.add(foreign, "1-65535");
  const RangesByHost hosts = site.feed.ranges();
  REQUIRE_EQ(hosts.size(), 1U);
  EXPECT(hosts.begin()->second.ports == PortRanges{{1, 65535}});

  proxy::ProxySnapshot snapshot;
  snapshot.registered = site.feed.shared();
  const auto redirected = plan_negotiated_call(snapshot, at("10.0.0.2:30005"), false);
  REQUIRE((redirected != nullptr && redirected->targets.size() == 2));
  EXPECT((redirected->targets.back().service.text() == "ftp" && redirected->may_bypass));
  EXPECT(!plan_negotiated_call(snapshot, at("10.0.0.2:30005"), true)->may_bypass);
  EXPECT(plan_negotiated_call(snapshot, at("10.0.0.9:30005"), false) == nullptr);
  // No hook keeps this process from dialing the numbered address, so it must not lead out of the mesh.
  const auto ip = net::IpAddress::v4(proxy::kRangeCaptureNetwork + hosts.begin()->second.number);
  const auto numbered = plan_negotiated_call(snapshot, {ip, 80}, false);
  REQUIRE(numbered != nullptr);
  EXPECT((numbered->dialed == at("10.0.0.2:80") && !numbered->may_bypass));

  model::Node released = site.node();
  released.version = "0.3.0";
  site.put({model::kTableNodes, Bytes(site.node_id.text()), encode(released)});
  EXPECT(site.feed.ranges().empty());
}

TEST_CASE("a port's number does not bypass what its declaration requires") {
  struct NoCgroups final : proxy::CgroupNow {
    [[nodiscard]] proxy::Below is_below(std::uint64_t, const std::string&) const override {
      return proxy::Below::No;
    }
  } const cgroups;
  proxy::LocalInstance pod{
      .id = "web", .service = "web", .dial = {{"main", at("10.1.0.2:80")}}, .main_port = "main"};
  pod.protocols["main"] = model::Protocol::Http;
  pod.requires_http = pod.in_namespace = true;
  pod.ranges_ip = at("10.1.0.2:80").ip;
  const auto reaches = [&](std::string_view port) {
    net::Endpoint storage;
    const auto found = select_listener(proxy::ProxySnapshot(), cgroups, &pod, port, storage);
    return found.address == nullptr ? "nothing" : found.address->to_string();
  };
  EXPECT_EQ(reaches(":81"), "nothing");
  pod.ranges = {{1, 100}};
  EXPECT_EQ(reaches(":81"), "10.1.0.2:81");
  EXPECT_EQ(reaches("10.0.0.9:81"), "10.1.0.2:81");
  for (const char* port : {":80", ":101", ":0", "*", ":"}) EXPECT_EQ(reaches(port), "nothing");
}

TEST_CASE("a session lasts until its last connection closes") {
  using Instances = std::vector<model::InstanceHash>;
  proxy::SessionTable table;
  auto control = table.hold(1, 7);
  auto data = table.hold(1, 7);
  const auto later = table.hold(1, 8);
  control.reset();
  EXPECT(table.instances(1) == Instances{7, 8});
  EXPECT(table.instances(2).empty());
  data.reset();
  EXPECT(table.instances(1) == Instances{8});
}

}  // namespace mesh::agent::port_ranges_test
