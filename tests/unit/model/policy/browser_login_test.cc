#include "model/policy/browser_login.h"

#include <fmt/ranges.h>

#include "model/plan/config_entries.h"
#include "tests/test.h"

namespace mesh::model::browser_login_test {

ConfigEntry provider(std::string secret = "correct horse") {
  return {.kind = ConfigKind::JwtProvider,
          .name = "corp",
          .issuer = "https://id.test",
          .oidc = OidcClient{.client_id = "shop", .client_secret = std::move(secret)}};
}

TEST_CASE("invalid OIDC settings are named") {
  const auto rejects = [](std::string_view field, const auto& change) {
    ConfigEntry entry = provider();
    change(entry);
    const std::vector<std::string> faults = config_entry_faults(entry);
    return faults.size() == 1 && faults.front().find(field) != std::string::npos;
  };
  EXPECT(config_entry_faults(provider()).empty());
  EXPECT(rejects("Name", [](ConfigEntry& entry) { entry.name = "a;b"; }));
  EXPECT(rejects("Issuer", [](ConfigEntry& entry) { entry.issuer.clear(); }));
  EXPECT(rejects("JSONWebKeySet", [](ConfigEntry& entry) { entry.json_web_key_set.emplace(); }));
  EXPECT(rejects("Header", [](ConfigEntry& entry) { entry.locations = {{.cookie = JwtNamed{"token"}}}; }));
  EXPECT(rejects("ClientID", [](ConfigEntry& entry) { entry.oidc->client_id.clear(); }));
  EXPECT(rejects("PublicClient", [](ConfigEntry& entry) { entry.oidc->public_client = true; }));
  EXPECT(rejects("Scopes", [](ConfigEntry& entry) { entry.oidc->scopes = {"email profile"}; }));
  EXPECT(rejects("reserved", [](ConfigEntry& entry) { entry.oidc->parameters = {{"state", "1"}}; }));
  EXPECT(rejects("reserved", [](ConfigEntry& entry) { entry.oidc->claim_headers = {{"Host", "sub"}}; }));
  EXPECT(rejects("name of a claim", [](ConfigEntry& entry) { entry.oidc->claim_headers = {{"X-A", ""}}; }));
  EXPECT(rejects("line break", [](ConfigEntry& entry) { entry.oidc->client_secret = "a\nb"; }));
  const std::string huge(64 << 10, 'a');
  EXPECT(rejects("ClientSecret exceeds", [&](ConfigEntry& entry) { entry.oidc->client_secret = huge; }));
  EXPECT(rejects("hint exceeds", [&](ConfigEntry& entry) { entry.oidc->parameters = {{"hint", huge}}; }));
  EXPECT(rejects("CookieDomain", [](ConfigEntry& entry) { entry.oidc->cookie_domain = "a.test; Path=/"; }));
  EXPECT(rejects("SessionLifetime", [](ConfigEntry& entry) { entry.oidc->session_lifetime = seconds(1); }));
  EXPECT(rejects("PostLogoutURL", [](ConfigEntry& entry) { entry.oidc->post_logout_url = "/bye"; }));
  EXPECT(rejects("DiscoveryURL", [](ConfigEntry& entry) { entry.oidc->discovery_url = "id.test"; }));
  EXPECT(
      rejects("LogoutParameters", [](ConfigEntry& entry) { entry.oidc->logout_parameters = {{"a&b", ""}}; }));
}

TEST_CASE("a plan sees a changed client secret and does not show it") {
  ConfigEntry stored = provider("");
  stored.oidc->client_checksum = oidc_client_checksum("shop", "correct horse");
  const auto plan = [&](std::string secret) {
    return plan_changes(catalog_of({stored}, "dc1"), {provider(std::move(secret))}).value().front();
  };
  EXPECT(plan("correct horse").kind == PolicyChange::Kind::Same);
  EXPECT(plan("").kind == PolicyChange::Kind::Same);
  const EntryChange changed = plan("battery staple");
  EXPECT(changed.kind == PolicyChange::Kind::Changed);
  EXPECT_EQ(changed.entry.oidc->client_secret, "battery staple");
  EXPECT_EQ(fmt::to_string(fmt::join(changed.lines, "")).find("battery"), std::string::npos);
}

}  // namespace mesh::model::browser_login_test
