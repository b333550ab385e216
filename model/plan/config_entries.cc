#include "model/plan/config_entries.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/check.h"
#include "base/hash.h"
#include "base/text/regex_scope.h"
#include "model/acl/credentials.h"
#include "model/names.h"
#include "model/openapi/operations.h"
#include "model/openapi/uses.h"
#include "model/routing/chain_checker.h"
#include "model/routing/entry_json.h"
#include "model/routing/gateway.h"

namespace mesh::model {
namespace {

void put(model::Catalog& catalog, const model::ConfigEntry& entry) {
  const Status changed = catalog.change({model::config_table(entry.kind), model::config_key(entry.kind, entry.name), encode(entry)}, 1);
  CHECK(changed.ok(), "{}", changed.error().message);
}

void erase_entry(Catalog& catalog, const ConfigEntry& entry) {
  CHECK(catalog.change({config_table(entry.kind), config_key(entry.kind, entry.name), std::nullopt}, 1).ok());
}

Status check_planned(ChainChecker& chains, const Catalog& before, const Catalog& after, const Rights* writer) {
  return chains.check_change(before, after, writer != nullptr && chains.breaks_only_others(before, after, *writer));
}

// A stored entry that seems broken may refer to one that ACLs hide. Only the servers can then check a change to it.
bool has_hidden_references(const Catalog& stored, const ConfigEntry& wanted) {
  const ConfigEntry* entry = stored.config_entry(wanted.kind, wanted.name);
  return entry != nullptr && !check_entry_chains(stored, *entry).fault.empty();
}

// "Splits[0].Weight" -> "90".
void flatten(const JsonValue& value, const std::string& path, std::map<std::string, std::string>& out) {
  for (const auto& [name, member] : value.members()) flatten(member, path.empty() ? name : fmt::format("{}.{}", path, name), out);
  for (std::size_t i = 0; i < value.items().size(); ++i) flatten(value.items()[i], fmt::format("{}[{}]", path, i), out);
  if (!value.members().empty() || !value.items().empty()) return;
  out[path] = value.is_string() ? std::string(*value.string()) : json_text(value);
}

// "Services[db].Consumers[Peer=west]" -> "exported". By list position, removing an export would change all later ones.
void key_exports_by_name(const JsonValue& entry, std::map<std::string, std::string>& fields) {
  const JsonValue *kind = entry.find("Kind"), *services = entry.find("Services");
  if (kind == nullptr || kind->string() != "exported-services" || services == nullptr) return;
  std::erase_if(fields, [](const auto& field) { return field.first.starts_with("Services["); });
  for (const JsonValue& service : services->items()) {
    const JsonValue *name = service.find("Name"), *consumers = service.find("Consumers");
    if (name == nullptr || consumers == nullptr) continue;
    for (const JsonValue& consumer : consumers->items())
      for (const auto& [type, value] : consumer.members())
        fields[fmt::format("Services[{}].Consumers[{}={}]", name->string().value_or(""), type, value.string().value_or(""))] = "exported";
  }
}

std::map<std::string, std::string> fields_of(std::string_view json) {
  std::map<std::string, std::string> out;
  if (const auto value = parse_json(json); value.ok() && !value->members().empty()) {
    flatten(*value, {}, out);
    key_exports_by_name(*value, out);
  }
  if (const auto data = out.find("Contract.Data"); data != out.end()) data->second = fmt::format("(hash {:016x})", xxh3_64(data->second));
  for (const char* known : {"Kind", "Name", "CreateIndex", "ModifyIndex"}) out.erase(known);
  return out;
}

std::set<std::string> top_fields(std::string_view json) {
  std::set<std::string> out;
  for (const auto& [path, value] : fields_of(json)) out.insert(path.substr(0, path.find_first_of(".[")));
  return out;
}

// A key that moves to another consumer remains valid.
std::vector<std::string> key_revocations(const ConfigEntry& old, const ConfigEntry& next) {
  std::set<std::string_view> kept;
  for (const ApiConsumer& consumer : next.consumers) kept.insert(consumer.key_hashes.begin(), consumer.key_hashes.end());
  std::vector<std::string> out;
  for (const ApiConsumer& consumer : old.consumers) {
    const std::size_t all = consumer.key_hashes.size();
    const auto lost = std::ranges::count_if(consumer.key_hashes, [&kept](const std::string& hash) { return !kept.contains(hash); });
    if (lost != 0)
      out.push_back(fmt::format("consumer {} loses {}", consumer.name, all == 1 ? "its API key" : fmt::format("{} of {} API keys", lost, all)));
  }
  return out;
}

EntryChange change_of(const model::ConfigEntry* present, model::ConfigEntry wanted) {
  // A private key is never printed. It cannot change unless the certificate does.
  std::string private_key = std::exchange(wanted.private_key, {});
  std::string client_secret = take_client_secret(wanted, present);
  if (present != nullptr && wanted.oidc.has_value() == present->oidc.has_value()) wanted.sealed_key = present->sealed_key;
  const ConfigEntry old = present == nullptr ? ConfigEntry() : without_formatting(without_hmac_keys(*present, present));
  const ConfigEntry next = without_formatting(without_hmac_keys(wanted, present));
  const PolicyChange::Kind kind = present == nullptr ? PolicyChange::Kind::New : old == next ? PolicyChange::Kind::Same : PolicyChange::Kind::Changed;
  const std::string before = present == nullptr ? "{}" : json_text(entry_json(old)), after = json_text(entry_json(next));
  std::set<std::string> gone = top_fields(before);
  for (const std::string& field : top_fields(after)) gone.erase(field);
  gone.erase("CanaryStatus");  // maintained by the servers
  wanted.private_key = std::move(private_key);
  if (wanted.oidc) wanted.oidc->client_secret = std::move(client_secret);
  std::vector<std::string> lines = differences(before, after);
  if (kind == PolicyChange::Kind::Changed && old.contract && next.contract)
    std::ranges::move(openapi::operation_changes(old.contract->data, next.contract->data), std::back_inserter(lines));
  std::vector<std::string> revocations = key_revocations(old, next);
  for (const std::string& revocation : revocations) lines.push_back("- " + revocation);
  return {{kind, std::move(lines), {gone.begin(), gone.end()}, std::move(revocations)}, std::move(wanted)};
}

// Such a route is deleted first, or it would briefly receive the requests of a protected one.
bool has_only_open_rules(const ConfigEntry& entry) {
  const auto is_guarded = [](const auto& part) { return part.filters.login || part.filters.api_key; };
  return std::ranges::none_of(entry.rules, [&](const GatewayRule& rule) { return is_guarded(rule) || std::ranges::any_of(rule.services, is_guarded); });
}

EntryChange deletion_of_entry(ConfigEntry entry) {
  return {{PolicyChange::Kind::Deleted, differences(json_text(entry_json(without_formatting(entry))), "{}"), {}, key_revocations(entry, {})}, std::move(entry)};
}

}  // namespace

std::vector<std::string> differences(std::string_view json_before, std::string_view json_after) {
  const auto before = fields_of(json_before), after = fields_of(json_after);
  std::map<std::string, std::string> all = before;
  all.insert(after.begin(), after.end());
  std::vector<std::string> out;
  for (const auto& [path, unused] : all) {
    const auto old = before.find(path), now = after.find(path);
    if (old != before.end() && now != after.end() && old->second == now->second) continue;
    if (old != before.end()) out.push_back(fmt::format("- {}: {}", path, old->second));
    if (now != after.end()) out.push_back(fmt::format("+ {}: {}", path, now->second));
  }
  return out;
}

EntryChange masked_change(const ConfigEntry& present, const ConfigEntry& wanted) { return change_of(&present, masked(wanted)); }

model::Catalog catalog_of(const std::vector<model::ConfigEntry>& entries, const std::string& datacenter) {
  model::Catalog catalog;
  CHECK(catalog.change({model::kTableCluster, {}, encode(model::Cluster{.datacenter = datacenter})}, 1).ok());
  for (const model::ConfigEntry& entry : entries) put(catalog, entry);
  return catalog;
}

Result<model::Catalog> catalog_with(model::Catalog catalog, const std::vector<model::ConfigEntry>& wanted, const std::vector<ConfigEntry>& deleted, const Rights* writer) {
  const Catalog stored = catalog;
  for (const ConfigEntry& entry : deleted) erase_entry(catalog, entry);
  for (const model::ConfigEntry& entry : wanted) {
    const RegexPrograms previous = regexes_of(catalog.config_entry(entry.kind, entry.name), model::config_entry_faults);
    RegexScope scope(kInlineRegexCost);
    if (const std::vector<std::string> faults = model::config_entry_faults(entry); !faults.empty())
      return error(Code::Invalid, "{}, merged with its existing settings: {}", model::config_name(entry.kind, entry.name), faults.front());
    MESH_TRY_STATUS(check_regex_budget(scope.programs(), previous, kEntryRegexCostMax).context("{}", model::config_name(entry.kind, entry.name)));
    put(catalog, entry);
  }
  for (const model::ConfigEntry& entry : wanted) MESH_TRY_STATUS(check_contracts_exist(catalog, entry));
  for (const ConfigEntry& entry : deleted) MESH_TRY_STATUS(check_contract_unused(catalog, entry));
  ChainChecker chains;
  const auto is_unchecked = [&stored](const ConfigEntry& entry) { return has_hidden_references(stored, entry); };
  if (const Status valid = check_planned(chains, stored, catalog, writer); !valid.ok() && std::ranges::none_of(wanted, is_unchecked)) return valid.error();
  return catalog;
}

Result<std::vector<EntryChange>> plan_changes(model::Catalog now, std::vector<model::ConfigEntry> wanted, std::vector<ConfigEntry> deleted, const Rights* writer) {
  if (const auto end = catalog_with(now, wanted, deleted, writer); !end.ok()) return end.error();
  // Mostly that of the kinds: subsets come before who sends to them.
  std::stable_sort(wanted.begin(), wanted.end(), [](const model::ConfigEntry& a, const model::ConfigEntry& b) { return a.kind < b.kind; });
  std::stable_partition(wanted.begin(), wanted.end(), [](const ConfigEntry& entry) { return entry.kind == ConfigKind::OpenApi; });
  std::vector<EntryChange> out;
  model::ChainChecker chains;
  std::stable_partition(deleted.begin(), deleted.end(), has_only_open_rules);
  std::ranges::stable_sort(deleted, std::greater(), &ConfigEntry::kind);
  const auto is_unused = [&](const ConfigEntry& entry) {
    Catalog tried = now;
    erase_entry(tried, entry);
    return check_contract_unused(now, entry).ok() && check_planned(chains, now, tried, writer).ok();
  };
  while (!wanted.empty() || !deleted.empty()) {
    const auto first_valid = [&](bool routes_may_wait) {
      return std::find_if(wanted.begin(), wanted.end(), [&](const model::ConfigEntry& entry) {
        model::Catalog tried = now;
        put(tried, entry);
        return (routes_may_wait || waiting_route_warnings(tried, entry).empty()) &&
               (check_planned(chains, now, tried, writer).ok() || (routes_may_wait && has_hidden_references(now, entry)));
      });
    };
    // A route that waits serves no requests, and clusters with older hosts reject it.
    auto next = first_valid(false);
    if (next == wanted.end()) next = first_valid(true);
    if (next == wanted.end()) {
      const auto unused = std::ranges::find_if(deleted, is_unused);
      const ConfigEntry& stuck = wanted.empty() ? deleted.front() : wanted.front();
      if (unused == deleted.end())
        return error(Code::Invalid, "{} and the other entries cannot be written in any valid order; apply the "
                                    "additions first and the removals in a second step", config_name(stuck.kind, stuck.name));
      erase_entry(now, *unused);
      out.push_back(deletion_of_entry(std::move(*unused)));
      deleted.erase(unused);
      continue;
    }
    const model::ConfigEntry* old = now.config_entry(next->kind, next->name);
    out.push_back(change_of(old, std::move(*next)));
    put(now, out.back().entry);
    wanted.erase(next);
  }
  return out;
}

}  // namespace mesh::model
