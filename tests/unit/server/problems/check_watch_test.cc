#include "tests/unit/server/problems/simulated_mesh.h"

namespace mesh::server::problem_finder_test {

TEST_CASE("problems: a clean stop of an ephemeral host is quiet while its services have other instances") {
  Mesh mesh;
  const std::string stopped(model::kAgentStoppedOutput);
  const auto after_a_minute = [&mesh] {
    mesh.wait(seconds(1));
    return mesh.wait(minutes(1));
  };
  mesh.set_ephemeral("b");
  mesh.set_check("b", "db", CheckStatus::Critical);  // the application stops first
  mesh.set_check("b", "", CheckStatus::Critical, stopped);
  REQUIRE(after_a_minute().empty());
  SUBCASE("and when it is reaped") {
    mesh.reap("b");
    EXPECT(mesh.wait(seconds(1)).empty());
    mesh.set_check("c", "", CheckStatus::Critical);
    EXPECT_EQ(after_a_minute().at(0).title, "Host c is down");  // the only host of its zone
  }
  SUBCASE("unlike a crash") {
    mesh.set_check("b", "", CheckStatus::Critical, "no response");
    EXPECT_EQ(after_a_minute().at(0).title, "Host b is down");
    mesh.reap("b");
    EXPECT(names(mesh.wait(seconds(1)).at(0), "has since been removed"));
  }
  SUBCASE("unlike the stop of an ordinary host") {
    mesh.set_check("a", "", CheckStatus::Critical, stopped);
    REQUIRE_EQ(after_a_minute().size(), 1U);
    EXPECT_EQ(mesh.problems[0].title, "Host a is down");
  }
  SUBCASE("but not if it had the last instance") {
    for (const char* host : {"a", "c"}) mesh.deregister(host, "mail");
    REQUIRE_EQ(after_a_minute().size(), 1U);
    EXPECT(mesh.problems[0].severity == ProblemSeverity::Critical);
    EXPECT_EQ(std::ranges::count(mesh.problems[0].evidence, "mail has no healthy instance."), 1);
    EXPECT_EQ(mesh.problems[0].cause, "The agent on b was stopped, so its instances get no calls.");
    EXPECT_FALSE(advises(mesh.problems[0], "reachable"));
    EXPECT_FALSE(mesh.is_green("mail"));
    EXPECT(mesh.is_green("db"));
  }
}

TEST_CASE("problems: a zone whose agents were all stopped is not called unreachable") {
  Mesh mesh;
  for (const char* host : {"b", "c"})
    mesh.set_check(host, "", CheckStatus::Critical, std::string(model::kAgentStoppedOutput));
  mesh.wait(seconds(1));
  EXPECT(names(mesh.wait(minutes(1)).at(0), "All agents in zone south were stopped"));
  mesh.set_check("c", "", CheckStatus::Critical, "no response");
  EXPECT(names(mesh.wait(seconds(1)).at(0), "have stopped or cannot be reached"));
}

TEST_CASE("problems: the summary ignores an instance that was scaled in, unless it was the last") {
  Mesh mesh;
  const auto status_of_mail = [&mesh] {
    const model::HealthSummary summary =
        model::summarize_health(mesh.catalog, {.viewer = {"", true}}, mesh.now, mesh.members);
    const auto row = std::ranges::find(summary.services, "mail", &model::ServiceCounts::name);
    REQUIRE(row != summary.services.end());
    EXPECT_EQ(row->critical, 1U);
    return row->status;
  };
  mesh.set_check("b", "", CheckStatus::Critical, std::string(model::kAgentStoppedOutput));
  EXPECT(status_of_mail() == CheckStatus::Critical);  // an ordinary host
  mesh.set_ephemeral("b");
  EXPECT(status_of_mail() == CheckStatus::Passing);
  SUBCASE("a crash") { mesh.set_check("b", "", CheckStatus::Critical, "no response"); }
  SUBCASE("the last instance") {
    for (const char* host : {"a", "c"}) mesh.deregister(host, "mail");
  }
  EXPECT(status_of_mail() == CheckStatus::Critical);
}

TEST_CASE("problems: a crash loop is reported at its third fall, and until it has stopped for 30 s") {
  Mesh mesh;
  const auto crash = [&mesh](Duration then_up) {
    mesh.set_check("b", "db", CheckStatus::Critical);
    mesh.wait(seconds(1));
    mesh.set_check("b", "db", CheckStatus::Passing);
    mesh.wait(seconds(6));
    return mesh.wait(then_up).size();
  };
  for (int i = 0; i < 5; ++i) REQUIRE_EQ(crash(seconds(80)), 0U);
  REQUIRE_EQ(crash(minutes(3)), 0U);
  for (int i = 0; i < 2; ++i) REQUIRE_EQ(crash(seconds(5)), 0U);
  for (int i = 0; i < 3; ++i) REQUIRE_EQ(crash(seconds(5)), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "flapping");
  EXPECT(names(mesh.problems[0], "db-b"));
  EXPECT(mesh.wait(seconds(30)).empty());
}

TEST_CASE("problems: an instance that stays down after a crash loop is reported as failing its check") {
  Mesh mesh;
  for (int i = 0; i < 3; ++i) {
    mesh.set_check("b", "db", CheckStatus::Passing);
    mesh.wait(seconds(10));
    mesh.set_check("b", "db", CheckStatus::Critical);
    mesh.wait(seconds(1));
  }
  const model::Problem looping = mesh.wait(seconds(1)).at(0);
  EXPECT_EQ(looping.rule, "flapping");
  for (int i = 0; i < 30; ++i) REQUIRE_EQ(mesh.wait(seconds(1)).size(), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "check");
  EXPECT_EQ(mesh.problems[0].id, looping.id);
  EXPECT(mesh.problems[0].since == looping.since);
}

}  // namespace mesh::server::problem_finder_test
