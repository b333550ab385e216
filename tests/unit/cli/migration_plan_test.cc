#include "cli/migrate/migration_plan.h"

#include <algorithm>

#include "model/plan/config_entries.h"
#include "model/routing/chain_checker.h"
#include "model/routing/entry_json.h"
#include "tests/test.h"

namespace mesh::cli::migration_plan_test {

TEST_CASE("a stored broken entry does not block the migration of other entries") {
  const auto redirect = [](std::string_view name, std::string_view subset) {
    return parse_json(fmt::format(R"({{"Kind": "service-resolver", "Name": "{}",
                                      "Redirect": {{"Service": "db", "ServiceSubset": "{}"}}}})",
                                  name, subset))
        .value();
  };
  std::vector<std::string> ignored;
  model::Catalog catalog =
      model::catalog_of({model::read_entry(redirect("old", "gone"), ignored).value()}, "dc1");
  const auto is_blocked = [&](std::uint32_t level, std::string_view subset) {
    model::Cluster cluster = *catalog.cluster();
    cluster.level = level;
    REQUIRE(catalog.change({model::kTableCluster, {}, encode(cluster)}, 1).ok());
    ConsulData data;
    data.entries.push_back(redirect("web", subset));
    const MigrationPlan plan = plan_migration(data, catalog, WallTime(), false);
    return std::ranges::count(plan.wanted.findings, "configuration", &MigrationFinding::object) != 0;
  };
  EXPECT_FALSE(is_blocked(model::kBrokenEntriesLevel, ""));
  EXPECT(is_blocked(model::kBrokenEntriesLevel, "gone"));
  EXPECT(is_blocked(model::kBrokenEntriesLevel - 1, ""));
}

}  // namespace mesh::cli::migration_plan_test
