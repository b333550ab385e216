#include "model/routing/inline_certificate.h"

#include <algorithm>

#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(GatewayKeyRequest, MESH_GATEWAY_KEY_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(GatewayKeyResponse, MESH_GATEWAY_KEY_RESPONSE_FIELDS)

namespace {

bool lacks_certificate_file(const ServiceInstance& gateway, std::string_view name) {
  const auto matches = [name](const auto& file) { return same_name(file.first, name); };
  return std::ranges::any_of(gateway.ingress, [&](const Ingress& ingress) {
    return !ingress.gateway.empty() && std::ranges::none_of(ingress.certificates, matches);
  });
}

}  // namespace

std::vector<const ConfigEntry*> inline_certificates_of(const Catalog& catalog,
                                                       const ServiceInstance& gateway) {
  if (gateway.ingress.empty() || gateway.owner != Owner::Agent) return {};
  const ConfigEntry* entry = catalog.config_entry(ConfigKind::ApiGateway, gateway.name);
  if (entry == nullptr) return {};
  std::vector<const ConfigEntry*> out;
  for (const GatewayListener& listener : entry->listeners) {
    for (const EntryReference& reference : listener.tls.certificates) {
      // A reference without a kind means the host's files, and may have been written without a token.
      if (reference.kind != enum_text(ConfigKind::InlineCertificate)) continue;
      const ConfigEntry* certificate = catalog.config_entry(ConfigKind::InlineCertificate, reference.name);
      if (certificate != nullptr && lacks_certificate_file(gateway, reference.name))
        out.push_back(certificate);
    }
  }
  return out;
}

}  // namespace mesh::model
