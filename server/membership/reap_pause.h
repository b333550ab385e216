// The state of a pause in reaping (reap_plan.h). Plain value; any thread.
#pragma once

#include <cstddef>

#include "base/time.h"

namespace mesh::server {

struct ReapPause {
  Duration lasted{};  // under this leader
  std::size_t reachable = 0;
  std::size_t unreachable = 0;
  std::size_t waiting = 0;  // unreachable agents whose timeout has ended, or ends within kReapConfirmation
};

}  // namespace mesh::server
