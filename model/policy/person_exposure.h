// Where an application cannot tell a person from a process of its own host
// (docs/reference/client-addresses.md). Pure; any thread.
#pragma once

#include "model/catalog/catalog.h"
#include "net/address.h"

namespace mesh::model {

// Such a host, as in `meshd dev`, admits people even if meshd-steer has not routed their address.
[[nodiscard]] inline bool has_loopback_address(const Node& node) {
  const auto ip = net::IpAddress::parse(node.address);
  return ip.ok() && ip->is_loopback();
}

}  // namespace mesh::model
