#include "agent/proxy/telemetry/canary_tally.h"

#include <optional>

#include "agent/proxy/http/http_call.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// Policy and faults on purpose: no fault of an instance, whichever it was to be. Limits are: more requests go there than it can take.
bool is_refusal(ReasonCode end) {
  switch (end) {
    case ReasonCode::NoRoute:
    case ReasonCode::DeniedByIntention:
    case ReasonCode::DeniedByDefault:
    case ReasonCode::CallerNotAllowed:
    case ReasonCode::CallerAmbiguous:
    case ReasonCode::NoIdentity:
    case ReasonCode::NoLongerAllowed:
    case ReasonCode::TokenRequired:
    case ReasonCode::ClaimsNotAllowed:
    case ReasonCode::DeniedByAuthorizer:
    case ReasonCode::FaultInjected: return true;
    default: return false;
  }
}

// Who gives up after the answer has begun has got one; who does before has waited for too long.
bool has_failed(const HttpCall& call, ReasonCode end) {
  return broke_off(end) || call.status() == 0 || call.status() >= 500 || net::is_grpc_servers_fault(call.grpc_status().value_or(0)) || call.instances().stands_in();
}

}  // namespace

void CanaryTally::count(const HttpCall& call, ReasonCode end, Duration took) {
  const bool own_answer = end == ReasonCode::Connected && !call.instances().has_chosen();  // of its route
  if (end == ReasonCode::Connected) end = call.refused().value_or(end);
  if (own_answer || is_refusal(end)) return;
  const bool failed = has_failed(call, end);
  using Counts = std::map<std::pair<std::string, std::uint64_t>, model::CanaryCounts>;
  const auto add = [&](Counts& counts) {
    for (const auto& [splitter, is_canary] : call.way()->canaries) {
      const std::pair key(splitter->name, splitter->modify_index);
      if (counts.size() >= model::kCanariesToldMax && !counts.contains(key)) continue;
      model::CanaryCounts& of = counts[key];
      model::CanarySide& side = is_canary ? of.canary : of.others;
      side.latencies.resize(model::kLatencyBuckets);
      ++side.requests;
      failed ? ++side.failed : ++side.latencies[model::latency_bucket(took)];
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
