#include "agent/reports/harm_checks.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include "agent/doctor/findings.h"
#include "agent/doctor/reverted_servers.h"
#include "agent/doctor/service_tls.h"
#include "agent/reports/host_reports.h"
#include "agent/reports/path_checks.h"
#include "model/problems/probe_permits.h"
#include "model/problems/reverted_servers.h"
#include "model/telemetry/finding_subject.h"
#include "net/socket/sockets.h"
#include "tests/test.h"
#include "tests/unit/agent/rpc/fake_channel.h"

namespace mesh::agent::harm_checks_test {

using model::TrafficDimension;

model::TrafficSlice slice(TrafficDimension dimension, std::string value, std::uint64_t errors = 0) {
  return {static_cast<std::uint32_t>(dimension), std::move(value), 10, errors};
}

model::PairCounts calls(std::string source, std::string destination, std::uint64_t errors = 0) {
  model::PairCounts pair{std::move(source), std::move(destination)};
  pair.counts.resize(model::TrafficColumn::End);
  pair.counts[model::TrafficColumn::Calls] = 10;
  pair.counts[model::TrafficColumn::Errors] = errors;
  pair.slices = {slice(TrafficDimension::Host, "b", errors),
                 slice(TrafficDimension::CallerHost, "a", errors)};
  return pair;
}

struct Steps {
  Harm step(std::vector<model::PairCounts> tallied, Duration after = model::kTrafficStep) {
    parts = std::move(tallied);
    return recent.update(parts, now += after);
  }

  std::shared_ptr<dns::FailedLookups> lookups = std::make_shared<dns::FailedLookups>();
  RecentCalls recent{lookups, "a", [](const std::string& name) { return name == "orders"; }};
  std::vector<model::PairCounts> parts;
  MonoTime now;
};

TEST_CASE("failed lookups are failed calls of the callers that used the name last") {
  Steps host;
  host.step({calls("cron", "pay")});
  host.step({calls("orders", "pay"), calls("web", "pay")}, minutes(5));
  for (const char* name : {"pay", "pay", "pay", "never-called"}) host.lookups->record(name);
  host.step({});
  REQUIRE_EQ(host.parts.size(), 2U);
  EXPECT_EQ(host.parts[0].source, "orders");
  EXPECT_EQ(host.parts[0].counts[model::TrafficColumn::Errors], 2U);
  EXPECT_EQ(host.parts[0].slices[0].value, model::kLookupFailedReason);
  EXPECT_EQ(host.parts[1].counts[model::TrafficColumn::Calls], 1U);

  host.step({}, kRecentCallAge + seconds(1));
  EXPECT(host.recent.empty());
  host.lookups->record("pay");
  EXPECT(host.lookups->take().empty());
}

TEST_CASE("failed lookups count neither while calls succeed, nor for long after their caller has gone") {
  Steps host;
  const auto fail = [&host](std::vector<model::PairCounts> tallied, Duration after) {
    for (int i = 0; i < 2; ++i) host.lookups->record("pay");
    host.step(std::move(tallied), after);
    return host.parts.size();
  };
  host.step({calls("orders", "pay"), calls("retired", "pay")});
  EXPECT_EQ(fail({calls("orders", "pay"), calls("retired", "pay")}, seconds(10)), 2U);
  EXPECT_EQ(fail({}, minutes(50)), 2U);
  EXPECT_EQ(fail({}, minutes(50)), 1U);
  EXPECT_EQ(host.parts.at(0).source, "orders");
}

TEST_CASE("a host is suspected for broken or lossy links, but not for its application's errors") {
  Steps host;
  model::PairCounts pair = calls("web", "pay", 5);
  EXPECT(host.step({pair}).hosts.empty());
  pair.slices.push_back(slice(TrafficDimension::Reason, "HOST_LOST", 5));
  EXPECT(host.step({pair}).hosts.contains("b"));

  pair = calls("web", "pay");
  add_slice_count(pair.slices[0], model::SliceCount::Stuck, 4);
  add_slice_count(pair.slices[0], model::SliceCount::Segments, 40);
  EXPECT(host.step({pair}).hosts.empty());
  add_slice_count(pair.slices[0], model::SliceCount::Retransmits, 6);
  EXPECT(host.step({pair}).hosts.contains("b"));
}

TEST_CASE("a source is silent once, when all of its steady calls stop") {
  Steps host;
  host.step({calls("edge", "web")});
  EXPECT(!host.step({}).calls_stopped);
  for (int i = 0; i < 4; ++i) host.step({calls("edge", "web"), calls("edge", "api")});
  const Harm partly = host.step({calls("edge", "web")});
  EXPECT(partly.calls_stopped);
  EXPECT(partly.silent_sources.empty());
  EXPECT(host.step({}).silent_sources.contains("edge"));
  EXPECT(host.step({}).silent_sources.empty());
}

TEST_CASE("an MTU black hole needs small packets to pass and large ones to stall in both tests") {
  using enum doctor::Reachability;
  const auto test = [](doctor::Reachability small, doctor::Reachability large) {
    return doctor::ReachabilityTest{.peers = {{.name = "b", .gossip_tcp = small, .large_packets = large}}};
  };
  const auto found = mtu_findings(test(Reachable, NoResponse), test(Reachable, NoResponse), "eth0");
  REQUIRE_EQ(found.size(), 1U);
  EXPECT_EQ(found[0].where, "b");
  EXPECT(mtu_findings(test(Reachable, NoResponse), test(Reachable, Reachable), "eth0").empty());
  EXPECT(mtu_findings(test(NoResponse, NoResponse), test(NoResponse, NoResponse), "eth0").empty());
}

TEST_CASE("the test of a listener leaves it nothing to accept") {
  const net::SocketName name = net::to_socket_name(net::Address{net::IpAddress::loopback(), 0});
  const UniqueFd fd(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
  sockaddr_in bound{};
  socklen_t size = sizeof bound;
  REQUIRE(bind(fd.get(), name.get(), name.size) == 0);
  REQUIRE(getsockname(fd.get(), reinterpret_cast<sockaddr*>(&bound), &size) == 0);
  const net::Address address{net::IpAddress::loopback(), ntohs(bound.sin_port)};
  EXPECT(test_handshake(address) == doctor::Reachability::Rejected);
  REQUIRE(listen(fd.get(), 4) == 0);
  EXPECT(test_handshake(address) == doctor::Reachability::Reachable);
  EXPECT(!UniqueFd(accept(fd.get(), nullptr, nullptr)));
}

TEST_CASE("a TLS failure is a finding until it succeeds, ages or gets other settings") {
  proxy::LocalInstances instances;
  instances["bank-1"].service = "bank";
  instances["bank-1"].tls = proxy::OutsideServer{"bank.example", nullptr};
  const MonoTime now;
  proxy::TlsFailures failures;
  failures.failed({"bank-1", *instances["bank-1"].tls, "expired", now});
  EXPECT_EQ(doctor::service_tls_findings(failures.list(now), instances).at(0).where, "bank");
  EXPECT(failures.list(now + proxy::kTlsFailureAge + seconds(1)).empty());
  instances["bank-1"].tls->name = "api.bank.example";
  EXPECT(doctor::service_tls_findings(failures.list(now), instances).empty());
  failures.succeeded("bank-1");
  EXPECT(failures.list(now).empty());
}

model::PairCounts failing(const char* reason, const char* destination = "pay",
                          const char* instance = "b/pay-1") {
  model::PairCounts pair = calls("web", destination, 10);
  pair.slices.push_back(slice(TrafficDimension::Instance, instance, 10));
  pair.slices.push_back(slice(TrafficDimension::Reason, reason, 10));
  return pair;
}

struct Prober {
  // Returns whether the step started a probe.
  bool step(const std::vector<model::PairCounts>& parts) {
    probed.clear();
    checks.on_step(parts, now += model::kTrafficStep);
    for (const auto& call : servers.calls(model::kProbePermitPath)) FakeChannel::answer(*call, permit);
    return !probed.empty();
  }
  void finish(proxy::ProbeResult result) {
    result.target = probed.at(0);
    std::exchange(done, {})({std::move(result)});
  }

  proxy::ProbeTarget target{
      "web", "pay", "main", "b", {.node_id = {}, .instance_id = "pay-1", .mesh = {}, .http = true}};
  std::size_t ports = 1;
  int changes = 0;
  Result<Bytes> permit = Bytes();
  std::vector<proxy::ProbeTarget> probed;
  proxy::ProbesDone done;
  MonoTime now;
  FakeChannel servers;
  PathChecks checks{servers,
                    {[this](const SuspectInstance& suspect) {
                       return std::vector(suspect.destination.starts_with("gone") ? 0 : ports, target);
                     },
                     [this](std::vector<proxy::ProbeTarget> targets, proxy::ProbesDone then) {
                       probed = std::move(targets);
                       done = std::move(then);
                     },
                     [] { return std::string("eth0"); }, [this] { ++changes; }}};
};

proxy::ProbeResult speaking(proxy::DetectedProtocol detected) {
  proxy::ProbeResult result{.step = proxy::ProbeStep::Done};
  result.application.emplace().declared = "http";
  result.application->detected = static_cast<std::uint32_t>(detected);
  return result;
}

TEST_CASE("successes, overload, limits, denials and clear reason codes cause no probe") {
  Prober host;
  host.step({calls("web", "pay")});
  for (const char* reason :
       {"FAILURE_ANSWERED", "ANSWER_TIMEOUT", "OVERLOADED", "RATE_LIMITED", "UPSTREAM_LIMIT",
        "CONNECTION_LIMIT", "DENIED_BY_INTENTION", "CONNECT_REFUSED", "CONNECT_TIMEOUT", "HOST_UNREACHABLE"})
    host.step({failing(reason, reason)});
  model::PairCounts shedding = failing("RESET_BY_DESTINATION");
  shedding.slices[2].calls = 100;
  host.step({shedding});
  EXPECT(host.servers.calls(model::kProbePermitPath).empty());
}

TEST_CASE("probes need a permit, run one at a time and wait before a retest") {
  Prober host;
  const std::vector outage{failing("PROTOCOL_ERROR"), failing("PROTOCOL_ERROR", "mail")};
  SUBCASE("denied") { host.permit = error(Code::Conflict, "used up"); }
  SUBCASE("a released leader") { host.permit = error(Code::Unsupported, "unknown method"); }
  EXPECT_FALSE(host.step(outage));
  host.permit = Bytes();
  REQUIRE(host.step(outage));
  host.finish(speaking(proxy::DetectedProtocol::Http1));
  EXPECT_FALSE(host.step(outage));
  EXPECT(host.step(outage));
  for (int i = 0; i < 5; ++i) EXPECT_FALSE(host.step(outage));
}

TEST_CASE("the leader permits one probe per service and interval, however many hosts ask") {
  model::ProbePermits permits;
  std::size_t granted = 0;
  for (int host = 0; host < 1000; ++host) granted += permits.grant("pay", MonoTime()) ? 1U : 0U;
  EXPECT_EQ(granted, 1U);
  for (int i = 0; i < 1000; ++i) granted += permits.grant(std::to_string(i), MonoTime()) ? 1U : 0U;
  EXPECT_EQ(granted, model::kProbePermitsMax);
  EXPECT(permits.grant("pay", MonoTime() + model::kProbePermitInterval));
}

TEST_CASE("a wrong protocol is reported until a probe passes or the failures end") {
  Prober host;
  REQUIRE(host.step({failing("RESET_BY_DESTINATION")}));
  host.finish(speaking(proxy::DetectedProtocol::Tls));
  HostFaults faults;
  faults.update(host.checks.findings(), host.now);
  EXPECT(faults.update(host.checks.findings(), host.now + kHostFaultConfirmation));
  EXPECT_EQ(host.checks.findings().at(0).where, "b/pay-1");
  EXPECT_EQ(host.checks.findings().at(0).what,
            "pay-1 on b: declared as http, but the application expects TLS");
  SUBCASE("the calls end") {
    for (int i = 0; i < 6; ++i) EXPECT_FALSE(host.step({}));
  }
  SUBCASE("a retest passes") {
    for (int i = 0; i < 3; ++i) host.step({failing("RESET_BY_DESTINATION")});
    host.finish(speaking(proxy::DetectedProtocol::Http1));
  }
  SUBCASE("the destination's agent predates probes") {
    for (int i = 0; i < 3; ++i) host.step({failing("RESET_BY_DESTINATION")});
    host.finish({.step = proxy::ProbeStep::Request, .unsupported = true});
  }
  EXPECT(host.checks.findings().empty());
  EXPECT_EQ(host.changes, 2);
}

TEST_CASE("an application that only closes the connection may have crashed, so it gets no advice") {
  Prober host;
  REQUIRE(host.step({failing("RESET_BY_DESTINATION")}));
  host.finish(speaking(proxy::DetectedProtocol::NoResponse));
  EXPECT(host.checks.findings().at(0).what.ends_with("expects TLS or uses another protocol"));
  EXPECT_EQ(host.checks.findings().at(0).fix, "");
}

TEST_CASE("a probe needs three failures, and counts the calls of all workers") {
  Prober host;
  model::PairCounts once = failing("RESET_BY_DESTINATION");
  once.counts[model::TrafficColumn::Errors] = 1;
  for (model::TrafficSlice& part : once.slices) part.calls = part.errors = 1;
  model::PairCounts healthy = calls("web", "pay");
  healthy.slices.push_back({static_cast<std::uint32_t>(TrafficDimension::Instance), "b/pay-1", 1000, 0});
  for (int i = 0; i < 5; ++i) EXPECT_FALSE(host.step({once, healthy}));
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(host.step({once}));
  EXPECT(host.step({once}));
}

TEST_CASE("an application gets a request only if that can explain the failures") {
  Prober host;
  SUBCASE("the failing port is unknown") { host.ports = 2; }
  SUBCASE("policy forbids the request") { host.target.per_request = true; }
  EXPECT_FALSE(host.step({failing("PROTOCOL_ERROR")}));
  REQUIRE(host.step({failing("HOST_LOST")}));
  EXPECT_EQ(host.probed.at(0).port, host.target.per_request ? "main" : kPathOnlyPort);
}

TEST_CASE("services that cannot be probed do not delay the others") {
  Prober host;
  REQUIRE(host.step({failing("PROTOCOL_ERROR", "gone-1"), failing("PROTOCOL_ERROR", "gone-2"),
                     failing("PROTOCOL_ERROR", "virtual")}));
}

TEST_CASE("a TCP application is never dialed, and its path must stall twice") {
  Prober host;
  host.target.endpoint.http = false;
  EXPECT_FALSE(host.step({failing("RESET_BY_DESTINATION", "db")}));
  proxy::ProbeResult stalled = speaking(proxy::DetectedProtocol::NotChecked);
  stalled.step = proxy::ProbeStep::Download;
  stalled.reason = model::ReasonCode::HostTimeout;
  for (const char* instance : {"c/pay-2", "b/pay-1", "b/pay-1"}) {
    EXPECT(host.checks.findings().empty());
    REQUIRE(host.step({failing("ANSWER_TIMEOUT", "pay", instance)}));
    REQUIRE_EQ(host.probed.size(), 1U);
    EXPECT_EQ(host.probed[0].port, kPathOnlyPort);
    host.finish(stalled);
  }
  EXPECT(host.checks.findings().at(0).what.starts_with("pay-1 on b: small packets arrive"));
}

TEST_CASE("a probe names the failing hop of a tunnel") {
  Prober host;
  host.target.service = "peer/east/pay";
  REQUIRE(host.step({failing("HOST_UNREACHABLE", "peer/east/pay", "peer/east/node/b/pay-1")}));
  host.finish({.tunnel = proxy::TunnelReport{.fault = proxy::TunnelFault::HostUnreachable}});
  EXPECT(host.checks.findings().at(0).fix.starts_with("in peer east, allow TCP port"));
}

// The findings of a host on which everything fails. `closed` is an address without a listener.
doctor::Findings findings_of_broken_host(const net::Address& closed) {
  DoctorFacts facts;
  facts.has_unopened_listener = true;
  facts.ports = {{.key = "ingress of edge", .where = closed, .service = "edge"},
                 {.key = "direct_port of web-1", .where = closed, .instance = "web-1"},
                 {.key = "ports.http", .where = closed}};
  facts.services = {{.id = "web-1", .where = closed}};
  facts.clock_ahead = minutes(2);
  facts.data_dir = DataDirFact{.path = "/dev/null/data"};
  facts.lost_address = LostAddressFact{.address = "192.0.2.1"};
  facts.certificates = {{.not_before = WallTime(), .not_after = WallTime(hours(1))}};
  facts.token_keys = {{.provider = "idp", .trouble = "timed out"}};
  proxy::LocalInstances instances;
  instances["bank-1"].service = "bank";
  instances["bank-1"].tls = proxy::OutsideServer{"bank.example", nullptr};
  const proxy::TlsFailure expired{"bank-1", *instances["bank-1"].tls, "expired", MonoTime()};
  facts.service_tls = doctor::service_tls_findings(std::span(&expired, 1), instances);
  auto view = std::make_shared<AgentView>(AgentView{.datacenter = "dc1",
                                                    .domain = "mesh",
                                                    .local = LocalState(model::Node{}),
                                                    .catalog = {},
                                                    .leader = {}});
  view->watch_failure = error(model::kServersRevertedCode, "the servers are behind");
  doctor::RevertedServersCheck reverted;
  reverted.on_view(view);
  reverted.add_facts(facts);
  doctor::Findings found = run_local_checks(std::move(facts), false).findings;
  doctor::account_for_shortage(found, {.open = 1024, .limit = 1024}, false);

  DoctorFacts resolver;
  resolver.dns = DnsFact{.name = "a.node.mesh", .failure = "no such name"};
  doctor::append(found, findings_of(resolver));
  doctor::append(found, test_listeners({{closed, "edge"}}));
  using enum doctor::Reachability;
  const doctor::ReachabilityTest lossy{
      .peers = {{.name = "b", .gossip_tcp = Reachable, .large_packets = NoResponse}}};
  doctor::append(found, mtu_findings(lossy, lossy, "eth0"));
  Prober prober;
  REQUIRE(prober.step({failing("RESET_BY_DESTINATION")}));
  prober.finish(speaking(proxy::DetectedProtocol::NoResponse));
  doctor::append(found, prober.checks.findings());
  return found;
}

TEST_CASE("every check that can be a cause reaches the leader, with the subject that its text implies") {
  const net::SocketName name = net::to_socket_name(net::Address{net::IpAddress::loopback(), 0});
  const UniqueFd fd(socket(AF_INET, SOCK_STREAM, 0));
  sockaddr_in bound{};
  socklen_t size = sizeof bound;
  REQUIRE(bind(fd.get(), name.get(), name.size) == 0);
  REQUIRE(getsockname(fd.get(), reinterpret_cast<sockaddr*>(&bound), &size) == 0);

  std::set<model::CheckName> arrived;
  for (const model::Finding& finding :
       findings_of_broken_host({net::IpAddress::loopback(), ntohs(bound.sin_port)})) {
    HostFaults faults;
    const MonoTime later = MonoTime() + kHostFaultConfirmation;
    faults.update({finding}, MonoTime());
    faults.update({finding}, later);
    auto report =
        decode<model::HostReport>(encode(model::HostReport{true, hours(1), faults.confirmed(later)}));
    REQUIRE(report.ok());
    for (model::ReportedFinding& reported : report->findings) reported.finding.subject = {};  // as in 0.4.0
    model::sanitize(*report);
    for (const model::ReportedFinding& reported : report->findings) {
      INFO(finding.where);
      EXPECT(reported.finding.subject == finding.subject);
      arrived.insert(reported.finding.check);
    }
  }
  for (const model::CheckRow& row : model::kChecks) {
    const model::CheckName check(row.name);
    const bool is_named = row.explains != model::ReasonTrait::None || row.explains_application ||
                          row.raises != model::Raises::Always || row.per_subject ||
                          check.in({"firewall", "reverted"});
    INFO(check);
    if (is_named) EXPECT(arrived.contains(check));
  }
}

}  // namespace mesh::agent::harm_checks_test
