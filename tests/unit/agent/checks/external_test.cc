#include "agent/checks/external.h"

#include <set>

#include "tests/test.h"

namespace mesh::agent::external_test {

struct Site {
  Site() {
    for (const char* name : {"a", "b", "c"}) agent(name, model::CheckStatus::Passing);
    node("plain", {});
    check("plain", {.check_id = std::string(model::kSerfHealth), .status = model::CheckStatus::Passing});
    check("plain", {.check_id = "of-an-agent", .definition = tcp()});
    for (int i = 0; i < kHosts; ++i) {
      const std::string name = fmt::format("host{}", i);
      node(name, {});
      check(name, {.check_id = "tcp", .definition = tcp()});
      check(name, {.check_id = "script", .definition = model::CheckDefinition{.args = {"true"}}});
    }
  }
  static model::CheckDefinition tcp() { return {.tcp = "10.0.0.1:1"}; }
  void node(const std::string& name, MapOf<std::string> meta) {
    REQUIRE(catalog.change({model::kTableNodes, name, encode(model::Node{.id = model::NodeId(name), .name = name, .meta = std::move(meta)})}, 1).ok());
  }
  void check(const std::string& on, model::Check row) {
    row.node_id = model::NodeId(on);
    REQUIRE(catalog.change({model::kTableChecks, model::key_on_node(on, row.check_id), encode(row)}, 1).ok());
  }
  void agent(const std::string& name, model::CheckStatus status) {
    node(name, {{model::kExternalChecksMeta, "true"}});
    check(name, {.check_id = std::string(model::kSerfHealth), .status = status});
  }
  [[nodiscard]] std::set<std::string> run_by(const char* name) const {
    std::set<std::string> keys;
    const LocalState::Checks checks = external_checks_of(catalog, model::NodeId(name));
    for (const auto& [key, check] : checks) keys.insert(key);
    return keys;
  }

  static constexpr int kHosts = 90;
  model::Catalog catalog;
};

TEST_CASE("agents that offer it share the checks of hosts without one, and only those of one that fails change hands") {
  Site site;
  const auto a = site.run_by("a"), b = site.run_by("b"), c = site.run_by("c");
  EXPECT_EQ(a.size() + b.size() + c.size(), std::size_t{Site::kHosts});
  EXPECT_GE(std::min({a.size(), b.size(), c.size()}), 15U);
  EXPECT(site.run_by("plain").empty());
  site.agent("c", model::CheckStatus::Critical);
  const auto a_now = site.run_by("a"), b_now = site.run_by("b");
  EXPECT_EQ(a_now.size() + b_now.size(), std::size_t{Site::kHosts});
  EXPECT(std::includes(a_now.begin(), a_now.end(), a.begin(), a.end()));
  EXPECT(std::includes(b_now.begin(), b_now.end(), b.begin(), b.end()));
}

}  // namespace mesh::agent::external_test
