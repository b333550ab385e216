#include "server/traffic/traffic_intake.h"

#include "model/telemetry/flow.h"
#include "model/usage/api_traffic.h"
#include "server/traffic/traffic_merge.h"
#include "tests/unit/server/cluster_rig.h"

namespace mesh::server::traffic_intake_test {

constexpr WallTime kStart(hours(500'000));

model::TrafficReport calls(std::string source, std::string destination) {
  model::PairCounts pair{std::move(source), std::move(destination),
                         std::vector<std::uint64_t>(model::TrafficColumn::End)};
  pair.counts[model::TrafficColumn::Calls] = 1;
  return {.pairs = {pair}};
}

// Times are seconds. Hosts collect at multiples of 10, and steps close 2 s later.
struct Leader {
  static MonoTime at(int second) { return MonoTime(hours(1) + seconds(second)); }

  void report(const std::string& host, int collected, int received, bool continues = true) {
    model::TrafficReport body = calls("web", "api");
    body.sequence = static_cast<std::uint64_t>(collected);
    body.age = seconds(received - collected);
    body.continues = continues;
    REQUIRE(
        intake.add({.node_id = host, .received = at(received), .next_due = at(received + 10)}, body).ok());
  }
  // "CALLS+MISSING"
  std::string close(int second, std::set<std::string> shed = {}) {
    const model::TrafficStep step = intake.close({kStart, at(second), false, std::move(shed),
                                                  [this](const std::string& host) { return host != down; }});
    return fmt::format("{}+{}", step.pairs.empty() ? 0 : step.pairs[0].counts[model::TrafficColumn::Calls],
                       step.missing_reports);
  }

  TrafficIntake intake{at(0)};
  std::string down;
};

TEST_CASE("traffic intake: an announced report is missing until it arrives, and its calls count once") {
  Leader leader;
  leader.report("a", 10, 10);
  leader.report("b", 10, 10);
  EXPECT_EQ(leader.close(12), "2+0");
  leader.report("a", 20, 20, false);
  EXPECT_EQ(leader.close(22), "1+1");
  leader.report("b", 20, 30);
  EXPECT_EQ(leader.close(32), "1+1");  // its next report was rejected on the way
  leader.report("b", 20, 40);
  leader.report("b", 30, 40);
  leader.report("b", 40, 40);
  EXPECT_EQ(leader.close(42), "2+0");
}

TEST_CASE("traffic intake: a host that is down, or silent for minutes, is not awaited") {
  Leader leader;
  leader.report("a", 10, 10);
  leader.report("b", 10, 10);
  leader.down = "a";
  EXPECT_EQ(leader.close(22), "2+1");
  EXPECT_EQ(leader.close(302), "0+1");
  EXPECT_EQ(leader.close(312), "0+0");
}

TEST_CASE(
    "traffic intake: a released agent's report counts as missing once, when it is shed or arrives late") {
  Leader leader;
  EXPECT_EQ(leader.close(12, {"a"}), "0+1");
  leader.report("a", 10, 20, false);
  EXPECT_EQ(leader.close(22), "1+0");
  leader.report("b", 20, 30, false);
  EXPECT_EQ(leader.close(32), "1+1");
  EXPECT_EQ(leader.close(42), "0+0");
}

TEST_CASE("traffic intake: an agent reports only the pairs of its own services") {
  auto member = std::make_shared<model::Member>();
  member->name = "a";
  member->services = {"web"};
  TrafficIntake intake({});
  for (const char* source : {"web", "jobs"}) {
    model::TrafficReport report = calls(source, "api");
    REQUIRE(intake.add({"a", member, true, false, Leader::at(1)}, report).ok());
  }
  const model::TrafficStep step = intake.close({.start = kStart, .now = Leader::at(2)});
  REQUIRE_EQ(step.pairs.size(), 1U);
  EXPECT_EQ(step.pairs[0].source, "web");
}

TEST_CASE("traffic intake: only a large fleet holds its reports, which all describe the same step") {
  for (const auto& [hosts, spread] : {std::pair{3U, 1U}, {500U, 1U}, {1500U, 3U}, {5000U, 8U}}) {
    std::map<std::int64_t, std::size_t> arrivals;  // by second of the step
    for (std::size_t i = 0; i < hosts; ++i) {
      const std::string id = fmt::format("host-{}", i);
      const WallTime now = kStart + milliseconds(static_cast<std::int64_t>(i * 7));
      const auto first = next_traffic_report(id, traffic_hold_range(hosts), now);
      const WallTime due = now + first.next;
      REQUIRE(first.next > std::max(model::kTrafficStep / 2, first.hold));
      REQUIRE(first.next <= model::kTrafficStep * 2);
      REQUIRE(due - first.hold - model::traffic_step_start(due) < seconds(1));
      REQUIRE(next_traffic_report(id, traffic_hold_range(hosts), due + seconds(2)).next == seconds(8));
      ++arrivals[(due - model::traffic_step_start(due)) / seconds(1)];
    }
    EXPECT_EQ(arrivals.size(), spread);
    for (const auto& [second, count] : arrivals) EXPECT(count <= hosts / spread * 5 / 4);
  }
}

TEST_CASE("traffic intake: the leader acknowledges valid reports and rejects undecodable or oversized ones") {
  const TempDir dir = TempDir::make().value();
  ServerRig leader(new_cluster(dir));
  const auto code_of = [&leader](std::string_view path, Bytes body) {
    const auto response = leader.call<model::TrafficQuery>(path, std::move(body));
    REQUIRE(!response.ok());
    return response.error().code;
  };
  const auto response =
      leader.call<model::TrafficReportResponse>(model::kTrafficReportPath, calls("web", "api"));
  REQUIRE(response.ok());
  EXPECT(response->hold == Duration());
  for (const auto path : {model::kTrafficReportPath, model::kFlowReportPath, model::kApiTrafficReportPath})
    EXPECT(code_of(path, "\xff") == Code::Invalid);
  EXPECT(code_of(model::kTrafficReportPath, Bytes(std::size_t{3} << 20, 'x')) == Code::Invalid);
  model::TrafficReport large;
  large.pairs.resize(model::kTrafficReportPairsMax + 1);
  EXPECT(code_of(model::kTrafficReportPath, encode(large)) == Code::Invalid);

  REQUIRE(leader
              .call<model::ApiUsageQuery>(model::kApiTrafficReportPath,
                                          model::ApiTrafficReport{.truncated = true})
              .ok());
  EXPECT(leader.call<model::ApiUsage>(model::kApiUsagePath, model::ApiUsageQuery{.since = minutes(1)})
             .value()
             .truncated);
  EXPECT(code_of(model::kApiUsagePath, encode(model::ApiUsageQuery{.api = "unknown"})) == Code::NotFound);
}

TEST_CASE(
    "traffic intake: a person's calls come from a forwarding host or the destination, and are no symptom") {
  const auto step = [](const char* runs, bool forwards, const char* source, const char* destination) {
    TrafficIntake intake(Leader::at(0));
    const auto member = std::make_shared<const model::Member>(model::Member{.name = "a", .services = {runs}});
    const TrafficIntake::Arrival from{
        .node_id = "a", .member = member, .restricted = true, .forwards = forwards};
    model::TrafficReport report = calls(source, destination);
    REQUIRE(intake.add(from, report).ok());
    return std::make_shared<const model::TrafficStep>(intake.close({kStart, Leader::at(2)}));
  };
  EXPECT_EQ(step("door", true, "person/alice", "db")->pairs.size(), 1U);
  EXPECT_EQ(step("db", false, "person/alice", "db")->pairs.size(), 1U);
  EXPECT(step("alice", false, "person/alice", "db")->pairs.empty());
  EXPECT(step("door", true, "web", "db")->pairs.empty());
  EXPECT(step("web", true, "web", "person/alice")->pairs.empty());
  EXPECT(without_people(step("door", true, "person/alice", "db"))->pairs.empty());
  const model::TrafficStepPtr of_services = step("web", true, "web", "db");
  EXPECT(without_people(of_services) == of_services);
}

}  // namespace mesh::server::traffic_intake_test
