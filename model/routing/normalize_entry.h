// Brings a configuration entry, as users write it for Consul, into the form that is stored. Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include "model/routing/config_entry.h"

namespace mesh::model {

// Omits the hosts that then repeat an earlier one.
[[nodiscard]] ListOf<std::string> without_host_ports(const ListOf<std::string>& hosts);

// Removes the ports of an ingress-gateway's hosts, which match any port here. Also removes fields that mean
// nothing in this kind of entry, and returns their paths for a warning. As in Consul, a router's methods
// become uppercase, and proxy-defaults need no name.
[[nodiscard]] std::vector<std::string> normalize_entry(ConfigEntry& entry);

}  // namespace mesh::model
