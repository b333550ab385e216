#include "server/traffic/overview_service.h"

#include "base/clock.h"

namespace mesh::server {

// Members may read all of this data, so the viewer in a request only narrows the response.
void OverviewService::serve(RpcService& rpc) {
  rpc.add<model::SummaryRequest>(
      {model::kSummaryPath, {Wish::ReadCatalog, Freshness::Current}, retry_safe, rpc.any_server()}, this,
      &OverviewService::summary);
}

void OverviewService::compute(const Caller& caller, UniqueFunction<Bytes()> job, net::RpcReply reply) {
  auto ticket = queue_.reserve(caller.node_id);
  if (!ticket.ok()) return reply.finish(ticket.error());
  queue_.submit(std::move(*ticket), std::move(job),
                [reply = std::move(reply)](Bytes response) mutable { reply.finish(std::move(response)); });
}

void OverviewService::summary(Request<model::SummaryRequest>& request, net::RpcReply reply) {
  auto job = [catalog = parts_.state().catalog(), members = parts_.state().members(),
              query = std::move(request.message)] {
    return encode(model::summarize_health(catalog, query, wall_now(), members));
  };
  compute(request.caller, std::move(job), std::move(reply));
}

}  // namespace mesh::server
