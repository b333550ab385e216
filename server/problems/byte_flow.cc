#include "server/problems/byte_flow.h"

#include <algorithm>
#include <utility>

namespace mesh::server {
namespace {

constexpr std::uint8_t kTwoWaySteps = 3;
constexpr std::uint8_t kReliablyTwoWaySteps = 6;  // a one-way protocol's heartbeats rarely fill that many
constexpr std::uint8_t kUnresponsiveSteps = 3;
constexpr float kUploadFactor = 10;

float smoothed_bytes(float usual, float bytes) { return usual == 0 ? bytes : 0.8F * usual + 0.2F * bytes; }

}  // namespace

void ByteFlow::end_step(WallTime start) {
  const Step step = std::exchange(step_, {});
  if (step.received > 0) {
    if (std::exchange(silent_, false) && silence_.unanswered) answered_steps_ = 0;
    unanswered_steps_ = 0;
    if (step.sent <= 0) return;
    if (answered_steps_ < kReliablyTwoWaySteps) ++answered_steps_;
    usual_sent_ = smoothed_bytes(usual_sent_, step.sent);
    usual_received_ = smoothed_bytes(usual_received_, step.received);
    return;
  }
  // Neither a goodbye message nor a bulk upload expects a prompt response.
  const bool unanswered = step.sent > 0 && !step.only_closes;
  if (unanswered && (answered_steps_ < kTwoWaySteps || step.sent > kUploadFactor * usual_sent_)) {
    *this = {};
    return;
  }
  if (answered_steps_ < kTwoWaySteps) return;
  if (!std::exchange(silent_, true)) silence_ = {start, start, false};
  silence_.latest = start;
  silence_.unanswered = silence_.unanswered || unanswered;
  if (!unanswered)
    unanswered_steps_ = 0;
  else if (unanswered_steps_ < kUnresponsiveSteps)
    ++unanswered_steps_;
}

float ByteFlow::missing_share() const {
  return usual_received_ > 0 ? std::max(0.0F, 1 - step_.received / usual_received_) : 1;
}

bool ByteFlow::unresponsive() const {
  return answered_steps_ >= kReliablyTwoWaySteps && unanswered_steps_ >= kUnresponsiveSteps;
}

}  // namespace mesh::server
