#include "model/problems/problem_names.h"
#include "server/problems/problem_finder.h"
#include "tests/test.h"

namespace mesh::server::problem_visibility_test {

using model::AclAccess;
using model::AclResource;

// Can read everything except one name.
model::Rights all_but(AclResource resource, const std::string& name) {
  return model::Rights::of_rules({{AclResource::Service, AclAccess::Read, "", true},
                                  {AclResource::Node, AclAccess::Read, "", true},
                                  {AclResource::Agent, AclAccess::Read, "", true},
                                  {AclResource::Operator, AclAccess::Read, "", false},
                                  {resource, AclAccess::Deny, name, false}});
}

model::Problem seen_by(model::Rights rights, const model::Problem& problem) {
  return visible_problems({problem}, rights).at(0);
}

model::Problem slow_database() {
  return {.kind = "slow", .rule = "unknown", .service = "db", .services = {"db"}, .has_traffic = true};
}

TEST_CASE("a problem's path needs the permission to read each service on it") {
  model::Problem problem = slow_database();
  problem.path = {{"web", "api"}, {"orders", "db"}};
  EXPECT(seen_by(all_but(AclResource::Service, "other"), problem) == problem);
  for (const char* service : {"web", "api", "orders"}) {
    const model::Problem seen = seen_by(all_but(AclResource::Service, service), problem);
    EXPECT_EQ(seen.rule, "hidden");
    EXPECT(seen.path.empty());
  }
}

TEST_CASE("a host's resource needs the permission to read its agent") {
  model::Problem problem = slow_database();
  problem.resource = "memory";
  problem.named_agents = {"b"};
  EXPECT_EQ(seen_by(all_but(AclResource::Agent, "b"), problem).resource, "");
  EXPECT_EQ(seen_by(all_but(AclResource::Agent, "other"), problem).resource, "memory");
}

}  // namespace mesh::server::problem_visibility_test
