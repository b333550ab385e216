#include "server/problems/host_report_table.h"

#include <algorithm>

#include "model/problems/problem_names.h"
#include "model/releases.h"
#include "server/problems/problem_events.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {
namespace {

constexpr Duration kHostReportKept = 2 * model::kDisabledHostReportRefresh + minutes(1);
constexpr Duration kHostReportSweep = minutes(1);
constexpr Duration kFirstStartWithin = seconds(30);  // of joining
constexpr Duration kStartTimeError = seconds(5);     // the time that a report may spend in transit

// Zero if the cluster does not store the levels of agents.
std::uint32_t known_agent_level(const State& state, const model::Member& member) {
  return cluster_supports(state, model::kAgentLevelsSince) ? agent_level(state, member) : 0;
}

bool predates_traffic_reports(std::uint32_t level) {
  return level != 0 && level < model::kTrafficReportsLevel;
}

model::ProblemEvent agent_restart_event(const model::Catalog& catalog, const model::Member& member,
                                        WallTime time) {
  std::set<std::string> services;
  for (const model::ServiceInstance* instance : catalog.instances_on(member.node_id.text()))
    services.insert(instance->name);
  model::ProblemEvent event{time, "restart", member.name, "restarted", {services.begin(), services.end()}};
  event.summary = fmt::format("The agent on {} restarted.", event.node = member.name);
  return event;
}

}  // namespace

Duration host_report_refresh(std::size_t members) {
  const Duration spread = seconds(static_cast<std::int64_t>(members / kHostReportsPerSecond));
  return std::clamp(spread, model::kHostReportRefresh, model::kHostReportRefreshMax);
}

bool HostReportTable::add(const model::Member& member, model::HostReport report, WallTime now,
                          Duration refresh) {
  model::sanitize(report);
  const Host* before = hosts_.find(member.node_id.text());
  const bool is_first = before == nullptr;
  Host host = is_first ? Host{} : *before;
  const WallTime started = now - report.uptime;
  const bool is_new_process = is_first || started > host.started + kStartTimeError;
  const bool changed = is_new_process || host.enabled != report.enabled || !host.is_uneventful(now) ||
                       !report.findings.empty() || !report.restarts.empty();
  if (is_new_process) {
    host.restarted = !is_first || started > member.joined_at + kFirstStartWithin;
    host.started = started;
  }
  if (is_first) host.first_received = now;
  host.remove_from(resources_);
  if (!report.resources.empty()) resources_.set(member.name, {now, std::move(report.resources)});
  host.name = member.name;
  host.enabled = report.enabled;
  host.received = now;
  host.silence_max = 2 * refresh;
  host.restarts = std::move(report.restarts);
  host.findings.clear();
  for (model::ReportedFinding& reported : report.findings)
    host.findings.push_back({member.name, std::move(reported.finding), now - reported.age});
  hosts_.set(member.node_id.text(), std::move(host));
  return changed;
}

bool HostReportTable::Host::is_uneventful(WallTime now) const {
  return enabled && !is_silent(now) && findings.empty() && restarts.empty() &&
         !(restarted && now - started < kProblemEventPeriod);
}

// A host that replaces this one may have taken its name.
void HostReportTable::Host::remove_from(model::ResourcesByNode& resources) const {
  if (const auto* entry = resources.find(name); entry && entry->received == received) resources.erase(name);
}

void HostReportTable::forget_stale(WallTime now) {
  if (std::chrono::abs(now - swept_) < kHostReportSweep) return;
  swept_ = now;
  const auto before = hosts_;
  for (const auto& [id, host] : before)
    if (now - host.received > kHostReportKept && hosts_.erase(id)) host.remove_from(resources_);
}

// Both tables are in order of node ID, so a host with nothing to report costs no lookup.
HostReportTable::Contents HostReportTable::read(const State& state, WallTime now) const {
  Contents contents;
  contents.resources = resources_;
  for (const auto& [id, host] : hosts_)
    if (host.is_silent(now)) host.remove_from(contents.resources);
  auto next = hosts_.begin();
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    while (next != hosts_.end() && next->first < id) ++next;
    const bool known =
        next != hosts_.end() && next->first == id && now - next->second.received <= kHostReportKept;
    if (!member.revoked_at) add_contents(contents, state, member, known ? &next->second : nullptr, now);
  });
  std::ranges::sort(contents.unreported_nodes);
  return contents;
}

void HostReportTable::add_contents(Contents& contents, const State& state, const model::Member& member,
                                   const Host* host, WallTime now) {
  const std::uint32_t level = known_agent_level(state, member);
  // A report from a host with an older level was sent before a downgrade.
  if (level != 0 && level < model::kHostReportsLevel) host = nullptr;
  if ((host != nullptr && host->is_uneventful(now)) || is_down(state, member.node_id)) return;
  if (host == nullptr) {
    if (predates_traffic_reports(level) || level >= model::kHostReportsLevel)
      contents.unreported_nodes.push_back(member.name);
    return;
  }
  if (!host->enabled || host->is_silent(now)) contents.unreported_nodes.push_back(member.name);
  if (!host->enabled) return;
  if (contents.findings.size() + host->findings.size() <= kProblemFindingsMax)
    contents.findings.insert(contents.findings.end(), host->findings.begin(), host->findings.end());
  else
    contents.truncated = true;
  if (host->restarted && now - host->started < kProblemEventPeriod &&
      contents.restarts.size() < kProblemEventsMax)
    contents.restarts.push_back(agent_restart_event(state.catalog(), member, host->started));
  for (const model::InstanceRestart& restart : host->restarts) {
    const model::ServiceInstance* instance =
        state.catalog().instance(member.node_id.text(), restart.instance);
    if (instance == nullptr || contents.restarts.size() >= kProblemFindingsMax) continue;
    const auto& [name, node] = std::tie(instance->name, member.name);
    const std::string summary = fmt::format("Instance {} of {} on {} restarted.", instance->id, name, node);
    const WallTime time = host->received - restart.age;
    contents.restarts.push_back(
        {time, "restart", node + "/" + instance->id, "restarted", {name}, node, summary});
    contents.restarts.back().instance = instance->id;
  }
}

bool HostReportTable::covers_step(const State& state, WallTime start) const {
  bool covered = true;
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    if (member.revoked_at) return true;
    const Host* host = hosts_.find(id);
    const bool reported = host != nullptr && host->first_received <= start + model::kTrafficStep &&
                          !(host->restarted && host->started > start);
    covered = reported || member.joined_at > start || is_down(state, member.node_id) ||
              predates_traffic_reports(known_agent_level(state, member));
    return covered;
  });
  return covered;
}

}  // namespace mesh::server
