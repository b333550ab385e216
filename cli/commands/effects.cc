#include "cli/commands/effects.h"

#include <algorithm>

#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/policy.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/terminal.h"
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

Result<PolicyEffects> changed_by(Client& client, std::vector<model::Intention> all, const model::FlowsResponse& record) {
  auto settings = client.get_json("/v1/mesh/intentions/default");
  if (!settings.ok()) settings = client.get_json("/v1/mesh/cluster");  // older agents
  if (!settings.ok()) return settings.error();
  const auto default_action = enum_from_text<model::IntentionAction>(cell(*settings, "DefaultAction")).value_or(model::IntentionAction::Deny);
  MESH_TRY(sites, present_sites(client, all, record.flows));
  std::vector<model::DeniedCaller> direct = denied_callers(all, default_action, record.direct, sites);
  return PolicyEffects{changed_flows(std::move(all), default_action, record.flows, sites), std::move(direct)};
}

Result<std::vector<std::string>> effects_of(Client& client, const model::Intention& one, const std::vector<model::Intention>& after, const model::FlowsResponse& record) {
  const std::vector<model::Intention> all = laid_over(after, {one});
  if (is_inactive(one)) return std::vector<std::string>();
  const model::Intention* const rule = model::rule_for(all, one.source, one.destination);
  MESH_TRY(sites, present_sites(client, all, record.flows));
  const auto is_other = [&](const auto& flow) { return deciding_rule(all, flow.source, flow.destination, sites) != rule; };
  model::FlowsResponse own{.flows = record.flows, .direct = record.direct};
  std::erase_if(own.flows, is_other);
  std::erase_if(own.direct, is_other);
  if (own.flows.empty() && own.direct.empty()) return std::vector<std::string>();
  MESH_TRY(changed, changed_by(client, after, own));
  std::vector<std::string> lines = describe_flows(changed.flows);
  std::ranges::move(describe_callers(changed.direct), std::back_inserter(lines));
  return lines;
}

Result<std::vector<std::string>> effects_of(Client& client, const model::ConfigEntry& entry, const model::Catalog& after, const model::FlowsResponse& record) {
  return entry_effects(entry, after, record.flows,
                       {.services = [&client] { return service_names(client); },
                        .health = std::bind_front(subset_health, std::ref(client)),
                        .peerings = [&client] { return present_peerings(client); },
                        .is_imported = std::bind_front(is_imported, std::ref(client))});
}

std::string effects_text(const PolicyEffects& effects) {
  Table table({"RESULT", "SOURCE", "DESTINATION", "METHOD", "PATH", "COUNT", "LAST"});
  for (const auto& [flow, fate] : effects.flows)
    table.add({std::string(word_for(fate)), flow.source, flow.destination, flow.method, flow.path,
               std::to_string(flow.count), format_time(floor<seconds>(flow.last_seen))});
  for (const auto& [flow, by_request] : effects.direct)
    table.add({fmt::format("{} (direct)", word_for(by_request ? model::FlowFate::PartDenied : model::FlowFate::Denied)), flow.source, flow.destination, "", "",
               std::to_string(flow.count), format_time(floor<seconds>(flow.last_seen))});
  std::string text = effects.flows.empty() && effects.direct.empty() ? "" : table.text();
  for (const std::string& line : describe_callers(effects.direct)) text += printable(line) + '\n';
  return text;
}

// A direct caller's row also has a Flow, because scripts expect one in every row.
Result<JsonList> effects_json(const PolicyEffects& effects) {
  JsonList rows;
  for (const auto& [flow, fate] : effects.flows) {
    MESH_TRY(json, parse_json(to_json(flow)));
    rows.emplace_back(JsonMembers{{"Result", JsonValue(std::string(word_for(fate)))}, {"Flow", std::move(json)}});
  }
  for (const auto& [direct, by_request] : effects.direct) {
    const model::Flow connections{.source = direct.source, .destination = direct.destination,
                                  .first_seen = direct.first_seen, .last_seen = direct.last_seen, .count = direct.count};
    const std::string result(word_for(by_request ? model::FlowFate::PartDenied : model::FlowFate::Denied));
    MESH_TRY(flow, parse_json(to_json(connections)));
    MESH_TRY(json, parse_json(to_json(direct)));
    rows.emplace_back(JsonMembers{{"Result", JsonValue(result)}, {"Flow", std::move(flow)}, {"Direct", std::move(json)}});
  }
  return rows;
}

std::string record_notes_text(const model::RecordNotes& notes, std::string_view prefix) {
  std::string text;
  for (const std::string& line : notes.scope) text += fmt::format("{}{}\n", prefix, printable(line));
  for (const std::string& line : notes.gaps) text += fmt::format("{}warning: {}\n", prefix, printable(line));
  return text;
}

void show_record_notes(Invocation& run, const model::RecordNotes& notes, std::string_view prefix) {
  if (run.json()) return (void)std::fputs(record_notes_text(notes).c_str(), stderr);
  run.print(record_notes_text(notes, prefix));
  if (!terminal().interactive) print_warnings(notes.gaps);
}

}  // namespace mesh::cli
