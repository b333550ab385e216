#include "net/oidc/id_token.h"

#include <array>

#include "net/crypto/crypto.h"

namespace mesh::net {

Status check_id_token(const JsonValue& claims, const IdTokenRules& rules, WallTime now) {
  if (rules.issuer.empty()) return error(Code::Unauthenticated, "the provider's issuer is unknown");
  MESH_TRY_STATUS(check_issuer(claims, rules.issuer, std::array{std::string(rules.client_id)}));
  const bool needs_party = claims.find("azp") != nullptr || claims.find("aud")->items().size() > 1;
  if (needs_party && claims.view_at("azp") != rules.client_id)
    return error(Code::Unauthenticated, "the token was issued to another client (azp)");
  if (claims.view_at("sub").empty()) return error(Code::Unauthenticated, "the token has no subject");
  MESH_TRY(times, times_of(claims, rules.leeway));
  if (times.until == WallTime::max()) return error(Code::Unauthenticated, "the token has no expiry time");
  MESH_TRY_STATUS(check_times(times, now));
  if (!rules.nonce.empty() && !equal_constant_time(claims.view_at("nonce"), rules.nonce))
    return error(Code::Unauthenticated, "the token has the wrong nonce");
  return {};
}

}  // namespace mesh::net
