#include "model/telemetry/flow_verdict.h"

#include "model/telemetry/traffic_history.h"
#include "tests/test.h"

namespace mesh::model::flow_verdict_test {

struct Policy {
  void put(Intention rule, const std::string& source) {
    rule.id = rule.source = source;
    rule.destination = "wiki";
    REQUIRE(catalog.change({kTableIntentions, rule.id, encode(rule)}, ++index).ok());
  }

  void allow(const std::string& source, bool audit = false) {
    Intention rule;
    rule.action = IntentionAction::Allow;
    rule.audit = audit;
    put(rule, source);
  }

  void permit(const HttpMatch& match) {
    Intention rule;
    Permission& permission = rule.permissions.emplace_back();
    permission.action = IntentionAction::Allow;
    permission.http = match;
    put(rule, "front");
  }

  [[nodiscard]] std::string_view verdict(Flow flow, const Rights& rights = {}) const {
    set_current_verdicts({&flow, 1}, catalog, rights, WallTime(seconds(1)));
    return enum_text(flow.current);
  }

  Catalog catalog;
  std::uint64_t index = 0;
};

Flow get(std::string path, std::uint64_t refused = 0) {
  Flow flow;
  flow.source = "front";
  flow.destination = "wiki";
  flow.protocol = Protocol::Http;
  flow.method = "GET";
  flow.path = std::move(path);
  flow.count = 2;
  flow.refused = refused;
  return flow;
}

TEST_CASE("a flow's current verdict follows the policy, not the record") {
  Policy policy;
  Flow audited = get("/");
  audited.audited = 2;
  EXPECT_EQ(policy.verdict(audited), "denied");
  policy.allow("*", true);
  EXPECT_EQ(policy.verdict(get("/")), "audited");
  EXPECT_EQ(policy.verdict(get("/", 2)), "audited");
  policy.allow("front");
  EXPECT_EQ(policy.verdict(audited), "allowed");
  EXPECT_EQ(policy.verdict(get("/pages/{}", 2)), "allowed");
}

TEST_CASE("a current verdict is conditional if the record lacks what the rule tests") {
  Policy policy;
  HttpMatch match;
  match.path_prefix = "/pages/";
  policy.permit(match);
  EXPECT_EQ(policy.verdict(get("/pages/main", 2)), "allowed");
  EXPECT_EQ(policy.verdict(get("/admin")), "denied");
  EXPECT_EQ(policy.verdict(get("/pages/{}")), "allowed");
  EXPECT_EQ(policy.verdict(get("/pages/{}", 2)), "conditional");
  EXPECT_EQ(policy.verdict(get("")), "conditional");

  match.path_prefix = "/pages/1";
  policy.permit(match);
  EXPECT_EQ(policy.verdict(get("/pages/{}")), "conditional");

  HeaderMatch& header = match.header.emplace_back();
  header.name = "x-team";
  header.present = true;
  policy.permit(match);
  EXPECT_EQ(policy.verdict(get("/pages/1")), "conditional");
}

TEST_CASE("a current verdict needs both ends and the destination's intentions to be readable") {
  Policy policy;
  policy.allow("*");
  Flow hidden = get("/");
  hidden.source = kHiddenEndpoint;
  EXPECT_EQ(policy.verdict(hidden), "unknown");
  EXPECT_EQ(policy.verdict(get("/"), Rights::of_rules({{AclResource::Operator, AclAccess::Read, "", false}})),
            "unknown");
}

}  // namespace mesh::model::flow_verdict_test
