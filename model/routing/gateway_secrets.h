// Which hosts need the secret of an entry, such as a certificate's private key, and the RPC that delivers it.
// The catalog holds the secret only in a form that agents cannot decrypt. Pure; any thread.
#pragma once

#include <string_view>
#include <vector>

#include "model/catalog/catalog.h"

namespace mesh::model {

inline constexpr std::string_view kGatewayKeyPath = "/mesh.Server/GatewayKey";

#define MESH_GATEWAY_KEY_REQUEST_FIELDS(F)                                          \
  F(1, std::string, name, "Name", "of the entry")                                   \
  F(2, NodeId, node_id, "NodeID", "used only for a caller in the server's process") \
  F(3, std::string, kind, "Kind", "of the entry; empty: inline-certificate")
struct GatewayKeyRequest {
  MESH_MESSAGE(GatewayKeyRequest, MESH_GATEWAY_KEY_REQUEST_FIELDS)
};

#define MESH_GATEWAY_KEY_RESPONSE_FIELDS(F)                                           \
  F(1, std::string, certificate, "Certificate", "PEM chain; empty for other secrets") \
  F(2, std::string, private_key, "PrivateKey", "PEM, or the secret's bytes", kHidden)
struct GatewayKeyResponse {
  MESH_MESSAGE(GatewayKeyResponse, MESH_GATEWAY_KEY_RESPONSE_FIELDS)
};

// A restore appends this to a provider's SealedKey, because the state machine cannot encrypt. It replaces the
// saved cookie key, which would revive ended sessions.
#define MESH_COOKIE_KEY_OVERRIDE_FIELDS(F)                                               \
  F(200, Bytes, source, "Source", "another SealedKey, whose cookie key applies", kBytes) \
  F(201, std::uint64_t, restore_index, "RestoreIndex", "or the key is derived from this and ca.key")
struct CookieKeyOverride {
  MESH_MESSAGE(CookieKeyOverride, MESH_COOKIE_KEY_OVERRIDE_FIELDS)
};

// The entries whose SealedKey this api-gateway instance needs. A certificate is omitted if the host has
// configured files for it. May contain duplicates.
[[nodiscard]] std::vector<const ConfigEntry*> gateway_secrets_of(const Catalog& catalog,
                                                                 const ServiceInstance& gateway);

// A secret's name on a gateway: KIND/NAME, or only the name of an inline certificate. Folded.
[[nodiscard]] std::string gateway_secret_id(ConfigKind kind, std::string_view name);

}  // namespace mesh::model
