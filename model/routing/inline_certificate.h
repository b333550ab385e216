// Which hosts need the private key of an inline-certificate entry, and the RPC that delivers it. The catalog
// holds the key only in a form that agents cannot decrypt. Pure; any thread.
#pragma once

#include <string_view>
#include <vector>

#include "model/catalog/catalog.h"

namespace mesh::model {

inline constexpr std::string_view kGatewayKeyPath = "/mesh.Server/GatewayKey";

#define MESH_GATEWAY_KEY_REQUEST_FIELDS(F)                        \
  F(1, std::string, name, "Name", "the inline-certificate entry") \
  F(2, NodeId, node_id, "NodeID", "used only for a caller in the server's process")
struct GatewayKeyRequest {
  MESH_MESSAGE(GatewayKeyRequest, MESH_GATEWAY_KEY_REQUEST_FIELDS)
};

#define MESH_GATEWAY_KEY_RESPONSE_FIELDS(F)                  \
  F(1, std::string, certificate, "Certificate", "PEM chain") \
  F(2, std::string, private_key, "PrivateKey", "PEM", kHidden)
struct GatewayKeyResponse {
  MESH_MESSAGE(GatewayKeyResponse, MESH_GATEWAY_KEY_RESPONSE_FIELDS)
};

// The inline certificates that the listeners of this api-gateway instance use, except those for which the
// host has configured files. May contain duplicates.
[[nodiscard]] std::vector<const ConfigEntry*> inline_certificates_of(const Catalog& catalog,
                                                                     const ServiceInstance& gateway);

}  // namespace mesh::model
