// The warning that follows a policy change which some hosts cannot receive.
#pragma once

#include "cli/invocation.h"

namespace mesh::cli {

// Warns if hosts reject the catalog of reverted servers. The change is stored, so a failed query is no error.
void warn_of_unenforced_changes(Invocation& run);

}  // namespace mesh::cli
