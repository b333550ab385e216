#include "agent/proxy_config/regex_compiler.h"

namespace mesh::agent {

void RegexCompiler::add(const RegexScope::Deferred& deferred) {
  std::size_t allowance = kInlineRegexCost;
  for (const auto& [service, programs] : deferred) {
    if (const std::size_t cost = total_cost(programs); cost <= allowance) {
      allowance -= cost;
      for (const auto& program : programs) program->compile();
    } else {
      batches_.emplace(cost, Batch{service, {programs.begin(), programs.end()}});
      count(service, 1);
    }
  }
  if (!running_) run_next();
}

void RegexCompiler::count(const std::string& service, int change) {
  proxy::CompilingServices next = services_ == nullptr ? proxy::CompilingServices() : *services_;
  const int batches = change + (next.contains(service) ? *next.find(service) : 0);
  next.set(service, batches);
  if (batches == 0) next.erase(service);
  services_ = next.empty() ? nullptr : std::make_shared<const proxy::CompilingServices>(std::move(next));
}

// Jobs are short, so that neither a cheaper batch nor a shutdown waits for long.
void RegexCompiler::run_next() {
  running_ = !batches_.empty();
  if (!running_) return;
  const auto batch = batches_.begin();
  auto job = [rest = std::move(batch->second.programs)]() mutable {
    for (std::size_t spent = 0; !rest.empty() && spent < kRequestRegexCostMax; rest.pop_back()) {
      const auto program = rest.back().lock();
      if (program == nullptr || program->is_compiled()) continue;
      program->compile();
      spent += program->cost();
    }
    return std::move(rest);
  };
  queue_.run(std::move(job), [this, batch](auto rest) {
    batch->second.programs = std::move(rest);
    if (batch->second.programs.empty()) {
      count(batch->second.service, -1);
      batches_.erase(batch);
      on_change_();
    }
    run_next();
  });
}

}  // namespace mesh::agent
