// The part of permit() for configuration entries. Pure; any thread.
#pragma once

#include "model/acl/rights.h"

namespace mesh::model {

// Checks the right to the entry itself, and each claim that the stored version does not have.
[[nodiscard]] Status permit_entry_put(Rights& rights, const Catalog& catalog, const ConfigEntry& entry);
[[nodiscard]] Status permit_entry_delete(Rights& rights, const Catalog& catalog, ConfigKind kind,
                                         std::string_view name);

}  // namespace mesh::model
