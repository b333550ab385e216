#include "server/rpc/write_budgets.h"

#include "tests/test.h"

namespace mesh::server::write_budgets_test {

model::ConfigEntry costly_router(const std::string& name, int first, int count) {
  model::ConfigEntry entry{.kind = model::ConfigKind::ServiceRouter, .name = name};
  for (int i = first; i < first + count; ++i)
    entry.routes.emplace_back().match.http.path_regex =
        fmt::format(R"(/{}{}/[\w.-]{{1,1000}})", name, 1000 + i);
  return entry;
}

void store(model::Catalog& catalog, const model::ConfigEntry& entry) {
  REQUIRE(catalog.change({model::kTableConfig, config_key(entry.kind, entry.name), encode(entry)}, 1).ok());
}

TEST_CASE("a stored entry over the compile budget can be reapplied and edited, but cannot grow") {
  model::Catalog catalog;
  const auto write = [&catalog](int first, int count) {
    const model::ConfigEntry entry = costly_router("web", first, count);
    const RegexPrograms wanted = regexes_of(&entry, model::config_entry_faults);
    auto change = regex_change(catalog, model::make_command(model::ConfigPutCommand{.entry = entry}), wanted);
    EXPECT(std::ranges::none_of(wanted, &RegexProgram::is_compiled));
    return change;
  };
  EXPECT_EQ(outcome_of(write(0, 200)), Code::Invalid);
  store(catalog, costly_router("web", 0, 200));
  EXPECT(write(0, 200)->added.empty());
  EXPECT_EQ(write(1, 200)->added.size(), 1);
  EXPECT_EQ(outcome_of(write(0, 201)), Code::Invalid);
  EXPECT_EQ(outcome_of(write(200, 200)), Code::Invalid);
}

TEST_CASE("the cluster's compile budget has a reserve") {
  model::Catalog catalog;
  for (int i = 0; i < 22; ++i) store(catalog, costly_router(fmt::format("ant{}", i), 0, 100));
  const auto team = [](const char* prefix) {
    return model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Write, prefix, true}});
  };
  EXPECT_EQ(outcome_of(check_regex_reserve(catalog, team("ant"), kEntryRegexCostMax)), Code::Overloaded);
  EXPECT(check_regex_reserve(catalog, team("ant"), 0).ok());
  EXPECT(check_regex_reserve(catalog, team("pay"), kEntryRegexCostMax).ok());
  EXPECT_EQ(outcome_of(check_regex_reserve(catalog, team("pay"), 1, kClusterRegexCostMax)), Code::Overloaded);
}

TEST_CASE("small writes and copies of one expression stop at the compile budget's reserve") {
  const auto team =
      model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Write, "ant", true}});
  model::Catalog catalog;
  model::ConfigEntry entry = costly_router("ant", 0, 100);
  const auto cost = [&entry] { return total_cost(regexes_of(&entry, model::config_entry_faults)); };
  std::size_t used = 0, writes = 0, counts = 0;
  const auto store_copy = [&] {
    entry.name = fmt::format("ant{}", writes++);
    store(catalog, entry);
    used += cost();
  };
  constexpr std::size_t kShare = kClusterRegexCostMax / 8 * 7;
  while (used + cost() < kShare) store_copy();
  entry.routes.resize(1);
  entry.routes.front().match.http.path_regex = R"([\w.-]{1,255})";
  REQUIRE(cost() <= kInlineRegexCost);
  RegexHeadroom headroom;
  for (; used <= kShare; store_copy()) {
    if (headroom.take(team, cost())) continue;
    ++counts;
    const auto total = check_regex_reserve(catalog, team, cost());
    if (!total.ok()) break;
    headroom.refill(*total);
  }
  EXPECT(used <= kShare);
  EXPECT(used + cost() > kShare);
  EXPECT(counts < 20);
  EXPECT(headroom.take(team, 0));
  EXPECT(headroom.take({}, kEntryRegexCostMax));  // an operator
}

}  // namespace mesh::server::write_budgets_test
