#include "agent/doctor/proxy_protocol.h"

#include <utility>

#include "agent/doctor/facts.h"
#include "agent/doctor/traffic.h"
#include "agent/proxy/transport/proxy_header.h"
#include "base/clock.h"

namespace mesh::agent::doctor {
namespace {

// Clients that connect directly do not show that a listed load balancer works, hence `only_with_header`.
double accepted_connections(const MetricRegistry& metrics, std::string_view gateway,
                            std::string_view listener, bool only_with_header) {
  double count = 0;
  metrics.each_of("meshd_proxy_ingress_accepted_total", [&](const MetricSample& sample) {
    if (sample.labels[0].second == gateway && sample.labels[1].second == listener &&
        (!only_with_header || sample.labels[2].second == "proxy_header"))
      count += sample.value;
  });
  return count;
}

}  // namespace

std::string_view proxy_mismatch_fix(std::string_view destination) {
  if (destination.starts_with(proxy::kMissingProxyHeader))
    return "enable the PROXY protocol in the load balancer, or remove its address from proxy_protocol_from";
  if (destination.starts_with(proxy::kUnexpectedProxyHeader))
    return "if the sender in the agent log is your load balancer, add its address to proxy_protocol_from";
  return {};
}

Findings ProxyMismatches::update(std::span<const proxy::RecentFailure> failures,
                                 const MetricRegistry& metrics, MonoTime now) {
  Findings out;
  const auto previous = std::exchange(baselines_, {});
  for (const proxy::RecentFailure& failure : failures) {  // the most recent reason comes first
    const std::string_view fix = proxy_mismatch_fix(failure.destination);
    const std::pair key(failure.source, failure.destination);
    if (fix.empty() || failure.count < kMismatchFailuresMin || baselines_.contains(key)) continue;
    const bool missing = failure.destination.starts_with(proxy::kMissingProxyHeader);
    const std::string listener = failure.destination.substr(failure.destination.rfind(' ') + 1);
    const double accepted = accepted_connections(metrics, failure.source, listener, missing);
    Baseline baseline{accepted, now + kMismatchTimeMin};
    if (const auto old = previous.find(key); old != previous.end())
      baseline.fault_from =
          accepted > old->second.accepted ? now + kMismatchTimeAfterSuccess : old->second.fault_from;
    baselines_.emplace(key, baseline);
    if (failure.last < baseline.fault_from || now - failure.last > kFailureWarningAge) continue;
    out.push_back(fault(
        {"ingress", fmt::format("{} (ingress of {})", listener, failure.source), {.service = failure.source}},
        missing ? "every connection from the load balancer fails, because it sends no PROXY protocol header"
                : "every connection fails, because the sender uses the PROXY protocol and the listener does "
                  "not expect it",
        std::string(fix)));
  }
  return out;
}

void ProxyMismatchCheck::add_facts(DoctorFacts& facts) const {
  const MonoTime now = mono_now();
  facts.ingress = mismatches_.update(failures_.list(now), metrics_, now);
}

}  // namespace mesh::agent::doctor
