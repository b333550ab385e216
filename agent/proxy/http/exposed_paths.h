// Requests on a listener of exposed paths. Their clients are anonymous, so policy and limits by caller do not
// apply: a request reaches the application only if its normalized path is exposed on that listener.
#pragma once

#include "agent/proxy/http/stages.h"

namespace mesh::proxy {

// Replaces all stages of an attempt. Worker loop only.
[[nodiscard]] Step forward_exposed(StageContext& context);

}  // namespace mesh::proxy
