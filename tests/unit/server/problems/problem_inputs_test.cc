#include "server/problems/cluster_problems.h"
#include "server/problems/problem_events.h"
#include "tests/unit/server/peering_maker.h"

namespace mesh::server::problem_inputs_test {

TEST_CASE("only the latest change of an intention is an undoable event") {
  Applier applier;
  model::InitCommand init = first_init();
  init.level = 2;
  applier.run(init);
  for (const auto action : {model::IntentionAction::Allow, model::IntentionAction::Deny})
    applier.run(model::IntentionUpsertCommand{{.source = "web", .destination = "db", .action = action}});
  const State& state = applier.state();
  const auto events = recent_changes(state.catalog(), state.history(), WallTime());
  REQUIRE_EQ(events.size(), 2u);
  EXPECT_EQ(events[0].summary, "The intention web -> db (allow) was created.");
  EXPECT_EQ(events[1].summary, "The intention web -> db (deny) was changed.");
  EXPECT(!events[0].undoable);
  EXPECT(events[1].undoable);
  EXPECT_EQ(events[1].change, applier.index);
  EXPECT(recent_changes(state.catalog(), state.history(), state.time() + seconds(1)).empty());
}

TEST_CASE("a change of a check's status is an event") {
  Applier applier;
  model::InitCommand init = first_init();
  init.level = 2;
  applier.run(init);
  model::RegisterCommand body = registration("n");
  body.checks = {{.check_id = "c"}};
  applier.run(body);
  applier.run(model::CheckUpdateCommand{"n", "c", model::CheckStatus::Passing, "fine"});
  const auto events = recent_changes(applier.state().catalog(), applier.state().history(), WallTime());
  REQUIRE_EQ(std::ranges::count(events, "check", &model::ProblemEvent::kind), 1);
  EXPECT_EQ(events.back().summary, "Check c on n changed from critical to passing.");
}

TEST_CASE("a server that is down is a problem, and critical without failure tolerance") {
  std::vector<model::ServerStatus> servers;
  for (const char* name : {"a", "b", "c", "d", "e"})
    servers.push_back({.name = name, .role = model::ServerRole::Voter});
  const auto problems_with = [&servers](std::vector<model::Problem> problems) {
    add_cluster_problems(problems, servers, WallTime() + hours(1));
    return problems;
  };
  servers[1].last_contact = seconds(5);
  EXPECT(problems_with({}).empty());
  servers[1].last_contact = minutes(1);
  REQUIRE_EQ(problems_with({}).size(), 1u);
  EXPECT(problems_with({})[0].severity == model::ProblemSeverity::Warning);

  servers.resize(3);
  EXPECT_EQ(problems_with({{.kind = "host", .rule = "finding", .node = "b"}}).size(), 2u);
  const auto merged = problems_with(
      {{.id = "slow", .kind = "slow"}, {.id = "host", .kind = "host", .rule = "agent-down", .node = "b"}});
  REQUIRE_EQ(merged.size(), 2u);
  EXPECT(merged[0].id == "host");
  EXPECT(merged[0].severity == model::ProblemSeverity::Critical);
  EXPECT_EQ(problems_with({{.rule = "zone", .node = "a", .named_nodes = {"a", "b"}}}).size(), 1u);
}

}  // namespace mesh::server::problem_inputs_test
