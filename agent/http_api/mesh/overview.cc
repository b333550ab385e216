// Handlers for the health summary and the table indexes.
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/text/time_text.h"
#include "model/catalog/health_summary.h"
#include "model/names.h"
#include "model/problems/problem_list.h"

namespace mesh::agent {
namespace {

constexpr Duration kSummaryTimeout = seconds(2);

model::Viewer viewer_of(const Call& call) {
  return {call.target().bearer.accessor, call.target().bearer.may_do_all};
}

// Any server computes the summary, but only the leader has the problems. Released leaders have none.
void reply_summary_with_problems(std::unique_ptr<Call> call, Bytes encoded, FairQuota::Slot slot) {
  Bytes request = encode(model::ProblemsRequest{viewer_of(*call)});
  auto on_reply = [checks = std::move(encoded), held = std::move(slot)](std::unique_ptr<Call> done,
                                                                        Result<Bytes> reply) mutable {
    ApiJobs& jobs = done->parts().mesh->jobs;
    jobs.run(std::move(done),
             [bytes = std::move(checks), problems = std::move(reply)](JsonWriter& out) -> Status {
               MESH_TRY(summary, decode<model::HealthSummary>(bytes));
               const auto list = problems.ok() ? decode<model::ProblemList>(*problems) : problems.error();
               add_problems(summary, list.ok() ? &*list : nullptr);
               write_json(out, summary);
               return {};
             });
  };
  request_from_servers(std::move(call), model::kProblemsPath, std::move(request), kSummaryTimeout,
                       std::move(on_reply));
}

// `reason` is empty if the cached catalog is current.
void reply_cached_summary(std::unique_ptr<Call> call, const model::SummaryRequest& request,
                          const std::string& reason) {
  const AgentView& view = call->view();
  if (!view.replica_ready)
    return call->fail(error(Code::Unavailable, "this agent has not received the catalog yet"));
  if (view.catalog.is_partial())
    return call->fail(error(Code::Unavailable, "this agent has only a partial catalog, and {}", reason));
  const Duration age =
      reason.empty() ? Duration{} : std::max(call->parts().loop.now() - view.fresh_at, Duration{});
  auto job = [catalog = view.catalog, now = view.made_at, request, reason, age](JsonWriter& out) {
    model::HealthSummary summary = model::summarize_health(catalog, request, now);
    add_problems(summary, nullptr);
    summary.stale = !reason.empty();
    summary.stale_reason = reason;
    summary.age_seconds = static_cast<std::uint64_t>(age / seconds(1));
    write_json(out, summary);
    return Status();
  };
  ApiJobs& jobs = call->parts().mesh->jobs;
  jobs.run(std::move(call), std::move(job));
}

}  // namespace

void handlers::mesh_summary(std::unique_ptr<Call> call) {
  const std::string_view only = call->target().query.get("only").value_or("");
  if (!only.empty() && only != "services" && only != "nodes")
    return call->fail(error(Code::Invalid, "only: \"{}\" is not services or nodes", only));
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  const model::SummaryRequest request{viewer_of(*call), only == "nodes", only == "services"};
  if (!call->view().connected)
    return reply_cached_summary(std::move(call), request, "no server is reachable");
  const FairQuota::Slot slot = admit_query(*call);
  if (slot == nullptr) return;
  const bool has_fallback = !call->view().catalog.is_partial();
  auto on_reply = [request, slot](std::unique_ptr<Call> done, Result<Bytes> reply) {
    if (reply.ok()) return reply_summary_with_problems(std::move(done), std::move(*reply), slot);
    std::string reason = reply.error().code == Code::Unsupported ? "" : reply.error().message;
    if (done->view().leader.empty()) reason = "the servers have no leader";
    reply_cached_summary(std::move(done), request, reason);
  };
  request_from_servers(std::move(call), model::kSummaryPath, encode(request),
                       has_fallback ? kSummaryTimeout : kReadTime, std::move(on_reply));
}

Status handlers::mesh_changes(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  if (catalog.is_partial() && reading.view().connected) reading.require_server();
  const bool reads_acl = reading.rights().allows(by_rule(to_read(model::AclResource::Acl)));
  const std::pair<std::string_view, std::uint64_t> tables[] = {{"Nodes", catalog.nodes_index()},
                                                               {"Services", catalog.instances_index()},
                                                               {"Checks", catalog.checks_index()},
                                                               {"Intentions", catalog.intentions_index()},
                                                               {"Grants", catalog.grants_index()},
                                                               {"Config", catalog.config_index()},
                                                               {"ACL", reads_acl ? catalog.acl_index() : 0},
                                                               {"Roots", catalog.roots_index()},
                                                               {"Cluster", catalog.cluster_index()},
                                                               {"Servers", catalog.servers_index()}};
  const bool connected = reading.view().connected;
  const bool known_leader = connected && !reading.view().leader.empty();
  std::string state = fmt::format("{} {}", connected, known_leader);
  for (const auto& [name, index] : tables) state += fmt::format(" {}", index);
  if (!reading.other_than(state)) return {};
  JsonMembers indexes;
  for (const auto& [name, index] : tables) indexes.emplace_back(name, JsonValue(index));
  write_json(reading.json(), JsonValue(JsonMembers{{"Hash", JsonValue(content_hash_text(reading.index()))},
                                                   {"Connected", JsonValue(connected)},
                                                   {"KnownLeader", JsonValue(known_leader)},
                                                   {"Tables", JsonValue(std::move(indexes))}}));
  return {};
}

}  // namespace mesh::agent
