// StreamShare: what the streams of one party (a caller of a service, say) take of their loop together, so that a party that asks
// for too much delays itself and not the others.
//
// - A turn of the loop reads kTurnBytes for a party, each read counted with kReadCostBytes besides; its other streams have
//   their part in the next turns, before any of them has it again. A party alone loses nothing: the next turn comes at once.
// - Of the bytes that wait to be written it may hold as many as it leaves free. Beyond that its streams read in small pieces,
//   and each stops its source as soon as anything waits: they go at the pace of their readers, and hold next to nothing.
// - What sources had already sent can take a party far beyond its part. That overflow does not count against the others.
//
// Belongs to one loop. Given to a stream by StreamOptions; a stream without one is not held to anything here.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/fair_quota.h"

namespace mesh::net {

// Of all loops. Any thread.
struct QueueBudget : FairBudget {
  explicit QueueBudget(std::size_t limit, std::size_t loop_count = 1) : FairBudget(limit), loops(loop_count) { resize(limit); }
  void resize(std::size_t limit) {
    capacity = limit;
    windows.capacity = limit / 2;
    charge_max = limit / (loops + 1);
  }
  [[nodiscard]] std::size_t total() const { return used.load() + overflow.load(); }

  const std::size_t loops;
  std::atomic<std::size_t> charge_max;   // of one share, so that a party on all loops still leaves room
  std::atomic<std::size_t> overflow{0};  // held beyond charge_max, and not in `used`
  FairBudget windows{0};                 // see Http2Options::window_budget
};

class StreamShare {
 public:
  static constexpr std::ptrdiff_t kTurnBytes = 256 * 1024;
  static constexpr std::ptrdiff_t kReadCostBytes = 8 * 1024;  // what a read and the write that follows cost beside their bytes
  static constexpr std::size_t kSmallReadBytes = 4096;

  // When a stream was served last. Each has its own.
  struct Turn {
    std::uint64_t round = 0;
    std::uint64_t turn = 0;  // of the loop
  };

  explicit StreamShare(std::shared_ptr<QueueBudget> budget) : budget_(*budget), charged_(std::move(budget)) {}

  // May the stream read in this turn of the loop? If not, it may in one of the next.
  [[nodiscard]] bool may_read(Turn& last, std::uint64_t turn);
  void read(std::size_t bytes) { left_ -= static_cast<std::ptrdiff_t>(bytes) + kReadCostBytes; }

  void queued(std::size_t bytes) { hold(held_ + bytes); }
  void sent(std::size_t bytes) { hold(held_ - bytes); }
  // It holds no fewer bytes than are free. Overflow counts only against the shares that have reached charge_max.
  [[nodiscard]] bool full() const { return held_ < budget_.charge_max ? !charged_.has_room(1) : budget_.total() + held_ >= budget_.capacity; }
  // It holds more than so many times the whole budget.
  [[nodiscard]] bool overflows(std::size_t times = 1) const { return held_ > times * budget_.capacity; }
  [[nodiscard]] std::size_t bytes() const { return held_; }

 private:
  void hold(std::size_t bytes);

  QueueBudget& budget_;  // charged_ keeps it alive
  FairShare charged_;
  std::size_t held_ = 0;
  std::ptrdiff_t left_ = kTurnBytes;  // of this turn
  std::uint64_t turn_ = 0;
  std::uint64_t round_ = 1;  // in which each stream has its part once
  std::uint64_t began_ = 0;  // the turn in which that round began
  bool short_ = false;       // one had none in this turn that is due in this round
};

}  // namespace mesh::net
