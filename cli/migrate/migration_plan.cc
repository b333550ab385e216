#include "cli/migrate/migration_plan.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/text/utf8.h"
#include "cli/migrate/acl_case.h"
#include "cli/migrate/acl_templates.h"
#include "cli/migrate/mirror.h"
#include "cli/migrate/plan_findings.h"
#include "model/acl/oidc_login.h"
#include "model/names.h"
#include "model/routing/chain_checker.h"
#include "model/routing/entry_json.h"
#include "model/routing/gateway.h"
#include "model/routing/route_chain.h"
#include "model/rpc/entry_level.h"

namespace mesh::cli {
namespace {

using model::MigrationItem;

// The mesh's objects, without the fields that servers assign.
struct PresentItems {
  MigrationItems items;
  std::set<std::string> imported;

  template <class Row>
  void add(std::optional<Row> MigrationItem::* member, Row row) {
    const bool copy = std::exchange(row.imported, false);
    row.create_index = row.modify_index = 0;
    MigrationItem item;
    item.*member = std::move(row);
    add(std::move(item), copy);
  }

  void add(MigrationItem item, bool copy) {
    const std::string name = item_name(item);
    if (copy) imported.insert(name);
    items[name] = std::move(item);
  }
};

PresentItems present_items(const model::Catalog& mesh) {
  PresentItems out;
  mesh.acl_rows().each({}, [&out](const Bytes&, model::AclObject object) {
    object.rules.clear();
    if (object.binding) object.created_at = {};
    if (object.method) object.method->sealed_secret.clear();
    out.add(&MigrationItem::acl, std::move(object));
  });
  mesh.queries().each(
      {}, [&out](const Bytes&, const model::PreparedQuery& query) { out.add(&MigrationItem::query, query); });
  for (const model::Intention* stored : mesh.intentions()) {
    model::Intention rule = *stored;
    rule.precedence = 0;
    rule.created_at = rule.updated_at = {};
    rule.updated_by.clear();
    out.add(&MigrationItem::intention, std::move(rule));
  }
  for (const model::ConfigEntry* stored : mesh.config_entries()) {
    if (stored->kind == model::ConfigKind::AcmeCertificate) continue;
    model::ConfigEntry entry = *stored;
    entry.updated_by.clear();
    entry.sealed_key.clear();
    out.add(&MigrationItem::entry, std::move(entry));
  }
  for (const model::Node* node : mesh.nodes())
    if (!migration_origin(*node).empty()) out.add({.node = registration_of(mesh, *node)}, true);
  return out;
}

bool same_item(MigrationItem wanted, const MigrationItem& present) {
  if (wanted.node) wanted.node->node.id = {};
  if (wanted.intention) wanted.intention->id = present.intention->id;
  if (wanted.intention) wanted.intention->position = present.intention->position;  // older clusters drop it
  if (wanted.entry) wanted.entry->private_key.clear();  // it cannot change unless the certificate does
  if (wanted.acl && wanted.acl->method && !wanted.acl->method->config.client_secret.empty())
    wanted.acl->method->config.client_secret = model::kHiddenSecret;  // the stored one cannot be read
  wanted.secret.clear();                                              // its hash is compared
  if (wanted.entry) return without_formatting(*wanted.entry) == without_formatting(*present.entry);
  return wanted == present;
}

// Entries are written after those that they can refer to.
int entry_order(const model::ConfigEntry& entry) {
  if (entry.kind == model::ConfigKind::ProxyDefaults) return 0;
  if (entry.kind == model::ConfigKind::SamenessGroup) return 1;
  return 2 * static_cast<int>(entry.kind) + (entry.subsets.empty() ? 1 : 0);
}

std::pair<int, int> write_order(const MigrationItem& item) {
  if (item.node) return {item.remove ? 1 : 0, 0};
  if (item.acl && item.acl->kind == model::AclKind::Token) return {item.remove ? 2 : 4, 0};
  if (item.acl) return {item.remove ? 5 : 3, static_cast<int>(item.acl->kind)};
  if (item.entry)
    return item.remove ? std::pair(9, -entry_order(*item.entry)) : std::pair(6, entry_order(*item.entry));
  if (item.query) return {item.remove ? 10 : 11, 0};
  const int precedence = static_cast<int>(specificity(*item.intention));
  return item.remove ? std::pair(8, precedence) : std::pair(7, -precedence);
}

bool uses_acls(const ConsulData& data) { return data.policy ? data.policy->acls_enabled : !data.acl.empty(); }

// A secondary datacenter stores policies and roles, but tokens only if it replicates them.
void check_tokens_present(const ConsulData& data, Converted& out) {
  const auto tokens = data.acl.find(model::AclKind::Token);
  if (!uses_acls(data) || (tokens != data.acl.end() && !tokens->second.empty())) return;
  out.report(MigrationSeverity::Blocker, "tokens",
             data.policy ? "Consul has ACLs enabled but lists no tokens; wait for token replication to finish"
                         : "the snapshot has ACL records but no tokens, as in a secondary datacenter without "
                           "token replication; migrate from the running cluster with --consul, or set "
                           "acl.enable_token_replication and save a new snapshot");
}

void omit_unreadable_secrets(const model::Catalog& mesh, Converted& out) {
  if (mesh.has_readable_secrets()) return;
  bool omitted = false;
  for (auto& [name, item] : out.items) omitted = !std::exchange(item.secret, {}).empty() || omitted;
  if (omitted)
    out.report(MigrationSeverity::Note, "token secrets",
               "tokens keep working, but the API returns <hidden> instead of their secrets; if a tool such "
               "as Terraform reads them, run 'meshctl acl secrets readable' before the first import");
}

void check_default_policies(const ConsulData& data, const model::Catalog& mesh, Converted& out) {
  const bool has_acls = uses_acls(data);
  const ConsulPolicy policy = data.policy.value_or(ConsulPolicy{has_acls, has_acls, has_acls, false});
  const std::string denies = data.policy ? "Consul denies by default" : "Consul may have denied by default";
  const bool open_api = mesh.acl_mode() != model::AclMode::Deny;
  const bool open_traffic = mesh.default_action() != model::IntentionAction::Deny;
  if (open_api && policy.api_denies)
    out.report(MigrationSeverity::Blocker, "ACL mode", denies + "; run 'meshctl acl mode deny'");
  if (open_traffic && policy.traffic_denies)
    out.report(MigrationSeverity::Blocker, "default intention",
               denies + "; run 'meshctl intentions default deny'");
  if (!data.policy && !has_acls)
    out.report(MigrationSeverity::Note, "ACL mode",
               "the snapshot has no ACL records, so ACLs are assumed to be off; a secondary datacenter that "
               "never replicated them has none either, so check acl.enabled on its servers");
  if (!open_api && !policy.api_denies)
    out.report(MigrationSeverity::Note, "ACL mode",
               "Consul allows requests without a token, but the mesh denies most");
  if (!open_traffic && !policy.traffic_denies)
    out.report(MigrationSeverity::Note, "default intention",
               "Consul allows traffic without an intention, but the mesh denies it");
  if (policy.key_list_policy)
    out.report(MigrationSeverity::Blocker, "acl.enable_key_list_policy",
               "in the mesh, a token can list the keys that it can read; turn the setting off in Consul to "
               "accept that");
  for (const auto& [name, item] : out.items) {
    const auto& rule = item.intention;
    if (!open_traffic || policy.traffic_denies || !rule || rule->source != model::kAnyService) continue;
    if (rule->action == model::IntentionAction::Allow && rule->permissions.empty() && !rule->jwt) continue;
    if (mesh.intention_between(model::kAnyNode, rule->destination) == nullptr)
      out.report(MigrationSeverity::Blocker, name,
                 "* does not cover processes without a service; deny the source node/* too, or run 'meshctl "
                 "intentions default deny'");
  }
}

void check_acl_collision(const std::string& name, const model::AclObject& object, const model::Catalog& mesh,
                         Converted& out) {
  const model::AclObjectPtr named = object.name.empty() ? nullptr : mesh.acl_named(object.kind, object.name);
  const model::AclObject* other =
      object.secret_hash.empty() ? named.get() : mesh.token_with(object.secret_hash);
  if (other != nullptr && other->id != object.id && !other->imported)
    out.report(MigrationSeverity::Blocker, name,
               fmt::format("{} in the mesh has the same name or secret; delete it", other->id));
}

void check_query_collision(const model::PreparedQuery& query, const model::Catalog& mesh, Converted& out) {
  mesh.queries().each({}, [&](const Bytes&, const model::PreparedQuery& other) {
    if (!other.imported && other.id != query.id && !query.name.empty() &&
        model::same_name(other.name, query.name))
      out.report(MigrationSeverity::Blocker, "query " + query.name,
                 "the mesh has a query of this name; delete it");
  });
}

// Applies the changes to a copy of the catalog, to find what the servers would reject halfway.
Status check_result(const model::Catalog& before, const std::vector<MigrationItem>& changes) {
  model::Catalog mesh = before;
  bool entries_change = false;
  for (MigrationItem item : changes) {
    const auto change = [&](model::TableId table, Bytes key, const auto& row) {
      return mesh.change({table, std::move(key), item.remove ? std::nullopt : std::optional(encode(row))},
                         mesh.index());
    };
    if (item.acl && !item.remove)
      item.acl->rules = model::rules_of(*item.acl, mesh.cluster()->datacenter).value();
    if (item.acl)
      MESH_TRY_STATUS(change(model::kTableAcl, model::acl_key(item.acl->kind, item.acl->id), *item.acl));
    if (item.query) MESH_TRY_STATUS(change(model::kTableQueries, item.query->id, *item.query));
    if (item.entry)
      MESH_TRY_STATUS(change(model::config_table(item.entry->kind),
                             model::config_key(item.entry->kind, item.entry->name), *item.entry));
    entries_change = entries_change || item.entry;
  }
  if (mesh.acl_rows().size() > model::kAclObjectsMax || mesh.acl_bytes() > model::kAclBytesMax)
    return error(Code::Invalid, "ACL objects are limited to {} and {} MiB", model::kAclObjectsMax,
                 model::kAclBytesMax >> 20);
  if (mesh.queries().size() > model::kQueriesMax)
    return error(Code::Invalid, "prepared queries are limited to {}", model::kQueriesMax);
  if (mesh.config_entries().size() > model::kConfigEntriesMax)
    return error(Code::Invalid, "configuration entries are limited to {}", model::kConfigEntriesMax);
  if (!entries_change) return {};
  if (!cluster_supports(mesh.cluster(), model::kWaitingRoutesLevel))
    MESH_TRY_STATUS(check_gateways(mesh, model::WaitingRoutes::Rejected));
  if (!cluster_supports(mesh.cluster(), model::kBrokenEntriesLevel)) return model::check_chains(mesh);
  return model::ChainChecker().check_change(before, mesh, false);
}

// Envoy cannot connect to the mesh, so services that are linked by upstreams or intentions move together.
void report_connect_groups(const ConsulData& data, Converted& out) {
  std::map<std::string, std::set<std::string>> links;
  const auto link = [&links](const std::string& a, const std::string& b) {
    links[a].insert(b);
    links[b].insert(a);
  };
  for (const auto& [name, node] : data.nodes) {
    for (const JsonValue& service : node.services) {
      const std::string kind = service.string_at("Kind");
      if (kind.empty() && service.at("Connect").at("Native").boolean() != true) continue;
      const JsonValue& proxy = service.at("Proxy");
      const std::string own =
          kind == "connect-proxy" ? proxy.string_at("DestinationServiceName") : service.string_at("Service");
      link(own, own);
      for (const JsonValue& upstream : proxy.at("Upstreams").items())
        link(own, upstream.string_at("DestinationName"));
    }
  }
  for (const auto& [name, item] : out.items)
    if (const auto& rule = item.intention; rule && !denies_everything(*rule) &&
                                           links.contains(rule->source) && links.contains(rule->destination))
      link(rule->source, rule->destination);
  while (!links.empty()) {
    std::set<std::string> group;
    for (std::vector<std::string> pending{links.begin()->first}; !pending.empty();) {
      const auto next = links.extract(pending.back());
      pending.pop_back();
      if (next.empty()) continue;
      group.insert(next.key());
      pending.insert(pending.end(), next.mapped().begin(), next.mapped().end());
    }
    out.report(MigrationSeverity::Note, "Connect group",
               fmt::format("move these services together: {}", fmt::join(group, ", ")));
  }
}

// The leader would drop them too, so the copy would never equal its source.
void omit_optional_settings(const model::Catalog& mesh, Converted& wanted) {
  const auto in_use = [](const model::ConfigEntry* entry) { return model::has_optional_settings(*entry); };
  if (std::ranges::any_of(mesh.config_entries(), in_use)) return;
  for (auto& [name, item] : wanted.items) {
    if (!item.entry || !model::has_optional_settings(*item.entry)) continue;
    model::Command put = model::make_command(model::ConfigPutCommand{.entry = std::move(*item.entry)});
    if (const std::string lost = model::effective_optional_settings(put); !lost.empty())
      wanted.report(MigrationSeverity::Note, name,
                    "not copied until every host is upgraded and the command level is 4: " + lost);
    model::drop_optional_settings(put);
    item.entry = std::move(put.config_put()->entry);
  }
}

}  // namespace

std::uint64_t key_row_hash(const model::KvEntry& entry) {
  return model::row_hash(model::kTableKv, entry.key, encode(entry));
}

KeyPlan plan_keys(const KeyMap& consul, const KeyHashes& mesh, std::string_view too_old) {
  constexpr std::size_t kShownBytes = 80;
  KeyPlan plan;
  for (const auto& [key, original] : consul) {
    const auto present = mesh.find(key);
    std::string problem = key_problem(original);
    if (problem.empty() && !too_old.empty() && model::is_long_key(key) && present == mesh.end())
      problem = fmt::format("the name exceeds {} bytes; first upgrade {}", model::kKvShortKeyMax, too_old);
    if (!problem.empty()) {
      plan.findings.push_back({MigrationSeverity::Unsupported,
                               "key " + escape_invalid_utf8(cut_text(key, kShownBytes)), std::move(problem)});
      if (present != mesh.end()) plan.removals.push_back(key);
      continue;
    }
    model::KvEntry entry = original;
    if (!std::exchange(entry.session, {}).empty())
      plan.findings.push_back({MigrationSeverity::Note, "key " + key,
                               "the lock is not copied; stop its holder before the cutover"});
    const std::uint64_t hash = key_row_hash(entry);
    plan.hash += hash;
    ++plan.count;
    if (present == mesh.end() || present->second != hash) plan.writes.push_back(std::move(entry));
  }
  for (const auto& [key, hash] : mesh)
    if (!consul.contains(key)) plan.removals.push_back(key);
  // Readers see changes in the order in which Consul applied them.
  std::stable_sort(plan.writes.begin(), plan.writes.end(),
                   [](const auto& a, const auto& b) { return a.modify_index < b.modify_index; });
  return plan;
}

MigrationPlan plan_migration(const ConsulData& data, const model::Catalog& mesh, WallTime now,
                             bool has_older_hosts) {
  MigrationPlan plan;
  Converted& wanted = plan.wanted;
  wanted.accepts_oidc = !has_older_hosts && cluster_supports(mesh.cluster(), model::kOidcLevel);
  convert_rules(data, now, wanted);
  check_datacenter_case(wanted);  // before pinning, which merges lists that differ only in case
  pin_templated_policies(data, wanted);
  if (has_older_hosts || !cluster_supports(mesh.cluster(), model::kEntrySettingsLevel))
    omit_optional_settings(mesh, wanted);
  convert_nodes(data, mesh, wanted);
  check_tokens_present(data, wanted);
  omit_unreadable_secrets(mesh, wanted);
  check_default_policies(data, mesh, wanted);
  check_acl_case(data, mesh, wanted);
  PresentItems present = present_items(mesh);
  const std::string anonymous = fmt::format("token {}", model::kAnonymousAccessor);
  for (const auto& [name, item] : wanted.items) {
    const auto old = present.items.find(name);
    const bool exists = old != present.items.end(), copy = present.imported.contains(name);
    const bool same = exists && same_item(item, old->second);
    if (same && copy) continue;
    if (exists && !same && !copy && name != anonymous)
      wanted.report(MigrationSeverity::Blocker, name,
                    "it was also written in the mesh; delete it there, or make both the same");
    if (item.acl) check_acl_collision(name, *item.acl, mesh, wanted);
    if (item.query) check_query_collision(*item.query, mesh, wanted);
    plan.changes.push_back(item);
  }
  for (const std::string& name : present.imported) {
    MigrationItem& item = present.items[name];
    const bool not_in_snapshots = item.node && migration_origin(item.node->node) != model::kFromConsulCatalog;
    if (wanted.items.contains(name) || name == anonymous || (!data.policy && not_in_snapshots)) continue;
    plan.changes.emplace_back(std::move(item)).remove = true;
  }
  std::stable_sort(plan.changes.begin(), plan.changes.end(),
                   [](const auto& a, const auto& b) { return write_order(a) < write_order(b); });
  if (const Status fits = check_result(mesh, plan.changes); !fits.ok())
    wanted.report(MigrationSeverity::Blocker, "configuration", fits.error().message);
  if (data.inventory) report_changes(data, *data.inventory, mesh.cluster()->datacenter, wanted);
  report_connect_groups(data, wanted);
  for (const auto& [kind, count] : data.skipped)
    wanted.report(MigrationSeverity::Note, kind + " records", fmt::format("{} skipped", count));
  return plan;
}

}  // namespace mesh::cli
