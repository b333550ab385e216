#include "model/plan/effects.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "model/names.h"
#include "model/peering/exports.h"
#include "model/plan/intention_file.h"
#include "model/plan/record_notes.h"
#include "model/routing/route_chain.h"

namespace mesh::model {
namespace {

IntentionRules compile_intentions(const std::vector<Intention>& all, IntentionAction default_action,
                                  const Catalog& sites) {
  std::vector<const Intention*> rules;
  for (const Intention& one : all) rules.push_back(&one);
  return {rules, default_action, {}, &sites};
}

std::vector<RouteTarget> distinct_targets(const RouteChain& chain) {
  std::vector<RouteTarget> targets;
  for (const RouteChain::Rule& rule : chain.rules())
    for (const RouteChain::Share& share : rule.shares)
      for (const RouteTarget& target : share.way->targets)
        if (std::find(targets.begin(), targets.end(), target) == targets.end()) targets.push_back(target);
  return targets;
}

Result<std::vector<std::string>> proxy_defaults_effects(const Catalog& catalog, const ServiceLookup& lookup) {
  MESH_TRY(names, lookup.services());
  std::erase_if(names, [&catalog](const std::string& name) {
    const ConfigEntry* own = catalog.config_entry(ConfigKind::ServiceDefaults, name);
    return own != nullptr && own->protocol;
  });
  if (names.empty()) return names;
  return std::vector{fmt::format("applies to {}, unless their definitions specify http, http2 or grpc",
                                 fmt::join(names, ", "))};
}

Result<std::vector<std::string>> export_effects(const ConfigEntry& entry, const ServiceLookup& lookup) {
  MESH_TRY(names, lookup.services());
  const std::set<std::string, NameLess> registered(names.begin(), names.end());
  std::vector<std::string> lines;
  for (const GatewayBackend& service : entry.services)
    if (service.name != kAnyService && !registered.contains(service.name))
      lines.push_back(
          fmt::format("warning: exports {}, which is not registered (or ACLs hide it)", service.name));
  return lines;
}

std::string peer_target_effect(const RouteTarget& target, const Result<std::vector<Peering>>& peerings,
                               const ServiceLookup& lookup) {
  const std::string unknown = fmt::format("routes to {}, if that peer exports it", target.text());
  if (!peerings.ok()) return unknown;
  const ServiceKey key = target.key();
  const auto peering = std::ranges::find(*peerings, key.peer, &Peering::name);
  if (peering == peerings->end() || !peering->is_trusted())
    return fmt::format("warning: routes to {}, but {} is not an established peer", target.text(), key.peer);
  const Result<bool> imported = lookup.is_imported(key);
  if (!imported.ok()) return unknown;
  if (*imported) return fmt::format("routes to {}, which that peer exports", target.text());
  return fmt::format("warning: routes to {}, but {} does not export {} or has no instance of it",
                     target.text(), key.peer, key.name);
}

// Peers apply only the subsets of a resolver. Empty if the service is exported to no peer.
std::string effect_on_peers(const ConfigEntry& entry, const Catalog& after,
                            const std::vector<Peering>& peerings) {
  std::vector<std::string_view> peers;
  for (const Peering& peering : peerings)
    if (ExportPolicy::of(after, peering).exports(entry.name)) peers.push_back(peering.name);
  if (peers.empty() || entry.kind == ConfigKind::ServiceDefaults) return {};
  const std::string callers =
      fmt::format("{} {}", peers.size() == 1 ? "peer" : "peers", fmt::join(peers, ", "));
  std::string destination = "all instances";
  const ConfigEntry* resolver = after.config_entry(ConfigKind::ServiceResolver, entry.name);
  if (resolver != nullptr && resolver->subsets.contains(resolver->default_subset)) {
    const std::string& subset = resolver->default_subset;
    if (!is_exportable_filter(resolver->subsets.at(subset).filter))
      return fmt::format(
          "warning: calls from {} go to all instances, because the filter of the default subset {} is too "
          "complex to export; use at most {} bytes and no counted repetition",
          callers, subset, kExportedFilterBytesMax);
    destination = "the default subset " + subset;
  }
  if (entry.kind == ConfigKind::ServiceResolver)
    return fmt::format("calls from {} go to {}", callers, destination);
  return fmt::format("does not affect {}, whose calls go to {}", callers, destination);
}

}  // namespace

std::vector<ChangedFlow> changed_flows(std::vector<Intention> all, IntentionAction default_action,
                                       const std::vector<Flow>& flows, const Catalog& sites) {
  const IntentionRules rules = compile_intentions(all, default_action, sites);
  std::transform(all.begin(), all.end(), all.begin(), without_tokens);
  const IntentionRules with_tokens = compile_intentions(all, default_action, sites);
  std::vector<ChangedFlow> changed;
  for (const Flow& flow : flows)
    if (const FlowFate fate = fate_of(flow, flow.refused != 0 ? rules : with_tokens); fate != FlowFate::Same)
      changed.push_back({flow, fate});
  return changed;
}

std::vector<ChangedFlow> changed_by_default(std::vector<Intention> all, IntentionAction action,
                                            const std::vector<Flow>& flows, const Catalog& sites) {
  std::transform(all.begin(), all.end(), all.begin(), without_tokens);
  const IntentionRules open = compile_intentions(all, IntentionAction::Allow, sites);
  const IntentionRules closed = compile_intentions(all, IntentionAction::Deny, sites);
  std::vector<ChangedFlow> changed;
  for (const Flow& flow : flows) {
    if (closed.decide(flow.source, flow.destination).audited()) continue;  // connects under either default
    const FlowFate if_open = fate_of(flow, open), if_closed = fate_of(flow, closed);
    const FlowFate fate = action == IntentionAction::Allow ? if_open : if_closed;
    if (if_open != if_closed && fate != FlowFate::Same) changed.push_back({flow, fate});
  }
  return changed;
}

std::string_view word_for(FlowFate fate) {
  return fate == FlowFate::Denied       ? "denied"
         : fate == FlowFate::PartDenied ? "partly denied"
                                        : "newly allowed";
}

std::vector<std::string> describe_flows(const std::vector<ChangedFlow>& changed) {
  std::map<std::string, std::uint64_t> counts;
  for (const auto& [flow, fate] : changed)
    counts[fmt::format("{}: {} -> {}", word_for(fate), flow.source, flow.destination)] += flow.count;
  std::vector<std::string> lines;
  lines.reserve(counts.size());
  for (const auto& [what, count] : counts)
    lines.push_back(fmt::format("{}, {} of the recorded calls", what, count));
  return lines;
}

bool is_testable(const DirectFlow& flow) {
  if (flow.same_host && !flow.captured) return false;
  return !flow.source.empty() && (flow.open != 0 || flow.refused == 0 || flow.count > flow.refused);
}

std::vector<DeniedCaller> denied_callers(const std::vector<Intention>& all, IntentionAction default_action,
                                         const std::vector<DirectFlow>& direct, const Catalog& sites) {
  if (direct.empty()) return {};
  const IntentionRules rules = compile_intentions(all, default_action, sites);
  std::vector<DeniedCaller> denied;
  for (const DirectFlow& flow : direct) {
    if (!is_testable(flow)) continue;
    const Decision decision = rules.decide(flow.source, flow.destination);
    if (!decision.allowed || decision.audited()) denied.push_back({flow, decision.by_request});
  }
  return denied;
}

std::vector<DeniedCaller> denied_by_default(const std::vector<Intention>& all,
                                            const std::vector<DirectFlow>& direct, const Catalog& sites) {
  const IntentionRules open = compile_intentions(all, IntentionAction::Allow, sites);
  const IntentionRules closed = compile_intentions(all, IntentionAction::Deny, sites);
  std::vector<DeniedCaller> denied;
  for (const DirectFlow& flow : direct) {
    if (!is_testable(flow)) continue;
    const Decision decision = closed.decide(flow.source, flow.destination);
    // The default also decides the requests that no permission matches.
    if (!decision.allowed && (decision.by_request || open.decide(flow.source, flow.destination).allowed))
      denied.push_back({flow, decision.by_request});
  }
  return denied;
}

static bool uses_mesh_now(const DirectFlow& flow) { return flow.captured && flow.open == 0; }

std::string_view word_for(const DeniedCaller& caller) {
  if (uses_mesh_now(caller.flow)) return caller.by_request ? "may be denied" : "would be denied";
  return caller.by_request ? "may be denied once it connects through the mesh"
                           : "would be denied once it connects through the mesh";
}

std::vector<std::string> describe_callers(const std::vector<DeniedCaller>& denied) {
  std::vector<std::string> lines;
  lines.reserve(denied.size());
  for (const DeniedCaller& caller : denied)
    lines.push_back(fmt::format("{} -> {} {}; {} {}", caller.flow.source, caller.flow.destination,
                                word_for(caller), origin_of(caller.flow),
                                uses_mesh_now(caller.flow) ? "now uses the mesh" : "connects directly"));
  return lines;
}

std::vector<std::string> tokens_gone(const std::vector<Intention>& present,
                                     const std::vector<Intention>& file) {
  std::vector<std::string> out;
  for (const Intention& one : file) {
    const Intention* const before = rule_for(present, one.source, one.destination);
    if (before != nullptr && asks_for_tokens(*before) && !asks_for_tokens(one) && !denies_everything(one))
      out.push_back(fmt::format("{} -> {}", one.source, one.destination));
  }
  return out;
}

Result<std::vector<std::string>> entry_effects(const ConfigEntry& entry, const Catalog& after,
                                               const std::vector<Flow>& flows, const ServiceLookup& lookup) {
  if (entry.kind == ConfigKind::ProxyDefaults) return proxy_defaults_effects(after, lookup);
  if (entry.kind == ConfigKind::ExportedServices) return export_effects(entry, lookup);
  std::vector<std::string> lines;
  if (!has_trait(entry.kind, kPerService)) return lines;
  MESH_TRY(chain, RouteChain::of(after, fold_name(entry.name)));
  const auto peerings = lookup.peerings();  // a reader without peering:read still gets the other lines
  for (const RouteTarget& target : distinct_targets(*chain)) {
    if (!target.datacenter.empty()) {
      lines.push_back(peer_target_effect(target, peerings, lookup));
      continue;
    }
    const ConfigEntry* resolver = after.config_entry(ConfigKind::ServiceResolver, target.service);
    const bool has_subset = resolver != nullptr && resolver->subsets.contains(target.subset);
    MESH_TRY(health, lookup.health(target.service,
                                   has_subset ? resolver->subsets.at(target.subset) : ServiceSubset()));
    lines.push_back(fmt::format("routes to {}: {} of {} instances are healthy{}", target.text(),
                                health.healthy, health.total, health.healthy == 0 ? " (NONE)" : ""));
  }
  std::set<std::string> callers;
  for (const Flow& flow : flows)
    if (same_name(flow.destination, entry.name) && flow.refused == 0) callers.insert(flow.source);
  if (!callers.empty()) lines.push_back(fmt::format("called by {}", fmt::join(callers, ", ")));
  if (peerings.ok())
    if (std::string line = effect_on_peers(entry, after, *peerings); !line.empty())
      lines.push_back(std::move(line));
  return lines;
}

}  // namespace mesh::model
