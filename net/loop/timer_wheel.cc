#include "net/loop/timer_wheel.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace mesh::net {
namespace {

std::int64_t second_of(MonoTime time) { return duration_cast<seconds>(time.time_since_epoch()).count(); }

std::uint8_t wheel_slot_of(MonoTime time) {
  return static_cast<std::uint8_t>(static_cast<std::uint64_t>(second_of(time)) % TimerWheel::kSlots);
}

}  // namespace

bool TimerWheel::schedule(Entry& entry, MonoTime deadline, MonoTime now) {
  remove(entry);
  const std::int64_t ahead = second_of(deadline) - second_of(now);
  if (ahead <= 0 || ahead >= kSlots) return false;
  const std::uint8_t number = wheel_slot_of(deadline);
  Slot& slot = slots_[number];
  // After a long pause, the slot may still hold an earlier second.
  if (slot.first != nullptr && second_of(slot.earliest) != second_of(deadline)) return false;
  entry.slot_ = number;
  entry.next_ = std::exchange(slot.first, &entry);
  if (entry.next_ != nullptr) entry.next_->previous_ = &entry;
  occupied_ |= std::uint64_t{1} << number;
  slot.earliest = std::min(slot.earliest, deadline);
  next_deadline_ = std::min(next_deadline_, deadline);
  return true;
}

void TimerWheel::remove(Entry& entry) {
  if (!entry.is_scheduled()) return;
  const std::uint8_t number = entry.slot_;
  Slot& slot = slots_[number];
  (entry.previous_ == nullptr ? slot.first : entry.previous_->next_) = entry.next_;
  if (entry.next_ != nullptr) entry.next_->previous_ = entry.previous_;
  entry = {};
  if (slot.first != nullptr) return;
  occupied_ &= ~(std::uint64_t{1} << number);
  if (std::exchange(slot.earliest, kNever) != next_deadline_) return;
  next_deadline_ = kNever;
  for (std::uint64_t left = occupied_; left != 0; left &= left - 1) {
    const auto other = static_cast<std::size_t>(std::countr_zero(left));
    next_deadline_ = std::min(next_deadline_, slots_[other].earliest);
  }
}

TimerWheel::Entry* TimerWheel::pop(MonoTime now) {
  if (now < next_deadline_) return nullptr;
  Entry* const entry = slots_[wheel_slot_of(next_deadline_)].first;
  remove(*entry);
  return entry;
}

}  // namespace mesh::net
