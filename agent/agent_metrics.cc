#include "agent/agent_metrics.h"

#include <utility>

namespace mesh::agent {

AgentMetrics::AgentMetrics(MetricRegistry* registry) {
  if (registry == nullptr) return;
  check_runs_.counter = registry->counter({"meshd_check_runs_total", "Completed health check runs."});
  check_failures_.counter = registry->counter({"meshd_check_failures_total", "Health check runs with a critical result."});
  check_waits_.counter = registry->counter({"meshd_check_waits_total", "Health check runs delayed by the concurrency limit."});
  check_holds_.counter = registry->counter({"meshd_check_holds_total", "Times that a check was held critical for flapping."});
  sync_delays_.counter = registry->counter(
      {"meshd_agent_sync_delays_total", "Writes to the catalog that this agent delayed because its checks or registrations change too often."});
  catalog_fresh_at_ = registry->gauge(
      {"meshd_catalog_current_seconds", "Unix time at which this agent's catalog was last known to be current. Shows the age of DNS answers and stale reads."});
  const CounterFamily writes =
      registry->counters({.name = "meshd_agent_file_writes_total", .help = "Writes of agent state files.", .labels = {"file"}});
  const CounterFamily failures = registry->counters(
      {.name = "meshd_agent_file_failures_total", .help = "Failed writes of agent state files. The log gives the cause.", .labels = {"file"}});
  services_ = {{writes.with({"services"})}, {failures.with({"services"})}};
  catalog_ = {{writes.with({"catalog"})}, {failures.with({"catalog"})}};
}

void AgentMetrics::Shown::set(std::uint64_t now) {
  if (now != total) counter.add(now - std::exchange(total, now));
}

void AgentMetrics::update(const CheckCounts& checks, const LocalStore* services, const CatalogCache* catalog) {
  check_runs_.set(checks.runs_total);
  check_failures_.set(checks.failures_total);
  check_waits_.set(checks.waits_total);
  check_holds_.set(checks.holds_total);
  const auto show = [](File& file, const auto& counts) {
    file.writes.set(counts.writes_total);
    file.failures.set(counts.failures_total);
  };
  if (services != nullptr) show(services_, services->counts());
  if (catalog != nullptr) show(catalog_, catalog->counts());
}

}  // namespace mesh::agent
