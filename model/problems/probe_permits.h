// The mesh-wide budget of automatic probes. An agent needs the leader's permit for each one, so their number
// does not depend on how many hosts see an outage. No I/O; one thread.
#pragma once

#include <map>
#include <string_view>

#include "base/hash.h"
#include "base/time.h"

namespace mesh::model {

// The request is a ProblemsRequest with only the service. The response is empty, or the error Conflict.
inline constexpr std::string_view kProbePermitPath = "/mesh.Server/ProbePermit";
inline constexpr Duration kProbePermitInterval = seconds(5);  // per service
inline constexpr std::size_t kProbePermitsMax = 32;           // in that interval

class ProbePermits {
 public:
  [[nodiscard]] bool grant(std::string_view service, MonoTime now) {
    std::erase_if(granted_,
                  [now](const auto& permit) { return now - permit.second >= kProbePermitInterval; });
    return granted_.size() < kProbePermitsMax && granted_.emplace(xxh3_64(service), now).second;
  }

 private:
  std::map<std::uint64_t, MonoTime> granted_;
};

}  // namespace mesh::model
