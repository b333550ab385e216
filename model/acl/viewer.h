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

// The permission to see a traffic endpoint, which is a service, node/NAME or person/NAME. Borrows the name.
// For a person, reading any service suffices: shown_source() protects the name.
[[nodiscard]] Need to_read_endpoint(std::string_view name);

// The source of a call as this reader sees it. A person is person/*, unless the reader has acl:read, or may
// write the destination or its intentions. Borrows the source.
[[nodiscard]] std::string_view shown_source(const Rights& rights, std::string_view source,
                                            std::string_view destination);

}  // namespace mesh::model
