#include "server/auth/gateway_key_service.h"

#include "base/telemetry/log.h"
#include "model/names.h"
#include "net/crypto/crypto.h"
#include "net/crypto/digest.h"
#include "net/tls/identity.h"
#include "server/acme/external_account.h"
#include "server/auth/provider_secrets.h"

namespace mesh::server {
namespace {

// The ID is authenticated, so a ciphertext cannot be moved to another entry or replaced with a root's key.
std::string sealed_key_id(const model::ConfigEntry& entry) {
  return model::config_name(entry.kind, model::fold_name(entry.name));
}

Error missing_ca_key() {
  return error(Code::Precondition, "this server has no ca.key in its data directory");
}

Result<std::string> open_sealed_key(const Ca& ca, const model::ConfigEntry& entry, ByteView sealed) {
  MESH_TRY(key, decode<model::SealedKey>(sealed));
  key.root_id = sealed_key_id(entry);
  return ca.open(key);
}

Result<Bytes> overriding_cookie_key(const Ca& ca, const model::ConfigEntry& entry,
                                    const model::CookieKeyOverride& from) {
  if (from.source.empty())
    return net::hmac_sha256(ca.key_text(),
                            fmt::format("cookie key {} {}", sealed_key_id(entry), from.restore_index));
  MESH_TRY(plain, open_sealed_key(ca, entry, from.source));
  MESH_TRY(secrets, decode<model::OidcSecrets>(plain));
  return secrets.cookie_key;
}

Status seal_private_key(const Ca& ca, const model::Catalog& catalog, model::ConfigEntry& entry) {
  if (!ca.has_key()) return missing_ca_key();
  const model::ConfigEntry* stored = catalog.config_entry(entry.kind, entry.name);
  std::string key = std::exchange(entry.private_key, {});
  if (key.empty()) {
    const model::ConfigEntry* source = entry.sealed_key.empty() ? stored : &entry;  // a rollback has one
    if (source == nullptr) return error(Code::Invalid, "PrivateKey is missing");
    MESH_TRY(opened, open_secret(ca, *source, source->sealed_key));
    key = std::move(opened);
  }
  const auto identity = net::TlsIdentity::from_pem(entry.certificate, key, net::TlsWorld::Outside);
  // A fresh nonce would turn every repeated write into a change.
  const bool unchanged = stored != nullptr && stored->certificate == entry.certificate;
  entry.sealed_key = unchanged ? stored->sealed_key : seal_secret(ca, entry, key);
  net::wipe(key);
  if (identity.ok()) return {};
  return error(Code::Invalid, "Certificate and PrivateKey are not a usable pair: {}",
               identity.error().message);
}

}  // namespace

Status seal_secrets(const Ca& ca, const model::Catalog& catalog, model::ConfigEntry& entry) {
  switch (entry.kind) {
    case model::ConfigKind::InlineCertificate:
      return seal_private_key(ca, catalog, entry);
    case model::ConfigKind::JwtProvider:
      return seal_provider_secrets(ca, catalog, entry);
    case model::ConfigKind::ApiGateway:
      return seal_acme_settings(ca, catalog, entry);
    default:
      return {};
  }
}

Bytes seal_secret(const Ca& ca, const model::ConfigEntry& entry, std::string_view secret) {
  return encode(ca.seal(sealed_key_id(entry), secret));
}

Result<std::string> open_secret(const Ca& ca, const model::ConfigEntry& entry, ByteView sealed) {
  if (!ca.has_key()) return missing_ca_key();
  MESH_TRY(plain, open_sealed_key(ca, entry, sealed));
  MESH_TRY(replacement, decode<model::CookieKeyOverride>(sealed));
  if (replacement == model::CookieKeyOverride{}) return plain;
  MESH_TRY(secrets, decode<model::OidcSecrets>(plain));
  MESH_TRY(cookie_key, overriding_cookie_key(ca, entry, replacement));
  secrets.cookie_key = std::move(cookie_key);
  return encode(secrets);
}

void GatewayKeyService::serve(RpcService& rpc) {
  rpc.add<model::GatewayKeyRequest>(
      {model::kGatewayKeyPath, {Wish::Sign, Freshness::Current}, retry_safe, rpc.leader()}, this,
      &GatewayKeyService::fetch);
}

Result<model::GatewayKeyResponse> GatewayKeyService::fetch(
    const Request<model::GatewayKeyRequest>& request) const {
  if (!parts_.host.serves()) return error(Code::Unavailable, "this server is not the leader");
  const bool local = request.peer.kind == net::RpcPeer::Kind::Local;
  const std::string node_id = local ? request.message.node_id.text() : request.peer.id;
  const model::Member* member = parts_.state().member(node_id);
  const model::Catalog& catalog = parts_.state().catalog();
  const std::string_view kind = request.message.kind.empty() ? enum_text(model::ConfigKind::InlineCertificate)
                                                             : std::string_view(request.message.kind);
  for (const model::ServiceInstance* gateway : catalog.instances_on(node_id)) {
    if (member == nullptr || !model::service_allowed(member->services, gateway->name)) continue;
    for (const model::ConfigEntry* entry : model::gateway_secrets_of(catalog, *gateway)) {
      if (enum_text(entry->kind) != kind || !model::same_name(entry->name, request.message.name)) continue;
      MESH_TRY(key, open_secret(parts_.ca, *entry, entry->sealed_key));
      LOG_INFO("gateway key delivered", {"entry", model::config_name(entry->kind, entry->name)},
               {"node", member->name});
      return model::GatewayKeyResponse{entry->certificate, std::move(key)};
    }
  }
  return error(Code::Denied, "no gateway on this host uses the requested entry");
}

}  // namespace mesh::server
