#include "model/acl/oidc_login.h"

#include <algorithm>

#include "base/ascii.h"
#include "model/faults.h"

namespace mesh::model {

MESH_ENUM_TABLE(OidcStep, MESH_OIDC_STEP_VALUES)
MESH_MESSAGE_TABLE(OidcLoginRequest, MESH_OIDC_LOGIN_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(OidcLoginResponse, MESH_OIDC_LOGIN_RESPONSE_FIELDS)

namespace {

// The provider receives the list joined by spaces.
void oidc_word_faults(std::string_view field, const std::vector<std::string>& words, Faults& faults) {
  faults.at_most(field, words.size(), kAclListMax);
  if (!std::all_of(words.begin(), words.end(), is_printable_word))
    faults.add("{}: each item must be one word of printable ASCII", field);
}

}  // namespace

void oidc_method_faults(const AuthMethod& method, Faults& faults) {
  const JwtLogin& config = method.config;
  if (method.type != "oidc") {
    if (!config.client_id.empty() || !config.client_secret.empty() || !config.scopes.empty() ||
        !config.acr_values.empty() || !config.redirect_uris.empty())
      faults.add(
          "OIDCClientID, OIDCClientSecret, OIDCScopes, OIDCACRValues, AllowedRedirectURIs: valid only with "
          "Type oidc");
    return;
  }
  if (config.discovery_url.empty()) faults.add("OIDCDiscoveryURL: required; use the provider's issuer URL");
  if (config.client_id.empty()) faults.add("OIDCClientID: required");
  if (!config.jwks_roots.empty() || !config.issuer.empty())
    faults.add("JWKSCACert, BoundIssuer: valid only with Type jwt");
  if (config.client_secret.size() > kOidcSecretBytesMax)
    faults.add("OIDCClientSecret: exceeds {} bytes", kOidcSecretBytesMax);
  oidc_word_faults("OIDCScopes", config.scopes, faults);
  oidc_word_faults("OIDCACRValues", config.acr_values, faults);
  faults.at_most("AllowedRedirectURIs", config.redirect_uris.size(), kAclListMax);
}

std::string user_name_of(const JsonValue& claims) {
  // Anyone can claim an address that the provider has not verified. Cognito sends the flag as a string.
  const JsonValue* verified = claims.find("email_verified");
  const bool unverified =
      verified != nullptr && (verified->boolean() == false || verified->string() == "false");
  for (const std::string_view name : {"email", "preferred_username", "sub"}) {
    const std::string_view text = claims.view_at(name);
    if (unverified && name != "sub" && text.find('@') != std::string_view::npos) continue;
    if (!text.empty() && text_fault(text, kUserNameBytesMax).empty()) return std::string(text);
  }
  return {};
}

}  // namespace mesh::model
