#include "base/text/filter.h"

#include "tests/test.h"

namespace mesh::filter_test {

constexpr std::string_view kEntry = R"({
  "Node": {"Node": "host-a", "Meta": null},
  "Service": {"Service": "web", "Port": 8080, "Weight": 0.5, "Connect": true, "Tags": ["v1", "blue", 7], "Address": "",
              "Meta": {"version": "1.2.3", "a.b": "dots", "say": "a \"b\" \\c"}, "Proxy": {}},
  "Checks": [{"CheckID": "alive", "Status": "passing"}, {"CheckID": "disk", "Status": "warning"}]})";

void expect_all(bool wanted, const std::vector<std::string>& expressions) {
  const JsonValue entry = parse_json(kEntry).value();
  for (const std::string& expression : expressions) {
    const auto& input = expression;
    CAPTURE(input);
    const auto filter = Filter::compile(expression);
    CAPTURE(error_text(filter));
    REQUIRE(filter.ok());
    EXPECT_EQ(filter->matches(entry), wanted);
  }
}

TEST_CASE("every test, its opposite, and what joins them") {
  expect_all(true, {
      R"(Service.Service == "web")", "Service.Service==web", " Service.Service\t== `web`\n", "Service.Service != WEB",
      "Service.Port == 8080", "Service.Port != 80", "Service.Weight == 0.5", "Service.Connect == true", "Service.Meta.version == 1.2.3",
      R"(Service.Meta["a.b"] == dots)", R"(Service["Meta"]["a.b"] == dots)", R"(Service["Meta"].version contains "2.")",
      R"(Service.Meta.say == "a \"b\" \\c")", R"(Service.Meta.say == `a "b" \c`)",
      R"("v1" in Service.Tags)", "7 in Service.Tags", "v2 not in Service.Tags", "Service.Tags contains blue", "Service.Tags not contains blu",
      "version in Service.Meta", "Service.Meta contains version", "ost in Node.Node",
      "Node.Node matches `^host-[a-c]$`", "Node.Node matches st", "Node.Node not matches `^st`",
      "Service.Address is empty", "Service.Proxy is empty", "Node.Meta is empty", "Service.Tags is not empty", "Service.Port is not empty",
      "not Service.Port == 80", "not not Service.Port == 8080", "not (Service.Port == 80 or Service.Port == 81)",
      "Service.Port == 8080 or Service.Port == 1 and Service.Port == 2", "not Service.Port == 1 and Service.Port == 8080",
  });
  expect_all(false, {
      "Service.Service == WEB", "service.service == web", "Service.Port == 8080.0", "Service.Port == abc", "Service.Port contains 80",
      "Service.Port matches 80", "Service.Tags == v1", "Service.Tags contains blu", "Service.Port is empty",
      "(Service.Port == 8080 or Service.Port == 1) and Service.Port == 2", "not (Service.Port == 8080)",
  });
}

TEST_CASE("what is not there is empty, and nothing else") {
  expect_all(true, {"Service.Meta.none != x", "x not in Service.None", "Service.Port.none is empty", "Node.Meta.x not matches `.*`"});
  expect_all(false, {"Service.Meta.none == x", "Service.Meta.none == ``", "x in Service.None", "None is not empty", "Node.Meta.x matches `.*`"});
}

TEST_CASE("of a list on the way one element is enough, for the opposite of a test, too") {
  expect_all(true, {"Checks.Status == warning", "Checks.Status != passing", "Checks.Status != warning", "not Checks.Status == critical"});
  expect_all(false, {"Checks.Status == critical", "not Checks.Status == warning"});
}

TEST_CASE("a wrong expression is told where, and what was expected") {
  const std::pair<std::string, const char*> cases[] = {
      {"", "expected a name, a number or a quoted string at the end"},
      {"Node", "expected an operator: ==, !=, in, contains, matches, is empty at the end"},
      {"Port > 5", "expected an operator: ==, !=, in, contains, matches, is empty at character 6, not >"},
      {"Port == 5 Node == a", "expected 'and', 'or' or the end at character 11, not Node"},
      {"(Port == 5", "expected 'and', 'or' or ')' at the end"},
      {"Port is nothing", "expected 'empty' or 'not empty' at character 9, not nothing"},
      {"Port not == 5", "expected 'in', 'contains' or 'matches' at character 10, not =="},
      {"\"v1\" == Tags", "expected a selector such as Service.Meta.version at character 1, not \"v1\""},
      {"Tags in v1 and 5 == Port", "expected a selector such as Service.Meta.version at character 16, not 5"},
      {"Meta..a == 5", "expected a name, a number or a quoted string at character 6, not .a"},
      {"Meta[a] == 5", "expected a quoted string at character 6, not a]"},
      {"Meta[`a` == 5", "expected ']' at character 10, not =="},
      {"A == \"b", "expected a string with a closing quote at character 6, not \"b"},
      {"A matches \"\\d\"", "expected \\\" or \\\\ behind each \\ (in `...` a \\ is plain) at character 11, not \"\\d\""},
      {"A matches `(`", "'(' is not a valid regular expression (RE2 syntax): missing ): ("},
  };
  for (const auto& [expression, wanted] : cases) {
    const auto& input = expression;
    CAPTURE(input);
    EXPECT_EQ(outcome_of(Filter::compile(expression)), Code::Invalid);
    EXPECT_EQ(error_text(Filter::compile(expression)), wanted);
  }
}

TEST_CASE("length, nesting and regular expressions have limits") {
  const auto nested = [](int depth) { return std::string(static_cast<std::size_t>(depth), '(') + "A == 1" + std::string(static_cast<std::size_t>(depth), ')'); };
  EXPECT(Filter::compile(nested(kFilterDepthMax)).ok());
  EXPECT_EQ(outcome_of(Filter::compile(nested(kFilterDepthMax + 1))), Code::Invalid);
  std::string many = "A matches a";
  for (int i = 1; i < kFilterRegexesMax; ++i) many += " or A matches a";
  EXPECT(Filter::compile(many).ok());
  EXPECT_EQ(outcome_of(Filter::compile(many + " or A matches a")), Code::Invalid);
  EXPECT_EQ(outcome_of(Filter::compile("A == " + std::string(kFilterBytesMax, 'a'))), Code::Invalid);
}

TEST_CASE("large regular expressions have so many steps for all values together, small ones any number") {
  const JsonValue value = parse_json(fmt::format(R"({{"A": "{}b"}})", std::string(1000, 'a'))).value();
  const Filter large = Filter::compile("A matches `(a*){200}b`").value(), small = Filter::compile("A matches `a*b`").value();
  EXPECT(large.matches(value));
  for (int row = 0; row < 100; ++row) (void)large.matches(value);
  EXPECT(large.is_spent());
  EXPECT_FALSE(large.matches(value));
  for (int row = 0; row < 3000; ++row) (void)small.matches(value);
  EXPECT(small.matches(value));
}

}  // namespace mesh::filter_test
