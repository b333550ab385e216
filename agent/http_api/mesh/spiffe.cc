// OIDC discovery for JWT-SVIDs. Both documents are public.
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "model/identity/jwt_svid.h"

namespace mesh::agent {
namespace {

constexpr Duration kJwtKeysCacheTime = seconds(1);

std::string roots_version(const model::Catalog& catalog) {
  std::string version = std::to_string(catalog.roots_index());
  for (const model::CaRoot* root : catalog.roots()) version += ' ' + root->id;
  return version;
}

Result<std::string> jwt_key_set_of(const Result<Bytes>& reply) {
  if (!reply.ok()) return model::jwt_rpc_error(reply.error());
  MESH_TRY(keys, decode<model::JwtPublicKeys>(*reply));
  return model::jwt_svid_key_set(keys, "sig");
}

void reply_jwt_keys(Call& call, const Result<std::string>& key_set) {
  if (!key_set.ok()) return call.fail(key_set.error());
  call.reply_json(*key_set);
}

}  // namespace

void handlers::spiffe_keys(std::unique_ptr<Call> call) {
  CachedJwtKeys& cached = call->parts().mesh->jwt_keys;
  std::string roots = roots_version(call->view().catalog);
  const MonoTime now = call->parts().loop.now();
  if (cached.roots == roots && now < cached.expires) return reply_jwt_keys(*call, cached.key_set);
  FairQuota::Slot slot = admit_query(*call);
  if (slot == nullptr) return;
  // Other requests get the old response while this one refreshes it.
  if (cached.roots == roots) cached.expires = now + kJwtKeysCacheTime;
  auto respond = [version = std::move(roots), held = std::move(slot)](std::unique_ptr<Call> done,
                                                                      const Result<Bytes>& reply) {
    const Result<std::string> key_set = jwt_key_set_of(reply);
    // Other errors may come from this client's own deadline.
    if (key_set.ok() || key_set.error().code == Code::Precondition)
      done->parts().mesh->jwt_keys = {version, done->parts().loop.now() + kJwtKeysCacheTime, key_set};
    reply_jwt_keys(*done, key_set);
  };
  request_from_servers(std::move(call), model::kJwtKeysPath, {}, kReadTime, std::move(respond));
}

void handlers::spiffe_discovery(std::unique_ptr<Call> call) {
  const auto& listening = call->view().listening;
  if (listening == nullptr || listening->jwt_issuer.empty())
    return call->fail(
        error(Code::NotFound, "OIDC discovery is off; set library_mode.jwt_issuer on this host"));
  const auto list_of = [](const char* item) { return JsonValue(JsonList{JsonValue(std::string(item))}); };
  call->reply_json(json_text(JsonValue(JsonMembers{
      {"issuer", JsonValue(listening->jwt_issuer)},
      {"jwks_uri", JsonValue(listening->jwt_issuer + "/keys")},
      {"response_types_supported", list_of("id_token")},
      {"subject_types_supported", list_of("public")},
      {"id_token_signing_alg_values_supported", list_of("ES256")},
  })));
}

}  // namespace mesh::agent
