#include "server/rpc/lookup_service.h"

namespace mesh::server {

LookupService::LookupService(ServiceParts parts)
    : parts_(std::move(parts)), idle_(parts_.loop, [this] { drop_index(); }) {}

void LookupService::serve(RpcService& rpc) {
  const DecodeLimits limits{.size_max = 1024};
  rpc.add<model::LookupRequest>(
      {model::kLookupPath, {Wish::ReadCatalog, Freshness::Recheck}, retry_safe, rpc.any_server(), limits},
      this, &LookupService::look_up);
}

void LookupService::look_up(Request<model::LookupRequest>& request, net::RpcReply reply) {
  // The agent's index also counts log entries that are not commands.
  if (std::max(parts_.host.core().applied().value(), parts_.state().catalog().index()) <
      request.message.index)
    return reply.finish(error(Code::Unavailable, "the server is behind this agent"));
  FairQuota::Slot slot = reply.room() ? quota_.acquire(request.caller.node_id) : nullptr;
  if (slot == nullptr) return reply.finish(error(Code::Overloaded, "too many DNS lookups; retry later"));
  if (worker_ == nullptr) worker_ = std::make_unique<net::BlockingWorker>(parts_.loop.ref(), "lookups");
  idle_.start_after(kLookupIndexIdleMax);
  const auto pending = replies_.emplace(std::move(slot), std::move(reply));
  worker_->run(
      [this, catalog = parts_.state().catalog(), query = std::move(request.message)]() mutable {
        index_.update(std::move(catalog));
        return encode(index_.find(query));
      },
      [this, pending](Bytes rows) { replies_.extract(pending).mapped().finish(std::move(rows)); });
}

void LookupService::drop_index() {
  const auto drop = [this] {
    index_ = {};
    return true;
  };
  worker_->run(drop, [](bool) {});
}

}  // namespace mesh::server
