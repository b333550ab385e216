#include "net/oidc/requests.h"

#include <fmt/format.h>

#include <initializer_list>

#include "base/text/base64.h"
#include "net/crypto/crypto.h"
#include "net/http/client.h"

namespace mesh::net {
namespace {

using OidcParameters = std::initializer_list<std::pair<std::string_view, std::string_view>>;

void add_form_parameter(std::string& form, std::string_view name, std::string_view value) {
  if (value.empty()) return;
  if (!form.empty()) form += '&';
  form.append(name).append("=").append(percent_encode(value, Slash::Escape));
}

std::string oidc_scope(std::span<const std::string> scopes) {
  std::string text = "openid";
  for (const std::string& scope : scopes)
    if (scope != "openid") text.append(" ").append(scope);
  return text;
}

bool uses_basic_scheme(const OidcProvider& provider, const OidcClient& client) {
  return !client.secret.empty() && !provider.secret_in_body;
}

std::string pkce_challenge(std::string_view verifier) { return base64url_encode(sha256(verifier)); }

HttpRequest oidc_post(const OidcProvider& provider, const OidcClient& client, OidcParameters parameters) {
  std::string form;
  for (const auto& [name, value] : parameters) add_form_parameter(form, name, value);
  // Okta takes a client_id in addition to the header for a second credential, and rejects the request.
  if (!uses_basic_scheme(provider, client)) {
    add_form_parameter(form, "client_id", client.id);
    add_form_parameter(form, "client_secret", client.secret);
  }
  HttpRequest request = post_request("application/x-www-form-urlencoded", std::move(form));
  request.headers.add("accept", "application/json");
  if (uses_basic_scheme(provider, client)) {
    // RFC 6749 section 2.3.1: both parts are form-encoded first.
    const std::string pair =
        percent_encode(client.id, Slash::Escape) + ":" + percent_encode(client.secret, Slash::Escape);
    request.headers.add("authorization", "Basic " + base64_encode(pair));
  }
  return request;
}

}  // namespace

void add_url_parameter(std::string& url, std::string_view name, std::string_view value) {
  if (value.empty()) return;
  url += url.find('?') == std::string::npos ? '?' : '&';
  url.append(name).append("=").append(percent_encode(value, Slash::Escape));
}

std::string oidc_authorization_url(const OidcProvider& provider, const OidcAuthorization& authorization) {
  std::string url = provider.authorization_url;
  add_url_parameter(url, "response_type", "code");
  add_url_parameter(url, "client_id", authorization.client_id);
  add_url_parameter(url, "redirect_uri", authorization.redirect_uri);
  add_url_parameter(url, "scope", oidc_scope(authorization.scopes));
  add_url_parameter(url, "state", authorization.state);
  add_url_parameter(url, "nonce", authorization.nonce);
  add_url_parameter(url, "code_challenge", pkce_challenge(authorization.verifier));
  add_url_parameter(url, "code_challenge_method", "S256");
  add_url_parameter(url, "acr_values", fmt::to_string(fmt::join(authorization.acr_values, " ")));
  return url;
}

HttpRequest oidc_code_request(const OidcProvider& provider, const OidcClient& client, const OidcCode& code) {
  return oidc_post(provider, client,
                   {{"grant_type", "authorization_code"},
                    {"code", code.code},
                    {"redirect_uri", code.redirect_uri},
                    {"code_verifier", code.verifier}});
}

HttpRequest oidc_refresh_request(const OidcProvider& provider, const OidcClient& client,
                                 std::string_view refresh_token) {
  return oidc_post(provider, client, {{"grant_type", "refresh_token"}, {"refresh_token", refresh_token}});
}

HttpRequest oidc_device_poll_request(const OidcProvider& provider, const OidcClient& client,
                                     std::string_view device_code, std::string_view verifier) {
  return oidc_post(provider, client,
                   {{"grant_type", "urn:ietf:params:oauth:grant-type:device_code"},
                    {"device_code", device_code},
                    {"code_verifier", verifier}});
}

// RFC 8628 has no PKCE, but Keycloak can require it. Other providers ignore unknown parameters.
HttpRequest oidc_device_request(const OidcProvider& provider, const OidcClient& client,
                                const OidcDeviceAuthorization& authorization) {
  HttpRequest request = oidc_post(provider, client,
                                  {{"scope", oidc_scope(authorization.scopes)},
                                   {"acr_values", fmt::to_string(fmt::join(authorization.acr_values, " "))},
                                   {"code_challenge", pkce_challenge(authorization.verifier)},
                                   {"code_challenge_method", "S256"}});
  // Some device endpoints, such as Dex's, look for the client only in the body.
  if (uses_basic_scheme(provider, client)) add_form_parameter(request.body, "client_id", client.id);
  return request;
}

HttpRequest oidc_userinfo_request(std::string_view access_token) {
  HttpRequest request;
  request.headers.add("accept", "application/json");
  request.headers.add("authorization", fmt::format("Bearer {}", access_token));
  return request;
}

}  // namespace mesh::net
