// What transparent capture leads into the mesh. Plain values.
#pragma once

#include <memory>
#include <vector>

#include "base/persistent_map.h"
#include "net/address.h"

namespace mesh::proxy {

struct RegisteredAddress {
  net::Address address;  // where an instance can be dialled past the mesh
  net::Address mesh;     // where its service is dialled in the mesh; with DialedDirectly, the instance
  bool secondary = false;  // a tagged or floating address: it is captured, but egress policies do not allow it

  friend auto operator<=>(const RegisteredAddress&, const RegisteredAddress&) = default;
};
using RegisteredAddresses = std::vector<RegisteredAddress>;  // sorted

struct RegisteredTable {
  PersistentMap<net::IpAddress, RegisteredAddresses> local;
  std::shared_ptr<const RegisteredAddresses> imported =
      std::make_shared<const RegisteredAddresses>();  // of peers
};

}  // namespace mesh::proxy
