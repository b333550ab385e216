// Fair sharing of a limited resource, such as connections or buffer space. A client may hold as much as it
// leaves free: half when it is alone, and a third when two compete evenly.
#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace mesh {

// The resource. Any thread.
struct FairBudget {
  explicit FairBudget(std::size_t limit) : capacity(limit) {}
  std::atomic<std::size_t> capacity;
  std::atomic<std::size_t> used{0};
};

// One client's part of a budget. One thread.
class FairShare {
 public:
  explicit FairShare(std::shared_ptr<FairBudget> budget) : budget_(std::move(budget)) {}

  // Records that one of the client's holdings changed size.
  void update(std::size_t before, std::size_t after) {
    if (before == after) return;
    held_ += after - before;
    budget_->used.fetch_add(after - before, std::memory_order_relaxed);
  }
  [[nodiscard]] std::size_t held() const { return held_; }
  // How far the client's holdings plus `extra` exceed what is free.
  [[nodiscard]] std::size_t excess(std::size_t extra = 0) const {
    const std::size_t needed = budget_->used.load(std::memory_order_relaxed) + held_ + extra;
    const std::size_t capacity = budget_->capacity.load(std::memory_order_relaxed);
    return needed > capacity ? needed - capacity : 0;
  }
  [[nodiscard]] bool has_room(std::size_t extra) const { return excess(extra) == 0; }

 private:
  std::shared_ptr<FairBudget> budget_;
  std::size_t held_ = 0;
};

// State by client name. An entry exists while it is referenced, and may outlive the table. One thread.
template <class State>
class ClientTable {
 public:
  template <class... Args>
  [[nodiscard]] std::shared_ptr<State> find_or_create(const std::string& client, const Args&... args) {
    const auto entry = entries_->try_emplace(client).first;
    if (auto existing = entry->second.lock()) return existing;
    std::shared_ptr<State> created(new State{args...}, [entries = entries_, entry](State* state) {
      delete state;
      entries->erase(entry);
    });
    entry->second = created;
    return created;
  }

 private:
  using Entries = std::map<std::string, std::weak_ptr<State>>;
  std::shared_ptr<Entries> entries_ = std::make_shared<Entries>();
};

// A fixed number of slots shared by named clients. One thread.
class FairQuota {
 public:
  // Released when its last copy is destroyed. May outlive the quota.
  using Slot = std::shared_ptr<void>;

  explicit FairQuota(std::size_t capacity) : budget_(std::make_shared<FairBudget>(capacity)) {}

  // Null if the client has used up its share.
  [[nodiscard]] Slot acquire(const std::string& client);
  [[nodiscard]] std::size_t held_by(const std::string& client);

 private:
  std::shared_ptr<FairBudget> budget_;
  ClientTable<FairShare> shares_;
};

}  // namespace mesh
