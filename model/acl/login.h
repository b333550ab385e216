// A login: who shows a JSON Web Token that an auth method believes gets a token of the API, with the rights that the method's binding rules
// give to its claims (auth_method.h). The leader decides; the signature is its business. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/text/jwt.h"
#include "model/catalog/catalog.h"

namespace mesh::model {

class Faults;

inline constexpr std::string_view kLoginPath = "/mesh.Server/Login";  // LoginRequest -> CommandResult
inline constexpr Duration kLoginLeewayDefault = minutes(1);

// Errors: Denied; Precondition: the method's keys cannot be had; Overloaded. The same request again makes no second token.
#define MESH_LOGIN_REQUEST_FIELDS(F)                                         \
  F(1, std::string, method, "AuthMethod", "its name")                        \
  F(2, std::string, bearer, "BearerToken", "the JSON Web Token")             \
  F(3, MapOf<std::string>, meta, "Meta", "for the description of the token") \
  F(4, Bytes, secret_hash, "SecretHash", "of the token that is to be made", kBytes | kHidden) \
  F(5, std::string, secret, "Secret", "stored only while secrets are readable", kBytes | kHidden)
struct LoginRequest {
  MESH_MESSAGE(LoginRequest, MESH_LOGIN_REQUEST_FIELDS)
};

// What is wrong with the parts of an object that are for logins.
void login_faults(const AclObject& object, Faults& faults);
// Algorithm, times, issuer and audience. Unauthenticated, Invalid.
[[nodiscard]] Status check_claims(const JwtLogin& config, const JsonWebToken& token, WallTime now);
// Adds the permissions to `bare`. Denied: no rule gives anything. A rule gives nothing whose name lacks a claim, or is of no role or policy.
[[nodiscard]] Result<AclObject> bound_token(const Catalog& catalog, const AclObject& method, const JsonValue& claims, AclObject bare = {});
// The values of list.NAME, as selectors see them.
[[nodiscard]] std::vector<std::string> mapped_list(const JwtLogin& config, const JsonValue& claims, std::string_view name);
// Whether every claim that the auth method maps is present.
[[nodiscard]] bool has_mapped_claims(const JwtLogin& config, const JsonValue& claims);
[[nodiscard]] inline Duration leeway_of(const JwtLogin& config) { return config.leeway == Duration{} ? kLoginLeewayDefault : config.leeway; }
[[nodiscard]] std::string login_description(std::string_view source, const MapOf<std::string>& meta);

// Invalid if a binding rule's selector uses a name that the auth method does not map. A negated test of such
// a name would match every login.
[[nodiscard]] Status check_selector(const JwtLogin& config, std::string_view selector);

}  // namespace mesh::model
