#include "server/traffic/flow_ledger.h"

#include "base/version.h"
#include "model/catalog/address_index.h"
#include "model/releases.h"
#include "tests/test.h"

namespace mesh::server::flow_ledger_test {

constexpr WallTime kStart{seconds(1'800'000'000)};

// Host N is named hN and has the address 10.0.0.N. Host 1 runs db, and host 2 runs jobs.
struct Mesh {
  Mesh() {
    for (const int host : {1, 2}) put_host(host);
    put_instance(1, {.name = "db", .port = 5432});
    put_instance(2, {.name = "jobs"});
    REQUIRE(ledger.open({}, context).ok());
  }

  static std::string id(int host) { return fmt::format("{:08}-0000-4000-8000-000000000001", host); }

  void put(model::TableId table, Bytes key, Bytes value) {
    REQUIRE(context.catalog.change({table, std::move(key), std::move(value)}, ++index).ok());
    context.catalog.advance(index);
  }

  void put_host(int host, std::string_view release = version(), std::optional<WallTime> revoked_at = {}) {
    const std::string name = fmt::format("h{}", host);
    const model::Node node{.id = model::NodeId(id(host)),
                           .name = name,
                           .address = fmt::format("10.0.0.{}", host),
                           .mesh_port = 21000,
                           .version = std::string(release)};
    put(model::kTableNodes, id(host), encode(node));
    const model::Member member{.node_id = node.id,
                               .name = name,
                               .services = {host == 1 ? "db" : "jobs"},
                               .joined_at = kStart - hours(48),
                               .revoked_at = revoked_at};
    context.members.put(id(host),
                        context.members.prepare({model::kTableMembers, id(host), encode(member)}).value());
  }

  void put_instance(int host, const model::ServiceDefinition& definition) {
    put(model::kTableInstances, model::key_on_node(id(host), definition.name),
        encode(model::instance_of(definition, model::NodeId(id(host)))));
  }

  void fail(int host) {
    model::Check check;
    check.node_id = model::NodeId(id(host));
    check.check_id = model::kSerfHealth;
    check.status = model::CheckStatus::Critical;
    put(model::kTableChecks, model::key_on_node(id(host), model::kSerfHealth), encode(check));
  }

  void protect(const std::string& service, model::ProtectionStage stage) {
    const model::Intention rule{.id = service,
                                .source = "*",
                                .destination = service,
                                .protection = model::Protection{.stage = stage}};
    put(model::kTableIntentions, rule.id, encode(rule));
  }

  void pass(Duration time) {
    context.now += time;
    context.steady_now += time;
  }

  model::FlowReportResponse report(int host, model::FlowReport body = {}) {
    body.whole = true;
    return ledger.report(id(host), true, std::move(body), context).response;
  }

  model::FlowsResponse read(std::string service = "db", Duration since = {}) {
    return ledger.read({.service = std::move(service), .since = since}, context);
  }

  std::string gaps(std::string service = "db", Duration since = {}) {
    std::string text;
    const model::FlowsResponse response = read(std::move(service), since);
    for (const model::RecordGap& gap : response.coverage->gaps) text += gap.text + ";";
    return text;
  }

  FlowContext context{.now = kStart, .steady_now = MonoTime(hours(1))};
  FlowLedger ledger;
  std::uint64_t index = 0;
};

model::DirectFlow direct(std::string source, std::string address = {}) {
  return {.destination = "db",
          .address = std::move(address),
          .node = "forged",
          .source = std::move(source),
          .first_seen = kStart,
          .last_seen = kStart,
          .count = 1,
          .open = 1};
}

TEST_CASE("a unit's calls to its own host have a separate row, which explains no other host's client") {
  Mesh mesh;
  model::DirectFlow local = direct("jobs");
  local.same_host = true;
  mesh.report(1, {.direct = {direct("", "10.0.0.2")}});
  mesh.report(2, {.direct = {local}});
  EXPECT_EQ(std::ranges::count(mesh.read().direct, "", &model::DirectFlow::source), 1);
  mesh.report(2, {.direct = {local, direct("jobs")}});
  const std::vector<model::DirectFlow> rows = mesh.read().direct;
  EXPECT_EQ(rows.size(), 2U);
  EXPECT_EQ(std::ranges::count(rows, true, &model::DirectFlow::same_host), 1);
}

TEST_CASE("a gap names each host of the service that the leader cannot hear") {
  Mesh mesh;
  EXPECT(mesh.gaps().starts_with("h1 has not reported to the current leader"));
  EXPECT_EQ(mesh.gaps(""), mesh.gaps());
  EXPECT_EQ(mesh.gaps("jobs"), "");
  mesh.report(1);
  EXPECT_EQ(mesh.gaps(), "");
  mesh.pass(kFlowSilenceMax + seconds(1));
  EXPECT(mesh.gaps().starts_with("h1 has not reported since 2027-01-15T08:00:00Z"));
  mesh.report(1);
  mesh.put_host(1, model::last_release_without(model::kCallerRecordLevel));
  EXPECT(mesh.gaps().ends_with("and dates an open mesh connection by its start;"));
  mesh.fail(1);
  EXPECT(mesh.gaps().starts_with("the agent on h1 has stopped or failed"));
}

TEST_CASE("a period ends with the hosts' reports, and a gap names the host of a caller from before it") {
  Mesh mesh;
  const model::Flow call{
      .source = "jobs", .destination = "db", .first_seen = kStart, .last_seen = kStart, .count = 1};
  mesh.report(1, {.flows = {call}});
  mesh.pass(seconds(50));
  const model::FlowsResponse response = mesh.read("db", seconds(30));
  EXPECT_EQ(response.flows.size(), 1U);
  EXPECT(response.coverage->until <= kStart);
  EXPECT(response.coverage->until - response.coverage->since == seconds(30));

  mesh.report(1, {.flows = {call}});
  EXPECT(mesh.read("db", seconds(30)).flows.empty());
  mesh.put_host(2, model::last_release_without(model::kCallerRecordLevel));
  EXPECT(mesh.gaps("db", seconds(30)).ends_with("which of its processes connect directly;"));
  mesh.fail(2);
  EXPECT(mesh.gaps("db", seconds(30)).starts_with("the agent on h2 has stopped or failed"));
}

TEST_CASE("the list of gaps is limited") {
  Mesh mesh;
  for (int host = 3; host < 40; ++host) {
    mesh.put_host(host);
    mesh.put_instance(host, {.name = "db", .port = 5432});
  }
  const model::FlowsResponse response = mesh.read();
  REQUIRE_EQ(response.coverage->gaps.size(), kRecordGapsMax);
  EXPECT_EQ(response.coverage->gaps.back().text, "23 more hosts or services have such gaps");
}

TEST_CASE("a host's loss is a gap within the period, also under the next leader") {
  Mesh mesh;
  mesh.report(1, {.lost_at = kStart - hours(2)});
  const Bytes file = mesh.ledger.save(kStart);
  mesh.ledger = FlowLedger();
  mesh.report(1);
  EXPECT(mesh.gaps().starts_with("the leader is still collecting"));
  REQUIRE(mesh.ledger.open(file, mesh.context).ok());
  EXPECT_EQ(mesh.gaps(),
            "a full table dropped callers of db that were last seen up to 2027-01-15T06:00:00Z;");
  EXPECT_EQ(mesh.gaps("db", hours(1)), "");
  EXPECT_EQ(mesh.gaps("jobs"), "");
}

TEST_CASE("the period begins after the last host that was removed without a record") {
  Mesh mesh;
  EXPECT(mesh.read().coverage->since == kStart - hours(48));
  EXPECT(mesh.read("db", hours(1)).coverage->since == kStart - hours(1));
  const Bytes file = mesh.ledger.save(kStart - hours(10));
  mesh.put_host(3, version(), kStart - hours(20));
  REQUIRE(mesh.ledger.open(file, mesh.context).ok());
  EXPECT(mesh.read().coverage->since == kStart - hours(48));
  EXPECT(!mesh.ledger.open("corrupt", mesh.context).ok());
  EXPECT(mesh.read().coverage->since == kStart - hours(20));
  mesh.put_host(4, version(), kStart - hours(5));
  REQUIRE(mesh.ledger.open(file, mesh.context).ok());
  EXPECT(mesh.read().coverage->since == kStart - hours(5));
}

TEST_CASE("a host claims only its own callers, clients and ports") {
  Mesh mesh;
  mesh.report(2, {.direct = {direct("jobs"), direct("node/h2"), direct("db"), direct("node/h1"),
                             direct("peer/west/jobs"), direct("", "10.9.9.9")},
                  .ports = {{.service = "db", .exposure = model::Exposure::Mesh}}});
  mesh.report(1, {.direct = {direct("", "10.0.0.2"), direct("", "10.0.0.1"), direct("", "192.0.2.7"),
                             direct("", "x")}});
  std::string text;
  const model::FlowsResponse response = mesh.read();
  for (const model::DirectFlow& row : response.direct)
    text += fmt::format("{}|{}|{} ", row.source, row.node, row.address);
  EXPECT_EQ(text, "|h1|10.0.0.1 ||192.0.2.7 jobs|h2| node/h2|h2| ");
  EXPECT(response.ports.empty());
}

TEST_CASE("open connections and ports do not outlive their host's reports") {
  Mesh mesh;
  EXPECT(mesh.read().coverage->uncounted.empty());  // the gap says that it is unknown
  mesh.report(1);
  EXPECT(mesh.read().coverage->uncounted == std::vector<std::string>{"db"});
  mesh.report(1, {.direct = {direct("", "192.0.2.7")},
                  .ports = {{.service = "db", .exposure = model::Exposure::Count, .counted_since = kStart}}});
  mesh.pass(minutes(1));
  model::FlowsResponse response = mesh.read("db", seconds(1));
  EXPECT_EQ(response.direct.at(0).open, 1U);
  EXPECT_EQ(response.ports.at(0).node, "h1");
  EXPECT(response.coverage->uncounted.empty());
  EXPECT(response.coverage->direct_since == kStart);
  response = mesh.ledger.read({.ports_only = true}, mesh.context);
  EXPECT(response.ports.size() == 1);
  EXPECT(response.direct.empty());

  mesh.fail(1);
  response = mesh.read();
  EXPECT(response.direct.at(0).open == 0);
  EXPECT(response.ports.empty());
  EXPECT(mesh.read("db", seconds(1)).direct.empty());
}

TEST_CASE("ports_only omits open ports") {
  Mesh mesh;
  mesh.report(1, {.ports = {{.service = "db", .reach = model::PortReach::Network}}});
  EXPECT(mesh.ledger.read({.ports_only = true}, mesh.context).ports.empty());
  EXPECT_EQ(mesh.read().ports.size(), 1U);
}

TEST_CASE("hosts get the addresses of observed and counted services when their hash differs") {
  Mesh mesh;
  const auto watched = [&mesh] {
    std::string text;
    for (const model::WatchedAddress& one : mesh.report(2).watched)
      text += fmt::format("{}={} ", one.service, one.address);
    return text;
  };
  EXPECT_EQ(mesh.report(2).watched_hash, 0U);
  mesh.protect("db", model::ProtectionStage::Observed);
  EXPECT_EQ(watched(), "db=10.0.0.1:5432 ");
  const std::uint64_t hash = mesh.report(2).watched_hash;
  EXPECT(mesh.report(2, {.watched_hash = hash}).watched.empty());

  mesh.put_instance(1,
                    {.name = "db",
                     .port = 5432,
                     .tagged_addresses = {{"wan", {"2001:db8::1", 15432}}, {"self", {"127.0.0.1", 5432}}}});
  mesh.put_instance(2, {.name = "cache", .port = 11211, .exposure = model::Exposure::Count});
  EXPECT_EQ(watched(), "db=10.0.0.1:5432 db=[2001:db8::1]:15432 cache=10.0.0.2:11211 ");
  EXPECT(mesh.report(2).watched_hash != hash);
  mesh.protect("db", model::ProtectionStage::Open);
  EXPECT_EQ(watched(), "cache=10.0.0.2:11211 ");
}

TEST_CASE("a forwarding host reports only people's denials, and the destination their other calls") {
  Mesh mesh;
  const auto flow = [](const char* source, std::uint64_t refused, const char* destination = "db") {
    return model::Flow{.source = source,
                       .destination = destination,
                       .first_seen = kStart,
                       .last_seen = kStart,
                       .count = 1,
                       .refused = refused};
  };
  const model::FlowReport door{.flows = {flow("person/denied", 1), flow("person/forged", 0), flow("web", 1),
                                         flow("person/denied", 1, "unknown")}};
  mesh.report(2, door);
  EXPECT(mesh.read("").flows.empty());
  mesh.put(model::kTableForwarders, Mesh::id(2),
           encode(model::Forwarder{.node_id = model::NodeId(Mesh::id(2))}));
  mesh.report(2, door);
  mesh.report(1, {.flows = {flow("person/allowed", 0)}});
  std::string sources;
  for (const model::Flow& one : mesh.read("").flows) sources += one.source + ';';
  EXPECT_EQ(sources, "person/allowed;person/denied;");
  EXPECT_EQ(mesh.gaps().find("person"), std::string::npos);
}

}  // namespace mesh::server::flow_ledger_test
