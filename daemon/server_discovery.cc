#include "daemon/server_discovery.h"

#include <fmt/ranges.h>

#include <utility>

#include "base/telemetry/log.h"
#include "net/loop/loop.h"

namespace mesh::daemon {

ServerDiscovery::ServerDiscovery(net::Loop& loop, agent::DiscoverySources sources, Rng rng, OnFound on_found)
    : loop_(loop),
      sources_(std::move(sources)),
      rng_(rng),
      on_found_(std::move(on_found)),
      timer_(loop, [this] { start_round(); }) {
  schedule();
}

void ServerDiscovery::set_connected(bool connected) {
  if (std::exchange(connected_, connected) == connected) return;
  if (!connected) return schedule();
  timer_.stop();
  errors_.clear();
  backoff_.reset();
}

// The jitter keeps a fleet that loses its servers from calling a cloud API in step.
void ServerDiscovery::schedule() {
  if (sources_.empty()) return;
  timer_.start_after(backoff_.next_jittered(rng_));
}

void ServerDiscovery::start_round() {
  lookup_ = std::make_unique<agent::ServerLookup>(
      loop_, sources_, loop_.now() + agent::kDiscoveryTimeout, killed_,
      [this](const agent::DiscoveredServers& found) { round_done(found); });
}

void ServerDiscovery::round_done(const agent::DiscoveredServers& found) {
  if (connected_) return;
  if (std::exchange(errors_, found.errors) != found.errors) {
    for (const std::string& reason : errors_) LOG_WARN("server discovery failed", {"error", reason});
  }
  schedule();
  if (found.rpc.empty()) return;
  const std::string servers = fmt::format("{}", fmt::join(found.rpc, ", "));
  LOG_INFO("no known server responds; trying discovered addresses", {"servers", servers});
  on_found_(found);
}

}  // namespace mesh::daemon
