#include "model/routing/gateway_secrets.h"

#include <algorithm>

#include "model/names.h"
#include "model/policy/login_routes.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(GatewayKeyRequest, MESH_GATEWAY_KEY_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(GatewayKeyResponse, MESH_GATEWAY_KEY_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(CookieKeyOverride, MESH_COOKIE_KEY_OVERRIDE_FIELDS)

namespace {

bool lacks_certificate_file(const ServiceInstance& gateway, std::string_view name) {
  const auto matches = [name](const auto& file) { return same_name(file.first, name); };
  return std::ranges::any_of(gateway.ingress, [&](const Ingress& ingress) {
    return !ingress.gateway.empty() && std::ranges::none_of(ingress.certificates, matches);
  });
}

void add_certificates(const Catalog& catalog, const ServiceInstance& gateway, const ConfigEntry& entry,
                      std::vector<const ConfigEntry*>& out) {
  for (const GatewayListener& listener : entry.listeners) {
    const ConfigEntry* obtained =
        listener.tls.acme ? catalog.config_entry(ConfigKind::AcmeCertificate, listener.hostname) : nullptr;
    if (obtained != nullptr && !obtained->sealed_key.empty()) out.push_back(obtained);
    for (const EntryReference& reference : listener.tls.certificates) {
      // A reference without a kind means the host's files, and may have been written without a token.
      if (reference.kind != enum_text(ConfigKind::InlineCertificate)) continue;
      const ConfigEntry* certificate = catalog.config_entry(ConfigKind::InlineCertificate, reference.name);
      if (certificate != nullptr && lacks_certificate_file(gateway, reference.name))
        out.push_back(certificate);
    }
  }
}

}  // namespace

std::vector<const ConfigEntry*> gateway_secrets_of(const Catalog& catalog, const ServiceInstance& gateway) {
  if (gateway.ingress.empty() || gateway.owner != Owner::Agent) return {};
  const ConfigEntry* entry = catalog.config_entry(ConfigKind::ApiGateway, gateway.name);
  if (entry == nullptr) return {};
  std::vector<const ConfigEntry*> out;
  add_certificates(catalog, gateway, *entry, out);
  for (const std::string& name : login_providers_of(catalog, gateway))
    if (const ConfigEntry* provider = catalog.config_entry(ConfigKind::JwtProvider, name))
      if (!provider->sealed_key.empty()) out.push_back(provider);
  return out;
}

std::string gateway_secret_id(ConfigKind kind, std::string_view name) {
  return kind == ConfigKind::InlineCertificate ? fold_name(name) : config_name(kind, fold_name(name));
}

}  // namespace mesh::model
