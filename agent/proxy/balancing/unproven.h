// After a reboot, a caller's catalog can still list an instance as passing, although the process that passed
// the check is gone. The instance's host knows better, so it rejects a call that relies on that status until
// the check has passed there. Calls to one instance and calls in panic mode do not rely on it.
#pragma once

#include "agent/proxy/end_report.h"

namespace mesh::proxy {

[[nodiscard]] inline EndReport unproven_instance() {
  return {model::ReasonCode::InstanceUnknown,
          "the instance has not passed its health checks since its agent started",
          {}};
}

}  // namespace mesh::proxy
