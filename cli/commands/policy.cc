#include "cli/commands/policy.h"

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "cli/output.h"
#include "model/plan/config_entries.h"
#include "cli/invocation.h"
#include "model/names.h"
#include "model/plan/previewed_people.h"
#include "model/policy/people_list.h"
#include "model/policy/rule_source.h"
#include "model/routing/entry_json.h"
#include "model/routing/normalize_entry.h"

namespace mesh::cli {

Result<Bytes> read_openapi_file(const std::string& path) { return read_file(path, ByteCount(model::openapi::kDocumentBytesMax)); }

Result<JsonList> entries_of(Client& client, const std::vector<std::string>& kinds) {
  JsonList out;
  for (const std::string& kind : kinds) {
    MESH_TRY(entries, client.get_json("/v1/config/" + url_escape(kind)));
    out.insert(out.end(), entries.items().begin(), entries.items().end());
  }
  return out;
}

Result<model::ConfigEntry> read_back(const JsonValue& entry) {
  MESH_TRY(read, read_response<model::ConfigEntry>(entry));
  (void)normalize_entry(read);  // the response has hosts as they were written, with their ports
  keep_written_form(read, entry);
  read.create_index = entry.unsigned_at("CreateIndex");
  read.modify_index = entry.unsigned_at("ModifyIndex");
  if (const JsonValue* status = entry.find("CanaryStatus")) {
    MESH_TRY(canary, read_response<model::CanaryStatus>(*status));
    read.canary_status = std::move(canary);
  }
  return read;
}

Result<std::vector<model::ConfigEntry>> read_entries(Client& client, const std::vector<std::string>& kinds) {
  MESH_TRY(all, entries_of(client, kinds));
  std::vector<model::ConfigEntry> entries;
  for (const JsonValue& json : all) {
    MESH_TRY(entry, read_back(json));
    entries.push_back(std::move(entry));
  }
  return entries;
}

Result<PresentEntries> present_entries(Client& client) {
  MESH_TRY(entries, read_entries(client, model::config_kinds()));
  MESH_TRY(datacenters, client.get_json("/v1/catalog/datacenters"));  // the local one is first
  const std::string local(datacenters.items().empty() ? "" : datacenters.items().front().string().value_or(""));
  const std::string& name = client.datacenter().empty() ? local : client.datacenter();
  return PresentEntries{entries, catalog_of(entries, name), model::same_name(name, local)};
}

Result<model::Intention> read_intention(const JsonValue& json) {
  MESH_TRY(rule, read_response<model::Intention>(json));
  rule.modify_index = json.unsigned_at("ModifyIndex");
  return rule;
}

Result<std::vector<model::Intention>> present_intentions(Client& client) {
  MESH_TRY(answer, client.get_json("/v1/connect/intentions"));
  std::vector<model::Intention> out;
  for (const JsonValue& one : answer.items()) {
    MESH_TRY(intention, read_intention(one));
    out.push_back(std::move(intention));
  }
  return out;
}

Result<model::IntentionAction> present_default(Client& client) {
  MESH_TRY(response, client.get_json("/v1/mesh/intentions/default"));
  const std::string word = cell(response, "DefaultAction");
  if (const auto action = enum_from_text<model::IntentionAction>(word)) return *action;
  return error(Code::Corrupt, "the agent reports an unknown default action, \"{}\"", word);
}

Result<std::vector<model::Peering>> present_peerings(Client& client) {
  MESH_TRY(list, client.get_json("/v1/peerings"));
  std::vector<model::Peering> peerings;
  for (const JsonValue& json : list.items()) {
    model::Peering peering{.name = cell(json, "Name"), .id = cell(json, "ID")};
    peering.settings.mode = enum_from_text<model::PeerMode>(cell(json, "Mode")).value_or(model::PeerMode::Partner);
    peering.status.state = enum_from_text<model::PeeringState>(cell(json, "State")).value_or(model::PeeringState::Pending);
    if (peering.status.state != model::PeeringState::Pending) peering.remote.emplace();
    peerings.push_back(std::move(peering));
  }
  return peerings;
}

// Flows list only the groups that the mesh knows. The others need acl:read.
static Status add_calling_people(Client& client, const std::vector<model::Intention>& rules, const std::vector<model::Flow>& flows, model::Catalog& sites) {
  if (std::ranges::none_of(flows, model::is_person_source, &model::Flow::source) || std::ranges::none_of(rules, model::is_group_source, &model::Intention::source)) return {};
  const auto json = client.get_json("/v1/mesh/people");
  if (!json.ok()) return model::add_people_of(sites, flows);
  MESH_TRY(people, read_response<model::PeopleList>(*json));
  for (const model::ListedPrincipal& one : people.principals)
    MESH_TRY_STATUS(model::add_principal(sites, {.name = one.name, .issuer = one.issuer, .subject = one.subject, .groups = one.groups}));
  return model::add_new_groups(sites, rules);
}

Result<model::Catalog> present_sites(Client& client, const std::vector<model::Intention>& rules,
                                     const std::vector<model::Flow>& flows) {
  const auto is_qualified = [](const auto& one) { return model::RuleSource::parse(one.source).is_qualified(); };
  model::Catalog sites;
  MESH_TRY_STATUS(add_calling_people(client, rules, flows, sites));
  if (std::ranges::none_of(rules, is_qualified) && std::ranges::none_of(flows, is_qualified)) return sites;
  MESH_TRY(entries, read_entries(client, {"exported-services", "sameness-group"}));
  for (const model::ConfigEntry& entry : entries)
    MESH_TRY_STATUS(sites.change({config_table(entry.kind), config_key(entry.kind, entry.name), encode(entry)}, 1));
  MESH_TRY(peerings, present_peerings(client));
  for (const model::Peering& peering : peerings)
    MESH_TRY_STATUS(sites.change({model::kTablePeerings, peering.name, encode(peering)}, 1));
  return sites;
}

Result<net::HttpResponse> put_if_unchanged(Client& client, const std::string& path, std::uint64_t index, const std::string& body) {
  auto response = client.call(net::HttpMethod::Put, fmt::format("{}{}cas={}", path, path.find('?') == path.npos ? '?' : '&', index), body);
  if (response.ok() || client.last_status() != 501) return response;
  // Any other cause of that status also rejects the second request.
  return client.call(net::HttpMethod::Put, path, body);
}

Status write_entry(Client& client, const model::ConfigEntry& entry) {
  const std::string name = model::config_name(entry.kind, entry.name);
  MESH_TRY(answer, client.call(net::HttpMethod::Put, fmt::format("/v1/config?cas={}", entry.modify_index), json_text(entry_json(entry))).context("while writing {}", name));
  if (const auto warning = answer.headers.get("X-Mesh-Warning")) print_warnings({fmt::format("{}: {}", name, *warning)});
  if (answer.body.starts_with("true")) return {};
  return error(Code::Conflict, "{} was modified concurrently; review it again with --diff", name);
}

Status write_intention(Client& client, const model::Intention& one) {
  const std::string path = fmt::format("/v1/connect/intentions/exact?source={}&destination={}", url_escape(one.source), url_escape(one.destination));
  MESH_TRY(answer, client.call(net::HttpMethod::Put, path, to_json(one)).context("while writing {} -> {}", one.source, one.destination));
  return {};
}

Status delete_stored_entry(Client& client, const model::ConfigEntry& entry) {
  const std::string name = model::config_name(entry.kind, entry.name);
  const std::string path = fmt::format("/v1/config/{}/{}?cas={}", enum_text(entry.kind), url_escape(entry.name), entry.modify_index);
  MESH_TRY(response, client.call(net::HttpMethod::Delete, path).context("while deleting {}", name));
  if (response.body.starts_with("true")) return {};
  return error(Code::Conflict, "{} was modified concurrently; review it again with --diff", name);
}

Status delete_stored_intention(Client& client, const model::Intention& one) {
  const std::string path = fmt::format("/v1/connect/intentions/exact?source={}&destination={}", url_escape(one.source), url_escape(one.destination));
  const auto response = client.call(net::HttpMethod::Delete, path).context("while deleting {}", pair_name(one));
  return response.ok() || response.error().code == Code::NotFound ? Status() : response.error();
}

}  // namespace mesh::cli
