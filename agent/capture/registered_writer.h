// Keeps RUN_DIR/registered as catalog and configured services are, for meshd-steer (agent/capture/registered.h). Agent loop only.
#pragma once

#include <string>
#include <utility>

#include "agent/capture/registered_feed.h"
#include "agent/view.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kRegisteredRest = milliseconds(200);  // between a change and its file, so that several make one
// The same per address, while no capture rule uses the addresses. It bounds the share of time spent on the file.
inline constexpr Duration kUnusedAddressRest = milliseconds(1);

class RegisteredWriter {
 public:
  RegisteredWriter(net::Loop& loop, MetricRegistry& metrics, const std::string& run_folder);

  // Guarded ports are written immediately, even before there is a catalog.
  void configure(const std::vector<model::ServiceDefinition>& services);
  // Whether this host has capture or egress rules. In a large site, other hosts do not track addresses.
  // Returns true if update() must be called.
  bool set_has_rules(bool has_rules) { return std::exchange(has_rules_, has_rules) != has_rules; }
  void update(const agent::AgentView& view);
  [[nodiscard]] const std::shared_ptr<const proxy::RegisteredTable>& addresses() const { return feed_.shared(); }

 private:
  [[nodiscard]] bool tracks_addresses(const agent::AgentView& view) const;
  void write();

  net::WorkQueue disk_;
  std::string path_;
  Gauge addresses_;
  agent::RegisteredFeed feed_;
  std::vector<agent::GuardedPort> guards_;
  bool has_rules_ = false;
  bool addresses_known_ = false;
  bool mesh_destinations_only_ = false;
  net::Timer timer_;
};

}  // namespace mesh::daemon
