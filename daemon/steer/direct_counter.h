// Responds to the agent's requests for counts of connections that bypass the mesh. Blocks; one thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "agent/capture/direct_counts.h"
#include "base/time.h"
#include "daemon/steer/backend.h"
#include "daemon/steer/bpf/dial_hook.h"
#include "daemon/steer/capture.h"

namespace mesh::steer {

// Dials are counted for this long without a request, so that a restart of the agent loses none.
inline constexpr Duration kDialHookIdleMax = hours(1);
inline constexpr Duration kDialHookRetry = minutes(1);  // after it could not be loaded

class DirectCounter {
 public:
  [[nodiscard]] agent::DirectCounts respond(const agent::CountsRequest& request, const Capture& capture,
                                            const Backend& backend, MonoTime now);
  void expire(MonoTime now);

 private:
  [[nodiscard]] Status watch(const std::vector<std::string>& addresses, const Backend& backend, MonoTime now);

  std::optional<DialHook> hook_;
  MonoTime requested_at_{};
  Status loaded_;
  MonoTime next_load_{};
};

}  // namespace mesh::steer
