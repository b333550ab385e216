#include "cli/commands/effects.h"

#include <algorithm>

#include "cli/commands/policy.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/plan/intention_file.h"
#include "model/policy/matching_rules.h"

namespace mesh::cli {
namespace {

bool takes_calls(const JsonValue& instance, const model::ServiceSubset& subset) {
  const auto bars = [&subset](const JsonValue& check) { return subset.only_passing ? cell(check, "Status") != "passing" : cell(check, "Status") == "critical"; };
  return std::ranges::none_of(instance.at("Checks").items(), bars);
}

Result<model::SubsetHealth> subset_health(Client& client, const std::string& service, const model::ServiceSubset& subset) {
  MESH_TRY(all, client.get_json(fmt::format("/v1/health/service/{}?filter={}", url_escape(service), url_escape(subset.filter))));
  const auto healthy = std::count_if(all.items().begin(), all.items().end(), [&subset](const JsonValue& one) { return takes_calls(one, subset); });
  return model::SubsetHealth{static_cast<std::size_t>(healthy), all.items().size()};
}

Result<std::vector<std::string>> service_names(Client& client) {
  MESH_TRY(services, client.get_json("/v1/catalog/services?registered"));
  std::vector<std::string> names;
  for (const auto& [name, tags] : services.members()) names.push_back(name);
  return names;
}

Result<bool> is_imported(Client& client, const model::ServiceKey& key) {
  MESH_TRY(response, client.call(net::HttpMethod::Get, fmt::format("/v1/catalog/service/{}?peer={}", url_escape(key.name), url_escape(key.peer))));
  MESH_TRY(instances, parse_json(response.body));
  if (!instances.items().empty()) return true;
  if (response.headers.get("X-Consul-Results-Filtered-By-ACLs")) return error(Code::Denied, "ACLs hide {}", key.text());
  return false;
}

}  // namespace

Result<std::vector<model::ChangedFlow>> changed_by(Client& client, std::vector<model::Intention> all, const std::vector<model::Flow>& flows) {
  auto settings = client.get_json("/v1/mesh/intentions/default");
  if (!settings.ok()) settings = client.get_json("/v1/mesh/cluster");  // older agents
  if (!settings.ok()) return settings.error();
  const auto default_action = enum_from_text<model::IntentionAction>(cell(*settings, "DefaultAction")).value_or(model::IntentionAction::Deny);
  MESH_TRY(sites, present_sites(client, all, flows));
  return changed_flows(std::move(all), default_action, flows, sites);
}

Result<std::vector<std::string>> effects_of(Client& client, const model::Intention& one, const std::vector<model::Intention>& after, const std::vector<model::Flow>& flows) {
  const std::vector<model::Intention> all = laid_over(after, {one});
  std::vector<model::Flow> own = flows;
  if (is_inactive(one)) return std::vector<std::string>();
  const model::Intention* const rule = model::rule_for(all, one.source, one.destination);
  MESH_TRY(sites, present_sites(client, all, flows));
  std::erase_if(own, [&](const model::Flow& flow) { return deciding_rule(all, flow.source, flow.destination, sites) != rule; });
  if (own.empty()) return std::vector<std::string>();
  MESH_TRY(changed, changed_by(client, after, own));
  return describe_flows(changed);
}

Result<std::vector<std::string>> effects_of(Client& client, const model::ConfigEntry& entry, const model::Catalog& after, const std::vector<model::Flow>& flows) {
  return entry_effects(entry, after, flows,
                       {.services = [&client] { return service_names(client); },
                        .health = std::bind_front(subset_health, std::ref(client)),
                        .peerings = [&client] { return present_peerings(client); },
                        .is_imported = std::bind_front(is_imported, std::ref(client))});
}

}  // namespace mesh::cli
