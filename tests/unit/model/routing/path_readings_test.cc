#include "model/routing/path_readings.h"

#include <filesystem>
#include <functional>
#include <regex>

#include "base/rng.h"
#include "model/policy/authorize.h"
#include "model/routing/routed_path.h"
#include "tests/test.h"

namespace mesh::model::path_readings_test {

// ---- decoders as applications have them, which share no code with the product ----

std::string unquote(const std::string& path) {
  std::string out;
  for (std::size_t at = 0; at < path.size(); ++at) {
    const bool escape = path[at] == '%' && at + 2 < path.size() && std::isxdigit(path[at + 1]) != 0 &&
                        std::isxdigit(path[at + 2]) != 0;
    out += escape ? static_cast<char>(std::stoi(path.substr(at + 1, 2), nullptr, 16)) : path[at];
    if (escape) at += 2;
  }
  return out;
}

std::string file_name(const std::string& path) {
  return std::filesystem::path("/" + path.substr(std::min(path.find_first_not_of('/'), path.size())))
      .lexically_normal()
      .string();
}

std::string forward_slashes(std::string path) {
  std::ranges::replace(path, '\\', '/');
  return path;
}

std::string strip_parameters(const std::string& path) {
  static const std::regex kParameter(";[^/]*");
  return path.find(';') == std::string::npos ? path : std::regex_replace(path, kParameter, "");
}

// The WHATWG URL parser, given the path as a reference.
std::string whatwg(const std::string& given) {
  std::string path = forward_slashes(given);
  if (path.starts_with("//")) path.erase(0, path.find('/', path.find_first_not_of('/')));
  std::vector<std::string> segments;
  for (std::size_t at = 1; at <= path.size();) {
    const std::size_t end = std::min(path.find('/', at), path.size());
    const std::string segment = path.substr(at, end - at);
    const std::string dots = unquote(segment);
    if (dots == ".." && !segments.empty()) segments.pop_back();
    if (dots != "." && dots != "..")
      segments.push_back(segment);
    else if (end == path.size())
      segments.emplace_back();
    at = end + 1;
  }
  std::string out;
  for (const std::string& segment : segments) out += "/" + segment;
  return out.empty() ? "/" : out;
}

using Text = const std::string&;
const std::pair<std::string_view, std::function<std::string(Text)>> kDecoders[] = {
    {"Express", [](Text path) { return path; }},
    {"WSGI", unquote},
    {"nginx", [](Text path) { return file_name(unquote(path)); }},
    {"Tomcat", [](Text path) { return file_name(unquote(strip_parameters(path))); }},
    {"parameters after decoding", [](Text path) { return file_name(strip_parameters(unquote(path))); }},
    {"IIS", [](Text path) { return file_name(forward_slashes(unquote(path))); }},
    {"decoding twice", [](Text path) { return file_name(forward_slashes(unquote(unquote(path)))); }},
    {"nginx, then Tomcat",
     [](Text path) { return file_name(unquote(strip_parameters(file_name(unquote(path))))); }},
    {"C strings", [](Text path) { return file_name(unquote(path).substr(0, unquote(path).find('\0'))); }},
    {"WHATWG", whatwg},
    {"WHATWG, then decoding", [](Text path) { return file_name(unquote(whatwg(path))); }},
};

// ---- the mesh ----

IntentionRules permitting(std::vector<Permission> permissions) {
  Intention intention;
  intention.source = "web";
  intention.destination = "api";
  intention.permissions = std::move(permissions);
  return {{&intention}, IntentionAction::Deny};
}

Permission permission(IntentionAction action, std::string prefix, std::string exact = {}) {
  Permission out;
  out.action = action;
  out.http.path_prefix = std::move(prefix);
  out.http.path_exact = std::move(exact);
  return out;
}

HttpFacts facts(const std::string& sent, const Result<std::string>& normal) {
  return {.method = "GET", .path = normal.ok() ? *normal : sent, .headers = {}, .original_path = sent};
}

// What the application receives, or nothing if the request is denied.
std::optional<std::string> forwarded(const IntentionRules& rules, const std::string& sent) {
  const auto normal = normal_path(sent);
  const HttpFacts request = facts(sent, normal);
  const Decision decision = rules.decide("web", "api", &request);
  if (!decision.allowed) return std::nullopt;
  return decision.path == Decision::Path::Normalize ? *normal : sent;
}

std::string random_path(Rng& rng) {
  constexpr std::string_view kSeparators[] = {"/",  "/",   "/",     "/",     "//",       "%2f",
                                              "\\", "%5C", "%252F", "%255c", "%25%32%66"};
  constexpr std::string_view kSegments[] = {"admin", "admin", "%61dmin", "%2561dmin", "public", "public",
                                            "key",   "x",     "..",      "..",        ".",      "%2e%2E",
                                            ".%2e",  "%%32e", "%252e.",  "%70ublic",  ""};
  constexpr std::string_view kSuffixes[] = {";", ";a=b", "%3B", "%253bx", "%00", "%00.png", "%"};
  const auto any = [&rng](const auto& list) { return list[rng.below(std::size(list))]; };
  std::string path = "/";
  for (std::uint64_t left = rng.between(1, 4); left != 0; --left) {
    path += any(kSegments);
    if (rng.chance(1, 6)) path += any(kSuffixes);
    if (left != 1) path += any(kSeparators);
  }
  return path;
}

TEST_CASE("no spelling of a path reaches a resource that a path rule denies") {
  using enum IntentionAction;
  const IntentionRules deny_list =
      permitting({permission(Deny, "/admin/"), permission(Deny, "", "/key"), permission(Allow, "/")});
  const IntentionRules allow_list = permitting({permission(Allow, "/public/")});
  std::size_t unchanged = 0;
  std::size_t normalized = 0;
  Rng rng(47);
  for (int round = 0; round < 4000; ++round) {
    const std::string sent = (round % 2 == 0 ? "" : "/public") + random_path(rng);
    const auto outside_admin = forwarded(deny_list, sent);
    const auto inside_public = forwarded(allow_list, sent);
    if (outside_admin) ++(*outside_admin == sent ? unchanged : normalized);
    for (const auto& decoder : kDecoders) {
      const auto& decode = decoder.second;
      INFO(sent, " as read by ", decoder.first);
      if (outside_admin) REQUIRE_FALSE(decode(*outside_admin).starts_with("/admin/"));
      if (outside_admin) REQUIRE(decode(*outside_admin) != "/key");
      if (inside_public) REQUIRE(decode(*inside_public).starts_with("/public/"));
    }
  }
  EXPECT(unchanged > 2000);
  EXPECT(normalized > 0);
}

TEST_CASE("a path is forwarded as sent if all its readings are allowed") {
  using enum IntentionAction;
  const IntentionRules rules =
      permitting({permission(Deny, "/admin"), permission(Deny, "", "/key"), permission(Allow, "/")});
  for (const std::string path :
       {"/projects/team%2Fapp", "/queues/%2F/jobs", "/fetch/https%3A%2F%2Fexample.org", "/fetch/https://a/b",
        "/tags/red%2Cblue%3Dx", "/a/./%7ejo", "/shop/;jsessionid=A1", "/users/CORP%5Cjo", "/50%off"})
    EXPECT(forwarded(rules, path) == path);
  EXPECT(forwarded(rules, "/admin/../x") == "/x");
  for (const std::string delimiter : {"%3f", "%23", ";"})
    EXPECT(forwarded(rules, "/x/../key" + delimiter + "/../y") == "/y");
  EXPECT(forwarded(rules, "//x/admin") == "/x/admin");
  for (const std::string path :
       {"/x%2F..%2Fadmin", "/x/..;/admin", "/%2561dmin", "/%u0061dmin", "/x/../admin"})
    EXPECT(forwarded(rules, path) == std::nullopt);
}

TEST_CASE("readings are limited, which matters only to rules that test the path") {
  std::string path = "/x";
  for (int i = 0; i < 400; ++i) path += "/a;b//%2e%2e%252f..%5c%253b\\%41";
  EXPECT(path_readings(path) == std::nullopt);
  EXPECT(forwarded(permitting({permission(IntentionAction::Allow, "/")}), path) == path);
  EXPECT(forwarded(permitting({permission(IntentionAction::Allow, "/x")}), path) == std::nullopt);
}

// The path that a router with one prefix rule forwards, or the status with which it rejects the request.
std::string routed(const std::string& prefix, const std::string& rewrite, const std::string& sent) {
  const auto rule = [](const std::string& from, const std::string& to) {
    ServiceRoute route;
    route.match.http.path_prefix = from;
    auto made = *RouteChain::Rule::of(std::make_shared<const ServiceRoute>(route));
    const RouteWay way{.targets = {}, .told = {}, .prefix = from, .prefix_rewrite = to};
    made.shares.push_back({RouteChain::kDraws, std::make_shared<const RouteWay>(way)});
    return made;
  };
  const RouteChain chain({rule(prefix, rewrite), rule("", "")});
  const auto normal = normal_path(sent);
  const HttpFacts request = facts(sent, normal);
  const auto path = routed_path(chain, *chain.way(request, 0), request);
  if (path.ok()) return path->value_or(sent);
  return path.error().code == Code::Invalid ? "400" : "404";
}

TEST_CASE("a route changes no more of a path than it must") {
  EXPECT_EQ(routed("", "", "/a/.//%7ejo\\%2F%u1234"), "/a/.//%7ejo\\%2F%u1234");
  EXPECT_EQ(routed("/mq/", "/", "/fetch/https://a/b%2C"), "/fetch/https://a/b%2C");
  EXPECT_EQ(routed("/mq/", "/", "/mq/a%2Fb//c%2C"), "/a%2Fb//c%2C");
  EXPECT_EQ(routed("/mq/", "/", "/mq;x/a//b;k=2"), "/a//b;k=2");
  EXPECT_EQ(routed("/mq", "/", "/mq/a%2Fb"), "/a%2Fb");
  EXPECT_EQ(routed("/mq/", "/", "/mq//example.org"), "/example.org");
  EXPECT_EQ(routed("/mq/", "/v1/", "/%6Dq/a"), "/v1/a");
  EXPECT_EQ(routed("/mq/", "/v1/", "/mq/../mq/a"), "/v1/a");
  EXPECT_EQ(routed("/mq/", "/v1/", "/mq/..%2Fmq/a"), "400");
  EXPECT_EQ(routed("/mq/", "", "/mq%2Fa"), "400");
  EXPECT_EQ(routed("/mq", "/v1/", "/mq../a"), "404");
}

}  // namespace mesh::model::path_readings_test
