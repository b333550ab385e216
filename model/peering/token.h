// The token with which one cluster invites another to peer. Pure; any thread.
#pragma once

#include "model/peering/peering.h"

namespace mesh::model {

inline constexpr std::string_view kPeeringTokenPrefix = "meshpeer1.";

inline constexpr std::size_t kPeeringSecretBytes = 32;
inline constexpr std::size_t kPeeringTokenBytesMax = std::size_t{128} << 10;

#define MESH_PEERING_TOKEN_FIELDS(F)                                    \
  F(1, PeerSite, site, "Site", "the inviting cluster; pins its roots")  \
  F(2, std::string, peering_id, "PeeringID", "at the inviting cluster") \
  F(3, Bytes, secret, "Secret", "", kBytes)                             \
  F(4, WallTime, expires_at, "ExpiresAt", "")
struct PeeringToken {
  MESH_MESSAGE(PeeringToken, MESH_PEERING_TOKEN_FIELDS)
};

[[nodiscard]] std::string format_peering_token(const PeeringToken& token);
// Ignores white space. Errors: Invalid; the message never contains the secret.
[[nodiscard]] Result<PeeringToken> parse_peering_token(std::string_view text);

}  // namespace mesh::model
