// Which failures of `serfHealth` are only silence, and so do not end sessions immediately. Pure; any thread.
#pragma once

#include <string_view>

#include "server/state/levels.h"
#include "server/state/state.h"

namespace mesh::server {

inline constexpr std::string_view kSilentOutput = "Agent not live or unreachable";  // as in Consul

// Whether this check is the leader's verdict that a node does not respond. `check` may be null.
[[nodiscard]] inline bool reports_silence(const State& state, const model::Check* check) {
  return check != nullptr && check->check_id == model::kSerfHealth &&
         check->status == model::CheckStatus::Critical && check->output == kSilentOutput &&
         cluster_supports(state, model::kSilentSessionsLevel);
}

}  // namespace mesh::server
