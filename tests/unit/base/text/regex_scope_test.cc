#include "base/text/regex_scope.h"

#include "base/text/regex.h"
#include "tests/test.h"

namespace mesh::regex_scope_test {

std::string times(std::size_t count, std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < count; ++i) out += text;
  return out;
}

TEST_CASE("a full router of ordinary expressions is within the compile budget") {
  for (const char* text : {R"(/api/v\d+/users/[^/]+)", R"(/repos/[\w.-]{1,255}/[\w.-]{1,255})", R"(/\p{L}+)",
                           "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", R"(\x{41}[{1,1000}]\{1,1000})"})
    EXPECT(256 * regex_cost(text) < kEntryRegexCostMax);
  EXPECT(256 * regex_cost(R"(/r1/[\w.-]{1,1000})") > kEntryRegexCostMax);
  for (const std::string& text :
       {times(8, "a{0,1000}"), "(?i)" + times(300, R"(\PL)"), "a" + times(170, "{1000}")})
    EXPECT(regex_cost(text) > kRequestRegexCostMax);
}

TEST_CASE("no syntax hides a repeat from the cost estimate") {
  for (const char* text :
       {R"(\Q[\E(abcdef){500})", "(abcdef)(?i){500}", R"((abcdef)\Q\E{500})", "(abcdef[](]){500}",
        "(abcdef[^](]){500}", "(abcdef[[:alpha:](]){500}", R"((abcdef\(){500})", "((abcdef){20}){25,}",
        "[a-](abcdef){500}", "[!-[:](abcdef){500}:]"})
    EXPECT(2 * regex_cost(text) > Regex::compile(text)->program_size());
  for (const char* text :
       {"", "\\", "[", "[^", "[a-", "(?", ")", "{", "a{1,", "\\p{", "\\p", "\\Q", "a{99999999999}"})
    EXPECT(regex_cost(text) < 1000);
}

TEST_CASE("a scope defers expressions, and equal ones are compiled once") {
  RegexScope outer(regex_cost("first+"));
  RegexScope owner("web");
  EXPECT(Regex::compile("first+")->is_compiled());
  const Regex second = Regex::compile("second+").value(), invalid = Regex::compile("third(").value();
  EXPECT(!second.is_compiled());
  EXPECT_EQ(outer.deferred().at("web").size(), 2);
  EXPECT(second.matches("secondd"));
  EXPECT(Regex::compile("second+")->is_compiled());
  EXPECT(!invalid.matches("third("));
  EXPECT(invalid.groups_in("third(").empty());
  EXPECT(!Regex::compile("third(").ok());
}

TEST_CASE("further repeats do not lower a cost that has reached its cap") {
  EXPECT_EQ(regex_cost("a{1000}{1000}{1000}bc{2}{1000}{1000}{1000}{1000}"),
            regex_cost("a{1000}{1000}{1000}"));
}

}  // namespace mesh::regex_scope_test
