#include "agent/doctor/traffic.h"

#include "agent/doctor/proxy_protocol.h"
#include "agent/proxy/probe/application_check.h"
#include "agent/proxy/telemetry/metrics.h"
#include "agent/proxy/transport/proxy_header.h"
#include "tests/test.h"
#include "tests/unit/agent/proxy/tables.h"

namespace mesh::agent::doctor::traffic_test {

using model::FindingLevel;
using model::ReasonCode;

constexpr MonoTime kStart{hours(1)};

TEST_CASE("recent failures are grouped, bounded and forgotten") {
  proxy::RecentFailures failures;
  failures.record({true, "", "", ReasonCode::HandshakeFailed}, kStart);
  EXPECT(failures.list(kStart).empty());
  for (int i = 0; i < 100; ++i) {
    failures.record({false, "web", std::to_string(i), ReasonCode::NoRoute}, kStart);
    failures.record({false, "web", "db", ReasonCode::HostTimeout}, kStart);
  }
  REQUIRE_EQ(failures.list(kStart).size(), proxy::kRecentFailuresMax);
  EXPECT_EQ(failures.list(kStart).front().count, 100U);
  const MonoTime later = kStart + proxy::kRecentFailureAge + seconds(1);
  failures.record({false, "web", "db", ReasonCode::HostTimeout}, later);
  REQUIRE_EQ(failures.list(later).size(), 1U);
  EXPECT_EQ(failures.list(later).front().count, 1U);
}

TEST_CASE("a probe does not blame the application for an older agent's descriptor limit") {
  proxy::ProbeResult result{.step = proxy::ProbeStep::Done};
  result.application = {static_cast<std::uint32_t>(ReasonCode::ConnectRefused),
                        "connect: Too many open files"};
  EXPECT_EQ(hop_findings(result, {}).back().check, "agent");
}

TEST_CASE("a resource shortage removes the fix, unless the finding quotes an application") {
  Findings findings{fault({"servers", "a"}, "socket: Cannot allocate memory", "start the servers"),
                    warning({"health", "web"}, "HTTP 500: Too many open files", "repair web")};
  account_for_shortage(findings, {.open = 10, .limit = 1000}, false);
  REQUIRE_EQ(findings.size(), 2U);
  EXPECT_EQ(findings[0].fix, "");
  EXPECT_EQ(findings[1].fix, "repair web");
  account_for_shortage(findings, {.open = 900, .limit = 1000}, false);
  EXPECT_EQ(findings[0].check, "descriptors");
  EXPECT(findings[0].level == FindingLevel::Warning);
}

TEST_CASE("a limit is a warning for a minute, and a denial never is") {
  const auto level = [](ReasonCode reason, Duration age) {
    const TrafficCheck check(std::make_shared<proxy::ProxySnapshot>(),
                             {{false, "web", "db", reason, 3, kStart}}, kStart + age);
    return check.findings({}, "eth0").at(0).level;
  };
  EXPECT_EQ(level(ReasonCode::RateLimited, seconds(59)), FindingLevel::Warning);
  EXPECT_EQ(level(ReasonCode::RateLimited, seconds(61)), FindingLevel::Ok);
  EXPECT_EQ(level(ReasonCode::DeniedByIntention, seconds(1)), FindingLevel::Ok);
}

TEST_CASE("a PROXY protocol mismatch is a warning that names the setting") {
  for (const std::string_view mismatch : {proxy::kMissingProxyHeader, proxy::kUnexpectedProxyHeader}) {
    const TrafficCheck check(
        std::make_shared<proxy::ProxySnapshot>(),
        {{false, "edge", std::string(mismatch) + "0.0.0.0:443", ReasonCode::ProtocolError, 3, kStart}},
        kStart);
    EXPECT(check.targets().empty());
    const model::Finding finding = check.findings({}, "eth0").at(0);
    EXPECT_EQ(finding.level, FindingLevel::Warning);
    EXPECT(finding.fix.ends_with("proxy_protocol_from"));
  }
}

TEST_CASE("a probe of an older agent passes TCP and TLS and warns about the rest") {
  const Findings hops = hop_findings(
      {.step = proxy::ProbeStep::Request, .reason = ReasonCode::InstanceUnknown, .unsupported = true},
      "eth0");
  REQUIRE_EQ(hops.size(), 3U);
  EXPECT_EQ(hops[1].level, FindingLevel::Ok);
  EXPECT_EQ(hops[2].level, FindingLevel::Warning);
}

TEST_CASE("a failed tunnel is a network finding that names the hop") {
  using proxy::TunnelFault;
  const auto finding = [](TunnelFault cause) {
    proxy::ProbeResult result{.target = {.service = "peer/east/db", .node = "far"},
                              .step = proxy::ProbeStep::Handshake,
                              .reason = ReasonCode::HostTimeout,
                              .tunnel = proxy::TunnelReport{.fault = cause}};
    result.target.endpoint.mesh.port = 8303;
    return hop_findings(result, "eth0").back();
  };
  EXPECT_EQ(finding(TunnelFault::HostUnreachable).what,
            "the peer's gateway cannot reach far on TCP port 8303");
  EXPECT(finding(TunnelFault::Unexplained).fix.starts_with("in peer east, allow TCP port 8303"));
  for (const TunnelFault cause : {TunnelFault::NoLink, TunnelFault::Denied, TunnelFault::Overloaded})
    EXPECT_EQ(finding(cause).check, "network");
  EXPECT_EQ(finding(TunnelFault::None).check, "tls");
}

TEST_CASE("a blocked local gateway and a missing direct route each name their port") {
  proxy::ProbeResult result{.target = {.service = "peer/east/db", .node = "far"},
                            .step = proxy::ProbeStep::Connect,
                            .reason = ReasonCode::HostTimeout};
  result.target.endpoint.mesh.port = 8303;
  const std::string direct = hop_findings(result, "eth0").back().fix;
  EXPECT_NE(direct.find("TCP port 8303"), std::string::npos);
  EXPECT(direct.ends_with("'meshctl peer update east --network gateways'"));
  result.tunnel = proxy::TunnelReport{.fault = proxy::TunnelFault::GatewayUnreachable};
  result.tunnel->gateways.push_back(net::Address::parse("10.0.0.1:8304").value());
  EXPECT(hop_findings(result, "eth0").back().fix.starts_with("allow TCP port 8304 from this host"));
}

// A listener whose failures are checked every 15 s.
struct MismatchedListener {
  explicit MismatchedListener(std::string_view kind) : destination(std::string(kind) + "0.0.0.0:443") {}

  Findings check(int failed, std::string_view accepted_stage = "", std::string_view at = "0.0.0.0:443") {
    now += seconds(15);
    for (int i = 0; i < failed; ++i)
      failures.record({false, "edge", destination, ReasonCode::ProtocolError}, now);
    if (!accepted_stage.empty()) accepted.with({"edge", at, accepted_stage}).add();
    return mismatches.update(failures.list(now), metrics, now);
  }

  std::string destination;
  MetricRegistry metrics;
  CounterFamily accepted = proxy::ProxyMetrics(metrics).ingress_accepted;
  proxy::RecentFailures failures;
  ProxyMismatches mismatches;
  MonoTime now = kStart;
};

TEST_CASE("a lasting PROXY protocol mismatch is an error until a connection is accepted") {
  MismatchedListener missing(proxy::kMissingProxyHeader);
  EXPECT(missing.check(5, "proxy_header").empty());
  const Findings found = missing.check(1, "http");  // a direct client
  REQUIRE_EQ(found.size(), 1U);
  EXPECT(found[0].level == FindingLevel::Error);
  EXPECT_EQ(found[0].where, "0.0.0.0:443 (ingress of edge)");
  EXPECT(found[0].what.ends_with("it sends no PROXY protocol header"));
  EXPECT(missing.check(1, "proxy_header").empty());

  MismatchedListener unexpected(proxy::kUnexpectedProxyHeader);
  EXPECT(unexpected.check(5).empty());
  EXPECT_EQ(unexpected.check(1, "http", "0.0.0.0:80").size(), 1U);
  for (int i = 0; i < 4; ++i) EXPECT_EQ(unexpected.check(0).size(), 1U);
  EXPECT(unexpected.check(0).empty());
}

TEST_CASE("a scanner causes no PROXY protocol error") {
  MismatchedListener idle(proxy::kUnexpectedProxyHeader);
  EXPECT(idle.check(1000).empty());
  EXPECT(idle.check(0).empty());
  MismatchedListener quiet(proxy::kUnexpectedProxyHeader);
  for (int i = 0; i < 20; ++i) EXPECT(quiet.check(1000, i % 4 == 1 ? "tls" : "").empty());
}

TEST_CASE("a peer's rate limit is raised in the peer") {
  const TrafficCheck check(std::make_shared<proxy::ProxySnapshot>(),
                           {{false, "web", "peer/east/api", ReasonCode::RateLimited, 3, kStart}}, kStart);
  EXPECT(check.findings({}, "eth0")
             .at(0)
             .fix.ends_with("in peer east: 'meshctl config show service-defaults api'"));
}

TEST_CASE("the checks of an imported instance are listed in its peer") {
  const std::string name = "peer/east/api";
  auto sites = std::make_shared<proxy::RemoteSites>();
  sites->by_alias["east"].reachable = true;
  auto api = std::make_shared<proxy::ServiceEndpoints>();
  api->ports["main"].emplace_back().healthy = false;
  proxy::ProxySnapshot snapshot;
  snapshot.sites = sites;
  snapshot.endpoints = proxy::table_of<proxy::EndpointTable>({{name, api}});
  snapshot.routes = proxy::table_of<proxy::RouteTable>(
      {{net::Address::parse("127.128.0.5:80").value(),
        proxy::Route{model::ServiceName::parse(name), "main", model::Protocol::Tcp}}});
  std::string fixes;
  for (const model::Finding& step : plan_path(snapshot, {"web", name}).findings) fixes += step.fix + '\n';
  EXPECT_NE(fixes.find("meshctl health --state critical --dc east"), std::string::npos);
}

TEST_CASE("the first five bytes of a response identify its protocol") {
  using proxy::detect_protocol;
  using proxy::DetectedProtocol;
  EXPECT(!detect_protocol("HTTP"));
  EXPECT(detect_protocol("HTTP/1.1 400") == DetectedProtocol::Http1);
  EXPECT(detect_protocol({"\0\0\6\4\0", 5}) == DetectedProtocol::Http2);
  EXPECT(detect_protocol({"\x15\3\3\0\2", 5}) == DetectedProtocol::Tls);
  EXPECT(detect_protocol("-ERR unknown") == DetectedProtocol::Other);
}

TEST_CASE("doctor names no person, and does not probe as one") {
  proxy::RecentFailures failures;
  for (const char* source : {"person/alice", "person/bob"})
    failures.record({false, source, "db", ReasonCode::HostTimeout}, kStart);
  const auto snapshot = std::make_shared<proxy::ProxySnapshot>();
  const Findings findings = TrafficCheck(snapshot, failures.list(kStart), kStart).findings({}, "eth0");
  REQUIRE_EQ(findings.size(), 1U);
  EXPECT_EQ(findings[0].where, "person/* -> db");
  EXPECT_EQ(findings[0].fix, "run 'meshctl doctor' on a host of db");
}

}  // namespace mesh::agent::doctor::traffic_test
