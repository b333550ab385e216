// Breaker: what the programs of one service on this host have under way at a time to a service that they call, and whether they may have
// more. What comes beyond a limit is refused at once: a slow service is to fill neither its callers nor itself. The limits are those of
// the caller's service-defaults (model::UpstreamLimits) and come with each question, so that new ones count from the next request on.
//
// One for each pair of services, over all workers. Any thread, without a lock, but for one at each answer where the limit adapts itself.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>

#include "agent/proxy/limits/adaptive_limit.h"
#include "base/monitor.h"
#include "base/time.h"
#include "model/service/service.h"

namespace mesh::proxy {

// AdaptiveRequests: places of Requests, by the limit that adapts itself.
enum class BreakerKind : std::uint8_t { Connections, Requests, PendingRequests, AdaptiveRequests };

// Load shedding: of a limit of requests those of low priority get half, and those of high priority a quarter more; rounded up.
[[nodiscard]] inline std::uint32_t limit_for(model::Priority priority, std::uint32_t max) {
  const std::uint64_t quarters = priority == model::Priority::Low ? 2 : priority == model::Priority::High ? 5 : 4;
  return static_cast<std::uint32_t>(std::min<std::uint64_t>((max * quarters + 3) / 4, UINT32_MAX));
}

class Breaker {
 public:
  [[nodiscard]] bool take(BreakerKind kind, std::uint32_t max) {
    std::atomic<std::uint32_t>& taken = of(kind);
    if (taken.fetch_add(1, std::memory_order_relaxed) < max) return true;
    taken.fetch_sub(1, std::memory_order_relaxed);
    return false;
  }
  void leave(BreakerKind kind) { of(kind).fetch_sub(1, std::memory_order_relaxed); }

  // As AdaptiveLimit has them.
  [[nodiscard]] std::uint32_t allowed() const { return allowed_.load(std::memory_order_relaxed); }
  void answered(Duration took, MonoTime now) {
    const std::uint32_t under_way = of(BreakerKind::Requests).load(std::memory_order_relaxed);
    adaptive_.change([&](AdaptiveLimit& limit) {
      limit.answered(took, under_way, now);
      allowed_.store(limit.allowed(), std::memory_order_relaxed);
    }, Monitor<AdaptiveLimit>::Wake::Nobody);
  }

 private:
  [[nodiscard]] std::atomic<std::uint32_t>& of(BreakerKind kind) {
    return taken_[static_cast<std::size_t>(kind == BreakerKind::AdaptiveRequests ? BreakerKind::Requests : kind)];
  }

  Monitor<AdaptiveLimit> adaptive_;
  std::atomic<std::uint32_t> allowed_{AdaptiveLimit::kFirst};
  std::array<std::atomic<std::uint32_t>, 3> taken_{};
};

// A place that is given back when this is destroyed. Empty: none was needed.
class BreakerPlace {
 public:
  BreakerPlace() = default;
  // REQUIRES that it was taken.
  BreakerPlace(std::shared_ptr<Breaker> breaker, BreakerKind kind) : breaker_(std::move(breaker)), kind_(kind) {}
  BreakerPlace(BreakerPlace&& other) noexcept = default;
  BreakerPlace& operator=(BreakerPlace&& other) noexcept {
    release();
    breaker_ = std::move(other.breaker_);
    kind_ = other.kind_;
    return *this;
  }
  ~BreakerPlace() { release(); }

  void release() {
    if (const auto held = std::exchange(breaker_, nullptr)) held->leave(kind_);
  }

 private:
  std::shared_ptr<Breaker> breaker_;
  BreakerKind kind_ = BreakerKind::Connections;
};

// One of an instance's inbound connections. The requests of an HTTP/2 connection share it. Null without a limit.
using InboundSlot = std::shared_ptr<const BreakerPlace>;

// Of all pairs that have one in use. Any thread; a lock for each question.
class BreakerTable {
 public:
  [[nodiscard]] std::shared_ptr<Breaker> of(const std::string& pair) {
    return breakers_.change([&pair](Table& table) {
      std::weak_ptr<Breaker>& known = table[pair];
      if (auto alive = known.lock()) return alive;
      auto made = std::make_shared<Breaker>();
      known = made;
      std::erase_if(table, [](const auto& entry) { return entry.second.expired(); });
      return made;
    });
  }

 private:
  using Table = std::unordered_map<std::string, std::weak_ptr<Breaker>>;
  Monitor<Table> breakers_;
};

}  // namespace mesh::proxy
