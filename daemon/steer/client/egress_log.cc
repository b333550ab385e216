#include "daemon/steer/client/egress_log.h"

#include <fmt/core.h>

#include "base/telemetry/log.h"

namespace mesh::daemon {

namespace {

std::string_view outcome_of(steer::Egress egress) { return egress == steer::Egress::Mesh ? "refused" : "counted"; }

std::string what_to_try(const steer::Departure& refused) {
  std::string_view ip = std::string_view(refused.address).substr(0, refused.address.rfind(':'));
  if (ip.starts_with('[')) ip = ip.substr(1, ip.size() - 2);
  return fmt::format("register the destination as a service, or allow it: meshctl egress mesh {} --except {}", refused.target, ip);
}

}  // namespace

EgressLog::EgressLog(MetricRegistry& metrics)
    : connections_(metrics.counters({.name = "meshd_egress_connections_total",
                                     .help = "Connections outside the mesh that an egress policy blocked or counted.",
                                     .labels = {"program", "outcome"}})) {}

void EgressLog::take(const steer::EgressReport& report, MonoTime now) {
  std::map<std::string, std::uint64_t> counted;
  for (const steer::EgressState& state : report.states) {
    const std::string key = fmt::format("{} {}", outcome_of(state.egress), state.target);
    const auto before = counted_.find(key);
    const std::uint64_t known = before == counted_.end() || before->second > state.connections ? 0 : before->second;
    connections_.with({state.target, outcome_of(state.egress)}).add(state.connections - known);
    counted[key] = state.connections;
  }
  counted_ = std::move(counted);
  for (const steer::Departure& one : report.fresh)
    if (one.egress == steer::Egress::Mesh && is_news(fmt::format("{} {}", one.target, one.address), now))
      LOG_WARN("egress policy blocked a connection", {"program", one.target}, {"to", one.address}, {"protocol", one.protocol}, {"connections", one.connections},
               {"try", what_to_try(one)});
  last_ = report;
}

bool EgressLog::is_news(const std::string& what, MonoTime now) {
  if (told_.size() >= kEgressToldMax) std::erase_if(told_, [&](const auto& one) { return now - one.second >= kEgressToldAgainAfter; });
  if (told_.size() >= kEgressToldMax) return false;
  const auto [found, fresh] = told_.emplace(what, now);
  if (!fresh && now - found->second < kEgressToldAgainAfter) return false;
  found->second = now;
  return true;
}

}  // namespace mesh::daemon
