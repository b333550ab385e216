// A provider's metadata (OpenID Connect Discovery 1.0). Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"
#include "net/url.h"

namespace mesh::net {

inline constexpr std::size_t kOidcResponseBytesMax = 128 * 1024;
inline constexpr std::size_t kOidcUrlBytesMax = 2048;

// Each URL has passed oidc_url(), or is empty if it is optional and the provider lacks it.
struct OidcProvider {
  std::string issuer;  // as ID tokens spell it
  std::string authorization_url;
  std::string token_url;
  std::string jwks_url;
  std::string device_url;       // optional
  std::string end_session_url;  // optional
  bool secret_in_body = false;  // it accepts client_secret_post, but not client_secret_basic
  std::string userinfo_url{};   // optional

  friend bool operator==(const OidcProvider&, const OidcProvider&) = default;
};

// Invalid unless it is an https URL, or an http URL of localhost or a loopback address.
[[nodiscard]] Result<HttpUrl> oidc_url(std::string_view text);

// Whether a redirect URI equals an allowed one. On a loopback host, any port matches (RFC 8252 section 7.3).
[[nodiscard]] bool oidc_redirect_matches(std::string_view allowed, std::string_view given);

[[nodiscard]] std::string oidc_discovery_url(std::string_view issuer);

// Invalid: the document is malformed, names another issuer (a final slash aside), or has an insecure URL.
[[nodiscard]] Result<OidcProvider> parse_oidc_discovery(std::string_view text, std::string_view issuer);

// For issuers that only publish keys, such as Kubernetes. An https issuer must name an https URL.
[[nodiscard]] Result<std::string> parse_oidc_jwks_url(std::string_view text, std::string_view issuer);

}  // namespace mesh::net
