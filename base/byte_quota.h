// Memory shared fairly by named clients (fair_quota.h). One thread.
#pragma once

#include "base/bytes.h"
#include "base/fair_quota.h"

namespace mesh {

class ByteQuota {
 public:
  explicit ByteQuota(std::size_t capacity) : budget_(std::make_shared<FairBudget>(capacity)) {}

  // A client that has room may exceed its share with one more buffer.
  [[nodiscard]] bool has_room(const std::string& client, std::size_t extra = 0) {
    return shares_.find_or_create(client, budget_)->has_room(extra);
  }

  // Charges the client until the last copy of the result is destroyed.
  [[nodiscard]] FairQuota::Slot charge(const std::string& client, std::size_t size) {
    const auto share = shares_.find_or_create(client, budget_);
    share->update(0, size);
    return {share.get(), [share, size](void*) { share->update(size, 0); }};
  }

  // Shares a buffer, and charges the client for as long as it exists.
  [[nodiscard]] std::shared_ptr<const Bytes> hold(const std::string& client, Bytes bytes) {
    FairQuota::Slot slot = charge(client, bytes.size());
    const auto held = std::make_shared<std::pair<Bytes, FairQuota::Slot>>(std::move(bytes), std::move(slot));
    return {held, &held->first};
  }

 private:
  std::shared_ptr<FairBudget> budget_;
  ClientTable<FairShare> shares_;
};

}  // namespace mesh
