#include "cli/protect/plan_text.h"
#include "tests/test.h"

namespace mesh::cli::protect_text_test {

TEST_CASE("protect: opening a service for another service's caller is a warning") {
  std::vector<model::ServicePlan> plans = {{.service = "queue"}, {.service = "web"}};
  for (model::ServicePlan& plan : plans) plan.changes.push_back({"deny"});
  EXPECT(needless_opening_warnings(plans, {"10.0.0.9"}, false).empty());
  plans[1].callers.push_back({.address = "10.0.0.9", .direct = true});
  const auto warnings = needless_opening_warnings(plans, {"10.0.0.8/30", "10.1.0.1"}, false);
  REQUIRE_EQ(warnings.size(), 1U);
  EXPECT(warnings[0].starts_with("--except 10.0.0.8/30 also opens queue"));
  EXPECT(needless_opening_warnings(plans, {}, true).at(0).starts_with("--public also opens queue"));
  EXPECT(needless_opening_warnings(plans, {}, false).empty());
  plans[0].callers = plans[1].callers;
  EXPECT(needless_opening_warnings(plans, {"10.0.0.9"}, false).empty());
  EXPECT(needless_opening_warnings(plans, {}, true).empty());
}

TEST_CASE("protect: a service is called protected without a caveat only if its ports are closed") {
  model::ServicePlan plan{.service = "db", .stage = model::ProtectionStage::Protected};
  plan.hosts.push_back({.exposure = model::Exposure::Mesh});
  EXPECT(protect_plan_text(plan).starts_with("db is protected\n"));
  plan.hosts.push_back({.exposure = model::Exposure::Open});
  EXPECT(protect_plan_text(plan).starts_with("db is protected only against calls through the mesh\n"));
}

}  // namespace mesh::cli::protect_text_test
