// A service with port_ranges or all_listeners, as the other services of its host see it. Plain values.
#pragma once

#include <string>
#include <vector>

#include "model/service/port_ranges.h"

namespace mesh::proxy {

// A TCP listener on these ports belongs to the service if its process matches the service's rule.
struct RangeOwner {
  std::string service;  // folded
  model::PortRange ports;
  bool reserved = false;  // the port is in port_ranges, so a listener of unknown ownership is the service's
  std::string except{};   // a service that keeps the listeners for which a file gives it a narrower rule

  friend bool operator==(const RangeOwner&, const RangeOwner&) = default;
};
using RangeOwners = std::vector<RangeOwner>;

}  // namespace mesh::proxy
