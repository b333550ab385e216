#include "cli/drain/drain_report.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <set>

#include "base/text/time_text.h"
#include "cli/output.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kDrainNamesShownMax = 8;

using DrainCallers = std::vector<model::DrainCaller>;

DrainCallers select_drain_callers(const model::DrainStatus& status,
                                  const std::function<bool(const model::DrainCaller&)>& wanted) {
  DrainCallers callers;
  if (status.evidence) std::ranges::copy_if(status.evidence->callers, std::back_inserter(callers), wanted);
  return callers;
}

std::string join_drain_names(std::vector<std::string> names) {
  if (names.size() > kDrainNamesShownMax) {
    names.resize(kDrainNamesShownMax);
    names.emplace_back("and others");
  }
  return printable(fmt::format("{}", fmt::join(names, ", ")));
}

// For example "web on host-a (2 open), 10.0.0.7 (1.2s ago)".
std::string drain_callers_text(const model::DrainStatus& status, const DrainCallers& callers) {
  std::vector<std::string> names;
  for (const model::DrainCaller& caller : callers) {
    std::string& name = names.emplace_back(caller.name);
    if (!caller.node.empty() && caller.name != "node/" + caller.node) name += " on " + caller.node;
    if (status.instances.size() != 1) name += " to " + caller.instance;
    const std::uint64_t open = caller.requests + caller.connections;
    name += open != 0 ? fmt::format(" ({} open)", open)
                      : fmt::format(" ({:.1f}s ago)", std::chrono::duration<double>(caller.idle).count());
  }
  return join_drain_names(std::move(names));
}

std::string open_calls_text(const model::DrainStatus& status) {
  return fmt::format("calls are still open (requests: {}, connections: {})", status.requests,
                     status.connections);
}

std::string replaced_process_hint(const model::DrainStatus& status) {
  return fmt::format("a replaced agent process may carry them, see 'meshctl restart --status' on {}",
                     printable(status.node));
}

std::string connections_hint(const model::DrainStatus& status) {
  return fmt::format("with agent:read, 'meshctl connections --node {}' lists the connections",
                     printable(status.node));
}

std::optional<DrainObstacle> sampled_calls_obstacle(const model::DrainStatus& status) {
  if (status.requests + status.connections == 0) return std::nullopt;
  const auto busy = std::ranges::find_if(
      status.instances, [](const model::DrainInstance& row) { return row.requests + row.connections != 0; });
  if (busy == status.instances.end())
    return DrainObstacle{open_calls_text(status) + "; " + replaced_process_hint(status)};
  return DrainObstacle{fmt::format("{}; 'meshctl traffic {}' lists the callers, and {}",
                                   open_calls_text(status), printable(busy->service),
                                   connections_hint(status))};
}

std::string staying_caller_hint(const model::DrainStatus& status, const model::DrainCaller& caller) {
  if (caller.name == model::kOutsideCallers)
    return "remove the host from the load balancer or DNS name that they use";
  const auto row = std::ranges::find(status.instances, caller.instance, &model::DrainInstance::id);
  if (row != status.instances.end() && row->dialed_directly)
    return fmt::format(
        "{} has dialed_directly, so captured callers stay with it; remove it from their configuration, or "
        "remove "
        "dialed_directly if the instances are interchangeable",
        printable(row->id));
  if (caller.requests + caller.connections != 0) return connections_hint(status);
  return "a caller stays if it uses the name of one instance, or if its agent has lost the servers";
}

std::optional<DrainObstacle> mesh_calls_obstacle(const model::DrainStatus& status) {
  const model::DrainEvidence& evidence = *status.evidence;
  if (evidence.finished) return std::nullopt;
  const DrainCallers callers = select_drain_callers(status, [](const model::DrainCaller& caller) {
    return caller.active && !caller.direct && !caller.member;
  });
  std::string text;
  if (!callers.empty())
    text = fmt::format(
        "{} from {}; {}",
        status.requests + status.connections != 0 ? open_calls_text(status) : "calls still arrive",
        drain_callers_text(status, callers), staying_caller_hint(status, callers.front()));
  else if (evidence.unattributed != 0)
    text = open_calls_text(status) + "; " + replaced_process_hint(status);
  else
    text = fmt::format("its agent has not yet observed {} without a call",
                       format_duration(evidence.quiet_period));
  return DrainObstacle{std::move(text), evidence.quiet_for};
}

std::optional<DrainObstacle> direct_calls_obstacle(const model::DrainStatus& status) {
  if (const auto spots = drain_blind_spots(status); !spots.empty()) return DrainObstacle{spots.front()};
  const DrainCallers callers = select_drain_callers(status, [](const model::DrainCaller& caller) {
    return caller.active && caller.direct && !caller.member;
  });
  if (callers.empty()) return std::nullopt;
  return DrainObstacle{fmt::format("connections still bypass the mesh from {}; capture these clients, or "
                                   "remove the instance from their configuration",
                                   drain_callers_text(status, callers)),
                       callers.front().idle};
}

}  // namespace

std::optional<DrainObstacle> drain_obstacle(const model::DrainStatus& status, bool strict) {
  auto mesh = status.evidence ? mesh_calls_obstacle(status) : sampled_calls_obstacle(status);
  auto direct = strict ? direct_calls_obstacle(status) : std::nullopt;
  if (direct && (!mesh || direct->ago < mesh->ago)) return direct;
  return mesh;
}

// Instances that are drained separately stay so.
std::optional<DrainObstacle> undrain_obstacle(const model::DrainStatus& status) {
  std::vector<std::string> ids;
  for (const model::DrainInstance& row : status.instances)
    if (!row.drained && row.status == model::CheckStatus::Critical) ids.push_back(printable(row.id));
  if (ids.empty()) return std::nullopt;
  return DrainObstacle{fmt::format("the checks of {} still fail; see 'meshctl health --state critical'",
                                   fmt::join(ids, ", "))};
}

std::string drain_effect_text(const model::DrainStatus& status) {
  Table table({"INSTANCE", "SERVICE", "HEALTHY ELSEWHERE", "REQUESTS", "CONNECTIONS"});
  std::vector<std::string> pinned;
  for (const model::DrainInstance& row : status.instances) {
    table.add({row.id, row.service, std::to_string(row.healthy_elsewhere), std::to_string(row.requests),
               std::to_string(row.connections)});
    if (row.dialed_directly) pinned.push_back(row.id);
  }
  std::string text = status.instances.empty() ? "" : table.text();
  if (!pinned.empty())
    text += fmt::format("Because of dialed_directly, captured callers will not leave {}.\n",
                        join_drain_names(pinned));
  if (!status.last_of.empty())
    text +=
        printable(fmt::format("No healthy instance would remain for {}.", fmt::join(status.last_of, ", "))) +
        " Calls will fail unless a failover takes them.\n";
  return text;
}

std::vector<std::string> drain_blind_spots(const model::DrainStatus& status) {
  if (!status.evidence)
    return {fmt::format(
        "{} runs an older release, which sees neither short calls nor connections that bypass the mesh",
        printable(status.node))};
  std::map<std::string, std::vector<std::string>> by_reason;
  for (const model::DrainBlindSpot& spot : status.evidence->unchecked)
    by_reason[spot.reason].push_back(spot.instance);
  std::vector<std::string> texts;
  texts.reserve(by_reason.size());
  for (const auto& [reason, ids] : by_reason)
    texts.push_back(fmt::format("clients that bypass the mesh could not be checked for {}: {}",
                                join_drain_names(ids), printable(reason)));
  return texts;
}

std::vector<std::string> drain_warnings(const model::DrainStatus& status) {
  std::vector<std::string> warnings;
  const auto warn = [&](std::string_view text, const auto& wanted) {
    if (const DrainCallers callers = select_drain_callers(status, wanted); !callers.empty())
      warnings.push_back(fmt::format("{}: {}", text, drain_callers_text(status, callers)));
  };
  warn("a drain does not stop these clients, which bypass the mesh",
       [](const model::DrainCaller& caller) { return caller.direct && !caller.member && caller.active; });
  warn("these clients bypassed the mesh earlier, and a drain does not stop them if they still do",
       [](const model::DrainCaller& caller) { return caller.direct && !caller.member && !caller.active; });
  warn(
      "these hosts have bypassed the mesh, but are not awaited, because they run the same "
      "service and its members cannot be distinguished from other clients there",
      [](const model::DrainCaller& caller) { return caller.direct && caller.member; });
  std::ranges::move(drain_blind_spots(status), std::back_inserter(warnings));
  return warnings;
}

std::string drain_members_text(const model::DrainStatus& status) {
  const DrainCallers members = select_drain_callers(status, [](const model::DrainCaller& caller) {
    return caller.member && caller.active && !caller.direct;
  });
  if (members.empty()) return {};
  return fmt::format("note: connections from the service's own members are not awaited: {}\n",
                     drain_callers_text(status, members));
}

std::vector<std::string> recorded_direct_warnings(const model::DrainStatus& status,
                                                  const std::vector<model::DirectFlow>& recent) {
  std::set<std::string> names;
  for (const model::DirectFlow& flow : recent) {
    const auto is_called = [&flow](const model::DrainInstance& row) {
      return model::same_name(row.service, flow.destination);
    };
    const bool is_over = flow.open == 0 && (flow.captured || flow.refused == flow.count);
    if (is_over || model::same_name(flow.source, flow.destination) ||
        std::ranges::none_of(status.instances, is_called))
      continue;
    std::string name = flow.source.empty()
                           ? flow.address
                           : fmt::format("{} on {}", flow.unit.empty() ? flow.source : flow.unit, flow.node);
    if (status.instances.size() != 1) name += " to " + flow.destination;
    names.insert(std::move(name));
  }
  if (names.empty()) return {};
  return {
      "according to the record of callers, these clients recently dialed this or another instance "
      "directly: " +
      join_drain_names({names.begin(), names.end()})};
}

std::vector<std::string> stopped_agent_warnings(const std::vector<std::string>& nodes) {
  if (nodes.empty()) return {};
  return {fmt::format("the agent on {} is not running, so callers there may be missing from this preview",
                      join_drain_names(nodes))};
}

}  // namespace mesh::cli
