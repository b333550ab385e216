#include "model/routing/http_match.h"

#include "model/policy/authorize.h"
#include "tests/test.h"

namespace mesh::model::http_match_test {

TEST_CASE("a plain path is already normalized") {
  EXPECT(is_plain_path("/pkg.Service/Get_v-2/"));
  constexpr std::string_view kAlphabet = "/.a;%\\";
  for (std::size_t number = 0; number < 60'000; ++number) {
    std::string path;
    for (std::size_t rest = number; rest != 0; rest = (rest - 1) / kAlphabet.size()) path += kAlphabet[(rest - 1) % kAlphabet.size()];
    if (!is_plain_path(path)) continue;
    const auto normal = normal_path(path);
    REQUIRE(normal.ok());
    EXPECT_EQ(*normal, path);
  }
}

TEST_CASE("a path has one form, whatever disguises it") {
  const std::pair<const char*, const char*> cases[] = {
      {"/", "/"},
      {"/a/b", "/a/b"},
      {"/a/b/", "/a/b/"},
      {"//a///b", "/a/b"},
      {"/a/./b/../c", "/a/c"},
      {"/a/..", "/"},
      {"/../../a", "/a"},
      {"/%61dmin", "/admin"},
      {"/%7euser/%2E%2e/x", "/x"},
      {"/x%3adelete%20me", "/x:delete%20me"},
      {"/caf%c3%a9", "/caf%C3%A9"},
      {"/a;b=c", "/a;b=c"},
      {"/a|b[%5d", "/a%7Cb%5B%5D"},
  };
  for (const auto& [path, normal] : cases) {
    const auto& input = path;
    CAPTURE(input);
    const auto found = normal_path(path);
    REQUIRE(found.ok());
    EXPECT_EQ(*found, normal);
    EXPECT_EQ(*normal_path(*found), *found);
  }
  for (const char* path : {"", "a", "*", "/a\\b", "/%", "/%4", "/%zz", "/%00", "/group%2fname", "/a/..%2fb", "/x%5c..", "/admin#", "/a/..;/b", "/;x/b"}) {
    CAPTURE(path);
    EXPECT_EQ(outcome_of(normal_path(path)), Code::Invalid);
  }
}

HttpMatcher matcher(const HttpMatch& match) {
  auto made = HttpMatcher::compile(match);
  REQUIRE(made.ok());
  return std::move(*made);
}

TEST_CASE("every test of a header that Consul has") {
  const std::vector<std::pair<std::string, std::string>> fields = {{"x-Env", "Prod-Eu"}, {"x-list", "a"}, {"X-List", "b"}};
  const auto holds = [&](HeaderMatch want, IntentionAction action = IntentionAction::Deny) {
    HttpMatch match;
    match.header = {std::move(want)};
    return matcher(match).matches({"GET", "/", fields}, action);
  };
  const auto header = [](std::string name, std::string HeaderMatch::*test, std::string text, bool ignore_case = false) {
    HeaderMatch want;
    want.name = std::move(name);
    want.*test = std::move(text);
    want.ignore_case = ignore_case;
    return want;
  };
  EXPECT(holds(header("X-Env", &HeaderMatch::exact, "Prod-Eu")));
  EXPECT_FALSE(holds(header("X-Env", &HeaderMatch::exact, "prod-eu")));
  EXPECT(holds(header("X-Env", &HeaderMatch::exact, "prod-eu", true)));
  EXPECT(holds(header("X-Env", &HeaderMatch::prefix, "Prod")));
  EXPECT(holds(header("X-Env", &HeaderMatch::suffix, "-EU", true)));
  EXPECT(holds(header("X-Env", &HeaderMatch::contains, "d-E")));
  EXPECT_FALSE(holds(header("X-Env", &HeaderMatch::contains, "x")));
  EXPECT(holds(header("X-Env", &HeaderMatch::regex, "Prod-..")));
  EXPECT_FALSE(holds(header("X-Env", &HeaderMatch::regex, "Prod")));
  HeaderMatch listed = header("x-list", &HeaderMatch::exact, "b");
  EXPECT(holds(listed));
  EXPECT_FALSE(holds(listed, IntentionAction::Allow));  // the program may read the other one
  listed.invert = true;
  EXPECT(holds(listed));
  EXPECT_FALSE(holds(listed, IntentionAction::Allow));
  HeaderMatch absent;
  absent.name = "X-Other";
  absent.present = true;
  EXPECT_FALSE(holds(absent));
  absent.invert = true;
  EXPECT(holds(absent));
}

TEST_CASE("a regular expression that is none is refused with the field's name") {
  HttpMatch match;
  match.path_regex = "/a(";
  EXPECT_NE(error_text(HttpMatcher::compile(match)).find("PathRegex"), std::string::npos);
  match.path_regex.assign(2000, 'a');
  EXPECT_EQ(outcome_of(HttpMatcher::compile(match)), Code::Invalid);
}

TEST_CASE("the first permission that matches decides, and the default where none does") {
  HttpMatch admin;
  admin.path_prefix = "/admin";
  HttpMatch read;
  read.methods = {"GET"};
  Intention rule;
  rule.id = "r";
  rule.source = "web";
  rule.destination = "db";
  rule.permissions = {{IntentionAction::Deny, admin}, {IntentionAction::Allow, read}};
  for (const IntentionAction otherwise : {IntentionAction::Deny, IntentionAction::Allow}) {
    const IntentionRules rules({&rule}, otherwise);
    const auto decide = [&](std::string_view method, std::string_view path) {
      const HttpFacts facts{method, path, {}};
      const Decision decision = rules.decide("web", "db", &facts);
      return fmt::format("{} {}", decision.allowed, decision.rule);
    };
    EXPECT_EQ(decide("GET", "/admin/x"), "false r#1");
    EXPECT_EQ(decide("GET", "/x"), "true r#2");
    EXPECT_EQ(decide("POST", "/x"), otherwise == IntentionAction::Allow ? "true r" : "false r");
  }
}

TEST_CASE("a path with parameters must be allowed with them and without") {
  Intention rule;
  rule.source = "web";
  rule.destination = "db";
  rule.permissions.resize(3, {IntentionAction::Allow, {}});
  rule.permissions[0].action = IntentionAction::Deny;
  rule.permissions[0].http.path_prefix = "/shop/admin/";
  rule.permissions[1].http.path_prefix = "/shop/";
  rule.permissions[2].http.path_regex = ".*\\.png";
  const IntentionRules rules({&rule}, IntentionAction::Deny);
  const std::pair<const char*, bool> cases[] = {{"/shop/a;jsessionid=1", true}, {"/shop/admin;/x", false}, {"/shop/admin;x/y", false}, {"/a.png", true}, {"/secret;.png", false}, {"/a.png;.php", false}};
  for (const auto& one : cases) {
    const HttpFacts facts{"GET", one.first, {}};
    DOCTEST_CHECK_MESSAGE(rules.decide("web", "db", &facts).allowed == one.second, std::string(one.first));
  }
}

TEST_CASE("a match that could never hold is refused; a host is one however it is written, and Upgrade is a header") {
  HttpMatch match;
  for (const char* path : {"/caf\xc3\xa9", "/my docs", "/c[d", "/q?debug=1"}) {
    match.path_exact = path;
    EXPECT_EQ(outcome_of(check_http_match(match)), Code::Invalid);
  }
  match = {};
  match.methods = {"delete"};
  EXPECT_EQ(outcome_of(check_http_match(match)), Code::Invalid);
  match = {};
  match.header.resize(1);
  match.header[0].name = ":authority";
  match.header[0].exact = "int.test";
  EXPECT_EQ(outcome_of(check_http_match(match)), Code::Invalid);
  match.header[0].name = "host";
  for (const char* host : {"int.test", "INT.test", "int.test:80", "int.test."}) {
    const std::vector<HeaderSpan::Owned> headers = {{"Host", host}};
    EXPECT(matcher(match).matches({"GET", "/", headers}, IntentionAction::Deny));
  }
  match.header[0].name = "Upgrade";
  match.header[0].exact = "websocket";
  EXPECT(matcher(match).matches({.method = "GET", .path = "/", .headers = {}, .upgrade = "websocket"}, IntentionAction::Deny));
  EXPECT_FALSE(matcher(match).matches({"GET", "/", {}}, IntentionAction::Deny));
}

}  // namespace mesh::model::http_match_test
