// Handlers that create, change and delete peerings. The servers validate and authorize each request again.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "base/schema/message_tree.h"
#include "model/names.h"
#include "model/peering/api.h"

namespace mesh::agent {
namespace {

// Distinguishes an empty list or object from an omitted one.
bool sets_peering_field(const JsonValue& json, std::string_view name) {
  return std::ranges::any_of(json.members(), [name](const auto& member) {
    return same_spelling(member.first, name) && !member.second.is_null();
  });
}

// The state machine merges the other settings, so concurrent writes do not undo each other.
std::uint32_t omitted_peering_settings(const model::PeeringBody& body, const JsonValue& json) {
  std::uint32_t kept = 0;
  if (!body.mode) kept |= model::kKeepPeerMode;
  if (!body.network) kept |= model::kKeepPeerNetwork;
  if (!body.role) kept |= model::kKeepPeerRole;
  if (!body.rows_max) kept |= model::kKeepPeerRowsMax;
  if (!sets_peering_field(json, "ServerExternalAddresses")) kept |= model::kKeepPeerExternalAddresses;
  if (!sets_peering_field(json, "RemoteAddresses")) kept |= model::kKeepPeerRemoteAddresses;
  if (!sets_peering_field(json, "Meta")) kept |= model::kKeepPeerMeta;
  if (sets_peering_field(json, "CaptureNetworks")) kept |= model::kClearPeerCaptureNetworks;
  return kept;
}

Result<model::PeeringWriteRequest> peering_request(const Call& call, std::string_view method) {
  MESH_TRY(json, call.json_body());
  MESH_TRY(body, from_request_json<model::PeeringBody>(json));
  MESH_TRY_STATUS(call.check_datacenter(body.datacenter));
  model::PeeringWriteRequest request;
  request.name = model::fold_name(method == model::kPeeringUpdatePath ? call.argument(0) : body.name);
  if (request.name.empty()) return error(Code::Invalid, "PeerName is required");
  if (!body.name.empty() && !model::same_name(body.name, request.name))
    return error(Code::Invalid, "PeerName: a peering cannot be renamed");
  // /v1/peering/NAME could not address these.
  if (request.name == "token" || request.name == "establish")
    return error(Code::Invalid, "PeerName: \"{}\" is reserved; choose another name", request.name);
  if (method == model::kPeeringEstablishPath && body.peering_token.empty())
    return error(Code::Invalid, "PeeringToken is required");
  // A leader of release 0.2 would ignore the field.
  if (!body.capture_networks.empty() && !has_level(call, model::kCaptureNetworksLevel))
    return error(
        Code::Unsupported,
        "CaptureNetworks needs command level {}; upgrade every server (see 'meshctl cluster status')",
        model::kCaptureNetworksLevel);
  if (!body.root.empty() && method != model::kPeeringUpdatePath)
    return error(Code::Invalid, "RootCert is valid only in PUT /v1/peering/NAME");
  if (!body.root.empty() && !has_level(call, model::kPeerRootUpdateLevel))
    return error(Code::Unsupported,
                 "RootCert needs command level {}; upgrade every server (see 'meshctl cluster status')",
                 model::kPeerRootUpdateLevel);
  request.root = body.root;
  request.peering_token = body.peering_token;
  request.ttl = body.ttl;

  model::PeeringSettings settings;
  settings.mode = body.mode.value_or(settings.mode);
  settings.network = body.network.value_or(settings.network);
  settings.role = body.role.value_or(settings.role);
  settings.rows_max = body.rows_max.value_or(settings.rows_max);
  settings.meta = body.meta;
  settings.external_addresses = body.external_addresses;
  settings.remote_addresses = body.remote_addresses;
  settings.capture_networks = body.capture_networks;
  request.settings = std::move(settings);
  request.kept_settings = omitted_peering_settings(body, json);
  return request;
}

// Responds once this agent's catalog shows the write.
void finish_peering_write(std::unique_ptr<Call> call, std::string_view method, const Result<Bytes>& encoded) {
  const bool too_early = !has_level(*call, model::kPeeringLevel);
  if (!encoded.ok() && encoded.error().code == Code::Unsupported && too_early)
    return call->fail(error(Code::Unsupported, "peering requires that every server is upgraded: {}",
                            encoded.error().message));
  if (!encoded.ok()) return call->fail(encoded.error());
  const auto response = decode<model::PeeringWriteResponse>(*encoded);
  if (!response.ok()) return call->fail(response.error());
  model::CommandResult written;
  written.index = response->index;
  const model::GeneratedPeeringToken generated{response->peering_token, response->expires_at};
  show_when_held(std::move(call), written,
                 [method, generated](Call& done, const AgentView&, const model::CommandResult&) {
                   if (method == model::kPeeringTokenPath) return done.reply_message(generated);
                   method == model::kPeeringDeletePath ? done.ok() : done.reply_json("{}");
                 });
}

void send_peering_write(std::unique_ptr<Call> call, std::string_view method,
                        model::PeeringWriteRequest request) {
  request.token = call->caller().token;
  request.by = user_of(*call);
  const Duration timeout =
      method == model::kPeeringEstablishPath ? model::kPeeringEstablishTimeout : kWriteTime;
  request_from_servers(std::move(call), method, encode(request), timeout,
                       [method](std::unique_ptr<Call> done, const Result<Bytes>& encoded) {
                         finish_peering_write(std::move(done), method, encoded);
                       });
}

void write_peering(std::unique_ptr<Call> call, std::string_view method) {
  if (!call->permits(by_rule(to_write(model::AclResource::Acl)))) return;
  auto request = peering_request(*call, method);
  if (!request.ok()) return call->fail(request.error());
  send_peering_write(std::move(call), method, std::move(*request));
}

}  // namespace

void handlers::peering_token(std::unique_ptr<Call> call) {
  write_peering(std::move(call), model::kPeeringTokenPath);
}

void handlers::peering_establish(std::unique_ptr<Call> call) {
  write_peering(std::move(call), model::kPeeringEstablishPath);
}

void handlers::peering_update(std::unique_ptr<Call> call) {
  write_peering(std::move(call), model::kPeeringUpdatePath);
}

void handlers::peering_delete(std::unique_ptr<Call> call) {
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  model::PeeringWriteRequest request;
  request.name = model::fold_name(call->argument(0));
  send_peering_write(std::move(call), model::kPeeringDeletePath, std::move(request));
}

}  // namespace mesh::agent
