#include "agent/http_api/mesh/parts.h"

namespace mesh::agent {

void ApiJobs::run(std::unique_ptr<Call> call, Job job, net::HttpResponse headers) {
  auto render = [write = std::move(job), pretty = call->target().flag("pretty")]() mutable -> Result<Bytes> {
    std::string body;
    JsonWriter out(body, {.pretty = pretty});
    MESH_TRY_STATUS(write(out));
    if (pretty) body += '\n';
    return body;
  };
  run(std::move(call), "application/json", std::move(render), std::move(headers));
}

void ApiJobs::run(std::unique_ptr<Call> call, const char* content_type,
                  UniqueFunction<Result<Bytes>()> render, net::HttpResponse headers) {
  auto ticket = queue_.reserve(call->caller().client);
  if (!ticket.ok()) return call->fail(ticket.error());
  auto has_room = [this, &waiting = *call] {
    const std::string& client = waiting.caller().client;
    if (bodies_.has_room(client)) return true;
    waiting.fail(too_many_unread_responses(client));
    return false;
  };
  auto send = [this, call = std::move(call), content_type,
               headers = std::move(headers)](Result<Bytes> body) mutable {
    if (!body.ok()) return call->fail(body.error());
    headers.headers.add("Content-Type", content_type);
    call->send(std::move(headers), bodies_.hold(call->caller().client, std::move(*body)));
  };
  queue_.submit(std::move(*ticket), std::move(render), std::move(send), has_room);
}

FairQuota::Slot admit_query(Call& call) {
  const std::string& client = call.caller().client;
  FairQuota::Slot slot = call.parts().mesh->query_quota.acquire(client);
  if (slot == nullptr)
    call.fail(error(Code::Overloaded, "too many mesh-wide queries from {}; retry later", client));
  return slot;
}

std::string maintenance_author(const Call& call) {
  std::string author = user_of(call);
  if (const std::string& token = call.target().bearer.accessor; !token.empty())
    author += " with token " + token;
  if (const std::string& node = call.caller().origin_node; !node.empty()) author += " from " + node;
  return author;
}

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
