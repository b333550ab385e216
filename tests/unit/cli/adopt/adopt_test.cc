#include <sstream>

#include "base/os/file.h"
#include "cli/adopt/config_file.h"
#include "cli/adopt/peers.h"
#include "cli/adopt/port_speech.h"
#include "cli/adopt/proposal.h"
#include "cli/adopt/watch.h"
#include "model/config/config.h"
#include "tests/test.h"

namespace mesh::cli::adopt_test {

bool has(std::string_view text, std::string_view part) { return text.find(part) != std::string_view::npos; }

net::Address at(const char* text) { return net::Address::parse(text).value(); }

// Other cgroup IDs in these tests are the inode numbers of temporary folders, which can be small.
constexpr std::uint64_t kShop = UINT64_MAX - 1;
constexpr std::uint64_t kOther = UINT64_MAX - 2;

net::SocketEntry listener(const char* where, std::uint64_t cgroup) {
  return {.local = at(where), .remote = {}, .listening = true, .facts = {.inode = 100, .cgroup_id = cgroup}};
}
net::SocketEntry connection(const char* from, const char* to, std::uint64_t cgroup) {
  return {.local = at(from), .remote = at(to), .facts = {.inode = 200, .cgroup_id = cgroup}};
}

SeenPort port(std::uint16_t number, std::vector<std::string> addresses = {"0.0.0.0"}) {
  SeenPort seen;
  seen.port = number;
  seen.addresses = std::move(addresses);
  return seen;
}

SeenCall call(std::string address, std::string service = {}, std::string unit = {}) {
  SeenCall seen;
  seen.address = std::move(address);
  seen.unit = std::move(unit);
  if (!service.empty()) seen.mesh_name = service + ".mesh:5432";
  seen.service = std::move(service);
  return seen;
}

Sight sight_of(std::vector<SeenPort> ports) {
  Sight sight;
  sight.unit = "shop.service";
  sight.watched = seconds(5);
  sight.ports = std::move(ports);
  return sight;
}

// What the agent would make of the proposal, which has no faults.
model::ServiceDefinition definition_of(const Proposal& proposal) {
  CAPTURE(proposal.yaml);
  const auto services = model::read_service_file(proposal.yaml, "shop.yaml");
  EXPECT_EQ(error_text(services), "(success)");
  REQUIRE(services.ok());
  REQUIRE_EQ(services->services.size(), 1u);
  return services->services.front();
}

TEST_CASE("sockets of a unit are its ports, its calls and its callers; those of others are not") {
  const net::CgroupTree tree;
  SocketSorter sorter({.cgroups = {kShop}}, tree);
  sorter.add({connection("10.0.0.1:8080", "10.0.0.2:40000", kShop), connection("10.0.0.1:40001", "10.0.0.3:5432", kShop),
              connection("127.0.0.1:40002", "127.0.0.1:8080", kShop), connection("10.0.0.1:40003", "10.0.0.4:80", kOther),
              listener("[::]:8080", kShop), listener("0.0.0.0:9000", kOther)});
  const Sight sight = sorter.sight();
  REQUIRE_EQ(sight.ports.size(), 1u);
  EXPECT_EQ(sight.ports[0].addresses, std::vector<std::string>{"0.0.0.0", "::"});
  REQUIRE_EQ(sight.calls.size(), 1u);  // not the one to itself
  EXPECT_EQ(sight.calls[0].address, "10.0.0.3:5432");
  REQUIRE_EQ(sight.callers.size(), 1u);
  EXPECT_EQ(sight.callers[0].address, "10.0.0.2");
}

TEST_CASE("the agent is no caller") {
  const TempDir dir = TempDir::make().value();
  REQUIRE(make_dirs(dir.file("system.slice/meshd.service")).ok());
  const net::CgroupTree tree = net::CgroupTree::read(dir.path());
  SocketSorter sorter({.cgroups = {kShop}}, tree);
  sorter.add({listener("0.0.0.0:8080", kShop), connection("127.0.0.1:8080", "127.0.0.1:40000", kShop),
              connection("127.0.0.1:40000", "127.0.0.1:8080", tree.find_unit("meshd.service")->id)});
  EXPECT(sorter.sight().callers.empty());
  sorter.add({connection("127.0.0.1:8080", "127.0.0.1:40001", kShop), connection("127.0.0.1:40001", "127.0.0.1:8080", kOther)});
  EXPECT_EQ(sorter.sight().callers.size(), 1u);
}

TEST_CASE("a listener that the service manager made is the unit's whose process holds it") {
  const net::CgroupTree tree;
  SocketSorter sorter({.cgroups = {kShop}, .inodes = {100}}, tree);
  sorter.add({listener("0.0.0.0:80", kOther)});
  EXPECT_EQ(sorter.sight().ports.size(), 1u);
}

TEST_CASE("a program of this host that is dialled is known by its unit, the agent behind a mesh address is not") {
  const TempDir dir = TempDir::make().value();
  REQUIRE(make_dirs(dir.file("system.slice/redis.service")).ok());
  const net::CgroupTree tree = net::CgroupTree::read(dir.path());
  const std::uint64_t redis = tree.find_unit("redis.service")->id;
  SocketSorter sorter({.cgroups = {kShop}}, tree);
  sorter.add({listener("0.0.0.0:6379", redis), connection("127.0.0.1:40000", "127.0.0.1:6379", kShop), connection("127.0.0.1:40001", "127.128.0.5:6379", kShop)});
  const Sight sight = sorter.sight();
  REQUIRE_EQ(sight.calls.size(), 2u);
  EXPECT_EQ(sight.calls[0].unit, "redis.service");
  EXPECT_EQ(sight.calls[1].unit, "");
}

TEST_CASE("a unit is found with and without its ending; who mistypes it gets the near miss, or its instances") {
  const std::vector<std::string> units = {"nginx.service", "postgresql@15-main.service", "session-4.scope"};
  EXPECT_EQ(find_unit("nginx", units).value(), "nginx.service");
  EXPECT_EQ(find_unit("session-4.scope", units).value(), "session-4.scope");
  EXPECT_EQ(find_unit("nginx.socket", units).value(), "nginx.service");
  for (const char* all : {"postgresql@", "postgresql@.service", "postgresql@*.service"}) EXPECT_EQ(find_unit(all, units).value(), "postgresql@.service");
  EXPECT_FALSE(find_unit("nginx@", units).ok());
  EXPECT(has(error_text(find_unit("ngnix", units)), "did you mean 'nginx'?"));
  EXPECT(has(error_text(find_unit("postgresql.service", units)), "one of its instances: 'meshctl adopt postgresql@15-main.service'"));
  EXPECT(has(error_text(find_unit("xyzzy", units)), "'systemctl status xyzzy.service'"));
}

TEST_CASE("a service's name is made from the unit's") {
  EXPECT_EQ(service_name_of("nginx.service"), "nginx");
  EXPECT_EQ(service_name_of("postgresql@15-main.service"), "postgresql-15-main");
  EXPECT_EQ(service_name_of("my_app.v2.service"), "my-app-v2");
  EXPECT_EQ(service_name_of("a\\x2db.service"), "a-b");
  EXPECT_EQ(service_name_of("@.service"), "");
}

TEST_CASE("a port that answers HTTP is http, with a check that asks; every other one is tcp") {
  Sight sight = sight_of({port(8080)});
  sight.ports[0].http_status = 200;
  model::ServiceDefinition service = definition_of(propose(sight, "shop"));
  EXPECT_EQ(service.port, 8080);
  EXPECT_EQ(service.protocol, model::Protocol::Http);
  EXPECT_EQ(service.process.unit, "shop.service");
  EXPECT_EQ(service.checks.at(0).http, "http://127.0.0.1:8080/");
  sight.ports[0].http_status = 404;
  service = definition_of(propose(sight, "shop"));
  EXPECT_EQ(service.protocol, model::Protocol::Http);
  EXPECT_EQ(service.checks.at(0).listener, "127.0.0.1:8080");
  sight.ports[0].http_status = 0;
  EXPECT_EQ(definition_of(propose(sight, "shop")).protocol, model::Protocol::Tcp);
}

TEST_CASE("of a greeting the first readable part is kept") {
  EXPECT_EQ(greeting_text("SSH-2.0-OpenSSH_9.2p1\r\n"), "SSH-2.0-OpenSSH_9.2p1");
  EXPECT_EQ(greeting_text(std::string_view("J\0\0\0\n8.0.36\0\x0c", 14)), "8.0.36");
  EXPECT_EQ(greeting_text("\x01\x02"), "binary");
}

TEST_CASE("guesses say that they are, and why") {
  Sight sight = sight_of({port(5432)});
  EXPECT(has(propose(sight, "db").yaml, "protocol: tcp  # a guess: the standard port for PostgreSQL"));
  sight.ports[0].greeting = "SSH-2.0";
  EXPECT(has(propose(sight, "db").yaml, "# a guess: it sends the banner 'SSH-2.0'"));
  EXPECT_FALSE(is_http_by_habit(9100));  // printers print what they are sent
  EXPECT_FALSE(is_http_by_habit(8443));
  EXPECT(is_http_by_habit(8080));
}

TEST_CASE("loopback ports are omitted beside others") {
  const Proposal proposal = propose(sight_of({port(80), port(443), port(9001, {"127.0.0.1"}), port(40123, {"127.0.0.1"})}), "shop");
  const model::ServiceDefinition service = definition_of(proposal);
  REQUIRE_EQ(service.ports.size(), 2u);
  EXPECT_EQ(service.ports[0].name, "main");
  EXPECT_EQ(service.ports[1].port, 443);
  EXPECT(has(proposal.yaml, "# Omitted: port 9001 is bound to loopback only."));
  EXPECT_FALSE(service.all_listeners);
  EXPECT_EQ(definition_of(propose(sight_of({port(9001, {"127.0.0.1"})}), "shop")).port, 9001);
}

TEST_CASE("negotiated ports are covered by all_listeners, if the unit is the service's process") {
  Sight sight = sight_of({port(9010), port(40123)});
  EXPECT(definition_of(propose(sight, "jmx")).all_listeners);
  EXPECT_EQ(definition_of(propose(sight, "jmx")).port, 9010);
  EXPECT(propose(sight, "jmx").warnings.empty());
  sight.ports.push_back(port(9011, {"10.9.0.1"}));
  EXPECT(has(propose(sight, "jmx").warnings.at(0), "reach port 9011, which listens only on 10.9.0.1"));
  sight.unit = "cron.service";
  EXPECT_FALSE(definition_of(propose(sight, "jmx")).all_listeners);
  EXPECT(has(propose(sight, "jmx").yaml, "# Omitted: port 40123 is ephemeral"));
  EXPECT(definition_of(propose(sight_of({port(21)}), "files")).all_listeners);
  EXPECT(has(propose(sight_of({port(21)}), "files").warnings.at(0), "bypass the mesh unencrypted"));
  EXPECT_FALSE(definition_of(propose(sight_of({port(21, {"127.0.0.1"})}), "files")).all_listeners);
  EXPECT(has(propose(sight_of({port(40123)}), "shop").warnings.at(0), "port 40123 may be ephemeral"));
  EXPECT(propose(sight_of({port(50051)}), "shop").warnings.empty());
  Sight without_udp = sight_of({port(50051)});
  without_udp.udp_unchecked = "udp_diag is missing";
  EXPECT_EQ(propose(without_udp, "shop").warnings.at(0), "UDP ports were not checked, because udp_diag is missing");
}

TEST_CASE("a port that opens or closes during the observation is not declared") {
  const net::CgroupTree tree;
  SocketSorter sorter({.cgroups = {kShop}}, tree);
  sorter.add({listener("0.0.0.0:2121", kShop), listener("0.0.0.0:2000", kShop)});
  sorter.add({listener("0.0.0.0:2121", kShop), listener("0.0.0.0:2001", kShop)});
  const model::ServiceDefinition service = definition_of(propose(sight_of(sorter.sight().ports), "files"));
  EXPECT_EQ(service.port, 2121);
  EXPECT(service.ports.empty());
  EXPECT(service.all_listeners);
}

TEST_CASE("consecutive ports become a range, and too many others all_listeners") {
  Sight sight = sight_of({port(7000), port(7001)});
  for (std::uint16_t number = 30000; number <= 30100; ++number) sight.ports.push_back(port(number));
  const Proposal proposal = propose(sight, "shop");
  EXPECT(has(proposal.yaml, "port_ranges: [30000-30100]"));
  EXPECT_EQ(definition_of(proposal).ports.size(), 2u);
  EXPECT_FALSE(definition_of(proposal).all_listeners);
  for (std::uint16_t number = 31000; number < 31200; number += 2) sight.ports.push_back(port(number));
  EXPECT(definition_of(propose(sight, "shop")).all_listeners);
}

TEST_CASE("outgoing UDP sockets are not listeners") {
  const net::CgroupTree tree;
  SocketSorter sorter({.cgroups = {kShop}}, tree, {.first = 1024, .last = 65535});
  const std::vector<net::SocketEntry> tcp = {listener("0.0.0.0:7946", kShop)};
  std::vector<net::SocketEntry> udp = {listener("0.0.0.0:514", kShop),   listener("0.0.0.0:7946", kShop), listener("0.0.0.0:8125", kShop),
                                       listener("0.0.0.0:20000", kShop), listener("0.0.0.0:53", kOther),
                                       connection("10.0.0.1:123", "10.0.0.2:123", kShop), listener("0.0.0.0:700", kShop)};
  sorter.add(tcp, udp);
  udp.back() = listener("0.0.0.0:701", kShop);
  sorter.add(tcp, udp);
  Sight sight = sorter.sight();
  sight.unit = "shop.service";
  const Proposal proposal = propose(sight, "shop");
  EXPECT(has(proposal.yaml, "udp_ports: [514, 7946, 8125]"));
  EXPECT(has(proposal.yaml, "probably only send: 20000."));
  EXPECT_EQ(definition_of(proposal).port, 7946);
}

TEST_CASE("a socket that is bound to an interface is dialed at its address") {
  const net::CgroupTree tree;
  SocketSorter sorter({.cgroups = {kShop}}, tree);
  std::vector<net::SocketEntry> udp = {listener("0.0.0.0:514", kShop)};
  udp[0].facts.device = 2;
  resolve_devices(udp, {{1, net::IpAddress::loopback()}, {2, at("10.0.0.5:0").ip}, {2, at("[fd00::5]:0").ip}});
  sorter.add({}, udp);
  Sight sight = sorter.sight();
  sight.unit = "shop.service";
  const model::ServiceDefinition service = definition_of(propose(sight, "logs"));
  EXPECT_EQ(service.address, "10.0.0.5");
  EXPECT((service.preserve_client_ip == false));
  EXPECT_EQ(service.checks.at(0).listener, "udp://10.0.0.5:514");
}

TEST_CASE("a UDP port can be the only one, and one that the mesh cannot carry is omitted") {
  Sight sight = sight_of({port(8126, {"127.0.0.1"})});
  sight.udp_ports = {port(67), port(8125, {"10.0.0.5"}), port(9125, {"10.0.0.6"})};
  const Proposal proposal = propose(sight, "stats");
  const model::ServiceDefinition service = definition_of(proposal);
  EXPECT_EQ(service.port, 0);
  REQUIRE_EQ(service.udp_ports.size(), 1u);
  EXPECT_EQ(service.udp_ports[0].port, 8125);
  EXPECT_EQ(service.address, "10.0.0.5");
  EXPECT((service.preserve_client_ip == true));
  EXPECT_EQ(service.checks.at(0).listener, "udp://10.0.0.5:8125");
  EXPECT(has(proposal.yaml, "# Omitted: UDP port 67 is customary for DHCP"));
  EXPECT(has(proposal.yaml, "# Omitted: UDP port 9125 is bound to 10.0.0.6 only"));
}

TEST_CASE("an application that registers itself gets only settings") {
  const auto instance = [](const char* name, std::uint16_t number, const char* address = "") {
    model::ServiceInstance one;
    one.id = one.name = name;
    one.port = number;
    one.address = address;
    return one;
  };
  const std::vector<model::ServiceInstance> local = {instance("orders-management", 7000), instance("orders", 8080),
                                                     instance("box", 8080, "203.0.113.77"), instance("db", 5432)};
  const auto matched = [&local](const std::vector<model::ServiceDefinition>& in_files, const std::string& wanted) {
    Sight sight = sight_of({port(7000), port(8080)});
    match_registrations(local, in_files, wanted, sight);
    return sight;
  };
  const Sight sight = matched({}, "");
  REQUIRE_EQ(sight.registered_as, "orders");
  const Proposal proposal = propose(sight, "orders");
  const TempDir dir = TempDir::make().value();
  const model::ConfigSources sources{.file = {}, .directory = dir.path(), .environment = {}, .flags = {}};
  EXPECT_EQ(error_text(write_config_file(sources, "orders", proposal.yaml)), "(success)");
  EXPECT(has(proposal.yaml, "service_settings:\n  - name: orders\n    process: {unit: shop.service}\n    port: 8080\n"));
  EXPECT(has(proposal.yaml, "# Omitted: port 7000 is registered separately, as orders-management."));
  EXPECT_EQ(matched({}, "other").registered_as, "");
  model::ServiceDefinition in_file;
  in_file.name = "orders";
  EXPECT_EQ(matched({in_file}, "orders").registered_as, "");

  Sight random = sight_of({port(41234)});
  match_registrations({instance("orders", 41234)}, {}, "orders", random);
  EXPECT_FALSE(has(propose(random, "orders").yaml, "port: 41234"));
  random.ports.push_back(port(9000));
  EXPECT_EQ(error_text(write_config_file(sources, "orders", propose(random, "orders").yaml)), "(success)");
}

TEST_CASE("a program that listens at one address only is dialled there") {
  const model::ServiceDefinition service = definition_of(propose(sight_of({port(80, {"10.0.0.5"}), port(81, {"10.0.0.6"})}), "shop"));
  EXPECT_EQ(service.address, "10.0.0.5");
  EXPECT_EQ(service.port, 80);
  EXPECT_EQ(definition_of(propose(sight_of({port(80, {"fd00::5"})}), "shop")).checks.at(0).listener, "[fd00::5]:80");
}

TEST_CASE("an application beyond loopback gets its callers' addresses, and one on loopback a warning") {
  const Proposal open = propose(sight_of({port(5432)}), "db");
  EXPECT((definition_of(open).preserve_client_ip == true));
  EXPECT(definition_of(open).dialed_directly == true);
  EXPECT_EQ(definition_of(open).exposure_scope, model::ExposureScope::Host);
  EXPECT(open.warnings.empty());
  const Proposal local = propose(sight_of({port(5432, {"127.0.0.1", "::1"})}), "db");
  EXPECT_FALSE(definition_of(local).preserve_client_ip.has_value());
  EXPECT(has(local.yaml, "# Warning: shop.service listens only on loopback"));
}

TEST_CASE("further addresses are tagged, unless other hosts can have them too") {
  Sight sight = sight_of({port(5432, {"10.0.0.5", "10.0.0.6", "172.17.0.1", "fe80::1"})});
  sight.bridge_addresses = {"172.17.0.1"};
  const model::ServiceDefinition service = definition_of(propose(sight, "db"));
  EXPECT_EQ(service.address, "10.0.0.5");
  REQUIRE_EQ(service.tagged_addresses.size(), 1u);
  EXPECT_EQ(service.tagged_addresses.begin()->second.address, "10.0.0.6");
  EXPECT_EQ(service.exposure_scope, model::ExposureScope::Service);
}

TEST_CASE("a template's units are separate instances, unless they share a port") {
  Sight sight = sight_of({port(8001), port(8002)});
  sight.unit = "worker@.service";
  sight.ports[0].units = {"worker@1.service"};
  sight.ports[1].units = {"worker@2.service"};
  const auto services = model::read_service_file(propose(sight, "worker").yaml, "worker.yaml").value().services;
  REQUIRE_EQ(services.size(), 2u);
  EXPECT_EQ(services[1].id, "worker-port-8002");
  EXPECT_EQ(services[1].process.unit, "worker@.service");
  EXPECT_EQ(services[1].checks.at(0).listener, "127.0.0.1:8002");
  sight.ports[0].units.emplace_back("worker@2.service");
  EXPECT_EQ(definition_of(propose(sight, "worker")).ports.size(), 2u);
}

TEST_CASE("only the unit's listening stream sockets with a path count") {
  std::istringstream table(
      "Num       RefCount Protocol Flags    Type St Inode Path\n"
      "0000000000000000: 00000002 00000000 00010000 0001 01     7 /run/my app.sock\n"
      "0000000000000000: 00000002 00000000 00010000 0001 01     7 @abstract\n"
      "0000000000000000: 00000002 00000000 00010000 0001 01     7 /run/a\rb\n"
      "0000000000000000: 00000002 00000000 00010000 0005 01     7 /run/packets\n"
      "0000000000000000: 00000003 00000000 00000000 0001 03     7 /run/connected\n"
      "0000000000000000: 00000002 00000000 00010000 0001 01     8 /run/other\n");
  EXPECT((unix_listeners_of({.inodes = {7}}, table) == std::set<std::string>{"/run/my app.sock"}));
}

TEST_CASE("a Unix socket is proposed only if there is no TCP port") {
  Sight sight = sight_of({});
  sight.sockets = {{.path = "/run/a: {b}.sock", .advice = "grant it"}, {.path = "/run/second.sock"}};
  const Proposal proposal = propose(sight, "php");
  EXPECT_EQ(definition_of(proposal).socket_path, "/run/a: {b}.sock");
  EXPECT_EQ(definition_of(proposal).checks.at(0).listener, "/run/a: {b}.sock");
  EXPECT(has(proposal.warnings.back(), "grant it"));
  EXPECT(has(proposal.yaml, "# Omitted: the Unix socket /run/second.sock"));
  sight.calls = {call("10.0.0.2:5432", "db")};
  EXPECT_EQ(definition_of(propose(sight, "exporter")).socket_path, "");  // they may be control sockets
  sight.sockets[1].for_group = true;
  EXPECT_EQ(definition_of(propose(sight, "php")).socket_path, "/run/second.sock");
  sight.ports = {port(5432)};
  EXPECT_EQ(definition_of(propose(sight, "db")).socket_path, "");
}

TEST_CASE("what is dialled becomes an upstream and an intention once for each service, or a comment") {
  Sight sight = sight_of({port(80)});
  sight.calls = {call("10.0.0.2:5432", "db"), call("10.0.0.3:5432", "db"), call("10.0.0.9:3306"), call("127.0.0.1:6379", "", "redis.service")};
  SeenCaller caller;
  caller.address = "10.0.0.4";
  caller.node = "host-b";
  sight.callers = {caller};
  const Proposal proposal = propose(sight, "shop");
  const model::ServiceDefinition service = definition_of(proposal);
  REQUIRE_EQ(service.upstreams.size(), 1u);
  EXPECT_EQ(service.upstreams[0].name, "db");
  REQUIRE_EQ(proposal.intentions.size(), 2u);
  EXPECT(has(proposal.yaml, "#   meshctl intentions allow shop db"));
  EXPECT(has(proposal.yaml, "#   meshctl intentions allow node/host-b shop"));
  EXPECT(has(proposal.yaml, "#   10.0.0.9:3306\n"));
  EXPECT(has(proposal.yaml, "'meshctl adopt redis.service'"));
}

TEST_CASE("a program that only calls is a service without a port, and a unit that runs many programs' is none's own") {
  Sight sight = sight_of({});
  sight.unit = "cron.service";
  sight.calls = {call("10.0.0.2:5432", "db")};
  const model::ServiceDefinition service = definition_of(propose(sight, "true"));  // a name that is a word of YAML's
  EXPECT_EQ(service.name, "true");
  EXPECT_EQ(service.port, 0);
  EXPECT(service.process == model::ProcessMatch{});
}

TEST_CASE("an instance answers at its own address or its node's, on this host at loopback too") {
  Registered db;
  db.instance.ports.resize(1);
  db.instance.ports[0].port = 5432;
  db.instance.ports[0].mesh_port = 6000;
  db.address = "10.0.0.2";
  EXPECT_EQ(mesh_port_for(db, at("10.0.0.2:5432")), 6000);
  EXPECT_EQ(mesh_port_for(db, at("10.0.0.2:5433")), 0);
  EXPECT_EQ(mesh_port_for(db, at("10.0.0.3:5432")), 0);
  EXPECT_EQ(mesh_port_for(db, at("127.0.0.1:5432")), 0);
  db.on_this_host = true;
  EXPECT_EQ(mesh_port_for(db, at("127.0.0.1:5432")), 6000);
}

TEST_CASE("a command to be pasted by root holds names of others as words") {
  const auto command = [](const char* source) { return NeededIntention{source, "db", ""}.command(); };
  EXPECT_EQ(command("node/host-a.example"), "meshctl intentions allow node/host-a.example db");
  EXPECT_EQ(command("shop*"), "meshctl intentions allow 'shop*' db");
  EXPECT_EQ(command("x; reboot"), "meshctl intentions allow 'x; reboot' db");
  EXPECT_EQ(command("$(id)'`id`"), "meshctl intentions allow '$(id)'\\''`id`' db");
}

TEST_CASE("a file of conf.d is written again only while nobody has changed it") {
  const TempDir dir = TempDir::make().value();
  const model::ConfigSources sources{.file = {}, .directory = dir.path(), .environment = {}, .flags = {}};
  const std::string path = write_config_file(sources, "shop", "services: [{name: shop, port: 80}]\n").value();
  REQUIRE(write_config_file(sources, "shop", "services: [{name: shop, port: 81}]\n").ok());
  const std::string now = read_file(path, ByteCount{4096}).value();
  EXPECT(has(now, "port: 81"));
  REQUIRE(write_file_atomic(path, "# mine\n" + now).ok());
  const auto refused = write_config_file(sources, "shop", "services: [{name: shop, port: 82}]\n");
  REQUIRE_FALSE(refused.ok());
  EXPECT_EQ(refused.error().code, Code::Conflict);
}

TEST_CASE("a file that the agent would refuse, with all the others, leaves no trace") {
  const TempDir dir = TempDir::make().value();
  const model::ConfigSources sources{.file = {}, .directory = dir.path(), .environment = {}, .flags = {}};
  REQUIRE(write_file_atomic(dir.file("a.yaml"), "services: [{name: shop, port: 80}]\n").ok());
  const auto refused = write_config_file(sources, "shop", "services: [{name: shop, port: 81}]\n");
  REQUIRE_FALSE(refused.ok());
  EXPECT(has(error_text(refused), "is already defined in"));
  EXPECT(has(error_text(refused), dir.file("a.yaml")));  // not where it was tried
  EXPECT_FALSE(read_file(dir.file("shop.yaml"), ByteCount{4096}).ok());
}

}  // namespace mesh::cli::adopt_test
