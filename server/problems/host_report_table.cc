#include "server/problems/host_report_table.h"

#include <algorithm>

#include "server/problems/problem_events.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {
namespace {

constexpr Duration kHostReportKept = 2 * model::kHostReportRefresh + minutes(1);
constexpr Duration kFirstStartWithin = seconds(30);  // of joining
constexpr Duration kStartTimeError = seconds(5);     // the time that a report may spend in transit

model::ProblemEvent agent_restart_event(const model::Catalog& catalog, const model::Member& member,
                                        WallTime time) {
  model::ProblemEvent event{.time = time,
                            .kind = "restart",
                            .name = member.name,
                            .action = "restarted",
                            .node = member.name,
                            .summary = fmt::format("The agent on {} restarted.", member.name)};
  for (const model::ServiceInstance* instance : catalog.instances_on(member.node_id.text()))
    event.services.push_back(instance->name);
  std::ranges::sort(event.services);
  event.services.erase(std::unique(event.services.begin(), event.services.end()), event.services.end());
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
  host.enabled = report.enabled;
  host.received = now;
  host.findings.clear();
  for (model::ReportedFinding& reported : report.findings)
    host.findings.push_back({member.name, std::move(reported.finding), now - reported.age});
}

HostReportTable::Contents HostReportTable::read(const State& state, WallTime now) {
  std::erase_if(hosts_, [now](const auto& host) { return now - host.second.received > kHostReportKept; });
  const bool knows_levels = level_in_force(state) >= kAgentLevelsSince;
  Contents contents;
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    if (member.revoked_at || is_down(state, member.node_id)) return;
    const auto found = hosts_.find(id);
    const bool unreported = found == hosts_.end()
                                ? knows_levels && agent_level(state, member) <= kUnreportedAgentLevel
                                : !found->second.enabled;
    if (unreported) contents.unreported_nodes.push_back(member.name);
    if (unreported || found == hosts_.end()) return;
    const Host& host = found->second;
    if (contents.findings.size() + host.findings.size() <= kProblemFindingsMax)
      contents.findings.insert(contents.findings.end(), host.findings.begin(), host.findings.end());
    if (host.restarted && now - host.started < kProblemEventPeriod &&
        contents.restarts.size() < kProblemEventsMax)
      contents.restarts.push_back(agent_restart_event(state.catalog(), member, host.started));
  });
  std::ranges::sort(contents.unreported_nodes);
  return contents;
}

}  // namespace mesh::server
