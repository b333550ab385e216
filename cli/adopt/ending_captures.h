// The warning of `meshctl leave` about captured applications.
#pragma once

#include "cli/invocation.h"

namespace mesh::cli {

// Prints nothing on a host without meshd-steer, which captures nothing.
void warn_of_ending_captures(Invocation& run);

}  // namespace mesh::cli
