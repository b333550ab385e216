#include "agent/proxy/transport/listener_guard.h"

#include <unistd.h>

#include "agent/proxy/listeners/negotiated.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy::listener_guard_test {

const RangeOwners kFtp{{"ftp", {}}};

std::shared_ptr<const ProcessRules> ftp_runs_as(uid_t uid) {
  return std::make_shared<const ProcessRules>(std::vector<ProcessRule>{{"ftp", uid}});
}

TEST_CASE("a call never connects to a listener of a service to which its instance yields") {
  for (const bool is_ftps : {true, false}) {
    TwoHosts two;
    LocalInstances instances = *two.b.next.instances;
    instances.at("db-1").yields_to = kFtp;
    two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    two.b.next.processes = ftp_runs_as(is_ftps ? geteuid() : geteuid() + 1);
    two.b.publish();
    two.program.greeting = "hello";
    CallingProgram caller(two.loop, two.a.mesh_address());
    REQUIRE(two.until([&] { return caller.seen.failure || !caller.seen.received.empty(); }));
    EXPECT_EQ(two.program.calls.empty(), is_ftps);
  }
}

TEST_CASE("a wildcard listener is guarded at this host's addresses and within the range") {
  net::Loop loop("test");
  Program program(loop, "0.0.0.0:0");
  const auto allows = [&](const RangeOwners& owners, const char* ip) {
    const net::Address to{net::IpAddress::parse(ip).value(), program.where().address().port};
    return check_listener_owner(owners, *ftp_runs_as(geteuid()), to).ok();
  };
  for (const char* ip : {"127.0.0.1", "127.0.0.2", "0.0.0.0"}) EXPECT_FALSE(allows(kFtp, ip));
  EXPECT(allows({{"ftp", {1, 2}}}, "127.0.0.1"));
}

TEST_CASE("a narrower rule from a file keeps a listener, and an unresolved rule keeps a declared range") {
  net::Loop loop("test");
  const Program program(loop);
  const net::Address at = program.where().address();
  const ProcessRules both({{"ftp", geteuid()}, {.service = "web", .uid = geteuid(), .rank = 9}});
  EXPECT_FALSE(check_listener_owner(kFtp, both, at).ok());
  EXPECT(check_listener_owner({{.service = "ftp", .ports = {}, .except = "web"}}, both, at).ok());
  EXPECT(check_listener_owner(kFtp, ProcessRules(), at).ok());
  EXPECT_FALSE(
      check_listener_owner({{.service = "ftp", .ports = {}, .reserved = true}}, ProcessRules(), at).ok());
}

TEST_CASE("an authorizer cannot be another service's undeclared listener") {
  net::Loop loop("test");
  const Program program(loop);
  ProxySnapshot snapshot;
  snapshot.processes = ftp_runs_as(geteuid());
  snapshot.range_owners = std::make_shared<const RangeOwners>(kFtp);
  for (const RangeOwners& owners : {kFtp, RangeOwners()}) {
    const LocalInstance ant{.id = "ant",
                            .service = "ant",
                            .dial = {{"main", program.where()}},
                            .main_port = "main",
                            .yields_to = owners};
    snapshot.instances = std::make_shared<const LocalInstances>(LocalInstances{{"ant", ant}});
    EXPECT_EQ(check_authorizer_owner(snapshot, "ant", program.where().address().port).ok(), owners.empty());
    EXPECT(check_authorizer_owner(snapshot, "ftp", program.where().address().port).ok());
  }
}

TEST_CASE("an instance that yields takes no negotiated port from the listener's owner") {
  net::Loop loop("test");
  Program program(loop, "0.0.0.0:0");
  const net::Address at{net::IpAddress::loopback(), program.where().address().port};
  const LocalInstance ftp{.id = "ftp",
                          .service = "ftp",
                          .dial = {},
                          .main_port = {},
                          .ranges = {{1, UINT16_MAX}},
                          .ranges_ip = at.ip};
  for (const RangeOwners& owners : {kFtp, RangeOwners()}) {
    const LocalInstance ant{
        .id = "ant", .service = "ant", .dial = {{"main", at}}, .main_port = "main", .yields_to = owners};
    ProxySnapshot snapshot;
    snapshot.processes = ftp_runs_as(geteuid());
    snapshot.instances = std::make_shared<const LocalInstances>(LocalInstances{{"ant", ant}});
    net::Endpoint storage;
    const LocalPort found =
        select_listener(snapshot, SocketCallerProof(), &ftp, port_number_name(at, false), storage);
    EXPECT_EQ(found.address == nullptr, owners.empty());
  }
}

}  // namespace mesh::proxy::listener_guard_test
