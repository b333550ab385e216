#include "model/plan/previewed_people.h"

#include "model/acl/visible_traffic.h"
#include "model/plan/effects.h"
#include "model/plan/record_notes.h"
#include "model/plan/suggestion.h"
#include "model/policy/matching_rules.h"
#include "model/telemetry/flow_verdict.h"
#include "model/telemetry/traffic_history.h"
#include "tests/test.h"

namespace mesh::model::previewed_people_test {

constexpr auto kAllow = IntentionAction::Allow;
constexpr auto kDeny = IntentionAction::Deny;

Intention rule(const std::string& source, IntentionAction action) {
  return {.id = source, .source = source, .destination = "db", .action = action};
}

Flow call(std::string source, std::uint64_t granted = 0) {
  return {.source = std::move(source), .destination = "db", .count = 2, .granted = granted};
}

// Alice is in dba and ops. Only dba has a row.
Catalog people() {
  Catalog catalog;
  REQUIRE(add_principal(catalog, {.name = "person/alice", .issuer = "corp", .groups = {"dba", "ops"}}).ok());
  REQUIRE(add_principal(catalog, {.name = "group/dba", .issuer = "corp", .subject = "dba"}).ok());
  return catalog;
}

// Like the anonymous token, and with one more rule.
Rights reader(AclRule more = {.resource = AclResource::Event, .access = AclAccess::Read}) {
  return Rights::of_rules({{.resource = AclResource::Service, .access = AclAccess::Read, .prefix = true},
                           {.resource = AclResource::Intention, .access = AclAccess::Read, .prefix = true},
                           {.resource = AclResource::Operator, .access = AclAccess::Read},
                           std::move(more)});
}

TEST_CASE("a person is a valid caller, but not a group, a wildcard or a peer's person") {
  EXPECT(is_valid_caller("person/alice@example.com"));
  for (const char* name : {"person/*", "person/", "person/a b", "group/dba", "peer/west/person/alice"})
    EXPECT(!is_valid_caller(name));
}

TEST_CASE("a person's name is shown only to those who administer people or the destination") {
  const auto shown = [](AclResource resource, AclAccess access, const char* name) {
    return shown_source(reader({.resource = resource, .access = access, .name = name}), "person/alice", "db");
  };
  EXPECT_EQ(shown(AclResource::Acl, AclAccess::Read, ""), "person/alice");
  EXPECT_EQ(shown(AclResource::Intention, AclAccess::Write, "db"), "person/alice");
  EXPECT_EQ(shown(AclResource::Service, AclAccess::Write, "db"), "person/alice");
  EXPECT_EQ(shown(AclResource::Service, AclAccess::Write, "web"), "person/*");
  EXPECT_EQ(shown(AclResource::Operator, AclAccess::Write, ""), "person/*");
  const AclRule owns_all{.resource = AclResource::Service, .access = AclAccess::Write, .prefix = true};
  EXPECT(!owns_service(Rights::of_rules({owns_all}), "person/alice"));
}

TEST_CASE("hidden people share a flow, which no filter reveals and no preview judges") {
  FlowsResponse record{.flows = {call("person/alice"), call("person/bob"), call("web")}};
  std::vector<Flow> asked = record.flows;
  hide_people(reader(), "person/alice", asked);
  EXPECT(asked.empty());
  hide_people(reader(), "db", record.flows);
  REQUIRE_EQ(record.flows.size(), 2U);
  EXPECT_EQ(record.flows[0].source, "person/*");
  EXPECT_EQ(record.flows[0].count, 4U);
  set_current_verdicts(record.flows, people(), reader(), {});
  EXPECT(record.flows[0].current == CurrentVerdict::Unknown);
  EXPECT(changed_flows({}, kAllow, record.flows, people()).empty());
  EXPECT(describe_record(record, {"db"}).gaps.front().ends_with("cannot be tested"));
}

TEST_CASE("a hidden person's connection has no address or rule, and the history has no name") {
  const LiveConnections open{
      1, {{.source = "person/alice", .destination = "db", .from = "10.0.0.7:1", .rule = "id"}}};
  LiveConnections all = open, filtered = open;
  hide_people(reader(), "", all);
  const LiveConnection& one = all.connections.at(0);
  EXPECT_EQ(one.source + one.from + one.rule, "person/*(hidden)");
  hide_people(reader(), "person/alice", filtered);
  EXPECT(filtered == LiveConnections());

  const auto sources = [](const Rights& rights, const std::string& source) {
    TrafficAggregator history({.source = source}, rights, {{}, WallTime(kTrafficStep), kTrafficStep});
    history.add({.pairs = {{"person/alice", "db", {1}}, {"person/bob", "db", {1}}}, .recorded = 1});
    std::string text;
    for (const TrafficRates& pair : history.finish().pairs) text += pair.source + ';';
    return text;
  };
  EXPECT_EQ(sources(Rights(), ""), "person/alice;person/bob;");
  EXPECT_EQ(sources(reader(), ""), "person/*;");
  EXPECT_EQ(sources(reader(), "person/alice"), "");
}

TEST_CASE("a preview judges a person by the groups in the flows, and never by * or the default") {
  std::vector<Flow> flows{call("person/alice")};
  set_current_verdicts(flows, people(), Rights(), {});
  Catalog sites;
  REQUIRE(add_people_of(sites, flows).ok());
  EXPECT(changed_flows({rule("group/dba", kAllow), rule("*", kDeny)}, kDeny, flows, sites).empty());
  EXPECT_EQ(changed_flows({rule("*", kAllow)}, kAllow, flows, sites).size(), 1U);
  EXPECT(changed_by_default({rule("group/dba", kAllow)}, kDeny, flows, sites).empty());
}

TEST_CASE("the deciding rule is the person's own, then a group's denial, even that of a new group") {
  std::vector<Intention> rules{rule("person/*", kAllow), rule("group/dba", kAllow), rule("group/ops", kDeny)};
  Catalog sites = people();
  EXPECT_EQ(deciding_rule(rules, "person/alice", "db", sites)->id, "group/dba");
  REQUIRE(add_new_groups(sites, rules).ok());
  EXPECT_EQ(deciding_rule(rules, "person/alice", "db", sites)->id, "group/ops");
  EXPECT_EQ(changed_flows(rules, kDeny, {call("person/alice")}, sites).size(), 1U);
  EXPECT_EQ(deciding_rule(rules, "person/bob", "db", sites)->id, "person/*");
  rules.push_back(rule("person/alice", kAllow));
  EXPECT_EQ(deciding_rule(rules, "person/alice", "db", sites)->id, "person/alice");
}

TEST_CASE("neither a person's grant nor a group's rule becomes a rule for the person") {
  const FlowsResponse record{.flows = {call("person/alice"), call("person/bob", 2), call("web")}};
  for (const SuggestionScope scope : {SuggestionScope::Pairs, SuggestionScope::Paths}) {
    const Proposal proposal = suggest(record, "db", {rule("group/dba", kAllow)}, scope);
    REQUIRE_EQ(proposal.intentions.size(), 1U);
    EXPECT_EQ(proposal.intentions[0].source, "web");
    EXPECT(proposal.notes.at(0).starts_with("people's calls are not proposed"));
  }
}

}  // namespace mesh::model::previewed_people_test
