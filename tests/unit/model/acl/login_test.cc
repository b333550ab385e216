#include "model/acl/login.h"

#include "base/schema/message_json.h"
#include "tests/test.h"

namespace mesh::model::login_test {

struct Site {
  Site() {
    REQUIRE(catalog.change({kTableCluster, {}, encode(Cluster{.datacenter = "dc1"})}, 1).ok());
    put({.kind = AclKind::Role, .id = "r", .name = "team-blue"});
  }
  void put(const AclObject& object) { REQUIRE(catalog.change({kTableAcl, acl_key(object.kind, object.id), encode(object)}, 1).ok()); }
  void rule(BindingRule binding, std::string of = "ci") { put({.kind = AclKind::BindingRule, .id = std::to_string(++rules), .auth_method = std::move(of), .binding = std::move(binding)}); }
  // What the claims bring, as JSON; or why nothing.
  std::string bound(std::string_view claims) const {
    const auto token = bound_token(catalog, method, parse_json(claims).value());
    return token.ok() ? to_json(AclObject{.roles = token->roles, .services = token->services}) : token.error().message;
  }

  Catalog catalog;
  int rules = 0;
  AclObject method{.kind = AclKind::AuthMethod, .name = "ci",
                   .method = AuthMethod{.type = "jwt", .config = {.jwks_url = "http://a/", .values = {{"project", "project"}, {"/org/team", "team"}}, .lists = {{"groups", "groups"}}}}};
};

TEST_CASE("an unverified address binds nothing") {
  const auto binds = [](const BindingRule& rule, bool verified) {
    Site site;
    site.method.method->config.values = {{"email", "email"}, {"/email", "pointer"}};
    site.method.method->config.lists = {{"email", "emails"}};
    site.rule(rule);
    return site.bound(fmt::format(R"({{"email":"ann","email_verified":{}}})", verified)).starts_with('{');
  };
  for (const bool verified : {true, false}) {
    for (const char* selector : {R"(value.email == "ann")", R"(value.pointer == "ann")", R"("ann" in list.emails)"})
      EXPECT_EQ(binds({.selector = selector, .name = "web"}, verified), verified);
    EXPECT_EQ(binds({.name = "${value.email}"}, verified), verified);
    EXPECT(!binds({.selector = R"(value.email != "ann")", .name = "web"}, verified));
    EXPECT(binds({.name = "web"}, verified));
  }
  EXPECT(!has_mapped_claims({.values = {{"email", "email"}}}, parse_json(R"({"email":"ann"})").value()));
}

TEST_CASE("a selector can test whether a claim is present, as Nomad's rules do") {
  const auto matches = [](std::string selector, std::string_view claims, WallTime created = WallTime(hours(1))) {
    Site site;
    site.put({.kind = AclKind::BindingRule, .id = "1", .created_at = created, .auth_method = "ci",
              .binding = BindingRule{.selector = std::move(selector), .name = "web"}});
    return site.bound(claims).starts_with('{');
  };
  constexpr std::string_view kProject = R"({"project":"shop"})";
  EXPECT(matches(R"("project" in value)", kProject));
  EXPECT(!matches(R"("project" not in value)", kProject));
  EXPECT(!matches(R"("team" in value)", kProject));
  EXPECT(matches(R"("team" not in value)", kProject));
  EXPECT(matches(R"(value.team == "")", kProject));
  EXPECT(!matches(R"("project" in value and value.team != "")", kProject));
  EXPECT(!matches(R"("team" in value and value.team != "red")", kProject));
  // Rules that release 0.1 stored can only match less.
  EXPECT(matches(R"("project" in value)", kProject, WallTime()));
  EXPECT(!matches(R"("team" in value)", kProject, WallTime()));
  EXPECT(!matches(R"("team" not in value)", kProject, WallTime()));
}

TEST_CASE("binding rules give what their selectors let through, with the claims filled in") {
  Site site;
  site.rule({.selector = "deploy in list.groups", .name = "${value.project}-api"});
  site.rule({.type = BindType::Role, .name = "team-${value.team}"});
  site.rule({.name = "all"}, "another");
  EXPECT_EQ(site.bound(R"({"project":"Shop","groups":["x","deploy"]})"), R"({"Description":"","ServiceIdentities":[{"ServiceName":"shop-api"}],"CreateIndex":0,"ModifyIndex":0})");
  EXPECT_EQ(site.bound(R"({"project":"shop","org":{"team":"blue"}})"), R"({"Description":"","Roles":[{"ID":"r","Name":""}],"CreateIndex":0,"ModifyIndex":0})");
  for (const char* claims : {"{}", R"({"groups":"deploy"})", R"({"groups":["deployer"],"project":"a"})", R"({"org":{"team":"red"}})", R"({"org":{"team":["blue"]}})"}) {
    CAPTURE(claims);
    EXPECT(site.bound(claims).starts_with("no binding rule of ci"));
  }
}

TEST_CASE("a denied login names the missing role or policy of a matching rule") {
  Site site;
  site.rule({.selector = "admins in list.groups", .type = BindType::Role, .name = "admin"});
  site.rule({.selector = "ops in list.groups", .type = BindType::Policy, .name = "ops"});
  const std::string denied = "no binding rule of ci grants permissions for the token's claims";
  EXPECT_EQ(site.bound("{}"), denied);
  EXPECT_EQ(site.bound(R"({"groups":["admins"]})"), denied + R"(; a matching rule binds the role "admin", which does not exist)");
  EXPECT_EQ(site.bound(R"({"groups":["ops"]})"), denied + R"(; a matching rule binds the policy "ops", which does not exist)");
}

TEST_CASE("a login needs a token that expires, of the issuer, and for an audience that is bound") {
  const WallTime now{seconds(1000)};
  const auto holds = [now](const JwtLogin& config, std::string_view claims) { return check_claims(config, {.claims = parse_json(claims).value()}, now).ok(); };
  EXPECT(holds({}, R"({"exp":941})"));
  EXPECT_FALSE(holds({}, R"({"exp":940})"));
  EXPECT_FALSE(holds({}, "{}"));
  EXPECT_FALSE(holds({}, R"({"exp":2000,"aud":"vault"})"));
  EXPECT(holds({.audiences = {"mesh"}}, R"({"exp":2000,"aud":["vault","mesh"]})"));
  EXPECT_FALSE(holds({.audiences = {"mesh"}}, R"({"exp":2000})"));
  EXPECT_FALSE(holds({.discovery_url = "https://a"}, R"({"exp":2000,"iss":"https://b"})"));
  EXPECT_FALSE(holds({.algorithms = {"ES256"}}, R"({"exp":2000})"));
}

TEST_CASE("an auth method or binding rule that could not work is refused") {
  AclObject method = Site().method;
  EXPECT(rules_of(method, "dc1").ok());
  method.method->config.public_keys = {"x"};
  EXPECT(error_text(rules_of(method, "dc1")).starts_with("Config: exactly one"));
  const auto fault = [](BindingRule rule) { return error_text(rules_of({.kind = AclKind::BindingRule, .auth_method = "ci", .binding = std::move(rule)}, "dc1")); };
  EXPECT(fault({.selector = "a ==", .name = "x"}).starts_with("Selector"));
  EXPECT(fault({.name = "${list.groups}"}).starts_with("BindName"));
  EXPECT(fault({.name = "${value.a"}).starts_with("BindName"));
}

}  // namespace mesh::model::login_test
