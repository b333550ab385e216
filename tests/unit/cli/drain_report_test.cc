#include "cli/drain/drain_report.h"

#include "tests/test.h"

namespace mesh::cli::drain_report_test {

bool mentions(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

model::DrainStatus drained_wiki() {
  return {
      .node = "app2", .drained = true, .published = true, .instances = {{.id = "wiki", .service = "wiki"}}};
}

TEST_CASE("drain report: an older agent's silence is no evidence") {
  model::DrainStatus status = drained_wiki();
  EXPECT_FALSE(drain_obstacle(status, false));
  EXPECT(mentions(drain_warnings(status).at(0), "app2 runs an older release"));
  EXPECT(drain_obstacle(status, true));
  status.requests = status.instances[0].requests = 1;
  EXPECT(mentions(drain_obstacle(status, false).value_or(DrainObstacle{}).text, "requests: 1"));
}

TEST_CASE("drain report: a preview names the recorded clients that still bypass the mesh") {
  std::vector<model::DirectFlow> flows = {
      {.destination = "db", .address = "10.0.0.1", .count = 1},
      {.destination = "wiki", .address = "10.0.0.2", .count = 2, .refused = 2},
      {.destination = "wiki", .node = "edge", .source = "front", .count = 1, .captured = true}};
  EXPECT(recorded_direct_warnings(drained_wiki(), flows).empty());
  flows.push_back({.destination = "wiki", .address = "10.0.0.4", .count = 1});
  EXPECT(recorded_direct_warnings(drained_wiki(), flows).at(0).ends_with("directly: 10.0.0.4"));
}

TEST_CASE("drain report: what the agent cannot see is a warning, and fails a strict drain") {
  model::DrainStatus status = drained_wiki();
  status.evidence = model::DrainEvidence{.finished = true};
  EXPECT_FALSE(drain_obstacle(status, true));
  EXPECT(drain_warnings(status).empty());
  status.evidence->unchecked = {{"wiki", "it has its own network namespace"}};
  EXPECT_FALSE(drain_obstacle(status, false));
  EXPECT(mentions(drain_warnings(status).at(0), "could not be checked for wiki"));
  EXPECT(drain_obstacle(status, true));
}

TEST_CASE("drain report: the connections of a replaced process of an older release are awaited") {
  model::DrainStatus status = drained_wiki();
  status.connections = 2;
  status.evidence = model::DrainEvidence{.unattributed = 2};
  EXPECT(mentions(drain_obstacle(status, false).value_or(DrainObstacle{}).text, "a replaced agent process"));
}

TEST_CASE("drain report: a direct client is not said to bypass the mesh long after its last connection") {
  model::DrainStatus status = drained_wiki();
  status.evidence = model::DrainEvidence{
      .callers = {{.instance = "wiki", .name = "10.0.0.7", .direct = true, .idle = seconds(40)}}};
  model::judge_drain(*status.evidence);
  EXPECT(mentions(drain_warnings(status).at(0), "bypassed the mesh earlier"));
  status.evidence->callers[0].idle = seconds(1);
  model::judge_drain(*status.evidence);
  EXPECT(mentions(drain_warnings(status).at(0), "which bypass the mesh: 10.0.0.7"));
}

TEST_CASE("drain report: a direct client on a member's host is named in a warning, but not awaited") {
  model::DrainStatus status = drained_wiki();
  status.evidence = model::DrainEvidence{
      .finished = true,
      .callers = {{.instance = "wiki", .name = "10.0.0.8", .direct = true, .member = true, .active = true}}};
  EXPECT_FALSE(drain_obstacle(status, true));
  EXPECT(mentions(drain_warnings(status).at(0), "from other clients there: 10.0.0.8"));
  EXPECT(drain_members_text(status).empty());
}

}  // namespace mesh::cli::drain_report_test
