// Single sign-on through an auth method of type oidc (docs/reference/sso.md). Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/text/json.h"
#include "model/acl/acl.h"

namespace mesh::model {

class Faults;

inline constexpr Duration kOidcTokenLifeDefault = hours(8);
inline constexpr Duration kOidcLoginTime = minutes(10);  // for the user to sign in at the provider
inline constexpr Duration kOidcStepTime = seconds(20);   // for the leader's requests to the provider
inline constexpr std::size_t kOidcSecretBytesMax = 4096;
inline constexpr std::size_t kOidcRequestBytesMax = 16 * 1024;
inline constexpr std::size_t kUserNameBytesMax = 128;

// OidcLoginRequest -> OidcLoginResponse. A repeated request creates no second token.
// Errors: Denied; Invalid; Precondition if the provider fails; Overloaded.
inline constexpr std::string_view kOidcLoginPath = "/mesh.Server/OidcLogin";

#define MESH_OIDC_STEP_VALUES(E) \
  E(0, AuthUrl, "auth-url")      \
  E(1, Callback, "callback")     \
  E(2, DeviceCode, "device")     \
  E(3, DevicePoll, "poll")
MESH_ENUM(OidcStep, std::uint8_t, MESH_OIDC_STEP_VALUES)

#define MESH_OIDC_LOGIN_REQUEST_FIELDS(F)                                                           \
  F(1, OidcStep, step, "Step", "", kHidden)                                                         \
  F(2, std::string, method, "AuthMethod", "its name")                                               \
  F(3, std::string, client_nonce, "ClientNonce", "a secret that both steps must present")           \
  F(4, std::string, redirect_uri, "RedirectURI", "", kOmitEmpty)                                    \
  F(5, MapOf<std::string>, meta, "Meta", "for the token's description", kOmitEmpty)                 \
  F(6, std::string, state, "State", "from the first step", kOmitEmpty)                              \
  F(7, std::string, code, "Code", "from the provider's redirect", kOmitEmpty)                       \
  F(8, std::string, issuer, "Issuer", "the redirect's iss parameter (RFC 9207)", kOmitEmpty)        \
  F(9, std::string, client, "Client", "the caller's address or local user, for its quota", kHidden) \
  F(10, std::string, secret, "Secret", "of the token to create", kBytes | kHidden)
struct OidcLoginRequest {
  MESH_MESSAGE(OidcLoginRequest, MESH_OIDC_LOGIN_REQUEST_FIELDS)
};

#define MESH_OIDC_LOGIN_RESPONSE_FIELDS(F)                                                \
  F(1, std::string, auth_url, "AuthURL", "for the user to open", kOmitEmpty)              \
  F(2, std::string, user_code, "UserCode", "of the device flow", kOmitEmpty)              \
  F(3, std::string, state, "State", "of the device flow", kOmitEmpty)                     \
  F(4, Duration, interval, "Interval", "between polls", kOmitEmpty)                       \
  F(5, std::string, pending, "Pending", "authorization_pending or slow_down", kOmitEmpty) \
  F(6, std::string, token_id, "TokenID", "set when the login is complete", kHidden)       \
  F(7, std::uint64_t, index, "Index", "of the token", kHidden)
struct OidcLoginResponse {
  MESH_MESSAGE(OidcLoginResponse, MESH_OIDC_LOGIN_RESPONSE_FIELDS)
};

[[nodiscard]] inline bool is_oidc_method(const AclObject& object) {
  return object.method && object.method->type == "oidc";
}

// Checks the fields that only one type of auth method accepts.
void oidc_method_faults(const AuthMethod& method, Faults& faults);

// The first usable one of the claims email, preferred_username and sub. Empty if there is none.
[[nodiscard]] std::string user_name_of(const JsonValue& claims);

}  // namespace mesh::model
