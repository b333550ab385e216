#include "model/policy/authorize.h"

#include "model/catalog/catalog.h"
#include "model/policy/intention_check.h"
#include "model/policy/rule_source.h"
#include "model/policy/service_intentions.h"
#include "tests/test.h"

namespace mesh::model::authorize_test {

Intention rule(std::string source, std::string destination, IntentionAction action) {
  Intention intention;
  intention.id = source + ">" + destination;
  intention.source = std::move(source);
  intention.destination = std::move(destination);
  intention.action = action;
  return intention;
}

IntentionRules rules_of(const std::vector<Intention>& rows, IntentionAction otherwise = IntentionAction::Deny) {
  std::vector<const Intention*> pointers;
  for (const Intention& row : rows) pointers.push_back(&row);
  return IntentionRules(pointers, otherwise);
}

TEST_CASE("without an intention the default decides and names no rule") {
  EXPECT_FALSE(IntentionRules().decide("web", "db").allowed);
  EXPECT_EQ(IntentionRules().decide("web", "db").reason, ReasonCode::DeniedByDefault);
  const Decision open = rules_of({}, IntentionAction::Allow).decide("web", "db");
  EXPECT(open.allowed);
  EXPECT_EQ(open.reason, ReasonCode::Connected);
  EXPECT(open.rule.empty());
}

TEST_CASE("the intention of the highest precedence decides, as in Consul") {
  const auto allow = IntentionAction::Allow;
  const auto deny = IntentionAction::Deny;
  struct Row {
    std::vector<Intention> rules;
    std::string_view source, destination, rule;
    bool allowed;
  };
  const Row rows[] = {
      {{rule("web", "db", allow), rule("*", "db", deny)}, "web", "db", "web>db", true},
      {{rule("web", "db", allow), rule("*", "db", deny)}, "api", "db", "*>db", false},
      {{rule("*", "db", allow), rule("web", "*", deny)}, "web", "db", "*>db", true},
      {{rule("web", "*", deny), rule("*", "*", allow)}, "web", "db", "web>*", false},
      {{rule("web", "*", deny), rule("*", "*", allow)}, "api", "db", "*>*", true},
      {{rule("web", "db", deny), rule("*", "*", allow)}, "WEB", "Db", "web>db", false},
      {{rule("Web", "DB", allow)}, "web", "db", "Web>DB", true},
      {{rule("web", "db", allow)}, "db", "web", "", false},
      {{rule("we", "bdb", allow)}, "web", "db", "", false},
  };
  for (const Row& row : rows) {
    const Decision decision = rules_of(row.rules).decide(row.source, row.destination);
    EXPECT_EQ(decision.allowed, row.allowed);
    EXPECT_EQ(decision.rule, row.rule);
    if (!row.rule.empty() && !row.allowed) EXPECT_EQ(decision.reason, ReasonCode::DeniedByIntention);
  }
}

TEST_CASE("a node is a source only for intentions that name it") {
  const auto allow = IntentionAction::Allow;
  EXPECT_EQ(node_source("host-a"), "node/host-a");
  EXPECT(is_node_source("node/host-a"));
  EXPECT_FALSE(is_node_source("node"));
  const auto everybody = rules_of({rule("*", "db", allow), rule("*", "*", allow)});
  EXPECT(everybody.decide("web", "db").allowed);
  EXPECT_FALSE(everybody.decide("node/host-a", "db").allowed);
  EXPECT_EQ(everybody.decide("node/host-a", "db").reason, ReasonCode::DeniedByDefault);
  EXPECT(rules_of({rule("node/host-a", "db", allow)}).decide("node/Host-A", "db").allowed);
  EXPECT(rules_of({rule("node/host-a", "*", allow)}).decide("node/host-a", "db").allowed);
  EXPECT_FALSE(rules_of({rule("node/host-b", "db", allow)}).decide("node/host-a", "db").allowed);
  EXPECT(rules_of({}, allow).decide("node/host-a", "db").allowed);
}

TEST_CASE("an intention with HTTP permissions denies an opaque connection") {
  Intention http = rule("web", "db", IntentionAction::Allow);
  http.permissions.push_back({IntentionAction::Allow, {}});
  const Decision decision = rules_of({http, rule("*", "*", IntentionAction::Allow)}, IntentionAction::Allow)
                                .decide("web", "db");
  EXPECT_FALSE(decision.allowed);
  EXPECT_EQ(decision.rule, "web>db");
}

TEST_CASE("an audit lets through what it would deny, and takes the place of the default") {
  const auto allow = IntentionAction::Allow;
  const auto deny = IntentionAction::Deny;
  Intention everything = rule("*", "*", allow);
  everything.audit = true;
  const auto told = [](const Decision& decision) {
    return fmt::format("{} {} {}", decision.audited() ? "audited" : decision.allowed ? "allowed" : "denied", enum_text(decision.reason), decision.rule);
  };
  const auto rules = rules_of({everything, rule("web", "db", allow), rule("*", "logs", allow), rule("*", "vault", deny)});
  EXPECT_EQ(told(rules.decide("web", "db")), "allowed CONNECTED web>db");
  EXPECT_EQ(told(rules.decide("api", "db")), "audited DENIED_BY_INTENTION *>*");
  EXPECT_EQ(told(rules.decide("api", "vault")), "denied DENIED_BY_INTENTION *>vault");
  // Nodes as well: a host whose programs are no services yet is just what is to be seen.
  EXPECT_EQ(told(rules.decide("node/host-a", "db")), "audited DENIED_BY_DEFAULT *>*");
  EXPECT_EQ(told(rules.decide("node/host-a", "logs")), "audited DENIED_BY_DEFAULT *>*");
  EXPECT_EQ(told(rules.decide("node/host-a", "vault")), "denied DENIED_BY_DEFAULT ");
  EXPECT_EQ(told(rules_of({everything}, allow).decide("node/host-a", "db")), "allowed CONNECTED ");
  // A narrower one is a denial on trial, whatever wider rules allow.
  Intention trial = rule("web", "db", allow);
  trial.audit = true;
  EXPECT_EQ(told(rules_of({trial, rule("*", "db", allow)}).decide("web", "db")), "audited DENIED_BY_INTENTION web>db");
}

TEST_CASE("a grant is asked before all intentions, until it is over") {
  Grant grant;
  grant.id = "g";
  grant.source = "Web";
  grant.destination = "db";
  grant.until = WallTime(seconds(100));
  const Intention no = rule("web", "db", IntentionAction::Deny);
  const IntentionRules rules({&no}, IntentionAction::Deny, {&grant});
  EXPECT(rules.decide("web", "db").granted);
  EXPECT_EQ(rules.decide("web", "db").rule, "g");
  EXPECT_FALSE(rules.decide("api", "db").allowed);
  EXPECT(rules.until() == WallTime(seconds(100)));
  EXPECT(rules_of({no}).until() == WallTime::max());

  const auto catalog = Catalog().with_changes({1, {{kTableIntentions, no.id, encode(no)}, {kTableGrants, grant.id, encode(grant)}}});
  REQUIRE(catalog.ok());
  EXPECT(rules_at(*catalog, WallTime(seconds(99))).decide("web", "db").allowed);
  EXPECT_EQ(rules_at(*catalog, WallTime(seconds(100))).decide("web", "db").rule, no.id);
  grant.ended_at = WallTime(seconds(50));
  const auto ended = catalog->with_changes({2, {{kTableGrants, grant.id, encode(grant)}}});
  REQUIRE(ended.ok());
  EXPECT_FALSE(rules_at(*ended, WallTime(seconds(60))).decide("web", "db").allowed);
}

TEST_CASE("reason codes keep their numbers and names; unknown numbers are INTERNAL") {
  EXPECT_EQ(enum_text(ReasonCode::NoRoute), "NO_ROUTE");
  EXPECT_EQ(reason_code_of(20), ReasonCode::DeniedByIntention);
  EXPECT_EQ(reason_code_of(0), ReasonCode::Connected);
  EXPECT_EQ(reason_code_of(59), ReasonCode::Internal);
  EXPECT_EQ(reason_code_of(256 + 20), ReasonCode::Internal);
}

TEST_CASE("an intention that is ambiguous about whom it allows is rejected") {
  const auto fault = [](const Intention& intention) { return error_text(check_rule(intention)); };
  EXPECT(fault({.action = IntentionAction::Audit}).starts_with("an audit intention"));
  EXPECT(fault({.action = IntentionAction::Deny, .audit = true}).starts_with("an audit intention"));
  EXPECT(fault({.permissions = {{.action = IntentionAction::Audit}}}).starts_with("a permission's action"));
  EXPECT(fault({.permissions = ListOf<Permission>(kPermissionsMax + 1)}).starts_with("an intention can have at most"));
  EXPECT(error_text(check_requirement({})).starts_with("JWT.Providers has 0 entries"));
  EXPECT(error_text(RuleSource{"web", "west", "all"}.text()).starts_with("Peer and SamenessGroup"));
  IntentionSource source{.name = "web", .action = IntentionAction::Allow};
  source.type = "other";
  EXPECT(error_text(intention_of({.name = "db"}, source)).ends_with("must be consul, not other"));
}

}  // namespace mesh::model::authorize_test
