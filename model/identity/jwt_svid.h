// JWT-SVIDs: the RPC messages, the token's text and the key set. Signing is in server/ca/jwt_service.h.
// Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "model/ids.h"

namespace mesh::model {

inline constexpr std::string_view kJwtSignPath = "/mesh.Server/JwtSign";  // JwtSignRequest -> JwtSignResponse
inline constexpr std::string_view kJwtKeysPath = "/mesh.Server/JwtKeys";  // nothing -> JwtPublicKeys

inline constexpr Duration kJwtSvidLifetime = minutes(5);
inline constexpr std::size_t kJwtSvidAudiencesMax = 16;
inline constexpr std::size_t kJwtClaimBytesMax = 512;  // of an audience or the issuer

#define MESH_JWT_SIGN_REQUEST_FIELDS(F)                                      \
  F(1, NodeId, node_id, "NodeID", "of an agent in the server's own process") \
  F(2, std::string, service, "Service", "")                                  \
  F(3, ListOf<std::string>, audiences, "Audiences", "")                      \
  F(4, std::string, issuer, "Issuer", "empty: the token has no iss claim")
struct JwtSignRequest {
  MESH_MESSAGE(JwtSignRequest, MESH_JWT_SIGN_REQUEST_FIELDS)
};

#define MESH_JWT_SIGN_RESPONSE_FIELDS(F) F(1, std::string, jwt, "JWT", "")
struct JwtSignResponse {
  MESH_MESSAGE(JwtSignResponse, MESH_JWT_SIGN_RESPONSE_FIELDS)
};

#define MESH_JWT_PUBLIC_KEYS_FIELDS(F) \
  F(1, MapOf<std::string>, points, "Points", "P-256 keys by key ID: x and y in base64url, joined by a dot")
struct JwtPublicKeys {
  MESH_MESSAGE(JwtPublicKeys, MESH_JWT_PUBLIC_KEYS_FIELDS)
};

// An http or https URL without a query, fragment or trailing slash.
[[nodiscard]] bool is_jwt_issuer(std::string_view url);
// Errors: Invalid.
[[nodiscard]] Status check_jwt_audiences(const std::vector<std::string>& audiences);

// The header and claims of a token, which is the text that ES256 signs.
[[nodiscard]] std::string jwt_svid_signing_input(const JwtSignRequest& request, std::string_view spiffe_id,
                                                 std::string_view key_id, WallTime now);
// `use` is "jwt-svid" in a SPIFFE bundle, and "sig" for OIDC.
[[nodiscard]] std::string jwt_svid_key_set(const JwtPublicKeys& keys, std::string_view use);

// Explains the error of a server that lacks these methods. Other errors are returned unchanged.
[[nodiscard]] Error jwt_rpc_error(const Error& failure);

}  // namespace mesh::model
