#include <unistd.h>

#include <filesystem>

#include "agent/callers/caller_watch.h"
#include "agent/callers/rule_finder.h"
#include "agent/claims/file_claims.h"
#include "agent/claims/probe_guard.h"
#include "agent/proxy/snapshot/socket_guard.h"
#include "agent/proxy_config/proxy_feed.h"
#include "net/loop/loop.h"
#include "net/socket/tcp.h"
#include "tests/unit/agent/callers/fake_host.h"
#include "tests/unit/agent/claims/host.h"

namespace mesh::agent::claims_test {

const std::string kRange = "port: 6100, process: {user: '4001'}, port_ranges: [6110-6120]";
const std::string kAllListeners = "port: 6100, process: {user: '4001'}, all_listeners: true";

model::Rights writer_of(const std::string& also = "ant") {
  return model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Write, "ant"},
                                  {model::AclResource::Service, model::AclAccess::Write, also}});
}

// ACLs deny by default, and a team registers the service ant.
struct SharedHost : Host {
  SharedHost() {
    model::Cluster cluster;
    cluster.acl_mode = model::AclMode::Deny;
    REQUIRE(view.catalog.change({model::kTableCluster, {}, encode(cluster)}, 1).ok());
  }
  bool accepts(const std::string& fields, const model::Rights& writer = writer_of()) {
    const model::ServiceDefinition definition = write("ant", fields);
    LocalState next = view.local;
    REQUIRE(next.add_service(definition, {}).ok());
    const auto record = ClaimAdmission(view, writer, nullptr, *next.services().find("ant"))
                            .admit_service(model::checks_of(definition), {}, {});
    if (!record.ok()) return false;
    next.set_claims("ant", *record);
    view.local = next;
    return true;
  }
  bool accepts_bind(const std::string& bind) {
    return accepts(fmt::format("upstreams: [{{name: db, bind: '{}'}}]", bind));
  }
  [[nodiscard]] proxy::ProxySnapshotPtr snapshot() const {
    return ProxyFeed().update({view.catalog, view.local, "dc1", "uuid.mesh"});
  }
  [[nodiscard]] bool yields() const { return !snapshot()->instances->at("ant").yields_to.empty(); }
};

TEST_CASE("a declared range claims its TCP ports") {
  SharedHost host;
  SUBCASE("in a service") { host.configure("ftp", kRange); }
  SUBCASE("with all_listeners") { host.configure("ftp", kRange + ", all_listeners: true"); }
  SUBCASE("in service_settings") {
    REQUIRE(host.view.local.configure_settings({Host::write("ftp", kRange)}, {}, {}).ok());
  }
  for (const char* fields : {"port: 6110", "port: 6120, address: 198.51.100.1", "port: 1, direct_port: 6111",
                             "port: 1, connect: {sidecar_service: {proxy: {local_service_port: 6111}}}",
                             "tagged_addresses: {wan: {address: 198.51.100.1, port: 6111}}",
                             "check: {interval: 1s, http: 'http://localhost:6111/'}"})
    EXPECT_FALSE(host.accepts(fields));
  EXPECT_FALSE(host.accepts_bind("127.0.0.1:6111"));
  for (const char* fields :
       {"port: 6109", "port: 6121", "port: 6111, address: 203.0.113.9", "udp_ports: [6111]"})
    EXPECT(host.accepts(fields));
  EXPECT_FALSE(host.accepts("port: 6111, udp_ports: [6111]"));
  EXPECT(host.accepts("port: 6111", writer_of("ftp")));
  EXPECT_FALSE(host.yields());
}

TEST_CASE("a registration that precedes a range yields its listeners until it is approved") {
  SharedHost host;
  REQUIRE(host.accepts("port: 6111"));
  host.configure("ftp", kRange);
  EXPECT(host.accepts("port: 6111"));
  EXPECT(host.yields());
  EXPECT_EQ(unapproved_claims(host.view).size(), 1U);
  EXPECT(host.accepts("port: 6111", writer_of("ftp")));
  EXPECT_FALSE(host.yields());
  EXPECT(unapproved_claims(host.view).empty());
}

TEST_CASE("an approval does not cover the ports that a weaker writer chooses later") {
  for (const char* approved : {"ftp", "*"}) {
    SharedHost host;
    host.configure("ftp", kAllListeners);
    REQUIRE(host.accepts("port: 7000"));
    EXPECT(host.yields());
    EXPECT(unapproved_claims(host.view).empty());
    if (approved == model::kAnyService)
      host.view.local.set_claims("ant", {.approved = {approved}});
    else
      REQUIRE(host.accepts("port: 7000, udp_ports: [7001]", writer_of(approved)));
    EXPECT_FALSE(host.yields());
    REQUIRE(host.accepts("ports: [{name: a, port: 7000}, {name: b, port: 7001}]"));
    EXPECT(host.snapshot()->instances->at("ant").yields_to == proxy::RangeOwners{{"ftp", {7001, 7001}}});
  }
}

TEST_CASE("neither a full list of approvals nor the holder's own opens its listeners") {
  SharedHost host;
  host.configure("ftp", kAllListeners);
  REQUIRE(host.accepts("port: 7000"));
  host.view.local.set_claims("ftp", {.approved = {"*"}});
  host.view.local.set_claims("ant", {.approved = ListOf<std::string>(kClaimListMax, "ant-x")});
  EXPECT(host.yields());
}

TEST_CASE("a registration takes neither the identity nor the captured callers of a range's listener") {
  SharedHost host;
  host.configure("ftp", kAllListeners);
  REQUIRE(host.accepts("port: 7000"));
  const auto kernel = std::make_shared<FakeHost>();
  RuleFinder finder(std::make_unique<FakeHostView>(kernel));
  for (const std::uint32_t uid : {4001U, 4002U}) {
    kernel->listeners[7000] = {.uid = uid, .cgroup_id = kernel->cgroup("system.slice/app.service")};
    const FoundRules found =
        finder.find({{.id = "ant",
                      .service = "ant",
                      .rule = {},
                      .listens = {{net::IpAddress::loopback(), 7000}},
                      .yields_to = host.snapshot()->instances->at("ant").yields_to},
                     {.id = "ftp", .service = "ftp", .rule = {.user = "4001"}, .listens = {}}});
    host.view.local.set_found_addresses(found.addresses);
    const bool is_own = uid == 4002;
    EXPECT_EQ(found.rules->guards("ant"), is_own);
    EXPECT_EQ(published(host.view.local, host.view.catalog).at(0).port == 7000, is_own);
  }
}

TEST_CASE("the listener's owner decides on a check, even before the proxy has a snapshot") {
  net::Loop loop("test");
  const auto listener =
      net::StreamListener::listen(loop, {net::IpAddress::loopback(), 0}, {}, [](auto) {}).value();
  const net::Address at = listener->local().address();
  for (const uid_t owner : {geteuid(), geteuid() + 1}) {
    SharedHost host;
    REQUIRE(host.accepts(fmt::format("check: {{interval: 1s, tcp: '{}'}}", at.to_string())));
    // Settings are not validated here, so the test also works as root.
    const auto settings =
        Host::write("ftp", fmt::format("all_listeners: true, process: {{user: '{}'}}", owner));
    REQUIRE(host.view.local.configure_settings({settings}, {}, {}).ok());
    EXPECT_EQ(ProbeGuard().check(host.view, nullptr, "service:ant", at).ok(), owner != geteuid());
  }
}

TEST_CASE("a writer of all services approves the listener that a team's check names") {
  SharedHost host;
  host.configure("ftp", kAllListeners);
  const std::string fields = "port: 7000, check: {interval: 1s, tcp: '127.0.0.1:7001'}";
  const auto is_guarded = [&host](std::uint16_t port) {
    const auto& services = host.view.local.services();
    return FileClaims(host.view.local, host.view.catalog)
        .owner_over(*services.find("ant"), *services.find("ftp"), port)
        .has_value();
  };
  REQUIRE(host.accepts(fields));
  EXPECT(is_guarded(7001));
  REQUIRE(host.accepts(fields, model::Rights()));
  EXPECT_FALSE(is_guarded(7000));
  EXPECT_FALSE(is_guarded(7001));
  EXPECT(is_guarded(7002));
}

TEST_CASE("a TCP check may name another service in DNS") {
  SharedHost host;
  host.configure("db", "port: 5432");
  REQUIRE(host.accepts("check: {interval: 1s, tcp: 'db.mesh:5432'}"));
  for (const char* target : {"127.128.0.9:5432", "198.51.100.1:5432"})
    EXPECT(ProbeGuard().check(host.view, nullptr, "service:ant", net::Address::parse(target).value()).ok());
}

std::shared_ptr<const ListenAddresses> daemon_at(std::uint16_t port) {
  return std::make_shared<ListenAddresses>(ListenAddresses{.all = {{net::IpAddress::loopback(), port}}});
}

TEST_CASE("a redirect leads an HTTP check neither to meshd nor to another service") {
  SharedHost host;
  host.view.listening = daemon_at(8500);
  host.configure("db", "port: 5432");
  REQUIRE(host.accepts("port: 7000, check: {interval: 1s, http: 'http://127.0.0.1:7001/'}"));
  const auto follow = [&host](std::uint16_t port) {
    return ProbeGuard().check(host.view, nullptr, "service:ant", {net::IpAddress::loopback(), port});
  };
  EXPECT(follow(7000).ok());
  EXPECT(follow(7002).ok());
  EXPECT(error_text(follow(8500)).find("belongs to meshd") != std::string::npos);
  EXPECT(error_text(follow(5432)).find("belongs to another service") != std::string::npos);
}

TEST_CASE("a host name on one of meshd's ports may resolve only to another host") {
  SharedHost host;
  host.view.listening = daemon_at(8500);
  for (const int port : {8500, 8501}) {
    REQUIRE(host.accepts(fmt::format("address: app.test, port: {}", port)));
    EXPECT_EQ(host.view.local.services().find("ant")->claims.remote_only, port == 8500);
  }
}

TEST_CASE("a service with a host name claims its port if the name resolves to this host") {
  SharedHost host;
  host.configure("db", "address: db.test, port: 5432");
  LocalState next = host.view.local;
  REQUIRE(next.add_service(Host::write("ant", "port: 5432"), {}).ok());
  const model::Rights writer = writer_of();
  const auto admit_if_resolved_to = [&](const char* address) {
    const auto snapshot = std::make_shared<proxy::ProxySnapshot>(*host.snapshot());
    auto instances = *snapshot->instances;
    instances.at("db").dial = {{"", net::Endpoint(net::Address::parse(address).value())}};
    snapshot->instances = std::make_shared<decltype(instances)>(instances);
    return ClaimAdmission(host.view, writer, snapshot, *next.services().find("ant"))
        .admit_service({}, {}, {});
  };
  EXPECT(outcome_of(admit_if_resolved_to("198.51.100.1:5432")) == Code::Denied);
  EXPECT(admit_if_resolved_to("203.0.113.7:5432").ok());
}

TEST_CASE("a registration that lost its port to a file does not get the identity of the listener") {
  SharedHost host;
  host.store("ant", R"("Port":5432)");
  host.configure("db", "port: 5432, exposure: mesh");
  const auto machine = std::make_shared<FakeHost>();
  machine->listeners[5432] = {.uid = 4001, .inode = 1};
  net::Loop loop("test");
  MetricRegistry metrics;
  CallerWatch watch(loop, std::make_unique<FakeHostView>(machine), metrics, [] {});
  watch.update(host.view);
  REQUIRE(loop.run_until([&] { return !watch.rules()->rules().empty(); }, seconds(20)));
  REQUIRE_EQ(watch.rules()->rules().size(), 1U);
  EXPECT_EQ(watch.rules()->rules().front().service, "db");
}

TEST_CASE("only a file's check can name a Unix socket") {
  LocalState local(kNode);
  for (const char* check : {"http: 'http://app/', socket_path: /run/db.sock", "listener: /run/db.sock"}) {
    const auto definition = Host::write("ant", fmt::format("check: {{interval: 1s, {}}}", check));
    EXPECT(error_text(local.add_service(definition, {})).find("names a Unix socket") != std::string::npos);
    EXPECT(local.add_service(definition, {.source = Source::File}).ok());
  }
}

TEST_CASE("a reported range is claimed against other nodes") {
  model::Catalog catalog;
  model::Node node = kNode;
  node.version = "0.4.0";
  model::ServiceInstance row = model::instance_of(Host::write("ftp", kRange), node.id);
  row.owner = model::Owner::Agent;
  row.tagged_addresses[std::string(model::kPortRangeTag) + "6110-6120"] = {};
  REQUIRE(catalog.change({model::kTableNodes, node.id.text(), encode(node)}, 1).ok());
  REQUIRE(catalog.change({model::kTableInstances, model::key_on_node(node.id, "ftp"), encode(row)}, 2).ok());
  const model::Node other{
      .id = model::NodeId("bbbbbbbb-0000-4000-8000-000000000002"), .name = "b", .address = "198.51.100.2"};
  const auto accepts = [&](const model::Rights& writer, std::uint16_t port) {
    return model::check_addresses(writer, catalog, other, {{port, node.address}}).ok();
  };
  EXPECT_FALSE(accepts(writer_of(), 6111));
  EXPECT(accepts(writer_of(), 6121));
  EXPECT(accepts(writer_of("ftp"), 6111));
}

TEST_CASE("an application's socket is claimed under every path") {
  const TempDir folder = TempDir::make().value();
  std::filesystem::create_directories(folder.file("run/sub"));
  std::filesystem::create_symlink("run/sub", folder.file("link"));
  std::filesystem::create_symlink("run/php", folder.file("dangling"));
  std::filesystem::create_symlink("real.sock", folder.file("current.sock"));
  std::filesystem::create_symlink("loop", folder.file("loop"));
  SharedHost host;
  host.configure("php", "socket_path: " + folder.file("run/php/s"));
  host.configure("puma", "socket_path: " + folder.file("current.sock"));
  for (const char* path :
       {"run/php/s", "run//php/./s", "link/../php/s", "dangling/s", "run/php", "real.sock", "current.sock"})
    EXPECT_FALSE(host.accepts_bind(folder.file(path)));
  for (const char* path : {"run/php/s2", "run/ph", "run/s", "loop/s"})
    EXPECT(host.accepts_bind(folder.file(path)));
}

TEST_CASE("a file wins its socket from a stored bind") {
  SharedHost host;
  REQUIRE(host.accepts_bind("/absent/php.sock"));
  EXPECT_FALSE(proxy::SocketGuard().check(host.snapshot().get(), "php", "/absent/php.sock").ok());
  host.configure("php", "socket_path: /absent/php.sock");
  EXPECT(host.accepts_bind("/absent/php.sock"));
  const auto snapshot = host.snapshot();
  EXPECT_EQ(snapshot->binds->at(0).conflict, "/absent/php.sock would block the socket of service php");
  EXPECT(proxy::SocketGuard().check(snapshot.get(), "php", "/absent/php.sock").ok());
}

TEST_CASE("the file's owner decides whether a later link leads to a bind or to the application") {
  const TempDir folder = TempDir::make().value();
  const std::string real = folder.file("real.sock");
  SharedHost host;
  host.configure("php", "socket_path: " + folder.file("current.sock"));
  REQUIRE(host.accepts_bind(real));
  const auto before_link = host.snapshot();
  net::Loop loop("test");
  const auto listener = net::StreamListener::listen(loop, net::UnixPath{real}, {}, [](auto) {}).value();
  std::filesystem::create_symlink(real, folder.file("current.sock"));
  EXPECT_FALSE(proxy::SocketGuard().check(before_link.get(), "php", real).ok());
  // The bind now has a conflict, but has not closed yet.
  EXPECT_EQ(proxy::SocketGuard().check(host.snapshot().get(), "php", real).ok(), geteuid() == 0);
  if (::chown(real.c_str(), geteuid() + 1, getegid()) == 0)  // needs root
    EXPECT(proxy::SocketGuard().check(before_link.get(), "php", real).ok());
}

}  // namespace mesh::agent::claims_test
