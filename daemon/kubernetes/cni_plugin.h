// meshd-netns as the CNI plugin meshd-cni. A pod of a namespace that has opted in starts only once it is
// attached. Other pods do not depend on the daemons. Main thread; blocks.
#pragma once

#include <string>

#include "base/time.h"

namespace mesh::kubernetes {

inline constexpr Duration kNamespaceLookupTimeMax = seconds(2);
inline constexpr Duration kAttachTimeMax = seconds(10);

// Returns the exit status.
[[nodiscard]] int run_cni_plugin(const std::string& command);

}  // namespace mesh::kubernetes
