// Recently rejected registrations of Nomad's services, which Nomad does not show to a job's author.
// Any client can cause an entry, so entries appear only in the response of /v1/mesh/doctor, as warnings. They
// must not reach checks or host reports. API loop only.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "model/telemetry/finding.h"

namespace mesh::agent {

inline constexpr std::size_t kNomadRejectionsMax = 16;
inline constexpr std::size_t kNomadRejectionBytesMax = 512;  // of the ID, and of the reason
inline constexpr Duration kNomadRejectionAge = minutes(5);   // Nomad retries every 30 s

class NomadRejections {
 public:
  enum class Cause { Token, Other };

  // Replaces the entry of the same service. Does nothing unless the ID in the request's body is Nomad's.
  void record(std::string_view request_body, Cause cause, std::string_view reason, MonoTime now);
  // For an ID that is known.
  void record_id(std::string_view service_id, Cause cause, std::string_view reason, MonoTime now);
  void forget(std::string_view service_id);

  [[nodiscard]] std::vector<model::Finding> findings(MonoTime now) const;

 private:
  struct Rejection {
    std::string service_id;
    Cause cause;
    std::string reason;
    MonoTime time;
  };

  std::vector<Rejection> rejections_;  // oldest first
};

}  // namespace mesh::agent
