#include "agent/reports/direct_record.h"

#include "agent/capture/direct_calls.h"
#include "agent/capture/registered.h"
#include "agent/doctor/bypasses.h"
#include "agent/reports/direct_reports.h"
#include "net/socket/client_address.h"
#include "tests/test.h"

namespace mesh::agent::direct_record_test {

using model::Exposure;
using model::PortReach;

constexpr WallTime kNow{hours(1000)};

net::Address at(std::string_view text) { return net::Address::parse(text).value(); }
OwnAddresses own() { return OwnAddresses({at("10.0.0.1:0").ip}); }

LocalState host_with(const std::vector<model::ServiceDefinition>& services, Source source = Source::File) {
  LocalState local(model::Node{.name = "a"});
  for (const auto& service : services) REQUIRE(local.add_service(service, {.source = source}).ok());
  return local;
}

LocalState counted_db() {
  return host_with({{.name = "db", .port = 5432, .exposure = Exposure::Count, .udp_ports = {{.port = 53}}}});
}

net::SocketEntry listener(std::string_view address, std::uint32_t uid = 1) {
  return {.local = at(address), .remote = {}, .listening = true, .facts = {.uid = uid}};
}

model::HostPorts ports_of(const LocalState& local, std::vector<net::SocketEntry> listeners,
                          const ConfirmedGuards& guards = {}) {
  return port_states(local, guards, {.own = own(), .tcp = std::move(listeners)}).at(0).ports;
}

TEST_CASE("the agent's connections to an application are not direct, whichever client it shows") {
  const net::Address port = at("10.0.0.1:80");
  const std::vector<TcpConnection> connections{
      {port, at("10.0.0.1:4000")},
      {at("127.0.0.1:80"), at("127.0.0.1:4000")},
      {port, {net::kUnknownClientV4, 4000}},
      {port, at("10.0.0.2:4000")},
      {port, at("10.0.0.2:4001"), TcpStage::HalfClosed},
      {.local = port, .remote = at("10.0.0.2:4002"), .stage = TcpStage::Closed, .closed_ago = seconds(3)}};
  const std::vector<DirectClient> expected{{at("10.0.0.2:0").ip, port, 1, 1, 1, seconds(3)}};
  EXPECT(group_by_client(connections, own()) == expected);
}

TEST_CASE("a connection that nftables has redirected is not a direct call") {
  const std::vector<TcpConnection> connections{{at("10.0.0.1:4000"), at("10.0.0.2:80")},
                                               {at("127.0.0.1:999"), at("10.0.0.1:4000")},
                                               {at("10.0.0.1:4001"), at("10.0.0.2:80")}};
  const auto direct = direct_calls_among(connections, [](const net::Address& to) { return to.port == 80; });
  REQUIRE_EQ(direct.size(), 1U);
  EXPECT_EQ(direct[0].local.port, 4001);
}

TEST_CASE("captures and identities are found by the name of a control group") {
  const CaptureScope scope{
      .units = {"task@.service"}, .cgroups = {"/jobs"}, .users = {7}, .agent_cgroup = "/jobs/agent"};
  EXPECT(scope.covers("/system.slice/system-task.slice/task@1.service/child", 0));
  EXPECT_FALSE(scope.covers("/user.slice/task@1.service", 0));
  EXPECT(scope.covers("/jobs/one", 0));
  EXPECT_FALSE(scope.covers("/jobs2", 0));
  EXPECT_FALSE(scope.covers("/jobs/agent", 7));
  EXPECT(scope.covers("", 7));
  EXPECT_EQ(unit_or_cgroup("/system.slice/web.service/worker"), "web.service");
  EXPECT_EQ(unit_or_cgroup("/user.slice/web.service"), "/user.slice/web.service");
  EXPECT_EQ(unit_or_cgroup(cgroup_name("a\n\xff")), "/a??");

  const proxy::ProcessRules rules({{.service = "web", .folder = "/cg/system.slice/web.service", .rank = 9},
                                   {.service = "shop", .uid = 7, .rank = 1}});
  EXPECT_EQ(service_of_process(rules, "/cg", "/system.slice/web.service/worker", 7), "web");
  EXPECT_EQ(service_of_process(rules, "/cg", "", 7), "shop");
  EXPECT_EQ(service_of_process(rules, "/cg", "/system.slice/cron.service", 0), "");
}

TEST_CASE("reach follows the service's own listeners") {
  const LocalState local = host_with({{.name = "db", .port = 5432}});
  EXPECT(ports_of(local, {}).reach == PortReach::Unknown);
  EXPECT(ports_of(local, {listener("[::]:5432")}).reach == PortReach::Network);
  EXPECT(ports_of(local, {listener("[::1]:5432")}).all_local);
  EXPECT(ports_of(local, {listener("10.0.0.1:5432"), listener("127.0.0.1:5432")}).reach ==
         PortReach::Network);
  EXPECT(ports_of(local, {listener("10.0.0.1:5432", 2), listener("127.0.0.1:5432")}).reach ==
         PortReach::Local);
  EXPECT(ports_of(host_with({{.name = "db", .socket_path = "/run/db.sock"}}), {}).all_local);

  const LocalState two = host_with({{.name = "db", .port = 5432}, {.id = "db2", .name = "db", .port = 5433}});
  const model::HostPorts mixed = ports_of(two, {listener("0.0.0.0:5432"), listener("127.0.0.1:5433")});
  EXPECT(mixed.reach == PortReach::Local);
  EXPECT_FALSE(mixed.all_local);
}

TEST_CASE("a port is closed only if the helper has confirmed it, and it is on this host") {
  model::ServiceDefinition db{.name = "db", .port = 5432, .exposure = Exposure::Mesh};
  EXPECT(ports_of(host_with({db}), {}, {.denied = {5432}}).exposure == Exposure::Mesh);
  const model::HostPorts pending = ports_of(host_with({db}), {}, {.counted = {5432}});
  EXPECT(pending.exposure == Exposure::Count);
  EXPECT(pending.declared == Exposure::Mesh);
  EXPECT_EQ(pending.fault, "meshd-steer has not confirmed the rule for port 5432");
  db.address = "10.0.0.9";
  const model::HostPorts remote = ports_of(host_with({db}), {listener("0.0.0.0:5432")}, {.denied = {5432}});
  EXPECT(remote.exposure == Exposure::Open);
  EXPECT(remote.reach == PortReach::Unknown);
  EXPECT_FALSE(remote.declared.has_value());
  EXPECT_FALSE(ports_of(host_with({{.name = "db", .port = 5432}}, Source::Api), {}).declared.has_value());
}

TEST_CASE("each connection is counted once, across both layers, restarts and reset counters") {
  const GuardedServices services(counted_db());
  DirectRecord record;
  const auto count = [&](std::uint64_t bpf, std::uint64_t nftables, const std::set<std::uint32_t>& denied) {
    record = DirectRecord(decode<StoredDirectRecord>(encode(record.stored())).value());
    record.add_counters({{"10.0.0.2", 5432, bpf, nftables}, {"10.0.0.3", 22, 1, 1}}, services, denied, kNow);
    REQUIRE_EQ(record.rows().size(), 1U);
    return fmt::format("{} {}", record.rows()[0].count, record.rows()[0].refused);
  };
  EXPECT_EQ(count(3, 2, {}), "3 0");
  EXPECT_EQ(count(3, 3, {}), "3 0");
  EXPECT_EQ(count(4, 6, {5432}), "6 2");
  EXPECT_EQ(count(6, 0, {5432}), "8 4");
  EXPECT_EQ(count(0, 1, {}), "9 4");
  record.add_counters({{"10.0.0.4", 53 | kUdpGuard, 0, 5}}, services, {}, kNow);
  EXPECT_EQ(record.rows().at(1).count, 5U);
}

TEST_CASE("a port scan does not evict a caller, and only the loss of a caller is reported") {
  const GuardedServices services(counted_db());
  std::vector<InboundCount> many;
  for (std::uint32_t n = 0; n < kDirectRowsMax + 1; ++n)
    many.push_back({net::IpAddress::v4(0x0b000000 + n).to_string(), 5432, 1, 0});
  DirectRecord record;
  record.add_counters({{"10.0.0.2", 5432, 1, 1}}, services, {}, kNow);
  record.add_counters(many, services, {5432}, kNow + seconds(1));
  EXPECT_EQ(record.rows().size(), kDirectRowsMax);
  EXPECT_EQ(record.rows()[0].address, "10.0.0.2");
  EXPECT(record.lost_at() == WallTime());
  DirectRecord full;
  full.add_counters(many, services, {}, kNow);
  EXPECT(full.lost_at() == kNow);
}

TEST_CASE("counting keeps its date until a port opens or other connections are counted") {
  DirectRecord record;
  const auto since = [&](Exposure exposure, std::uint64_t hash, bool confirmed, int second) {
    std::vector<ServicePortState> states{{{.service = "db", .exposure = exposure}, hash}};
    record.date_counting(states, confirmed, WallTime(seconds(second)));
    return states[0].ports.counted_since.time_since_epoch() / seconds(1);
  };
  EXPECT_EQ(since(Exposure::Count, 1, true, 1), 1);
  EXPECT_EQ(since(Exposure::Open, 1, false, 2), 0);
  EXPECT_EQ(since(Exposure::Mesh, 1, true, 3), 1);
  EXPECT_EQ(since(Exposure::Mesh, 2, true, 4), 4);
  EXPECT_EQ(since(Exposure::Open, 2, true, 5), 0);
  EXPECT_EQ(since(Exposure::Count, 2, true, 6), 6);
}

TEST_CASE("counting starts again if the kernel may have dropped counters that were never read") {
  const GuardedServices services(counted_db());
  DirectRecord record;
  WallTime now = kNow;
  // Restarts the agent after the pause, and returns whether the counted period begins then.
  const auto starts_again = [&](const char* boot, Duration pause) {
    now += pause;
    record = DirectRecord(decode<StoredDirectRecord>(encode(record.stored())).value());
    record.begin_sample(boot, services, now);
    EXPECT_NE(record.revision(), 0U);
    record.add_counters({{"10.0.0.2", 5432, 1, 1}}, services, {}, now);
    std::vector<ServicePortState> states{{{.service = "db", .exposure = Exposure::Count}, 1}};
    record.date_counting(states, true, now);
    return states[0].ports.counted_since == now;
  };
  EXPECT(starts_again("first", {}));
  EXPECT_FALSE(starts_again("first", hours(20)));
  EXPECT_EQ(record.rows().at(0).count, 1U);
  EXPECT_FALSE(starts_again("second", minutes(2)));
  EXPECT_EQ(record.rows().at(0).count, 2U);
  EXPECT(starts_again("third", hours(20)));
  EXPECT(starts_again("third", kIdleCounterLifetime + hours(1)));
}

TEST_CASE("a host that cannot list its UDP sockets reports that only for services with UDP ports") {
  LocalState local = counted_db();
  REQUIRE(local.add_service({.name = "web", .port = 80}, {}).ok());
  const ConfirmedGuards guards{.counted = {5432, 53 | kUdpGuard}};
  const auto states = port_states(local, guards, {.own = own(), .udp_failure = "no udp_diag"});
  REQUIRE_EQ(states.size(), 2U);
  EXPECT_EQ(states[0].ports.fault, "no udp_diag");
  EXPECT_EQ(states[1].ports.fault, "");
}

TEST_CASE("a host that cannot list its sockets reports that, and no counted period") {
  const ConfirmedGuards guards{.counted = {5432, 53 | kUdpGuard}};
  auto states = port_states(counted_db(), guards, {.own = own(), .failure = "no listeners"});
  DirectRecord().date_counting(states, true, kNow);
  EXPECT(reported_ports(states, "").at(0).counted_since == kNow);
  const model::HostPorts row = reported_ports(states, "no connections").at(0);
  EXPECT(row.counted_since == WallTime());
  EXPECT(row.reach == PortReach::Unknown);
  EXPECT_EQ(row.fault, "no listeners");
  EXPECT_EQ(reported_ports(port_states(counted_db(), guards, {.own = own()}), "no counters").at(0).fault,
            "no counters");
}

TEST_CASE("calls to this host's address have a separate row, unless they are the agent's") {
  const WatchedServices watched{{at("10.0.0.1:5432"), {"db"}}, {at("10.0.0.2:5432"), {"db"}}};
  const std::vector<Dials> dials{{"10.0.0.1:5432", "/system.slice/jobs.service", 0, 1},
                                 {"10.0.0.2:5432", "/system.slice/jobs.service", 0, 2},
                                 {"10.0.0.1:5432", "/shell", 7, 3},
                                 {"10.0.0.2:5432", "/shell", 7, 4},
                                 {"10.0.0.2:5432", "/system.slice/meshd.service", 0, 5}};
  DirectRecord record;
  record.add_dials(application_dials(dials, own(), {.cgroup = "/shell", .uid = 7}), watched, kNow);
  record = DirectRecord(record.stored());
  record.identify([](DirectCaller& caller) { caller.flow.source = "jobs"; });
  std::string text;
  for (const model::DirectFlow& row : DirectReports().take(record.rows(), true))
    text += fmt::format("{} {} {};", row.unit, row.same_host, row.count);
  EXPECT_EQ(text, "/shell false 4;jobs.service false 2;jobs.service true 1;");
}

TEST_CASE("a unit has one row, whose changes are reported by their urgency") {
  const WatchedServices watched{{at("10.0.0.2:5432"), {"db"}}};
  const std::vector<Dials> dials{{"10.0.0.2:5432", "/system.slice/web.service", 0, 1},
                                 {"10.0.0.2:5432", "/system.slice/web.service/worker", 33, 2}};
  DirectRecord record;
  DirectReports reports;
  std::string source = "node/a";
  const auto report = [&] {
    record.identify([&](DirectCaller& caller) { caller.flow.source = source; });
    const DirectReports::Changes changes = reports.compare(record.rows());
    (void)reports.take(record.rows(), changes.removed);
    return changes.removed ? "whole" : changes.urgent ? "urgent" : changes.counts ? "counts" : std::string();
  };
  record.set_open_calls(dials, watched, kNow);
  EXPECT_EQ(report(), "urgent");
  REQUIRE_EQ(record.rows().size(), 1U);
  EXPECT_EQ(record.rows()[0].open, 3U);
  record.set_open_calls(dials, watched, kNow + minutes(1));
  EXPECT_EQ(report(), "");
  record.add_dials(dials, watched, kNow + minutes(1));
  EXPECT_EQ(report(), "counts");
  record.set_open_calls({}, watched, kNow + minutes(1));
  EXPECT_EQ(report(), "urgent");
  record.add_dials(dials, watched, kNow + minutes(2));
  EXPECT_EQ(report(), "urgent");
  source = "web";
  EXPECT_EQ(report(), "whole");
  EXPECT_EQ(record.rows().at(0).count, 9U);
}

TEST_CASE("doctor names open connections to a closed port, except those from listed networks") {
  const LocalState local = host_with(
      {{.name = "db", .port = 5432, .exposure = Exposure::Mesh, .exposure_except = {"10.9.0.0/16"}}});
  std::vector<DirectClient> clients{{at("10.9.0.2:0").ip, at("10.0.0.1:5432"), 1}};
  EXPECT(doctor::inbound_bypass_findings(local, clients).empty());
  clients.push_back({at("10.0.0.2:0").ip, at("10.0.0.1:5432"), 2});
  EXPECT_EQ(
      doctor::inbound_bypass_findings(local, clients).at(0).what,
      "open connections bypass the mesh, and their clients are refused when they reconnect: 2 from 10.0.0.2");
}

}  // namespace mesh::agent::direct_record_test
