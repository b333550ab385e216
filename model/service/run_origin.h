// Where a service's own processes run. The agent reports it, `meshctl run` attaches it to the command's
// cgroup, and meshd-steer applies the captures and egress policies of that place. Plain values; any thread.
#pragma once

#include <optional>
#include <string>

#include "base/schema/message.h"

namespace mesh::model {

// clang-format off
#define MESH_RUN_ORIGIN_FIELDS(F)                                                                            \
  F(1, std::string, service, "Service", "folded")                                                            \
  F(2, ListOf<std::string>, cgroups, "Cgroups", "paths below the root, the main one first; empty: unknown")  \
  F(3, std::optional<std::uint32_t>, uid, "UID", "absent: unknown", kOmitEmpty)                              \
  F(4, bool, confirmed, "Confirmed", "the cgroup of the request calls as the service", kOmitEmpty)
// clang-format on
struct RunOrigin {
  MESH_MESSAGE(RunOrigin, MESH_RUN_ORIGIN_FIELDS)
};

}  // namespace mesh::model
