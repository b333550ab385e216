#include "agent/drain/drain_watch.h"

#include <memory>

namespace mesh::agent {
namespace {

constexpr std::size_t kPendingSocketListingsMax = 64;

}  // namespace

DrainWatch::DrainWatch(net::Loop& loop)
    : loop_(loop),
      closed_(loop),
      listings_(loop.ref(), net::WorkerPool::blocking(),
                {.what = "socket listings", .capacity = kPendingSocketListingsMax}) {}

void DrainWatch::examine(const AgentView& view, const std::string& target,
                         std::vector<model::CallActivity> workers,
                         UniqueFunction<void(model::DrainEvidence)> done) {
  const auto scope = std::make_shared<const DrainScope>(drain_scope(view, target));
  // The evidence dates from the proxy's report, however long the listing takes.
  auto conclude = [this, scope, now = loop_.now(), calls = std::move(workers),
                   respond = std::move(done)](DirectCallers direct) mutable {
    respond(ledger_.observe(*scope, calls, std::move(direct), now));
  };
  auto list = [scope, closed = closed_.watch(drained_ports(*scope))] {
    return find_direct_callers(*scope, closed);
  };
  auto ticket = listings_.reserve(target);
  if (!ticket.ok()) return conclude(unknown_direct_callers(*scope, ticket.error().message));
  listings_.submit(std::move(*ticket), std::move(list), std::move(conclude));
}

}  // namespace mesh::agent
