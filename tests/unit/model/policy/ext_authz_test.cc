#include "model/policy/ext_authz.h"

#include <fmt/ranges.h>

#include "base/schema/message_json.h"
#include "model/routing/config_entry.h"
#include "model/routing/route_chain.h"
#include "tests/test.h"

namespace mesh::model::ext_authz_test {

// As Consul's clients send it.
ConfigEntry entry(std::string_view target, std::string_view more = {}, std::string_view name = "api") {
  const std::string json = fmt::format(R"({{"Kind":"service-defaults","Name":"{}","EnvoyExtensions":[{{"Name":"builtin/ext-authz","Required":true,"ConsulVersion":"",
      "Arguments":{{"ProxyType":"connect-proxy","Config":{{"HttpService":{{"Target":{}{}}}}}}}}}]}})", name, target, more);
  const auto read = from_json<ConfigEntry>(*parse_json(json), {.refuse_unknown = true, .allow_idle = true});
  CAPTURE(read.ok() ? "" : read.error().message);
  REQUIRE(read.ok());
  return *read;
}

TEST_CASE("an authorizer is declared as Consul has it, and its faults name their field") {
  const ConfigEntry good = entry(R"({"Service":{"Name":"authz"},"Timeout":"2s"})", R"(,"PathPrefix":"/check","AuthorizationResponse":{"AllowedUpstreamHeaders":[{"Exact":"x-user","IgnoreCase":true}]})");
  EXPECT_EQ(config_entry_faults(good), std::vector<std::string>());
  REQUIRE(ext_authz_of(good) != nullptr);
  EXPECT_EQ(ext_authz_of(good)->http_service->target.timeout, seconds(2));
  EXPECT(ext_authz_of(ConfigEntry()) == nullptr);
  EXPECT(config_entry_faults(entry(R"({"URI":"localhost:9000"})")).empty());
  const struct {
    const char* target;
    const char* more;
    const char* fault;
  } cases[] = {
      {"{}", "", "Target needs one of Service and URI"},
      {R"({"URI":"authz.example:9000"})", "", "'authz.example:9000' is not localhost:PORT"},
      {R"({"URI":"127.0.0.1:70000"})", "", "is not localhost:PORT"},
      {R"({"Service":{"Name":"API"}})", "", "api cannot authorize requests to itself"},
      {R"({"Service":{"Name":"authz"},"Timeout":"2h"})", "", "Timeout 2h0m0s is out of range"},
      {R"({"URI":"localhost:1"})", R"(,"PathPrefix":"check")", "PathPrefix check is not a normalized path"},
      {R"({"URI":"localhost:1"})", R"(,"AuthorizationRequest":{"AllowedHeaders":[{"Exact":"a","Prefix":"b"}]})", "AllowedHeaders: each needs one of"},
      {R"({"URI":"localhost:1"})", R"(,"AuthorizationRequest":{"HeadersToAdd":[{"Key":"Content-Length","Value":"1"}]})", "header 'Content-Length' is reserved"},
  };
  for (const auto& one : cases) {
    CAPTURE(one.fault);
    const auto faults = config_entry_faults(entry(one.target, one.more));
    REQUIRE_EQ(faults.size(), 1u);
    EXPECT_NE(faults[0].find(one.fault), std::string::npos);
  }
  ConfigEntry other;
  other.kind = ConfigKind::ServiceDefaults;
  other.name = "api";
  other.envoy_extensions.emplace_back().name = "builtin/lua";
  EXPECT_EQ(config_entry_faults(other), std::vector<std::string>{"EnvoyExtensions: only a single builtin/ext-authz is supported"});
}

TEST_CASE("headers are named in whatever case, and with _ for -") {
  const ListOf<HeaderNameMatch> matches = {{.exact = "X-User"}, {.prefix = "x-auth-"}, {.suffix = "-id"}, {.contains = "tenant"}};
  for (const char* name : {"x-user", "X_USER", "X-Auth-Role", "x_auth_role", "request-ID", "my-tenant-name"}) EXPECT(names_header(matches, name));
  for (const char* name : {"x-users", "auth-", "id"}) EXPECT_FALSE(names_header(matches, name));
}

TEST_CASE("who decides on requests has nobody who decides on those to it, by whatever name it is called") {
  const auto with = [](const std::vector<ConfigEntry>& entries) {
    Catalog catalog;
    for (const ConfigEntry& one : entries) REQUIRE(catalog.change({kTableConfig, config_key(one.kind, one.name), encode(one)}, 1).ok());
    return check_chains(catalog);
  };
  const ConfigEntry api = entry(R"({"Service":{"Name":"authz"}})");
  EXPECT(with({api}).ok());
  EXPECT_EQ(with({api, entry(R"({"Service":{"Name":"api"}})", "", "authz")}).error().message.substr(0, 24), "authz decides on request");
  ConfigEntry redirect;
  redirect.kind = ConfigKind::ServiceResolver;
  redirect.name = "authz";
  redirect.redirect.service = "api";
  EXPECT_FALSE(with({api, redirect}).ok());
}

}  // namespace mesh::model::ext_authz_test
