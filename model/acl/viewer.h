// Identifies an authenticated API caller to another host without revealing its token's secret. Pure.
#pragma once

#include "model/acl/rights.h"

namespace mesh::model {

#define MESH_VIEWER_FIELDS(F)                                 \
  F(1, std::string, accessor, "Accessor", "empty: anonymous") \
  F(2, bool, unrestricted, "Unrestricted", "an operator")
struct Viewer {
  MESH_MESSAGE(Viewer, MESH_VIEWER_FIELDS)
  [[nodiscard]] Rights rights(const Catalog& catalog, WallTime now) const;
};

// The permission to see a traffic endpoint, which is a service or node/NAME. Borrows the name.
[[nodiscard]] Need to_read_endpoint(std::string_view name);

}  // namespace mesh::model
