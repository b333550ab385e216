// What the agent loop counts, for /metrics: checks, and the files that keep its state. Agent loop only.
#pragma once

#include <chrono>
#include <cstdint>

#include "agent/state/catalog_cache.h"
#include "agent/checks/runner.h"
#include "agent/state/local_store.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"

namespace mesh::agent {

class AgentMetrics {
 public:
  explicit AgentMetrics(MetricRegistry* registry);  // null: nothing is shown

  // Shows what has come since the last call. Null: there is no such file.
  void update(const CheckCounts& checks, const LocalStore* services, const CatalogCache* catalog);
  // When the catalog was current, as far as is known: how old DNS answers and `stale` reads are.
  void set_catalog_fresh_at(WallTime time) { catalog_fresh_at_.set(std::chrono::duration<double>(time.time_since_epoch()).count()); }
  void set_sync_delays(std::uint64_t total) { sync_delays_.set(total); }

 private:
  struct Shown {
    Counter counter{};
    std::uint64_t total = 0;
    void set(std::uint64_t now);
  };
  struct File {
    Shown writes;
    Shown failures;
  };

  Shown check_runs_;
  Shown check_failures_;
  Shown check_waits_, check_holds_;
  Shown sync_delays_;
  Gauge catalog_fresh_at_{};
  File services_;
  File catalog_;
};

}  // namespace mesh::agent
