#include "model/problems/problem_names.h"

#include <set>

#include "base/schema/message_json.h"
#include "model/routing/config_entry.h"
#include "model/telemetry/checks.h"
#include "model/telemetry/finding_subject.h"
#include "tests/test.h"

namespace mesh::model::problem_names_test {

template <std::size_t N>
struct Literal {
  constexpr Literal(const char (&from)[N]) { std::ranges::copy(from, text); }  // NOLINT: implicit
  char text[N]{};
};
template <class Name, Literal kLiteral>
concept Compiles = requires { typename std::bool_constant<Name(kLiteral.text).empty()>; };

TEST_CASE("a misspelled check or rule does not compile") {
  EXPECT((Compiles<CheckName, "clock">));
  EXPECT_FALSE((Compiles<CheckName, "clocks">));
  EXPECT((Compiles<ProblemRule, "agent-down">));
  EXPECT_FALSE((Compiles<ProblemRule, "agent_down">));
  EXPECT_FALSE((Compiles<ProblemRule, "clock">));
}

DOCTEST_TEST_CASE_TEMPLATE("the names of a table are distinct, and none is truncated", Row, CheckRow,
                           ProblemRuleRow, ProblemKindRow, EventKindRow, EventActionRow, ActionKindRow) {
  std::set<TableName<Row>> names;
  for (const Row& row : Row::table()) {
    const TableName<Row> name(row.name);
    INFO(name);
    EXPECT(name.is_known());
    EXPECT(names.insert(name).second);
  }
}

TEST_CASE("every kind of configuration entry is a kind of event") {
  for (const EnumRow& row : enum_table(ConfigKind{}).rows.subspan(1)) {
    const EventKind kind(row.text);
    INFO(kind);
    EXPECT(kind.is_known());
  }
}

TEST_CASE("the names of a newer host survive, and have the default columns") {
  const std::string_view name = "a-name-from-a-much-newer-release";
  Problem problem{.kind = ProblemKind(name), .rule = ProblemRule(name)};
  problem.events = {{.kind = EventKind(name), .action = EventAction(name)}};
  problem.actions = {{.kind = ActionKind(name)}};
  const auto received = decode<Problem>(encode(problem));
  REQUIRE(received.ok());
  EXPECT(*received == problem);
  EXPECT_EQ(received->rule.view(), name);
  EXPECT_NE(to_json(*received).find(name), std::string::npos);
  EXPECT_FALSE(received->rule.is_known());
  EXPECT(received->events[0].kind->access == EventAccess::WholeMesh);
  EXPECT(CheckName(name)->raises == Raises::Always);
  EXPECT_EQ(CheckName(std::string(500, 'x')).view().size(), kTableNameBytesMax);
}

TEST_CASE("the subject of an older agent's finding is read from its text") {
  const auto subject = [](CheckName check, const char* where, FindingSubject sent = {}) {
    Finding finding{.check = check, .where = where, .subject = std::move(sent)};
    decode_subject(finding);
    return finding.subject;
  };
  using Subject = FindingSubject;
  EXPECT(subject("ingress", "0.0.0.0:443 (ingress of edge)") == Subject{.service = "edge"});
  EXPECT(subject("ports", "tcp [::]:80 (direct_port of a (b) of c)") == Subject{.instance = "a (b) of c"});
  EXPECT(subject("policy", "web -> db GET /a -> b") == Subject{.service = "db", .source = "web"});
  EXPECT(subject("traffic", "peer/east/node/b/db/1") ==
         Subject{.instance = "db/1", .node = "peer/east/node/b"});
  for (const char* where : {"", " (", " ()", " ( of ", "udp 127.0.0.1:8600 (ports.dns)"})
    EXPECT(subject("ports", where) == Subject{});
  EXPECT(subject("services", "any text", {.instance = "web-1"}) == Subject{.instance = "web-1"});
}

}  // namespace mesh::model::problem_names_test
