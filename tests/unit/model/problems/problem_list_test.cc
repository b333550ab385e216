#include "model/problems/problem_list.h"

#include <cmath>

#include "model/catalog/health_summary.h"
#include "model/problems/problem_names.h"
#include "model/telemetry/checks.h"
#include "tests/test.h"

namespace mesh::model::problem_list_test {

Problem failing_db() {
  return {.id = "errors/db",
          .severity = ProblemSeverity::Critical,
          .kind = "errors",
          .title = "Calls to db fail",
          .rule = "unknown",
          .service = "db",
          .node = "b",
          .services = {"db", "web"}};
}

TEST_CASE("the hash of a problem list follows causes and staleness, but not figures") {
  ProblemList list{.problems = {failing_db()}};
  const std::string hash = problem_list_hash(list);
  list.time += seconds(10);
  list.problems[0].evidence = {"12% of the calls failed."};
  list.problems[0].services = {"web", "db"};
  EXPECT_EQ(problem_list_hash(list), hash);
  list.problems[0].rule = "instance";
  EXPECT(problem_list_hash(list) != hash);
  EXPECT(problem_list_hash({.stale_reason = "starting"}) != problem_list_hash({}));
}

TEST_CASE("an outage is a stale list with one critical problem, whose hash does not depend on the time") {
  const ProblemList list = outage_problem_list(ServerOutage::NoLeader, WallTime());
  REQUIRE_EQ(list.problems.size(), 1u);
  EXPECT(list.stale);
  EXPECT(list.problems[0].severity == ProblemSeverity::Critical);
  EXPECT_EQ(outage_problem_list(ServerOutage::NoLeader, WallTime() + hours(1)).hash, list.hash);
  EXPECT(outage_problem_list(ServerOutage::Unreachable, WallTime()).hash != list.hash);
}

TEST_CASE("a host report is bounded and loses its control characters") {
  HostReport report{.enabled = true, .uptime = minutes(1)};
  const Finding finding{FindingLevel::Error, "data", "a\x1b[2J\xc2\x9b\xff\xc3\xa9", std::string(5000, 'x'),
                        ""};
  report.findings.assign(100, ReportedFinding{finding, hours(5)});
  report.findings[0].finding.cause = std::string(5000, 'x');
  sanitize(report);
  REQUIRE_EQ(report.findings.size(), kHostFindingsMax);
  EXPECT_EQ(report.findings[0].finding.where, "a?[2J??\xc3\xa9");
  EXPECT_EQ(report.findings[0].finding.what.size(), kHostFindingBytesMax);
  EXPECT_EQ(report.findings[0].finding.cause.size(), kHostFindingBytesMax);
  EXPECT(report.findings[0].age == minutes(1));
}

TEST_CASE("a problem makes the summary's services and its node unhealthy, and sorts them first") {
  HealthSummary summary;
  for (const char* name : {"api", "db", "Web"}) summary.services.push_back({name, {}, CheckStatus::Passing});
  for (const char* name : {"a", "b"}) summary.nodes.push_back({name, "", false, CheckStatus::Passing});
  HealthSummary unknown = summary;
  add_problems(unknown, nullptr);
  EXPECT(!unknown.traffic_known);
  EXPECT(unknown.services[1].check_status == CheckStatus::Passing);
  const ProblemList partial{.unreported_nodes = {"a"}};
  add_problems(unknown, &partial);
  EXPECT(!unknown.traffic_known);

  const ProblemList list{.problems = {failing_db()}};
  add_problems(summary, &list);
  EXPECT(summary.traffic_known);
  EXPECT_EQ(summary.services[1].name, "Web");
  EXPECT_EQ(summary.services[1].problem, "Calls to db fail");
  EXPECT(summary.services[1].status == CheckStatus::Critical);
  EXPECT(summary.services[1].check_status == CheckStatus::Passing);
  EXPECT(summary.services[2].status == CheckStatus::Passing);
  EXPECT(summary.services[2].problem.empty());
  EXPECT(summary.nodes[0].name == "b");
  EXPECT(summary.nodes[0].status == CheckStatus::Critical);
}

TEST_CASE(
    "a report of many resources keeps the host's, fits released servers, and rules out nothing it drops") {
  const std::uint32_t cpu = resource_bit(Resource::Cpu);
  const ResourceShift shift{0, 0.1, 0.7, hours(2), {}, ""};
  HostReport report{.enabled = true, .uptime = hours(1)};
  for (int i = 0; i < 600; ++i) report.resources.push_back({fmt::format("{:0>90}", i), cpu, {shift}});
  report.resources.push_back({"", cpu, {shift, {40, 0, 1, {}, {}, ""}, {5, 0, std::nan(""), {}, {}, ""}}});
  sanitize(report);
  EXPECT_LT(encode(report).size(), kResourceReportBytesMax);
  EXPECT(report.resources[0] == ResourceReport{"", cpu, {{0, 0.1, 0.7, hours(1), {}, ""}}});
  EXPECT_EQ(report.resources[kResourceShiftsMax - 1].shifts.size(), 1U);
  EXPECT(report.resources[kResourceShiftsMax].shifts.empty());
  EXPECT_EQ(report.resources[kResourceShiftsMax].measured, 0U);
  report.enabled = false;
  sanitize(report);
  EXPECT(report.resources.empty());
}

}  // namespace mesh::model::problem_list_test
