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
  auto render = [write = std::move(job), pretty = call->target().flag("pretty")]() mutable -> Result<Bytes> {
    std::string body;
    JsonWriter out(body, {.pretty = pretty});
    MESH_TRY_STATUS(write(out));
    if (pretty) body += '\n';
    return body;
  };
  run(std::move(call), "application/json", std::move(render));
}

void ApiJobs::run(std::unique_ptr<Call> call, const char* content_type,
                  UniqueFunction<Result<Bytes>()> render) {
  FairQuota::Slot slot = acquire_or_reject(quota_, *call);
  if (slot == nullptr) return;
  if (worker_ == nullptr)
    worker_ = std::make_unique<net::BlockingWorker>(call->parts().loop.ref(), "api-jobs");
  queue_.push_back({std::move(call), std::move(slot), content_type, std::move(render)});
  if (queue_.size() == 1) start_next();
}

// One job at a time, so that each sees the memory that the previous responses hold.
void ApiJobs::start_next() {
  for (; !queue_.empty(); queue_.pop_front()) {
    Call& call = *queue_.front().call;
    if (bodies_.has_room(call.caller().client)) break;
    call.fail(too_many_unread_responses(call.caller().client));
  }
  if (queue_.empty()) return;
  worker_->run(std::move(queue_.front().render), [this](Result<Bytes> body) {
    Call& call = *queue_.front().call;
    net::HttpResponse headers;
    headers.headers.add("Content-Type", queue_.front().content_type);
    if (body.ok())
      call.send(std::move(headers), bodies_.hold(call.caller().client, std::move(*body)));
    else
      call.fail(body.error());
    queue_.pop_front();
    start_next();
  });
}

FairQuota::Slot admit_query(Call& call) { return acquire_or_reject(call.parts().mesh->query_quota, call); }

model::Rights server_side_rights(Call& call) { return rights_of(call.view(), server_side_bearer(call)); }

Bearer server_side_bearer(const Call& call) {
  const AgentView& view = call.view();
  const ApiCaller& caller = call.caller();
  if (caller.writer) return *caller.writer;
  const bool on_server = view.catalog.server_on(view.local.node().id) != nullptr;
  if (!caller.trusted || (caller.token.empty() && on_server)) return call.target().bearer;
  // Only the servers can judge a token that this agent does not know.
  return bearer_of(view, caller.token).value_or(call.target().bearer);
}

}  // namespace mesh::agent
