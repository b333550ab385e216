// Handlers for /v1/mesh/protect and /v1/mesh/protection.
#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/protect/callers.h"
#include "agent/http_api/protect/planner.h"
#include "agent/http_api/remote/read_forwarder.h"
#include "agent/http_api/routes.h"
#include "base/clock.h"
#include "base/text/time_text.h"
#include "model/acl/visible_traffic.h"
#include "model/policy/intention_check.h"

namespace mesh::agent {
namespace {

Result<ProtectStep> protect_step(std::string_view text) {
  if (text.empty()) return ProtectStep::Next;
  if (text == "observe") return ProtectStep::Observe;
  if (text == "enforce") return ProtectStep::Enforce;
  if (text == "undo") return ProtectStep::Undo;
  return error(Code::Invalid, "step must be observe, enforce or undo");
}

Result<ProtectRequest> protect_request(Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  const net::QueryParameters& query = call.target().query;
  const std::string_view service = query.get("service").value_or("");
  model::Rights& rights = call.rights();
  MESH_TRY_STATUS(rights.require(model::intentions_to(service, model::AclAccess::Read)));
  // The plan shows traffic, which otherwise needs operator:read.
  if (!rights.allows(to_read(model::AclResource::Operator)))
    MESH_TRY_STATUS(rights.require(model::intentions_to(service, model::AclAccess::Write)));
  MESH_TRY(flows, flows_request(call));
  if (!model::name_fault(flows.service).empty() || flows.service == model::kAnyService)
    return error(Code::Invalid, "service must name one service of this cluster");
  MESH_TRY(step, protect_step(query.get("step").value_or("")));
  ProtectRequest request{.service = flows.service, .step = step, .since = flows.since};
  request.force = call.target().flag("force");
  if (request.since != Duration() && request.since < kCallerReportLag)
    return error(Code::Invalid,
                 "since must be at least {}, because agents report known callers once a minute",
                 format_duration(kCallerReportLag));
  if (query.has("public")) request.is_public = query.get("public") != "false";
  if (query.has("except")) {
    request.except.emplace();
    for (const std::string_view network : query.all("except"))
      if (!network.empty()) request.except->emplace_back(network);
    MESH_TRY_STATUS(model::check_protection_exceptions(*request.except));
  }
  return request;
}

using RecordJob = UniqueFunction<Status(const model::Catalog&, const model::FlowsResponse&, JsonWriter&)>;

void run_record_job(std::unique_ptr<Call> call, model::FlowsResponse record, RecordJob job) {
  model::hide_people(call->rights(), {}, record.flows);
  model::Catalog catalog = call->view().catalog;
  ApiJobs& jobs = call->parts().mesh->jobs;
  jobs.run(std::move(call), [run = std::move(job), catalog = std::move(catalog), flows = std::move(record)](
                                JsonWriter& out) mutable { return run(catalog, flows, out); });
}

using OnRecord = UniqueFunction<void(std::unique_ptr<Call>, model::FlowsResponse)>;

// An error ends the call.
void fetch_record(std::unique_ptr<Call> call, const model::FlowsRequest& request, OnRecord then) {
  if (!call->view().connected) return call->fail(error(Code::Unavailable, "no server is reachable"));
  const FairQuota::Slot slot = admit_query(*call);
  if (slot == nullptr) return;
  ServerClient& servers = call->parts().servers;
  const MonoTime deadline = call->deadline(kReadTime);
  servers.ask<model::FlowsResponse>(
      {model::kFlowsPath}, encode(request), deadline,
      [call = std::move(call), next = std::move(then), slot](Result<model::FlowsResponse> record) mutable {
        record.ok() ? next(std::move(call), std::move(*record)) : call->fail(record.error());
      });
}

// The job gets every recorded caller, but only the gaps within the request's `since`.
void run_with_record(std::unique_ptr<Call> call, const model::FlowsRequest& request, RecordJob job) {
  fetch_record(
      std::move(call), request,
      [request, run = std::move(job)](std::unique_ptr<Call> first, model::FlowsResponse recent) mutable {
        if (request.since == Duration())
          return run_record_job(std::move(first), std::move(recent), std::move(run));
        fetch_record(std::move(first), {.service = request.service},
                     [coverage = std::move(recent.coverage), last = std::move(run)](
                         std::unique_ptr<Call> second, model::FlowsResponse all) mutable {
                       if (all.coverage && coverage && all.left_out == 0)
                         all.coverage->gaps = std::move(coverage->gaps);
                       run_record_job(std::move(second), std::move(all), std::move(last));
                     });
      });
}

bool needs_complete_catalog(const Call& call) {
  return call.view().catalog.is_partial() && call.view().connected;
}

}  // namespace

void handlers::mesh_protect(std::unique_ptr<Call> call) {
  auto request = protect_request(*call);
  if (!request.ok()) return call->fail(request.error());
  if (needs_complete_catalog(*call)) return forward_to_server(std::move(call), &mesh_protect);
  const Status writable =
      server_side_rights(*call).require(model::intentions_to(request->service, model::AclAccess::Write));
  const model::FlowsRequest flows{.service = request->service, .since = request->since};
  RecordJob job = [asked = std::move(*request), reader = call->rights(), writable](
                      const model::Catalog& catalog, const model::FlowsResponse& record,
                      JsonWriter& out) -> Status {
    MESH_TRY(plan, plan_protection(asked, catalog, record, reader, wall_now()));
    if (!writable.ok()) plan.denied = writable.error().message;
    write_json(out, plan);
    return {};
  };
  if (!call->view().connected) return call->fail(error(Code::Unavailable, "no server is reachable"));
  with_fresh_view(std::move(call), kReadTime,
                  [flows, run = std::move(job)](std::unique_ptr<Call> fresh) mutable {
                    run_with_record(std::move(fresh), flows, std::move(run));
                  });
}

void handlers::mesh_protection(std::unique_ptr<Call> call) {
  if (const Status local = call->check_datacenter(); !local.ok()) return call->fail(local.error());
  if (needs_complete_catalog(*call)) return forward_to_server(std::move(call), &mesh_protection);
  if (!has_level(*call, model::kCallerRecordLevel))
    return call->fail(
        error(Code::Unsupported, "the state of the ports is unknown until every server is upgraded"));
  RecordJob job = [reader = call->rights()](const model::Catalog& catalog, const model::FlowsResponse& record,
                                            JsonWriter& out) -> Status {
    write_json(out, list_protection(catalog, record.ports, reader));
    return {};
  };
  run_with_record(std::move(call), {.ports_only = true}, std::move(job));
}

}  // namespace mesh::agent
