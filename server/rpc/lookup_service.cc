#include "server/rpc/lookup_service.h"

namespace mesh::server {

LookupService::LookupService(net::Loop& loop, const StateSource& source)
    : source_(source),
      queue_(loop.ref(), net::WorkerPool::cpu(),
             {.what = "DNS lookups", .capacity = kLookupsPendingMax, .window = 64}),
      idle_(loop, [this] { drop_index(); }) {}

void LookupService::serve(RpcService& rpc) {
  const DecodeLimits limits{.size_max = 1024};
  rpc.add<model::LookupRequest>(
      {model::kLookupPath, {Wish::ReadCatalog, Freshness::Recheck}, retry_safe, rpc.any_server(), limits},
      this, &LookupService::look_up);
}

void LookupService::look_up(Request<model::LookupRequest>& request, net::RpcReply reply) {
  // The agent's index also counts log entries that are not commands.
  if (source_.status().applied < request.message.index)
    return reply.finish(error(Code::Unavailable, "the server is behind this agent"));
  if (!reply.room()) return reply.finish(error(Code::Overloaded, "too many DNS lookups; retry later"));
  auto ticket = queue_.reserve(request.caller.node_id);
  if (!ticket.ok()) return reply.finish(ticket.error());
  idle_.start_after(kLookupIndexIdleMax);
  queue_.submit(
      std::move(*ticket),
      [this, catalog = source_.state().catalog(), query = std::move(request.message)]() mutable {
        index_.update(std::move(catalog));
        return encode(index_.find(query));
      },
      [reply = std::move(reply)](Bytes rows) mutable { reply.finish(std::move(rows)); });
}

void LookupService::drop_index() {
  const auto drop = [this] {
    index_ = {};
    return true;
  };
  queue_.run_latest("drop", drop, [](bool) {});
}

}  // namespace mesh::server
