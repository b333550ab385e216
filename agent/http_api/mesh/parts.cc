#include "agent/http_api/mesh/parts.h"

namespace mesh::agent {
namespace {

FairQuota::Slot acquire_or_reject(FairQuota& quota, Call& call) {
  FairQuota::Slot slot = quota.acquire(call.caller().client);
  if (slot == nullptr)
    call.fail(
        error(Code::Overloaded, "too many mesh-wide queries from {}; retry later", call.caller().client));
  return slot;
}

}  // namespace

void ApiJobs::run(std::unique_ptr<Call> call, Job job) {
  FairQuota::Slot slot = acquire_or_reject(quota_, *call);
  if (slot == nullptr) return;
  if (worker_ == nullptr)
    worker_ = std::make_unique<net::BlockingWorker>(call->parts().loop.ref(), "api-jobs");
  auto render = [write = std::move(job),
                 pretty = call->target().flag("pretty")]() mutable -> Result<std::string> {
    std::string body;
    JsonWriter out(body, {.pretty = pretty});
    MESH_TRY_STATUS(write(out));
    return body;
  };
  const auto pending = calls_.emplace(std::move(slot), std::move(call));
  worker_->run(std::move(render), [this, pending](Result<std::string> body) {
    const std::unique_ptr<Call> done = std::move(calls_.extract(pending).mapped());
    body.ok() ? done->reply_json(std::move(*body)) : done->fail(body.error());
  });
}

FairQuota::Slot admit_query(Call& call) { return acquire_or_reject(call.parts().mesh->query_quota, call); }

model::Rights server_side_rights(Call& call) {
  const AgentView& view = call.view();
  const ApiCaller& caller = call.caller();
  const bool on_server = view.catalog.server_on(view.local.node().id) != nullptr;
  if (!caller.trusted || (caller.token.empty() && on_server)) return call.rights();
  // Only the servers can judge a token that this agent does not know.
  const auto bearer = bearer_of(view, caller.token);
  return bearer ? rights_of(view, *bearer) : call.rights();
}

}  // namespace mesh::agent
