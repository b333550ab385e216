// Rules for capturing an instance's address, shared by local and imported services. Pure; any thread.
#pragma once

#include <set>
#include <string>

#include "model/catalog/catalog.h"
#include "net/address.h"

namespace mesh::agent {

// The mesh port of an instance's port: its own number if that is one, else the first of that name. 0: none.
inline std::uint16_t mesh_port_of(const model::Name& name, const std::string& port_name, std::uint16_t port) {
  std::uint16_t found = 0;
  for (const model::NamePort& one : name.ports) {
    if (one.name != port_name) continue;
    if (one.mesh_port == port) return one.mesh_port;
    if (found == 0) found = one.mesh_port;
  }
  return found;
}

inline bool is_capturable(const net::IpAddress& ip) {
  return !ip.is_loopback() && !ip.is_any() && !ip.is_multicast();
}

// Addresses do not depend on checks, which change far more often.
inline std::set<std::string> nodes_with_changed_rows(const model::Catalog& catalog,
                                                     const model::Catalog& older) {
  std::set<std::string> nodes;
  for (const model::TableId table : {model::kTableNodes, model::kTableInstances, model::kTableAddresses})
    for (const Bytes& key : catalog.keys_changed_since(older, table)) nodes.emplace(model::node_of_key(key));
  return nodes;
}

}  // namespace mesh::agent
