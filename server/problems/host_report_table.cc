#include "server/problems/host_report_table.h"

#include "model/releases.h"
#include "server/problems/problem_events.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {
namespace {

constexpr Duration kHostReportKept = 2 * model::kDisabledHostReportRefresh + minutes(1);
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

void HostReportTable::add(const model::Member& member, model::HostReport report, WallTime now) {
  model::sanitize(report);
  const auto [position, is_first] = hosts_.try_emplace(member.node_id.text());
  Host& host = position->second;
  const WallTime started = now - report.uptime;
  if (is_first || started > host.started + kStartTimeError) {
    host.restarted = !is_first || started > member.joined_at + kFirstStartWithin;
    host.started = started;
  }
  if (is_first) host.first_received = now;
  host.enabled = report.enabled;
  host.received = now;
  host.restarts = std::move(report.restarts);
  host.findings.clear();
  for (model::ReportedFinding& reported : report.findings)
    host.findings.push_back({member.name, std::move(reported.finding), now - reported.age});
}

void HostReportTable::forget_stale(WallTime now) {
  std::erase_if(hosts_, [now](const auto& host) { return now - host.second.received > kHostReportKept; });
}

HostReportTable::Contents HostReportTable::read(const State& state, WallTime now) {
  forget_stale(now);
  Contents contents;
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    if (member.revoked_at || is_down(state, member.node_id)) return;
    const auto found = hosts_.find(id);
    const std::uint32_t level = known_agent_level(state, member);
    // A report from a host with an older level was sent before a downgrade.
    if (found == hosts_.end() || (level != 0 && level < model::kHostReportsLevel)) {
      if (predates_traffic_reports(level) || level >= model::kHostReportsLevel)
        contents.unreported_nodes.push_back(member.name);
      return;
    }
    const Host& host = found->second;
    if (!host.enabled || std::chrono::abs(now - host.received) > kHostSilenceMax)
      contents.unreported_nodes.push_back(member.name);
    if (!host.enabled) return;
    if (contents.findings.size() + host.findings.size() <= kProblemFindingsMax)
      contents.findings.insert(contents.findings.end(), host.findings.begin(), host.findings.end());
    else
      contents.truncated = true;
    if (host.restarted && now - host.started < kProblemEventPeriod &&
        contents.restarts.size() < kProblemEventsMax)
      contents.restarts.push_back(agent_restart_event(state.catalog(), member, host.started));
    for (const model::InstanceRestart& restart : host.restarts) {
      const model::ServiceInstance* instance =
          state.catalog().instance(member.node_id.text(), restart.instance);
      if (instance == nullptr || contents.restarts.size() >= kProblemFindingsMax) continue;
      const auto& [name, node] = std::tie(instance->name, member.name);
      const std::string summary = fmt::format("Instance {} of {} on {} restarted.", instance->id, name, node);
      const WallTime time = host.received - restart.age;
      contents.restarts.push_back(
          {time, "restart", node + "/" + instance->id, "restarted", {name}, node, summary});
    }
  });
  std::ranges::sort(contents.unreported_nodes);
  return contents;
}

bool HostReportTable::covers_step(const State& state, WallTime start) const {
  bool covered = true;
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    const auto found = hosts_.find(id);
    const bool reported = found != hosts_.end() &&
                          found->second.first_received <= start + model::kTrafficStep &&
                          !(found->second.restarted && found->second.started > start);
    covered = reported || member.revoked_at || member.joined_at > start || is_down(state, member.node_id) ||
              predates_traffic_reports(known_agent_level(state, member));
    return covered;
  });
  return covered;
}

}  // namespace mesh::server
