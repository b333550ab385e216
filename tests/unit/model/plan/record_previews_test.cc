#include "model/acl/visible_traffic.h"
#include "model/plan/effects.h"
#include "model/plan/record_notes.h"
#include "model/plan/suggestion.h"
#include "tests/test.h"

namespace mesh::model::record_previews_test {

constexpr WallTime kUntil{seconds(1'800'000'000)};

Intention rule(std::string source, IntentionAction action, bool audit = false) {
  return {.id = source, .source = source, .destination = "db", .action = action, .audit = audit};
}

Intention path_rule(const std::string& source) {
  Intention out = rule(source, IntentionAction::Deny);
  out.permissions.push_back({.action = IntentionAction::Allow, .http = {.path_prefix = "/v1/"}});
  return out;
}

DirectFlow direct(std::string source, std::uint64_t refused = 0) {
  return {.destination = "db",
          .node = "app1",
          .source = std::move(source),
          .unit = "a.service",
          .count = 2,
          .refused = refused};
}

Flow get(std::string source, std::uint64_t refused = 0) {
  return {.source = std::move(source),
          .destination = "db",
          .protocol = Protocol::Http,
          .method = "GET",
          .path = "/a",
          .count = 2,
          .refused = refused};
}

std::string joined(const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) text += line + '\n';
  return text;
}

FlowsResponse complete_record() {
  return {.coverage = RecordCoverage{.since = kUntil - hours(1), .until = kUntil}};
}

TEST_CASE("a preview states its period, and only a record without gaps is complete") {
  FlowsResponse record = complete_record();
  record.coverage->uncounted = {"cache", "db"};
  RecordNotes notes = describe_record(record, {"api"});
  EXPECT_EQ(joined(notes.scope),
            "The record covers 2027-01-15T07:00:00Z to 2027-01-15T08:00:00Z (1h0m0s).\n");
  EXPECT_EQ(notes.qualifier(), "");
  EXPECT(describe_record(record, {"DB"})
             .scope.back()
             .starts_with("Direct connections to db are not being counted"));
  EXPECT(describe_record(record, {"*"}).scope.back().starts_with("Direct connections to cache, db are not"));

  record.coverage->gaps.push_back({.text = "a host is down"});
  notes = describe_record(record, {});
  EXPECT_EQ(joined(notes.gaps), "the record is incomplete: a host is down\n");
  EXPECT_EQ(notes.qualifier(), ", but the record is incomplete");

  notes = describe_record({.left_out = 3}, {});  // from an older leader
  EXPECT_EQ(joined(notes.scope), "The period of the record is unknown.\n");
  EXPECT_EQ(notes.gaps.size(), 2U);
}

TEST_CASE("direct callers are tested as if they connected through the mesh") {
  const std::vector<DirectFlow> rows = {direct("jobs"), direct("web"), direct("shop"), direct(""),
                                        direct("scan", 2)};
  std::vector<Intention> rules = {rule("web", IntentionAction::Allow), path_rule("shop")};
  const std::string expected =
      "jobs -> db would be denied once it connects through the mesh; a.service on app1 connects directly\n"
      "shop -> db may be denied once it connects through the mesh; a.service on app1 connects directly\n";
  EXPECT_EQ(joined(describe_callers(denied_callers(rules, IntentionAction::Deny, rows, {}))), expected);
  EXPECT_EQ(joined(describe_callers(denied_by_default(rules, rows, {}))), expected);

  rules.push_back(rule("*", IntentionAction::Allow, true));
  EXPECT_EQ(joined(describe_callers(denied_callers(rules, IntentionAction::Allow, rows, {}))), expected);
  EXPECT_EQ(denied_by_default(rules, rows, {}).size(), 1U);
}

TEST_CASE("a caller on the service's own host is tested only once it is captured") {
  DirectFlow local = direct("jobs");
  local.same_host = true;
  EXPECT(denied_by_default({}, {local}, {}).empty());
  local.captured = true;
  EXPECT_EQ(denied_by_default({}, {local}, {}).size(), 1U);
}

TEST_CASE("pairs include direct callers, but widen no restriction and allow no host") {
  const FlowsResponse record{
      .flows = {get("front"), get("shop"), get("thief", 2), get("node/app1")},
      .direct = {direct("jobs"), direct("banned"), direct("node/app2"), direct(""), direct("scan", 2)}};
  const std::vector<Intention> present = {rule("*", IntentionAction::Deny),
                                          rule("banned", IntentionAction::Deny), path_rule("shop")};
  const Proposal pairs = suggest(record, "db", present, SuggestionScope::Pairs);
  std::string allowed;
  for (const Intention& one : pairs.intentions) {
    EXPECT(one.action == IntentionAction::Allow);
    EXPECT(one.permissions.empty());
    allowed += one.source + ' ';
  }
  EXPECT_EQ(allowed, "front jobs ");
  EXPECT_EQ(pairs.notes.size(), 6U);
  EXPECT(suggest(record, "api", present, SuggestionScope::Pairs).intentions.empty());

  const Proposal paths = suggest(record, "db", present, SuggestionScope::Paths);
  EXPECT(paths.intentions == propose(record.flows, present).intentions);
  EXPECT(joined(paths.notes).find("--pairs") != std::string::npos);
}

TEST_CASE("ACLs hide direct callers, ports and gaps, and that is a gap") {
  const Rights rights = Rights::of_rules(
      parse_acl_rules(
          R"(service "db" { policy = "write" } service "jobs" { policy = "read" } node "db1" { policy = "read" })")
          .value());
  FlowsResponse all = complete_record();
  all.direct = {direct("jobs")};
  all.ports = {{.service = "db", .node = "db1"}, {.service = "db", .node = "secret"}};
  FlowsResponse shown = all;
  EXPECT(restrict_record(rights, false, "db", shown));
  EXPECT_EQ(origin_of(shown.direct.at(0)), "(hidden)");
  EXPECT_EQ(shown.ports.size(), 1U);
  EXPECT(shown.coverage->gaps.empty());

  all.direct.push_back(direct("secret"));
  all.coverage->gaps.push_back({.node = "secret", .text = "secret is down"});
  all.coverage->uncounted = {"secret"};
  shown = all;
  EXPECT(restrict_record(rights, false, "db", shown));
  EXPECT_EQ(shown.coverage->gaps.size(), 2U);
  EXPECT_EQ(encode(shown).find("secret"), std::string::npos);

  FlowsResponse absent = complete_record();
  restrict_record(rights, false, "secret", all);
  restrict_record(rights, false, "absent", absent);
  EXPECT(all.coverage == absent.coverage);
  EXPECT(all.direct.empty());
}

}  // namespace mesh::model::record_previews_test
