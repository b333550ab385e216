// Handlers of the certificate authority: /v1/mesh/ca, and what Consul's clients change of it.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {
namespace {

// The Config of Consul's built-in provider, as far as it means something here.
#define MESH_CA_SETTINGS_FIELDS(F)                           \
  F(1, std::string, certificate, "RootCert", "of a CA, PEM") \
  F(2, std::string, key, "PrivateKey", "its key, PEM")       \
  F(3, std::string, key_type, "PrivateKeyType", "ec")        \
  F(4, std::uint32_t, key_bits, "PrivateKeyBits", "256")
struct CaSettings {
  MESH_MESSAGE(CaSettings, MESH_CA_SETTINGS_FIELDS)
};
MESH_MESSAGE_TABLE(CaSettings, MESH_CA_SETTINGS_FIELDS)

#define MESH_CA_CONFIGURATION_FIELDS(F)             \
  F(1, std::string, provider, "Provider", "consul") \
  F(2, CaSettings, settings, "Config", "")          \
  MESH_ROW_FIELDS(F)
struct CaConfiguration {
  MESH_MESSAGE(CaConfiguration, MESH_CA_CONFIGURATION_FIELDS)
};
MESH_MESSAGE_TABLE(CaConfiguration, MESH_CA_CONFIGURATION_FIELDS)

// A name that is not known is refused: who sets a lifetime is not to believe that it counts.
Result<CaSettings> ca_settings(const Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  MESH_TRY(json, call.json_body());
  MESH_TRY(loose, from_json<CaConfiguration>(json));
  if (loose.provider != "consul")
    return error(Code::Invalid, "Provider: only \"consul\", the built-in CA, is supported; to chain it to an external CA, run 'meshctl ca request'");
  const auto strict = from_json<CaConfiguration>(json, {.refuse_unknown = true, .allow_idle = true});
  if (!strict.ok()) return error(Code::Invalid, "{}; only RootCert and PrivateKey of Config can be set, no lifetimes or rates", strict.error().message);
  const CaSettings& settings = strict->settings;
  if ((!settings.key_type.empty() && settings.key_type != "ec") || (settings.key_bits != 0 && settings.key_bits != 256))
    return error(Code::Invalid, "Config: PrivateKeyType, PrivateKeyBits: only ec with 256");
  if (settings.certificate.empty() != settings.key.empty())
    return error(Code::Invalid, "Config: RootCert, PrivateKey: both are required; 'meshctl ca rotate' generates a new root");
  return settings;
}

void ask(std::unique_ptr<Call> call, model::CaRequest request) {
  request.token = call->caller().token;
  ask_servers<model::CaResponse>(std::move(call), model::kCaPath, encode(request), kWriteTime);
}

}  // namespace

void handlers::mesh_ca(std::unique_ptr<Call> call) { ask(std::move(call), model::CaRequest()); }

void handlers::mesh_ca_rotate(std::unique_ptr<Call> call) {
  model::CaRequest request;
  request.op = call->target().flag("drill") ? model::CaOp::Drill : model::CaOp::Rotate;
  ask(std::move(call), std::move(request));
}

void handlers::mesh_ca_adopt(std::unique_ptr<Call> call) {
  Result<model::CaRequest> request = call->body_as<model::CaRequest>();
  if (!request.ok()) return call->fail(request.error());
  request->op = model::CaOp::Adopt;
  ask(std::move(call), std::move(*request));
}

void handlers::connect_ca_configuration_put(std::unique_ptr<Call> call) {
  Result<CaSettings> settings = ca_settings(*call);
  if (!settings.ok()) return call->fail(settings.error());
  if (settings->certificate.empty()) return call->ok();
  ask(std::move(call), {.op = model::CaOp::Adopt, .certificate = std::move(settings->certificate), .key = std::move(settings->key)});
}

void handlers::mesh_ca_request(std::unique_ptr<Call> call) {
  model::CaRequest request;
  request.op = model::CaOp::Request;
  ask(std::move(call), std::move(request));
}

void handlers::mesh_ca_revoke(std::unique_ptr<Call> call) {
  model::CaRequest request;
  request.op = model::CaOp::Revoke;
  request.root = call->argument(0);
  request.force = call->target().flag("force");
  ask(std::move(call), std::move(request));
}

}  // namespace mesh::agent
