// When a server counts as healthy. The autopilot API, `doctor` and `problems` share this. Pure; any thread.
#pragma once

#include <string_view>

#include "base/time.h"
#include "model/rpc/protocol.h"

namespace mesh::model {

// A follower that applies none of the committed entries that it lacks for this long is stalled.
inline constexpr Duration kServerStalledAfter = seconds(5);

// Values of ServerStatus::trouble. Released agents print them, and compare the last.
inline constexpr std::string_view kTroubleStalled = "not catching up";
inline constexpr std::string_view kTroubleLogDamaged = "log damaged";
inline constexpr std::string_view kTroubleSlowDisk = "slow disk";
inline constexpr std::string_view kTroubleOlderRelease = "older release";

// Whether the cluster cannot rely on the server if another one fails, even though it may respond.
[[nodiscard]] inline bool is_impaired(const ServerStatus& server) {
  return !server.trouble.empty() && server.trouble != kTroubleSlowDisk &&
         server.trouble != kTroubleOlderRelease;
}

}  // namespace mesh::model
