#include "agent/agent_metrics.h"

#include <utility>

namespace mesh::agent {

AgentMetrics::AgentMetrics(MetricRegistry* registry) {
  if (registry == nullptr) return;
  check_runs_.counter = registry->counter({"meshd_check_runs_total", "Runs of checks that have ended."});
  check_failures_.counter = registry->counter({"meshd_check_failures_total", "Of these, with a critical result."});
  check_waits_.counter = registry->counter({"meshd_check_waits_total", "Runs of checks that had to wait for their turn."});
  check_holds_.counter = registry->counter({"meshd_check_holds_total", "Times that a check was held critical for flapping."});
  catalog_fresh_at_ = registry->gauge(
      {"meshd_catalog_current_seconds", "Unix time at which this agent's catalog was current: how old DNS answers and stale reads are."});
  const CounterFamily writes =
      registry->counters({.name = "meshd_agent_file_writes_total", .help = "Writes of what the agent keeps on disk.", .labels = {"file"}});
  const CounterFamily failures = registry->counters(
      {.name = "meshd_agent_file_failures_total", .help = "Of these, that failed; the log says why.", .labels = {"file"}});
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
