// The local instance that a direct port or a listener of exposed paths leads to. Plain value; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "base/schema/message.h"

namespace mesh::proxy {

#define MESH_DIRECT_TARGET_FIELDS(F)                \
  F(1, std::string, instance, "Instance", "its ID") \
  F(2, std::string, service, "Service", "folded")   \
  F(3, std::uint32_t, exposed_port, "ExposedPort", "the listener port of exposed paths; 0: the direct port")
struct DirectTarget {
  MESH_MESSAGE(DirectTarget, MESH_DIRECT_TARGET_FIELDS)

  // Its clients are anonymous, and no policy applies to them.
  [[nodiscard]] bool is_exposed() const { return exposed_port != 0; }
};

}  // namespace mesh::proxy
