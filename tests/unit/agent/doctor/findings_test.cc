#include "agent/doctor/findings.h"

#include "agent/doctor/clocks.h"
#include "tests/test.h"

namespace mesh::agent::findings_test {

using model::Finding;
using model::FindingLevel;

const WallTime kNow{hours(24) * 365 * 50};

net::Address at(const char* text) { return net::Address::parse(text).value(); }

bool has(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

// REQUIRES one finding.
Finding only(const DoctorFacts& facts) {
  const auto findings = findings_of(facts);
  REQUIRE_EQ(findings.size(), 1u);
  EXPECT_EQ(findings[0].fix.empty(), findings[0].level == FindingLevel::Ok);  // no fault without a fix
  return findings[0];
}

TEST_CASE("a port is ours, nobody's, or another program's, which is named with the key to change") {
  DoctorFacts facts;
  facts.ports.push_back({.key = "ports.http", .where = at("127.0.0.1:8500"), .owner = "meshd (pid 7)", .ours = true});
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.ports[0].ours = false;
  facts.ports[0].owner = "nginx (pid 812)";
  const Finding taken = only(facts);
  EXPECT_EQ(taken.level, FindingLevel::Error);
  EXPECT_EQ(taken.what, "in use by nginx (pid 812)");
  EXPECT(has(taken.where, "tcp 127.0.0.1:8500"));
  EXPECT(has(taken.fix, "ports.http"));
  facts.ports[0].owner.clear();
  EXPECT_EQ(only(facts).what, "the port is not open");
}

TEST_CASE("gossip is well, meets hosts of other meshes, or has a name twice") {
  DoctorFacts facts;
  facts.node = "host-a";
  facts.pool = PoolFact{.alive = 3};
  EXPECT_EQ(only(facts).what, "3 other members are alive");
  facts.pool->stranger = "10.0.0.9:8301";
  facts.pool->stranger_ago = minutes(11);
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.pool->stranger_ago = minutes(1);
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).fix, "`join`"));
  facts.pool->namesakes = {"10.0.0.7:8301"};
  EXPECT_EQ(only(facts).level, FindingLevel::Error);
  EXPECT(has(only(facts).what, "host-a is also the name of a live host at 10.0.0.7:8301"));
}

TEST_CASE("a cluster time in the future comes with the command, and a wrong clock with its server") {
  model::StatusResponse status;
  status.time = kNow;
  EXPECT(doctor::cluster_time_findings(status).empty());  // an older release
  status.cluster_time = kNow + model::kClockErrorMin;
  EXPECT(doctor::cluster_time_findings(status).empty());
  status.cluster_time = kNow + hours(48);
  status.servers.push_back({.name = "host-b", .clock_ahead = -minutes(5)});
  const auto found = doctor::cluster_time_findings(status);
  REQUIRE_EQ(found.size(), 2u);
  EXPECT(has(found[0].what, "behind"));
  EXPECT(has(found[0].fix, "host-b"));
  EXPECT(has(found[1].fix, "'meshctl cluster reset-time'"));
}

TEST_CASE("a clock that is days ahead is blamed instead of the servers") {
  DoctorFacts facts;
  facts.servers = ServersFact{.link = "this host rejected the certificate of the server: a certificate in the chain has expired"};
  EXPECT_EQ(only(facts).check, "clock");
  EXPECT(has(only(facts).fix, "correct this clock"));
}

TEST_CASE("a clock is told when it is more than half a minute off, either way") {
  DoctorFacts facts;
  facts.clock_ahead = seconds(30);
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.clock_ahead = seconds(31);
  EXPECT(has(only(facts).what, "31 s ahead"));
  facts.clock_ahead = -minutes(10);
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).what, "600 s behind"));
}

TEST_CASE("servers: a host that gets no catalog from a running server is told the server's reason") {
  DoctorFacts facts;
  facts.servers = ServersFact{.link = "connected to 10.0.0.11:8300", .failure = error(Code::Denied, "node x is not a member")};
  EXPECT_EQ(only(facts).level, FindingLevel::Error);
  EXPECT(has(only(facts).what, "the servers reject this host: node x is not a member"));
  EXPECT(has(only(facts).fix, "meshctl leave --force"));
  facts.servers->failure = error(Code::Unavailable, "this server is behind the agent");
  EXPECT(has(only(facts).what, "no server is reachable"));
  facts.servers->leader = "10.0.0.11:8300";
  EXPECT(has(only(facts).what, "does not send the catalog: this server is behind the agent"));
}

TEST_CASE("servers: unreachable and leaderless are errors, an old catalog is a warning") {
  DoctorFacts facts;
  facts.servers = ServersFact{.connected = true, .link = "", .leader = "10.0.0.11:8300", .addresses = {"10.0.0.11:8300"}, .age = seconds(1)};
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.servers->age = minutes(5);
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  facts.servers->leader.clear();
  EXPECT_EQ(only(facts).level, FindingLevel::Error);
  EXPECT(has(only(facts).what, "no leader"));
  facts.servers->connected = false;
  facts.servers->link = "connection refused";
  EXPECT(has(only(facts).what, "connection refused"));
  EXPECT(has(only(facts).what, "5m0s old"));
  facts.servers->addresses.clear();
  EXPECT_EQ(only(facts).where, "none known");
  facts.servers->connected = true;  // as in `meshd dev`
  EXPECT_EQ(only(facts).where, "in this process");
}

TEST_CASE("the key-value store: a warning at 80 % of its limit, an error when it is full") {
  DoctorFacts facts;
  facts.keys = KeysFact{.bytes = std::uint64_t{79} << 20, .bytes_max = std::uint64_t{100} << 20};
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  EXPECT_EQ(only(facts).what, "79 of 100 MiB");
  facts.keys->bytes = std::uint64_t{80} << 20;
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  facts.keys->bytes = facts.keys->bytes_max;
  EXPECT_EQ(only(facts).level, FindingLevel::Error);
  EXPECT(has(only(facts).fix, "limits.kv_mib"));
}

TEST_CASE("certificates: expired is an error, late or failed renewal a warning") {
  DoctorFacts facts;
  facts.now = kNow;
  CertificateFact& held = facts.certificates.emplace_back();
  held.not_before = kNow - hours(24);
  held.not_after = kNow + hours(6 * 24);
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  held.failure = "no leader";
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).what, "no leader"));
  held.failure.clear();
  held.not_before = kNow - hours(6 * 24);
  held.not_after = kNow + hours(24);
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  held.not_after = kNow - seconds(90);
  EXPECT_EQ(only(facts).level, FindingLevel::Error);
  EXPECT(has(only(facts).what, "expired 1m30s ago"));
  held.not_before = kNow + minutes(5);
  held.not_after = kNow + hours(24);
  EXPECT(has(only(facts).fix, "clock"));
  held = {.service = "web"};
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT_EQ(only(facts).where, "service web");
}

TEST_CASE("the authority: a warning in its last month, an error in its last week") {
  DoctorFacts facts;
  facts.now = kNow;
  facts.authority_ends = kNow + hours(30 * 24);
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.authority_ends = kNow + hours(29 * 24);
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).fix, "ca rotate"));
  facts.authority_ends = kNow + hours(6 * 24);
  EXPECT_EQ(only(facts).level, FindingLevel::Error);
  facts.authority_ends = kNow - seconds(90);
  EXPECT(has(only(facts).what, "expired 1m30s ago"));
}

TEST_CASE("steering: the best way is ok, what is worse says why and how to get better") {
  DoctorFacts facts;
  facts.steering = SteeringFact{.mode = "sk_lookup", .best = true, .settled = true, .reason = "steered"};
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.steering = SteeringFact{.mode = "listeners", .settled = true, .reason = "meshd-steer is not running", .hint = "start it"};
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT_EQ(only(facts).fix, "start it");
}

DnsFact dns_fact() {
  DnsFact dns;
  dns.name = "host-a.node.mesh";
  dns.expected = "10.0.0.11";
  dns.domain = "mesh";
  dns.server = "127.0.0.1:8600";
  dns.resolvers = {"10.0.0.2"};
  return dns;
}

TEST_CASE("the way of DNS: the fix is the line for the resolver that this host has") {
  DoctorFacts facts;
  facts.dns = dns_fact();
  SUBCASE("it resolves") {
    facts.dns->answers = {"10.0.0.11"};
    EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  }
  SUBCASE("systemd-resolved") {
    facts.dns->resolvers = {"127.0.0.53"};
    facts.dns->failure = "no such name";
    EXPECT(has(only(facts).fix, "'meshctl dns enable'"));
    EXPECT(!has(only(facts).fix, "steering"));
  }
  SUBCASE("no steering: the resolver must forward") {
    facts.dns->failure = "no such name";
    EXPECT(has(only(facts).fix, "server=/mesh/127.0.0.1#8600"));
  }
  SUBCASE("ACLs hide the node") {
    facts.dns->failure = "no such name";
    facts.dns->denied = true;
    EXPECT(has(only(facts).fix, "tokens.dns"));
    EXPECT(has(only(facts).fix, "'meshctl services import DIRECTORY'"));
  }
  SUBCASE("another answers") {
    facts.dns->answers = {"192.0.2.1"};
    EXPECT(has(only(facts).what, "192.0.2.1"));
    EXPECT_EQ(only(facts).level, FindingLevel::Error);
  }
}

TEST_CASE("a steered host is told the command that wires its resolver") {
  DoctorFacts facts;
  facts.dns = dns_fact();
  facts.dns->failure = "no such name";
  facts.steering = SteeringFact{.mode = "sk_lookup", .best = true, .settled = true, .dns = true, .reason = "steered"};
  const auto findings = findings_of(facts);
  REQUIRE_EQ(findings.size(), 2u);
  EXPECT(findings[1].fix.starts_with("'meshctl dns enable'"));
}

TEST_CASE("the data directory: room, permissions, a disk that fails") {
  DoctorFacts facts;
  facts.data_dir = DataDirFact{.path = "/var/lib/meshd", .bytes_free = model::kDiskFreeWarning, .bytes_total = model::kDiskFreeWarning * 4};
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.data_dir->bytes_wanted = 1;
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  facts.data_dir->bytes_wanted = 0;
  facts.data_dir->bytes_free = model::kDiskFreeWarning - 1;
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  facts.data_dir->bytes_free = model::kDiskFreeError - 1;
  EXPECT_EQ(only(facts).level, FindingLevel::Error);
  facts.data_dir->trouble = "writable by all users";
  EXPECT(has(only(facts).what, "all users"));
  facts.data_dir->failure = "Input/output error";
  EXPECT(has(only(facts).what, "Input/output"));
}

TEST_CASE("a server that keeps no new saved state is told") {
  DoctorFacts facts;
  facts.now = kNow;
  facts.snapshots = SnapshotsFact{.path = "/var/lib/meshd/snapshots", .interval = hours(1)};
  facts.snapshots->server_since = kNow - minutes(119);
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.snapshots->server_since = kNow - minutes(121);
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  facts.snapshots->newest = kNow - minutes(90);
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.snapshots->newest = kNow - minutes(121);
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  facts.snapshots->failure = "Permission denied";
  EXPECT(has(only(facts).what, "Permission"));
}

TEST_CASE("a service that is registered and does not listen is told") {
  DoctorFacts facts;
  facts.services.push_back({.id = "web-1", .where = at("127.0.0.1:8080")});
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).fix, "deregister web-1"));
  facts.services[0].listens = true;
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
}

TEST_CASE("egress policies are told with what they did, and when they may not hold") {
  DoctorFacts facts;
  facts.egress = {{.program = "legacy.service", .refuses = true, .connections = 3}};
  EXPECT_EQ(only(facts).what, "connections out of the mesh refused: 3; 'meshctl egress status' lists the destinations");
  facts.egress[0] = {.program = "legacy.service"};
  EXPECT_EQ(only(facts).what, "connections out of the mesh counted: 0");
  facts.egress[0].trouble = "no such tree";
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).what, "no such tree"));
}

TEST_CASE("a gRPC client that rejects its xDS configuration is a warning") {
  DoctorFacts facts;
  facts.xds = {{.service = "web", .streams = 2}};
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.xds[0].rejection = "unknown certificate provider";
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).what, "unknown certificate provider"));
}

TEST_CASE("a collector that does not take traces is a warning") {
  DoctorFacts facts;
  facts.traces = {.to = "http://127.0.0.1:4318"};
  EXPECT_EQ(only(facts).level, FindingLevel::Ok);
  facts.traces->trouble = "connection refused";
  EXPECT_EQ(only(facts).level, FindingLevel::Warning);
  EXPECT(has(only(facts).what, "connection refused"));
}

TEST_CASE("what other hosts can dial past the mesh is told, and a guard that is not in force is a warning") {
  DoctorFacts facts;
  facts.steering = SteeringFact{.mode = "sk_lookup", .best = true, .settled = true};
  facts.exposures = {{.id = "local", .where = at("10.0.0.1:1")},
                     {.id = "open", .where = at("10.0.0.1:2"), .listens = true},
                     {.id = "mesh", .where = at("10.0.0.1:3"), .exposure = model::Exposure::Mesh, .listens = true}};
  const auto of = [&](std::string_view id) {
    for (const model::Finding& finding : findings_of(facts))
      if (finding.where == id) return fmt::format("{} {}", enum_text(finding.level), finding.what);
    return std::string();
  };
  EXPECT_EQ(of("local"), "");
  EXPECT(of("open").starts_with("ok other hosts can connect to 10.0.0.1:2 bypassing the mesh"));
  EXPECT_EQ(of("mesh"), "ok 10.0.0.1:3 refuses other hosts");
  facts.exposures.back().unguarded = "meshd-steer is not running";
  EXPECT_EQ(of("mesh"), "error exposure: mesh may not be enforced on 10.0.0.1:3: meshd-steer is not running");
}

}  // namespace mesh::agent::findings_test
