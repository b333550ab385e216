#include "agent/proxy/telemetry/canary_tally.h"

#include <optional>

namespace mesh::proxy {

using model::ReasonCode;

void CanaryTally::count(const model::RouteWay& way, Instance instance, const model::CallEnd& end) {
  const model::CallResult result = model::classify_call(end);
  // A route's own response, a refusal or a client's mistake says nothing about an instance.
  const bool own_answer = end.reason == ReasonCode::Connected && instance == Instance::None;
  const bool limited = end.reason == ReasonCode::RateLimited;  // the split sends more than its instances accept
  if (own_answer || (result == model::CallResult::Rejected && !limited)) return;
  const bool failed = result != model::CallResult::Succeeded || instance == Instance::Failover;
  if (!failed && (broke_off(end.reason) || !end.responded)) return;
  const Duration took = end.took;
  using Counts = std::map<std::pair<std::string, std::uint64_t>, model::CanaryCounts>;
  const auto add = [&](Counts& counts) {
    for (const auto& [splitter, is_canary] : way.canaries) {
      const std::pair key(splitter->name, splitter->modify_index);
      if (counts.size() >= model::kCanariesToldMax && !counts.contains(key)) continue;
      model::CanaryCounts& of = counts[key];
      model::CanarySide& side = is_canary ? of.canary : of.others;
      side.latencies.resize(model::kLatencyBuckets);
      ++side.requests;
      failed ? ++side.failed : ++side.latencies[model::latency_bucket(took)];
      side.responses += failed ? 0 : 1;
      side.client_errors += !failed && (end.status >= 400 || end.grpc_status != 0) ? 1 : 0;
    }
  };
  counts_.change(add, decltype(counts_)::Wake::Nobody);
}

model::CanaryReport CanaryTally::take() {
  model::CanaryReport report;
  for (auto& [key, counts] : counts_.change([](auto& all) { return std::exchange(all, {}); }, decltype(counts_)::Wake::Nobody)) {
    std::tie(counts.service, counts.index) = key;
    report.counts.push_back(std::move(counts));
  }
  return report;
}

}  // namespace mesh::proxy
