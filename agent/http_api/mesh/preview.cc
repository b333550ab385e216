// Handlers for /v1/mesh/preview and /v1/mesh/suggest.
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/mesh/policy_preview.h"
#include "agent/http_api/remote/read_forwarder.h"
#include "agent/http_api/routes.h"
#include "base/ascii.h"

namespace mesh::agent {
namespace {

using PolicyJob = UniqueFunction<Status(PolicyContext, JsonWriter&)>;

// Fetches the recorded flows if the caller may read them, then runs the job off the loop.
void run_policy_job(std::unique_ptr<Call> call, PolicyJob job) {
  const auto request = flows_request(*call);
  const Status valid = request.ok() ? call->check_datacenter() : request.error();
  if (!valid.ok()) return call->fail(valid.error());
  const FairQuota::Slot slot = admit_query(*call);
  if (slot == nullptr) return;
  Status available = model::Rights(call->rights()).require(to_read(model::AclResource::Operator));
  if (available.ok() && !call->view().connected)
    available = error(Code::Unavailable, "no server is reachable");
  ApiParts& parts = call->parts();
  const MonoTime deadline = call->deadline(kReadTime);
  auto on_flows = [&parts, call = std::move(call), job = std::move(job),
                   slot](Result<model::FlowsResponse> flows) mutable {
    PolicyContext context{call->view().catalog, call->rights(), server_side_rights(*call), std::move(flows)};
    parts.mesh->jobs.run(std::move(call),
                         [run = std::move(job), input = std::move(context)](JsonWriter& out) mutable {
                           return run(std::move(input), out);
                         });
  };
  if (!available.ok()) return on_flows(available.error());
  parts.servers.ask<model::FlowsResponse>({model::kFlowsPath}, encode(*request), deadline,
                                          std::move(on_flows));
}

// Intentions are read exactly as their own routes read them.
Result<PreviewRequest> preview_request(const Call& call) {
  MESH_TRY(json, call.json_body());
  MESH_TRY(request, from_json<PreviewRequest>(json));
  request.intentions.clear();
  for (const auto& [name, list] : json.members()) {
    if (!same_text(name, "Intentions")) continue;
    for (const JsonValue& item : list.items()) {
      MESH_TRY(intention, intention_from_request(item));
      request.intentions.emplace_back(std::move(intention)).id.clear();
    }
  }
  if (request == PreviewRequest())
    return error(Code::Invalid, "body: specify Text, Intentions, DeleteIntentions or DefaultAction");
  return request;
}

}  // namespace

void handlers::mesh_preview(std::unique_ptr<Call> call) {
  auto request = preview_request(*call);
  if (!request.ok()) return call->fail(request.error());
  // The effects of configuration entries depend on instances.
  if (call->view().catalog.is_partial() && call->view().connected && !request->text.empty())
    return forward_to_server(std::move(call), &mesh_preview);
  run_policy_job(std::move(call),
                 [change = std::move(*request)](PolicyContext context, JsonWriter& out) -> Status {
                   MESH_TRY(response, preview_policy(change, std::move(context)));
                   write_json(out, response);
                   return {};
                 });
}

void handlers::mesh_suggest(std::unique_ptr<Call> call) {
  const std::string service(call->target().query.get("service").value_or(""));
  const std::string_view pairs = call->target().query.get("pairs").value_or("false");
  if (!pairs.empty() && pairs != "true" && pairs != "false")
    return call->fail(error(Code::Invalid, "pairs: \"{}\" is neither true nor false", pairs));
  const auto scope = pairs == "false" ? model::SuggestionScope::Paths : model::SuggestionScope::Pairs;
  run_policy_job(std::move(call), [service, scope](const PolicyContext& context, JsonWriter& out) -> Status {
    MESH_TRY(response, suggest_intentions(service, scope, context));
    write_json(out, response);
    return {};
  });
}

}  // namespace mesh::agent
