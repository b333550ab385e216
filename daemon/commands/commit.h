// The commit that this program was built from. The build generates the definition from commit.cc.in.
#pragma once

namespace mesh::daemon {

// Ends in "-dirty" if the checkout had changes; "unknown" without a checkout.
[[nodiscard]] const char* build_commit();

}  // namespace mesh::daemon
