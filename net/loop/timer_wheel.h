// Files deadlines by their second, so that setting or moving one costs the same however many there are.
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
    [[nodiscard]] bool is_filed() const { return slot_ != kSlots; }

   private:
    friend class TimerWheel;
    Entry* previous_ = nullptr;
    Entry* next_ = nullptr;
    std::uint8_t slot_ = kSlots;
  };

  // Files or moves the entry. Returns false and removes it if the deadline is in the current second or about
  // a minute away or more.
  [[nodiscard]] bool file(Entry& entry, MonoTime deadline, MonoTime now);
  // Does nothing if the entry is not filed.
  void remove(Entry& entry);

  // Not after any entry's deadline, and in the same second as the first one.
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
