#include "server/problems/denial_advice.h"

#include "model/problems/problem_list.h"
#include "tests/unit/server/problems/simulated_mesh.h"

namespace mesh::server::problem_finder_test {

inline std::vector<std::string> commands_of(const model::Problem& problem) {
  std::vector<std::string> commands(problem.actions.size());
  std::ranges::transform(problem.actions, commands.begin(), &model::ProblemAction::command);
  return commands;
}

inline model::ProblemAction first_denial_action(const Mesh& mesh, std::string source, const char* reason) {
  Symptom symptom;
  symptom.source = std::move(source);
  symptom.destination = "mail";
  return denial_actions({mesh.catalog, {}, {}, mesh.now}, symptom, failure_reason(reason)).at(0);
}

TEST_CASE("denials: the narrow allow replaces the generic steps") {
  Mesh mesh;
  const model::Problem problem = mesh.incident(fail_with("mail", "DENIED_BY_DEFAULT"));
  EXPECT(commands_of(problem) == std::vector<std::string>({"meshctl intentions allow jobs mail",
                                                           "meshctl explain --probe jobs mail"}));
  EXPECT_EQ(problem.actions.at(0).kind, "allow");
  EXPECT_EQ(problem.actions.at(0).source, "jobs");
  EXPECT_EQ(problem.actions.at(0).destination, "mail");

  mesh.allow("jobs", "mail");
  EXPECT_EQ(mesh.wait(seconds(1)).at(0).actions.at(0).command, "meshctl rollout");
}

TEST_CASE("denials: no undo is offered that admits more than the pair") {
  for (const auto& [source, destination] : {std::pair{"*", "*"}, {"*", "mail"}, {"jobs", "*"}}) {
    Mesh mesh;
    mesh.change("intention", fmt::format("{} -> {}", source, destination), {destination, source});
    mesh.events.back().action = "deleted";
    const model::Problem problem = mesh.incident(fail_with("mail", "DENIED_BY_DEFAULT"));
    EXPECT(advises(problem, "history show 41"));
    EXPECT_FALSE(advises(problem, "history undo"));
  }
}

TEST_CASE("denials: a rule for another pair is not blamed") {
  for (const auto& [source, destination] : {std::pair{"*", "db"}, {"web", "*"}, {"mail", "jobs"}}) {
    Mesh mesh;
    mesh.change("intention", fmt::format("{} -> {}", source, destination), {destination, source});
    EXPECT(mesh.incident(fail_with("mail", "DENIED_BY_DEFAULT")).events.empty());
  }
}

TEST_CASE("denials: the advice fits what denied the call") {
  Mesh mesh;
  SUBCASE("an allow would replace HTTP rules") {
    model::Permission permission;
    permission.action = model::IntentionAction::Allow;
    permission.http.path_prefix = "/send";
    mesh.allow("*", "mail", {permission});
    EXPECT_EQ(first_denial_action(mesh, "jobs", "DENIED_BY_DEFAULT").command,
              "meshctl intentions show \\* mail");
  }
  SUBCASE("a whole host gets no button") {
    const model::ProblemAction action = first_denial_action(mesh, "node/a", "DENIED_BY_DEFAULT");
    EXPECT_EQ(action.kind, "command");
    EXPECT(action.text.find("meshctl adopt") != std::string::npos);
  }
  SUBCASE("an allow does not help") {
    for (const char* reason : {"TOKEN_REQUIRED", "DENIED_BY_AUTHORIZER", "CALLER_NOT_ALLOWED"})
      EXPECT(first_denial_action(mesh, "jobs", reason).command.find("allow") == std::string::npos);
  }
  SUBCASE("the caller is unknown, or looks like an option") {
    for (const char* source : {"", "--address"})
      EXPECT(first_denial_action(mesh, source, "DENIED_BY_DEFAULT").command.find("allow") ==
             std::string::npos);
  }
}

TEST_CASE("denials: the callers are marked, and the denying service is not") {
  Mesh mesh;
  const model::Problem problem = mesh.incident(fail_with("db", "DENIED_BY_DEFAULT"));
  EXPECT(mesh.is_green("db"));
  EXPECT_FALSE(mesh.is_green("api"));
  EXPECT_FALSE(mesh.is_green("web"));
  EXPECT(model::affects_service(problem, "db"));

  model::Rights owner =
      model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Read, "db", false},
                               {model::AclResource::Operator, model::AclAccess::Read, "", false}});
  mesh.problems = visible_problems({problem}, owner);
  EXPECT_EQ(mesh.problems.at(0).rule, "hidden");
  EXPECT(mesh.is_green("db"));
}

TEST_CASE("denials: a service that denies itself is marked as the caller") {
  Mesh mesh;
  mesh.incident([](Call& call) {
    if (call.destination != "mail") return;
    call.source = "mail";
    call.reason = "DENIED_BY_DEFAULT";
  });
  EXPECT_FALSE(mesh.is_green("mail"));
}

}  // namespace mesh::server::problem_finder_test
