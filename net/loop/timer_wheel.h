// A timer wheel with one slot per second, in which setting or moving a deadline takes constant time.
// The class does no I/O. `Sweep` drives it.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace mesh::net {

// The time `delay` after `start`, rounded down to a whole second unless the delay is short. Such deadlines
// of one loop share a wake-up. Use it for housekeeping that may happen up to a second early.
[[nodiscard]] constexpr MonoTime sweep_time(MonoTime start, Duration delay) {
  return delay < seconds(2) ? start + delay : MonoTime(std::chrono::floor<seconds>(start + delay));
}

class TimerWheel {
 public:
  static constexpr std::uint8_t kSlots = 64;  // one for each second

  // It must be removed before it is destroyed.
  class Entry {
   public:
    [[nodiscard]] bool is_scheduled() const { return slot_ != kSlots; }

   private:
    friend class TimerWheel;
    Entry* previous_ = nullptr;
    Entry* next_ = nullptr;
    std::uint8_t slot_ = kSlots;
  };

  // Adds or moves the entry. Returns false and removes it if the wheel cannot hold the deadline, which must
  // be after the current second and less than kSlots seconds ahead.
  [[nodiscard]] bool schedule(Entry& entry, MonoTime deadline, MonoTime now);
  // Does nothing if the entry is not scheduled.
  void remove(Entry& entry);

  // A lower bound of the earliest deadline, in the same second.
  [[nodiscard]] MonoTime next_deadline() const { return next_deadline_; }
  // Removes one entry of the second that next_deadline() is in, or returns null if that time has not come.
  // The entry's own deadline may be later in that second.
  [[nodiscard]] Entry* pop(MonoTime now);

 private:
  struct Slot {
    MonoTime earliest = kNever;  // of all entries since it was empty
    Entry* first = nullptr;
  };

  std::array<Slot, kSlots> slots_{};
  std::uint64_t occupied_ = 0;  // a bit for each slot
  MonoTime next_deadline_ = kNever;
};

}  // namespace mesh::net
