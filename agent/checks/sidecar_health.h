// Whether the listeners of sidecars are open. A sidecar's alias check is critical until they are.
// No I/O; the agent loop.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "agent/state/local_state.h"
#include "base/time.h"
#include "model/names.h"

namespace mesh::agent {

// After a restart, a sidecar that was healthy stays so for this long without a report.
inline constexpr Duration kListenerReportGrace = seconds(15);
// How long a deregistered allocation that is still running keeps its listeners and identity.
inline constexpr Duration kAllocationDrainMax = minutes(10);

// The proxy opens the listeners on the host, and meshd-netns those in an allocation.
enum class ListenerPlace : std::uint8_t { Host, Allocation };

// By the ID of the instance, not of its sidecar: why its listeners are closed, or empty if they are open.
using ListenerStates = std::map<std::string, std::string, model::NameLess>;

class SidecarHealth {
 public:
  // Replaces the previous report for this place. True if it differs.
  bool report(ListenerPlace place, ListenerStates states);
  // Why the service's sidecar is not serving; empty if it is. REQUIRES service.direct.
  [[nodiscard]] std::string problem(const LocalService& service, bool assume_open) const;

 private:
  ListenerStates host_;
  ListenerStates allocations_;
};

}  // namespace mesh::agent
