#include "agent/reports/path_checks.h"

#include <algorithm>

#include "model/problems/probe_permits.h"
#include "model/problems/problem_list.h"

namespace mesh::agent {
namespace {

using Doubt = SuspectInstance::Doubt;

// A TCP application is never dialed, because databases and SSH servers count that as a failed login. Neither
// is an HTTP application that is only slow: a stalled download also breaks its link, which then is in doubt.
std::vector<proxy::ProbeTarget> useful_probes(std::vector<proxy::ProbeTarget> targets, Doubt doubt) {
  std::erase_if(targets, [doubt](const proxy::ProbeTarget& target) {
    const proxy::MeshEndpoint& endpoint = target.endpoint;
    if (endpoint.native_address.port != 0) return true;  // its calls bypass the agent
    return doubt == Doubt::Protocol ? !endpoint.http
                                    : endpoint.local || (endpoint.http && doubt == Doubt::Timeouts);
  });
  targets.resize(std::min(targets.size(), doubt == Doubt::Protocol ? kPathCheckPortsMax : 1));
  if (!targets.empty() && !targets[0].endpoint.http) targets[0].port = kPathOnlyPort;
  return targets;
}

}  // namespace

void PathChecks::on_step(const std::vector<model::PairCounts>& parts, MonoTime now) {
  for (auto& [service, tested] : tested_)
    if (now >= tested.expires) tested.finding.reset();
  if (testing_) return;
  std::erase_if(tested_, [now](const auto& entry) { return now - entry.second.next_test >= minutes(5); });
  std::optional<SuspectInstance> suspect;
  MonoTime due = now;  // the service that has waited longest comes first
  for (const model::PairCounts& pair : parts) {
    auto found = suspect_instance(pair);
    if (!found) continue;
    const auto known = tested_.find(pair.destination);
    const MonoTime next_test = known == tested_.end() ? MonoTime() : known->second.next_test;
    if (next_test > due) continue;
    due = next_test;
    suspect = std::move(found);
  }
  if (!suspect) return;
  std::vector<proxy::ProbeTarget> targets = useful_probes(sources_.plan(*suspect), suspect->doubt);
  tested_[suspect->destination].next_test = targets.empty() ? now : now + kPathCheckInterval;
  if (targets.empty()) return;
  model::ProblemsRequest request;
  request.service = suspect->destination;
  testing_ = true;
  auto done = callbacks_.bind([this, probed = *suspect, now](std::vector<proxy::ProbeResult> results) {
    judge(probed, std::move(results), now);
  });
  permit_ = servers_.call({model::kProbePermitPath}, encode(request), now + model::kTrafficStep / 2,
                          [this, planned = std::move(targets), done](const Result<Bytes>& permit) {
                            testing_ = permit.ok();
                            if (testing_) sources_.probe(planned, done);
                          });
}

void PathChecks::judge(const SuspectInstance& suspect, std::vector<proxy::ProbeResult> results,
                       MonoTime started) {
  testing_ = false;
  doctor::Findings hops;
  for (proxy::ProbeResult& result : results) {
    if (result.target.port == kPathOnlyPort) result.target.port.clear();
    const bool tunnel_failed = result.tunnel && result.tunnel->fault != proxy::TunnelFault::None;
    for (model::Finding& hop : doctor::hop_findings(result, sources_.interface())) {
      // The calls' reason codes already describe the other hops.
      const bool adds = tunnel_failed || hop.check == "payload" ||
                        (hop.check == "protocol" && suspect.doubt == Doubt::Protocol);
      if (adds && hop.level != model::FindingLevel::Ok && !hop.fix.empty()) hops.push_back(std::move(hop));
    }
  }
  Tested& tested = tested_[suspect.destination];
  tested.finding.reset();
  const bool had_stalled = std::exchange(tested.stalled, !hops.empty() && hops[0].check == "payload");
  if (tested.stalled && !had_stalled) {  // loss can stall one transfer, but rarely two
    tested.next_test = started;
  } else if (!hops.empty()) {
    // A warning, so that it never displaces one of the host's own faults from the report.
    tested.finding = doctor::warning({"traffic", suspect.instance},
                                     fmt::format("{}: {}", hops[0].where, hops[0].what), hops[0].fix);
    tested.expires = started + kPathFindingAge;
    sources_.on_finding();
  }
}

doctor::Findings PathChecks::findings() const {
  doctor::Findings out;
  for (const auto& [service, tested] : tested_)
    if (tested.finding) out.push_back(*tested.finding);
  return out;
}

}  // namespace mesh::agent
