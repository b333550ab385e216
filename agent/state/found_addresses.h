// What the agent finds on the host's other addresses, at the ports of a local service. Plain values.
#pragma once

#include <map>
#include <set>
#include <string>

#include "model/names.h"
#include "model/service/port_ranges.h"
#include "net/address.h"

namespace mesh::agent {

struct FoundAddresses {
  std::set<net::Address> secondary{};  // they reach the service, and are reported to the catalog for capture
  std::set<net::Address> foreign{};    // another application is bound to exactly these
  // Of a registration whose exposure and process rule come from a file: its ports on which a process that
  // matches the rule listens. They remain after a deregistration, until the listener closes.
  std::set<std::uint16_t> own_ports{};
  std::string service{};       // set with own_ports
  model::PortRanges ranges{};  // the service's, less the ports of other applications; reported for capture
  std::set<std::uint16_t> range_listeners{};  // the ports in them on which its processes keep listening
  std::set<net::Address> foreign_udp{};       // like `foreign`
  std::string displaced_by{};  // a service to which it yields, and which listens on one of its ports

  friend bool operator==(const FoundAddresses&, const FoundAddresses&) = default;
};
using AddressesByInstance = std::map<std::string, FoundAddresses, model::NameLess>;

}  // namespace mesh::agent
