#include "agent/proxy/telemetry/response_history.h"

namespace mesh::proxy {

void ResponseHistory::responded(std::uint64_t key, MonoTime now) {
  if (slots_.empty()) slots_.resize(kResponseHistorySlots);
  Slot& slot = slots_[key % kResponseHistorySlots];
  if (slot.key != key || slot.unanswered) slot = {.key = key};
  if (slot.responses < kResponsesInARow) ++slot.responses;
  slot.last_response = now;
}

// The count stays until the next response, so that a long outage does not come to look like the protocol.
void ResponseHistory::left_unanswered(std::uint64_t key) {
  if (slots_.empty()) return;
  Slot& slot = slots_[key % kResponseHistorySlots];
  if (slot.key == key) slot.unanswered = true;
}

bool ResponseHistory::expects_response(std::uint64_t key) const {
  if (slots_.empty()) return false;
  const Slot& slot = slots_[key % kResponseHistorySlots];
  return slot.key == key && slot.responses == kResponsesInARow;
}

bool ResponseHistory::is_silent_since(std::uint64_t key, MonoTime time) const {
  return expects_response(key) && slots_[key % kResponseHistorySlots].last_response < time;
}

}  // namespace mesh::proxy
