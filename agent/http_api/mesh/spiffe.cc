// OIDC discovery for JWT-SVIDs. Both documents are public.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "model/identity/jwt_svid.h"

namespace mesh::agent {

void handlers::spiffe_keys(std::unique_ptr<Call> call) {
  const auto respond = [](std::unique_ptr<Call> done, const Result<Bytes>& reply) {
    const auto keys = reply.ok() ? decode<model::JwtPublicKeys>(*reply) : reply.error();
    if (!keys.ok()) return done->fail(model::jwt_rpc_error(keys.error()));
    done->reply_json(model::jwt_svid_key_set(*keys, "sig"));
  };
  request_from_servers(std::move(call), model::kJwtKeysPath, {}, kReadTime, respond);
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
