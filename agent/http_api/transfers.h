// What answers in pieces after its handler has returned: owned here until it is over, so that nothing outlives the API.
// API loop only. Limit: kTransfersMax at a time.
#pragma once

#include <algorithm>
#include <list>
#include <memory>

#include "net/loop/loop.h"

namespace mesh::agent {

class Transfer {
 public:
  Transfer() = default;
  Transfer(const Transfer&) = delete;
  Transfer& operator=(const Transfer&) = delete;
  virtual ~Transfer() = default;
};

class Transfers {
 public:
  static constexpr std::size_t kTransfersMax = 8;

  explicit Transfers(net::Loop& loop) : loop_(loop) {}

  [[nodiscard]] bool full() const { return running_.size() >= kTransfersMax; }
  void add(std::unique_ptr<Transfer> transfer) { running_.push_back(std::move(transfer)); }
  // Destroyed after the callback in progress.
  void remove(Transfer& over) {
    const auto found = std::find_if(running_.begin(), running_.end(), [&](const auto& each) { return each.get() == &over; });
    if (found == running_.end()) return;
    loop_.destroy_later(std::move(*found));
    running_.erase(found);
  }
  void end_all() { running_.clear(); }

 private:
  net::Loop& loop_;
  std::list<std::unique_ptr<Transfer>> running_;
};

}  // namespace mesh::agent
