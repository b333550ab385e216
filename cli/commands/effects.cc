#include "cli/commands/effects.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/policy/intention_file.h"
#include "model/routing/route_chain.h"

namespace mesh::cli {
namespace {

model::IntentionRules rules_of(const std::vector<model::Intention>& all, model::IntentionAction default_action) {
  std::vector<const model::Intention*> rules;
  for (const model::Intention& one : all) rules.push_back(&one);
  return {rules, default_action};
}

bool takes_calls(const JsonValue& instance, const model::ServiceSubset& subset) {
  const JsonValue* checks = instance.find("Checks");
  const auto bars = [&subset](const JsonValue& check) { return subset.only_passing ? cell(check, "Status") != "passing" : cell(check, "Status") == "critical"; };
  return checks == nullptr || std::none_of(checks->items().begin(), checks->items().end(), bars);
}

Result<std::string> instances_line(Client& client, const model::Catalog& catalog, const model::RouteTarget& target) {
  const model::ConfigEntry* resolver = catalog.config_entry(model::ConfigKind::ServiceResolver, target.service);
  const model::ServiceSubset subset = resolver != nullptr && resolver->subsets.contains(target.subset) ? resolver->subsets.at(target.subset) : model::ServiceSubset();
  MESH_TRY(all, client.get_json(fmt::format("/v1/health/service/{}?filter={}", url_escape(target.service), url_escape(subset.filter))));
  const auto healthy = std::count_if(all.items().begin(), all.items().end(), [&subset](const JsonValue& one) { return takes_calls(one, subset); });
  return fmt::format("routes to {}: {} of {} instances are healthy{}", target.text(), healthy, all.items().size(), healthy == 0 ? " (NONE)" : "");
}

Result<std::vector<std::string>> without_own_protocol(Client& client, const model::Catalog& catalog) {
  MESH_TRY(services, client.get_json("/v1/catalog/services"));
  std::vector<std::string_view> names;
  for (const auto& [name, tags] : services.members())
    if (const auto* own = catalog.config_entry(model::ConfigKind::ServiceDefaults, name); own == nullptr || !own->protocol) names.push_back(name);
  if (names.empty()) return std::vector<std::string>();
  return std::vector{fmt::format("applies to {}, unless their definitions specify http, http2 or grpc", fmt::join(names, ", "))};
}

// In the order of the routes, each once.
std::vector<model::RouteTarget> targets_of(const model::RouteChain& chain) {
  std::vector<model::RouteTarget> targets;
  for (const model::RouteChain::Rule& rule : chain.rules())
    for (const model::RouteChain::Share& share : rule.shares)
      for (const model::RouteTarget& target : share.way->targets)
        if (std::find(targets.begin(), targets.end(), target) == targets.end()) targets.push_back(target);
  return targets;
}

}  // namespace

Result<std::vector<ChangedFlow>> changed_by(Client& client, std::vector<model::Intention> all, const std::vector<model::Flow>& flows) {
  MESH_TRY(cluster, client.get_json("/v1/mesh/cluster"));
  const auto default_action = enum_from_text<model::IntentionAction>(cell(cluster, "DefaultAction")).value_or(model::IntentionAction::Deny);
  const model::IntentionRules rules = rules_of(all, default_action);
  std::transform(all.begin(), all.end(), all.begin(), without_tokens);
  const model::IntentionRules with_tokens = rules_of(all, default_action);
  std::vector<ChangedFlow> changed;
  for (const model::Flow& flow : flows)
    if (const model::FlowFate fate = fate_of(flow, flow.refused != 0 ? rules : with_tokens); fate != model::FlowFate::Same) changed.push_back({flow, fate});
  return changed;
}

std::vector<ChangedFlow> changed_by_default(std::vector<model::Intention> all, model::IntentionAction action,
                                            const std::vector<model::Flow>& flows) {
  std::transform(all.begin(), all.end(), all.begin(), without_tokens);
  const model::IntentionRules open = rules_of(all, model::IntentionAction::Allow);
  const model::IntentionRules closed = rules_of(all, model::IntentionAction::Deny);
  std::vector<ChangedFlow> changed;
  for (const model::Flow& flow : flows) {
    if (closed.decide(flow.source, flow.destination).audited()) continue;  // connects under either default
    const model::FlowFate if_open = fate_of(flow, open), if_closed = fate_of(flow, closed);
    const model::FlowFate fate = action == model::IntentionAction::Allow ? if_open : if_closed;
    if (if_open != if_closed && fate != model::FlowFate::Same) changed.push_back({flow, fate});
  }
  return changed;
}

std::string_view word_for(model::FlowFate fate) {
  return fate == model::FlowFate::Denied ? "denied" : fate == model::FlowFate::PartDenied ? "partly denied" : "newly allowed";
}

Result<std::vector<std::string>> effects_of(Client& client, const model::Intention& one, const std::vector<model::Intention>& all, const std::vector<model::Flow>& flows) {
  std::vector<model::Flow> own = flows;
  if (is_inactive(one)) return std::vector<std::string>();
  const model::Intention* const rule = model::rule_for(all, one.source, one.destination);
  std::erase_if(own, [&](const model::Flow& flow) { return model::rule_for(all, flow.source, flow.destination) != rule; });
  if (own.empty()) return std::vector<std::string>();
  MESH_TRY(changed, changed_by(client, all, own));
  std::map<std::string, std::uint64_t> counts;
  for (const auto& [flow, fate] : changed) counts[fmt::format("{}: {} -> {}", word_for(fate), flow.source, flow.destination)] += flow.count;
  std::vector<std::string> lines;
  for (const auto& [what, count] : counts) lines.push_back(fmt::format("{}, {} of the recorded calls", what, count));
  return lines;
}

Result<std::vector<std::string>> effects_of(Client& client, const model::ConfigEntry& entry, const model::Catalog& after, const std::vector<model::Flow>& flows) {
  if (entry.kind == model::ConfigKind::ProxyDefaults) return without_own_protocol(client, after);
  std::vector<std::string> lines;
  if (entry.kind > model::ConfigKind::ServiceRouter) return lines;  // of no service
  MESH_TRY(chain, model::RouteChain::of(after, model::fold_name(entry.name)));
  for (const model::RouteTarget& target : targets_of(*chain)) {
    MESH_TRY(line, instances_line(client, after, target));
    lines.push_back(std::move(line));
  }
  std::set<std::string> callers;
  for (const model::Flow& flow : flows)
    if (model::same_name(flow.destination, entry.name) && flow.refused == 0) callers.insert(flow.source);
  if (!callers.empty()) lines.push_back(fmt::format("called by {}", fmt::join(callers, ", ")));
  return lines;
}

}  // namespace mesh::cli
