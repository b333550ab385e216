#include "agent/http_api/protect/callers.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/text/shell.h"
#include "model/policy/rule_source.h"
#include "net/ip_network.h"

namespace mesh::agent {
namespace {

using model::CallerNeed;
using model::PlannedCaller;

bool is_whole_host(std::string_view source) {
  return model::is_node_source(model::RuleSource::parse(source).name);
}

bool is_spared(const model::Protection& protection, const std::string& address) {
  if (protection.is_public) return true;
  const auto ip = net::IpAddress::parse(address);
  return ip.ok() && std::ranges::any_of(net::parse_networks(protection.except),
                                        [&ip](const net::IpNetwork& network) { return network.holds(*ip); });
}

class CallerPlanner {
 public:
  explicit CallerPlanner(const CallerInputs& inputs)
      : in_(inputs), now_(inputs.rules.compiled(inputs.rules.stored())) {
    for (const model::Flow& flow : in_.record.flows) {
      if (!model::same_name(flow.destination, in_.service)) continue;
      MeshCaller& caller = mesh_[flow.source];
      caller.count += flow.count;
      caller.first_seen = std::min(caller.first_seen, flow.first_seen);
      caller.last_seen = std::max(caller.last_seen, flow.last_seen);
      if (verdict_of(flow) == model::Verdict::Allowed)
        caller.last_allowed = std::max(caller.last_allowed, flow.last_seen);
    }
    ports_closed_ = !in_.record.ports.empty() && std::ranges::all_of(in_.record.ports, [](const auto& host) {
      return host.exposure == model::Exposure::Mesh || host.all_local;
    });
  }

  [[nodiscard]] std::vector<PlannedCaller> plan(const model::IntentionRules& enforced) const {
    std::vector<PlannedCaller> callers;
    for (const auto& [source, seen] : mesh_) callers.push_back(mesh_caller(source, seen, enforced));
    for (const model::DirectFlow& flow : in_.record.direct) {
      // A member's refused connections are listed by unit; the others are verifications.
      const bool is_probe =
          flow.source.empty() && !flow.node.empty() && flow.refused == flow.count && flow.open == 0;
      if (model::same_name(flow.destination, in_.service) && !is_probe)
        callers.push_back(direct_caller(flow, enforced));
    }
    return callers;
  }

  [[nodiscard]] std::vector<std::string> denied_by(const model::IntentionRules& after) const {
    std::set<std::string> sources;
    for (const auto& [source, seen] : mesh_)
      if (seen.last_allowed > in_.ignored_before) sources.insert(source);
    for (const model::DirectFlow& flow : in_.record.direct)
      if (flow.captured && model::same_name(flow.destination, in_.service)) sources.insert(flow.source);
    std::erase_if(sources, [&](const std::string& source) {
      return !admits(now_, source, in_.service) || admits(after, source, in_.service);
    });
    return {sources.begin(), sources.end()};
  }

 private:
  struct MeshCaller {
    std::uint64_t count = 0;
    WallTime first_seen = WallTime::max();
    WallTime last_seen{};
    WallTime last_allowed{};  // by intentions, not by a grant
  };

  static PlannedCaller with_need(PlannedCaller caller, CallerNeed need, std::string advice = {}) {
    caller.need = need;
    caller.advice = std::move(advice);
    return caller;
  }

  [[nodiscard]] std::string allow_command(const std::string& source) const {
    return fmt::format("'meshctl intentions allow {} {}'", shell_word(source), shell_word(in_.service));
  }

  [[nodiscard]] PlannedCaller mesh_caller(const std::string& source, const MeshCaller& seen,
                                          const model::IntentionRules& enforced) const {
    const PlannedCaller caller{
        .name = source, .source = source, .last_seen = seen.last_seen, .count = seen.count};
    if (model::is_person_source(source))
      return with_need(caller, CallerNeed::Nothing, "the rules and grants for people stay as they are");
    if (admits(enforced, source, in_.service)) return caller;
    if (!admits(now_, source, in_.service))
      return with_need(caller, CallerNeed::Nothing, "has no access, and gets none");
    if (seen.last_allowed == WallTime())
      return with_need(caller, CallerNeed::Nothing, "all its recorded calls were denied, so it gets no rule");
    if (!is_whole_host(source)) return with_need(caller, CallerNeed::Rule);
    if (seen.last_allowed < in_.ignored_before)
      return with_need(caller, CallerNeed::Nothing, "ignored; will be denied");
    return with_need(
        caller, CallerNeed::Adopt,
        fmt::format("a process that belongs to no service; adopt its unit, or admit every such process "
                    "of that host with {}",
                    allow_command(source)));
  }

  [[nodiscard]] PlannedCaller direct_caller(const model::DirectFlow& flow,
                                            const model::IntentionRules& enforced) const {
    const model::Node* node = in_.catalog.node_by_name(flow.node);
    const PlannedCaller caller{
        .name = direct_caller_name(flow),
        .source = flow.source,
        .node = flow.node,
        .unit = flow.unit,
        .address = flow.address.empty() && node != nullptr ? node->address : flow.address,
        .direct = true,
        .last_seen = flow.last_seen,
        .count = flow.count,
        .open = flow.open};
    const model::Protection stored = in_.rules.protection();
    const bool passes_guard = flow.same_host && !is_loopback_only(flow.node);
    const bool excepted = passes_guard || (stored.stage == model::ProtectionStage::Protected &&
                                           is_spared(stored, caller.address));
    const bool gets_exception = !flow.captured && is_spared(in_.wanted, caller.address);
    if (ports_closed_ && !excepted && !gets_exception && flow.open == 0)
      return with_need(caller, CallerNeed::Nothing,
                       flow.captured
                           ? "now uses the mesh"
                           : "its direct connections are refused; allow and capture it if it needs access");
    const bool spared = flow.same_host || is_spared(in_.wanted, caller.address);
    if (spared && !flow.captured) return with_need(caller, CallerNeed::Nothing, "may still connect directly");
    const bool ignored = flow.open == 0 && flow.last_seen < in_.ignored_before;
    const bool moved = (flow.captured && (flow.open == 0 || spared)) || (flow.open == 0 && has_moved(flow));
    if (!flow.source.empty() && in_.rules.denies_by_name(flow.source)) {
      if (moved || ignored) return with_need(caller, CallerNeed::Nothing, "an intention denies it");
      return with_need(caller, CallerNeed::Exception,
                       "an intention denies it; stop it, change that rule, or run " + except_command(caller));
    }
    const bool allowed = !flow.source.empty() && admits(enforced, flow.source, in_.service);
    const bool is_service = !flow.source.empty() && !is_whole_host(flow.source);
    // Once the service is protected, a missing rule is the operator's decision.
    const bool gets_rule = is_service && !allowed && stored.stage != model::ProtectionStage::Protected;
    const CallerNeed rule = gets_rule ? CallerNeed::Rule : CallerNeed::Nothing;
    if (moved && (is_service || allowed)) return with_need(caller, rule, "now uses the mesh");
    if (ignored) return with_need(caller, rule, "ignored; its direct connections will be refused");
    return flow.source.empty() ? unknown_caller(caller)
                               : unmoved_caller(caller, is_service || allowed, flow.captured);
  }

  [[nodiscard]] bool is_loopback_only(const std::string& node) const {
    return std::ranges::any_of(in_.record.ports, [&node](const model::HostPorts& host) {
      return host.all_local && model::same_name(host.node, node);
    });
  }

  static std::string direct_caller_name(const model::DirectFlow& flow) {
    if (flow.source.empty())
      return flow.node.empty() ? flow.address : fmt::format("{} ({})", flow.node, flow.address);
    const std::string unit = flow.unit.empty() ? "a process" : flow.unit;
    return is_whole_host(flow.source) ? fmt::format("{} on {}", unit, flow.node)
                                      : fmt::format("{} ({} on {})", flow.source, unit, flow.node);
  }

  // Flows are merged across hosts and units. They prove a change to the mesh name only for a service with one
  // instance, and only if they began when the direct connections ended.
  [[nodiscard]] bool has_moved(const model::DirectFlow& flow) const {
    const auto seen = mesh_.find(flow.source);
    return seen != mesh_.end() && seen->second.first_seen + kCallerReportLag >= flow.last_seen &&
           seen->second.last_allowed > flow.last_seen + kCallerReportLag &&
           in_.catalog.instance_count(flow.source) == 1;
  }

  // Names only this service, because --except applies to every service of a command. The flag replaces the
  // list, so the command repeats the exceptions that are stored or that a caller needs.
  [[nodiscard]] std::string except_command(const PlannedCaller& caller) const {
    const model::Protection stored = in_.rules.protection();
    std::string command = "'meshctl protect " + shell_word(in_.service);
    for (const std::string& network : in_.wanted.except) {
      model::Protection only;
      only.except = {network};
      const auto needs_it = [&](const model::DirectFlow& flow) {
        return model::same_name(flow.destination, in_.service) && is_spared(only, flow.address);
      };
      if (std::ranges::count(stored.except, network) != 0 || std::ranges::any_of(in_.record.direct, needs_it))
        command += " --except " + network;
    }
    return fmt::format("{} --except {}'", command, caller.address);
  }

  [[nodiscard]] PlannedCaller unknown_caller(const PlannedCaller& caller) const {
    if (caller.node.empty())
      return with_need(caller, CallerNeed::Exception,
                       fmt::format("it is not a host of the mesh; join it, or run {}, or 'meshctl protect {} "
                                   "--public' to admit every address",
                                   except_command(caller), shell_word(in_.service)));
    return with_need(
        caller, CallerNeed::Identify,
        fmt::format("the process is unknown; it may be in a container, or the agent on {} could not see "
                    "it. Move it to the mesh name, or run {}",
                    caller.node, except_command(caller)));
  }

  [[nodiscard]] PlannedCaller unmoved_caller(const PlannedCaller& caller, bool has_identity,
                                             bool captured) const {
    const bool has_unit = caller.unit.ends_with(".service");
    const std::string unit = shell_word(caller.unit);
    if (!has_identity)
      return with_need(caller, CallerNeed::Adopt,
                       has_unit
                           ? fmt::format("on {}, run 'meshctl adopt {} --capture --apply'", caller.node, unit)
                           : "it belongs to no service; run it in a systemd unit, and adopt that");
    const std::string restart =
        has_unit ? fmt::format("'systemctl restart {}'", unit) : "a restart of the process";
    if (captured)
      return with_need(caller, CallerNeed::Restart,
                       fmt::format("it holds connections from before its capture; on {}, close them with {}",
                                   caller.node, restart));
    std::string advice = fmt::format("on {}, run 'meshctl capture on {}'", caller.node, unit);
    if (!admits(now_, caller.source, in_.service))
      advice = fmt::format("run {}; then {}", allow_command(caller.source), advice);
    if (caller.open != 0) advice += ", followed by " + restart;
    return with_need(caller, CallerNeed::Capture, advice + ", or change it to use the mesh name");
  }

  const CallerInputs& in_;
  model::IntentionRules now_;
  std::map<std::string, MeshCaller, model::NameLess> mesh_;
  bool ports_closed_ = false;
};

}  // namespace

std::vector<PlannedCaller> plan_callers(const CallerInputs& inputs, const model::IntentionRules& enforced) {
  return CallerPlanner(inputs).plan(enforced);
}

std::vector<std::string> mesh_callers_denied_by(const CallerInputs& inputs,
                                                const model::IntentionRules& after) {
  return CallerPlanner(inputs).denied_by(after);
}

}  // namespace mesh::agent
