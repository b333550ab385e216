// Limits how many deltas a server sends per second, over all watch streams. Changes beyond that rate are held
// and merged, so the cost of a burst does not grow with the number of its changes. It does no I/O.
#pragma once

#include <optional>

#include "base/time.h"
#include "model/catalog/catalog.h"

namespace mesh::server {

inline constexpr Duration kDeliveryCost = microseconds(200);
inline constexpr Duration kDeliveryBurst = seconds(1);
inline constexpr Duration kDeltaHoldMax = milliseconds(500);
inline constexpr std::size_t kFreeDeliveriesMax = 16;  // a delta for so few streams is not charged
inline constexpr std::size_t kHeldBytesMax = std::size_t{2} << 20;

class DeltaPacer {
 public:
  struct Held {
    std::uint64_t first_index = 0;
    MonoTime since{};
    model::ChangeSet changes{};  // with the rows of members only
    model::Catalog catalog{};
    std::size_t bytes = 0;
  };

  void charge(std::size_t deliveries, MonoTime now);
  // True if it has taken `changes`, which are those of one command and led to `catalog`.
  [[nodiscard]] bool hold(const model::ChangeSet& changes, const model::Catalog& catalog, MonoTime now);
  // Whether the held changes must be sent before `changes` are added to them.
  [[nodiscard]] bool is_full(const model::ChangeSet& changes) const;
  // Adds the rows that lead from `sent` to the held catalog. REQUIRES held().
  [[nodiscard]] Held release(const model::Catalog& sent);
  void clear() { held_.reset(); }

  [[nodiscard]] const std::optional<Held>& held() const { return held_; }
  [[nodiscard]] MonoTime due() const { return paid_at_ - kDeliveryBurst; }

 private:
  MonoTime paid_at_{};  // when the charges so far will have run out
  std::optional<Held> held_;
};

}  // namespace mesh::server
