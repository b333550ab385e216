#include "agent/state/catalog_link.h"

#include "base/telemetry/log.h"
#include "net/loop/loop.h"

namespace mesh::agent {

CatalogLink::CatalogLink(Parts parts, Rng rng, const LocalState& local, UniqueFunction<void()> on_change)
    : parts_(parts),
      on_change_(std::move(on_change)),
      sync_(local, rng.fork()),
      replica_(parts.loop, parts.channel, rng.fork(), local.node().id.text(), [this] { replica_changed(); }),
      timer_(parts.loop, [this] {
        send(sync_.on_tick(parts_.loop.now()));
        on_change_();
      }) {}

void CatalogLink::set_local(const LocalState& local) { send(sync_.on_local(parts_.loop.now(), local)); }

void CatalogLink::replica_changed() {
  send(sync_.on_replica(parts_.loop.now(), replica_.catalog()));
  on_change_();
}

void CatalogLink::send(std::vector<model::Command> commands) {
  const MonoTime now = parts_.loop.now();
  for (auto& command : commands) {
    if (leaving_) {  // an error starts no further round by itself
      (void)sync_.on_done(now, error(Code::Unavailable, "this node is leaving"));
    } else {
      parts_.servers.apply(std::move(command), now + kSyncWriteTimeout,
                           [this](Result<model::CommandResult> result) { written(std::move(result)); });
    }
  }
  timer_.start_at(sync_.next_deadline());
}

void CatalogLink::written(Result<model::CommandResult> result) {
  if (!result.ok()) LOG_WARN("this node's state could not be written to the catalog", {"why", result.error()});
  send(sync_.on_done(parts_.loop.now(), result.ok() ? Result<std::uint64_t>(result->index) : std::move(result).error()));
  on_change_();
}

}  // namespace mesh::agent
