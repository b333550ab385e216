#include "agent/reports/path_checks.h"

#include <algorithm>

#include "agent/reports/traffic_backlog.h"
#include "model/problems/probe_permits.h"
#include "model/problems/problem_list.h"
#include "model/telemetry/finding_subject.h"

namespace mesh::agent {
namespace {

using Doubt = SuspectInstance::Doubt;

// Only a doubt about the protocol involves the application. Databases and SSH servers count a connection
// without a login as a failed one, and a slow HTTP application needs no further load.
std::optional<proxy::ProbeTarget> useful_probe(std::vector<proxy::ProbeTarget> targets, Doubt doubt) {
  std::erase_if(targets, [doubt](const proxy::ProbeTarget& target) {
    const proxy::MeshEndpoint& endpoint = target.endpoint;
    if (endpoint.native_address.port != 0) return true;  // its calls bypass the agent
    return doubt == Doubt::Protocol ? !endpoint.http
                                    : endpoint.local || (endpoint.http && doubt == Doubt::Timeouts);
  });
  if (targets.empty()) return std::nullopt;
  proxy::ProbeTarget& target = targets.front();
  if (doubt == Doubt::Protocol) {
    // The counts do not tell which of several ports has failed.
    if (targets.size() > 1 || target.per_request) return std::nullopt;
  } else if (!target.per_request || !target.endpoint.http) {  // such a policy denies an undefined port
    target.port = kPathOnlyPort;
  }
  return std::move(target);
}

// Each worker counts separately, and one may have seen only the failures.
model::TrafficReport failing_pairs(const std::vector<model::PairCounts>& parts) {
  std::set<std::pair<std::string_view, std::string_view>> failing;
  for (const model::PairCounts& pair : parts)
    if (suspect_instance(pair)) failing.emplace(pair.source, pair.destination);
  std::vector<model::PairCounts> selected;
  for (const model::PairCounts& pair : parts)
    if (failing.contains({pair.source, pair.destination})) selected.push_back(pair);
  return merge_traffic(std::move(selected));
}

// The calls' reason codes already describe the other hops.
std::optional<model::Finding> telling_hop(const proxy::ProbeResult& result, std::string_view interface) {
  const bool tunnel_failed = result.tunnel && result.tunnel->fault != proxy::TunnelFault::None;
  for (model::Finding& hop : doctor::hop_findings(result, interface)) {
    const bool certain = hop.level == model::FindingLevel::Error;
    if (hop.check == "protocol" && hop.level != model::FindingLevel::Ok) {
      if (!certain) hop.fix.clear();  // an application that crashes does not respond either
      return std::move(hop);
    }
    if (certain && (tunnel_failed || hop.check == "payload")) return std::move(hop);
  }
  return std::nullopt;
}

}  // namespace

void PathChecks::on_step(const std::vector<model::PairCounts>& parts, MonoTime now) {
  for (auto& [service, tested] : tested_)
    if (now >= tested.expires) set_finding(tested, std::nullopt);
  if (testing_) return;
  std::erase_if(tested_, [now](const auto& entry) { return now - entry.second.last_failure >= minutes(5); });
  for (const SuspectInstance& suspect : due_suspects(parts, now)) {
    tested_[suspect.destination].next_test = now;
    if (auto target = useful_probe(sources_.plan(suspect), suspect.doubt))
      return start(suspect, std::move(*target), now);
  }
}

// The service that has waited longest comes first.
std::vector<SuspectInstance> PathChecks::due_suspects(const std::vector<model::PairCounts>& parts,
                                                      MonoTime now) {
  std::vector<SuspectInstance> due;
  for (const model::PairCounts& pair : failing_pairs(parts).pairs) {
    auto suspect = suspect_instance(pair);
    if (!suspect || (tested_.size() >= kRecentPairsMax && !tested_.contains(pair.destination))) continue;
    Tested& tested = tested_[pair.destination];
    if (now - std::exchange(tested.last_failure, now) >= kPathFindingAge) tested.failures = 0;
    tested.failures += suspect->failures;
    if (tested.failures >= kPathCheckFailuresMin && tested.next_test <= now)
      due.push_back(std::move(*suspect));
  }
  std::ranges::stable_sort(due, {}, [this](const auto& one) { return tested_[one.destination].next_test; });
  due.resize(std::min(due.size(), kPathCheckPlansMax));
  return due;
}

void PathChecks::start(const SuspectInstance& suspect, proxy::ProbeTarget target, MonoTime now) {
  tested_[suspect.destination].next_test = now + kPathCheckInterval;
  model::ProblemsRequest request;
  request.service = target.service;  // routes can lead many names to it
  testing_ = true;
  auto done = callbacks_.bind([this, suspect, now](std::vector<proxy::ProbeResult> results) {
    judge(suspect, std::move(results.front()), now);
  });
  permit_ = servers_.call({model::kProbePermitPath}, encode(request), now + model::kTrafficStep / 2,
                          [this, planned = std::move(target), done](const Result<Bytes>& permit) {
                            testing_ = permit.ok();
                            if (testing_) sources_.probe({planned}, done);
                          });
}

void PathChecks::judge(const SuspectInstance& suspect, proxy::ProbeResult result, MonoTime started) {
  testing_ = false;
  if (result.target.port == kPathOnlyPort) result.target.port.clear();
  const auto hop = telling_hop(result, sources_.interface());
  Tested& tested = tested_[suspect.destination];
  const bool stalled = hop && hop->check == "payload";
  const bool repeated = std::exchange(tested.stalled, stalled ? suspect.instance : "") == suspect.instance;
  if (stalled && !repeated) tested.next_test = started;  // loss can stall one transfer, but rarely two
  if (!hop || (stalled && !repeated)) return set_finding(tested, std::nullopt);
  tested.expires = started + kPathFindingAge;
  // A warning, so that it never displaces one of the host's own faults from the report.
  set_finding(tested,
              doctor::warning({"traffic", suspect.instance, model::instance_subject(suspect.instance)},
                              fmt::format("{}: {}", hop->where, hop->what), hop->fix));
}

void PathChecks::set_finding(Tested& tested, std::optional<model::Finding> finding) {
  if (!tested.finding && !finding) return;
  tested.finding = std::move(finding);
  sources_.on_finding();
}

doctor::Findings PathChecks::findings() const {
  doctor::Findings out;
  for (const auto& [service, tested] : tested_)
    if (tested.finding) out.push_back(*tested.finding);
  return out;
}

}  // namespace mesh::agent
