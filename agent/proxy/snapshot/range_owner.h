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

  friend bool operator==(const RangeOwner&, const RangeOwner&) = default;
};
using RangeOwners = std::vector<RangeOwner>;

}  // namespace mesh::proxy
