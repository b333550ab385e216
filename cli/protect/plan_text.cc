#include "cli/protect/plan_text.h"

#include <algorithm>
#include <chrono>

#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/output.h"
#include "net/ip_network.h"

namespace mesh::cli {
namespace {

using model::CallerNeed;
using model::ProtectionStage;

std::string rough_duration(Duration duration) {
  const auto whole = std::chrono::floor<seconds>(std::max(duration, Duration())).count();
  if (duration < minutes(2)) return fmt::format("{} s", whole);
  if (duration < hours(2)) return fmt::format("{} min", whole / 60);
  return duration < hours(48) ? fmt::format("{} hours", whole / 3600) : fmt::format("{} days", whole / 86400);
}

std::string protected_line(const model::ServicePlan& plan) {
  if (!plan.pending.empty()) return plan.service + " is protected, but not yet on every host";
  return plan.service +
         (has_open_ports(plan) ? " is protected only against calls through the mesh" : " is protected");
}

std::string stage_line(const model::ServicePlan& plan) {
  const std::string since = format_time(std::chrono::floor<seconds>(plan.since));
  if (plan.stage == ProtectionStage::Open) return plan.service + " is not being observed";
  if (plan.stage == ProtectionStage::Protected) return protected_line(plan);
  if (!plan.pending.empty()) return plan.service + " is being observed, but not yet completely";
  return fmt::format("{} has been observed for {}, since {}", plan.service, rough_duration(plan.observed),
                     since);
}

std::string callers_text(const model::ServicePlan& plan) {
  if (plan.callers.empty())
    return plan.stage == ProtectionStage::Open ? "" : "No caller has been recorded.\n";
  Table table({"CALLER", "PATH", "LAST SEEN", "NEEDS"});
  std::string advice;
  for (const model::PlannedCaller& caller : plan.callers) {
    const bool is_task = caller.need != CallerNeed::Nothing && caller.need != CallerNeed::Rule;
    std::string needs(enum_text(caller.need));
    if (!is_task && !caller.advice.empty()) needs += fmt::format(" ({})", caller.advice);
    if (is_task) advice += printable(fmt::format("  {}: {}", caller.name, caller.advice)) + "\n";
    table.add({caller.name, caller.direct ? "direct" : "mesh",
               caller.open != 0 ? fmt::format("{} open", caller.open)
                                : rough_duration(wall_now() - caller.last_seen) + " ago",
               std::move(needs)});
  }
  return table.text() + (advice.empty() ? "" : "To do:\n" + advice);
}

std::string titled_lines(std::string_view title, const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) text += fmt::format("  {}\n", printable(line));
  return text.empty() ? text : fmt::format("{}:\n{}", title, text);
}

// `network` is empty for --public, which only the callers without an identity need.
bool has_direct_caller_in(const model::ServicePlan& plan, const std::string& network) {
  const auto parsed = net::IpNetwork::parse(network);
  return std::ranges::any_of(plan.callers, [&](const model::PlannedCaller& caller) {
    if (!caller.direct) return false;
    if (network.empty()) return caller.source.empty();
    const auto ip = net::IpAddress::parse(caller.address);
    return parsed.ok() && ip.ok() && parsed->holds(*ip);
  });
}

}  // namespace

bool has_open_ports(const model::ServicePlan& plan) {
  return std::ranges::any_of(plan.hosts, [](const model::HostPorts& host) {
    return host.exposure != model::Exposure::Mesh && !host.all_local;
  });
}

std::vector<std::string> needless_opening_warnings(const std::vector<model::ServicePlan>& plans,
                                                   const std::vector<std::string>& except, bool is_public) {
  std::vector<std::string> warnings;
  for (const std::string& network : is_public ? std::vector<std::string>(1) : except) {
    const auto needs_it = [&network](const model::ServicePlan& plan) {
      return has_direct_caller_in(plan, network);
    };
    const auto called = std::ranges::find_if(plans, needs_it);
    if (called == plans.end()) continue;
    const std::string flag = is_public ? "--public" : "--except " + network;
    for (const model::ServicePlan& plan : plans) {
      if (needs_it(plan) || (plan.changes.empty() && plan.blockers.empty())) continue;
      warnings.push_back(
          fmt::format("{0} also opens {1}, although {2} was seen to call {3} and not {1}; protect {1} in a "
                      "separate command, without that flag",
                      flag, plan.service, is_public ? "an outside client" : network, called->service));
    }
  }
  return warnings;
}

std::string protect_plan_text(const model::ServicePlan& plan) {
  std::vector<std::string> changes;
  for (const model::PlannedChange& change : plan.changes) changes.push_back(change.summary);
  std::vector<std::string> notes = plan.notes;
  if (plan.stage == ProtectionStage::Observed && plan.next == ProtectionStage::Protected)
    notes.emplace_back("any caller that has not called during the observation will be denied");
  return printable(stage_line(plan)) + "\n" + callers_text(plan) + titled_lines("Not known", plan.gaps) +
         titled_lines("Waiting", plan.pending) + titled_lines("Notes", notes) +
         titled_lines("Plan", changes) + titled_lines("Blocked", plan.blockers);
}

std::string port_probes_text(const std::vector<model::PortProbe>& probes) {
  std::string text;
  for (const model::PortProbe& probe : probes) {
    const std::string result =
        probe.result == model::ProbeResult::Unknown
            ? "not verified: " + probe.why
            : fmt::format("{} a direct connection from {}", enum_text(probe.result), probe.from);
    text += printable(fmt::format("  {} ({}) {}", probe.node, probe.address, result)) + "\n";
  }
  return text;
}

}  // namespace mesh::cli
