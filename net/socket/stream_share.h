// StreamShare: what the streams of one party (a caller of a service, say) take of their loop together, so that a party that asks
// for too much delays itself and not the others.
//
// - A turn of the loop reads kTurnBytes for a party, each read counted with kReadCostBytes besides; its other streams have
//   their part in the next turns, before any of them has it again. A party alone loses nothing: the next turn comes at once.
// - Of the bytes that wait to be written it may hold as many as it leaves free. Beyond that its streams read in small pieces,
//   and each stops its source as soon as anything waits: they go at the pace of their readers, and hold next to nothing.
//
// Belongs to one loop. Given to a stream by StreamOptions; a stream without one is not held to anything here.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/fair_quota.h"

namespace mesh::net {

// Of all loops. Any thread.
using QueueBudget = FairBudget;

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

  explicit StreamShare(std::shared_ptr<QueueBudget> budget) : queued_(std::move(budget)) {}

  // May the stream read in this turn of the loop? If not, it may in one of the next.
  [[nodiscard]] bool may_read(Turn& last, std::uint64_t turn);
  void read(std::size_t bytes) { left_ -= static_cast<std::ptrdiff_t>(bytes) + kReadCostBytes; }

  void queued(std::size_t bytes) { queued_.update(0, bytes); }
  void sent(std::size_t bytes) { queued_.update(bytes, 0); }
  // It holds no fewer bytes than are free.
  [[nodiscard]] bool full() const { return !queued_.has_room(1); }
  [[nodiscard]] std::size_t bytes() const { return queued_.held(); }

 private:
  FairShare queued_;
  std::ptrdiff_t left_ = kTurnBytes;  // of this turn
  std::uint64_t turn_ = 0;
  std::uint64_t round_ = 1;  // in which each stream has its part once
  std::uint64_t began_ = 0;  // the turn in which that round began
  bool short_ = false;       // one had none in this turn that is due in this round
};

}  // namespace mesh::net
