// Keeps RUN_DIR/registered as catalog and configured services are, for meshd-steer (agent/capture/registered.h). Agent loop only.
#pragma once

#include <algorithm>
#include <string>
#include <utility>

#include "agent/capture/protected_exposure.h"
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
// After a start, the wait for the addresses of other applications. The previous file stays in effect meanwhile.
inline constexpr Duration kForeignAddressWait = seconds(1);

class RegisteredWriter {
 public:
  RegisteredWriter(net::Loop& loop, MetricRegistry& metrics, const std::string& run_folder);

  // Guarded ports are written immediately, even before there is a catalog.
  // If the found addresses may add some, the previous file stays for kForeignAddressWait.
  void configure(agent::GuardedDefinitions guarded);
  [[nodiscard]] const agent::GuardedDefinitions& guarded() const { return guarded_; }
  void set_found_addresses(const std::shared_ptr<const agent::AddressesByInstance>& found);
  // Whether this host has capture or egress rules. In a large site, other hosts do not track addresses.
  // Returns true if update() must be called.
  bool set_has_rules(bool has_rules) { return std::exchange(has_rules_, has_rules) != has_rules; }
  void update(const agent::AgentView& view);
  [[nodiscard]] const std::shared_ptr<const proxy::RegisteredTable>& addresses() const { return feed_.shared(); }
  // Whether a service's exposure spares this address.
  [[nodiscard]] bool has_override(const net::Address& at) const {
    return std::ranges::any_of(guards_, [&at](const agent::GuardedPort& guard) { return guard.key() == at.port && guard.address == at.ip; });
  }

 private:
  [[nodiscard]] bool tracks_addresses(const agent::AgentView& view) const;
  void write();

  net::WorkQueue disk_;
  std::string path_;
  Gauge addresses_;
  agent::RegisteredFeed feed_;
  agent::GuardedDefinitions guarded_;
  std::shared_ptr<const agent::AddressesByInstance> found_ = std::make_shared<const agent::AddressesByInstance>();
  std::vector<agent::GuardedPort> guards_;
  bool has_rules_ = false;
  bool addresses_known_ = false;
  bool mesh_destinations_only_ = false;
  MonoTime held_until_{};  // the end of the wait for found addresses, which the catalog must not shorten
  net::Timer timer_;
};

}  // namespace mesh::daemon
