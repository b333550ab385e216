#include "net/http2/sent_probes.h"

#include <algorithm>
#include <utility>

#include "net/http2/keepalive.h"

namespace mesh::net {

void SentProbes::add(std::int32_t id, Http2Probe probe, MonoTime deadline) {
  probes_.emplace(id, Sent{std::move(probe), deadline});
  deadline_ = std::min(deadline_, deadline);
}

void SentProbes::replace(std::int32_t id, Http2Probe probe) { probes_.at(id).probe = std::move(probe); }

std::vector<std::int32_t> SentProbes::expire(MonoTime now) {
  if (now > deadline_ + kLateTimer) {
    deadline_ = now + kLateTimer;  // what has arrived meanwhile is read first
    return {};
  }
  deadline_ = kNever;
  std::vector<std::int32_t> expired;
  for (const auto& [id, sent] : probes_) {
    if (sent.deadline <= now)
      expired.push_back(id);
    else
      deadline_ = std::min(deadline_, sent.deadline);
  }
  return expired;
}

}  // namespace mesh::net
