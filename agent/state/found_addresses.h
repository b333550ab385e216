// What the agent finds on the host's other addresses, at the ports of a local service. Plain values.
#pragma once

#include <map>
#include <set>
#include <string>

#include "model/names.h"
#include "net/address.h"

namespace mesh::agent {

struct FoundAddresses {
  std::set<net::Address> secondary{};  // they reach the service, and are reported to the catalog for capture
  std::set<net::Address> foreign{};    // another application is bound to exactly these

  friend bool operator==(const FoundAddresses&, const FoundAddresses&) = default;
};
using AddressesByInstance = std::map<std::string, FoundAddresses, model::NameLess>;

}  // namespace mesh::agent
