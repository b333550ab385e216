// What transparent capture leads into the mesh. Plain values.
#pragma once

#include <vector>

#include "net/address.h"

namespace mesh::proxy {

struct RegisteredAddress {
  net::Address address;  // where an instance can be dialled past the mesh
  net::Address mesh;     // where its service is dialled in the mesh; with DialedDirectly, the instance

  friend auto operator<=>(const RegisteredAddress&, const RegisteredAddress&) = default;
};
using RegisteredAddresses = std::vector<RegisteredAddress>;  // sorted

}  // namespace mesh::proxy
