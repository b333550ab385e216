#include "server/state/agent_levels.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <vector>

#include "model/peering/exports.h"
#include "model/policy/rule_source.h"
#include "model/rpc/entry_level.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

std::string first_peer_rule(const model::Catalog& catalog, WallTime /*now*/) {
  for (const model::ConfigEntry* entry : catalog.config_entries())
    if (uses_feature(*entry, model::kPeerReference))
      return fmt::format("{} in {}", model::kPeerReference.name, config_name(entry->kind, entry->name));
  for (const model::Intention* rule : catalog.intentions()) {
    const std::string_view group = model::RuleSource::parse(rule->source).sameness_group;
    if (!group.empty() && std::ranges::count(sameness_members(catalog, group), std::string()) != 0)
      return fmt::format("the intention {} -> {} for local callers", rule->source, rule->destination);
  }
  bool found = false;
  catalog.queries().each({}, [&found](const Bytes&, const model::PreparedQuery& query) {
    found = found || has_peer_fields(query);
  });
  return found ? "Peer, SamenessGroup or Targets in a prepared query" : "";
}

std::string first_jwks_rule(const model::Catalog& catalog, WallTime /*now*/) {
  for (const model::ConfigEntry* entry : catalog.config_entries(model::ConfigKind::JwtProvider))
    if (uses_feature(*entry, model::kJwksCluster))
      return fmt::format("{} in {}", model::kJwksCluster.name, entry->name);
  return {};
}

std::string migrated_rules(const model::Catalog& catalog, WallTime /*now*/) {
  return index_offset(catalog.cluster()) != 0 ? "rules migrated from Consul" : "";
}

std::string first_wildcard_intention(const model::Catalog& catalog, WallTime /*now*/) {
  for (const model::Intention* rule : catalog.intentions())
    if (rule->all_nodes.value_or(false)) return fmt::format("the intention node/* -> {}", rule->destination);
  return {};
}

std::string first_wildcard_grant(const model::Catalog& catalog, WallTime now) {
  for (const model::Grant* grant : catalog.grants())
    if (grant->all_nodes && is_in_force(*grant, now))
      return fmt::format("the grant node/* -> {}", grant->destination);
  return {};
}

std::string revocation_rules(const model::Catalog& catalog, WallTime /*now*/) {
  return catalog.revocations().size() != 0 ? "certificate revocations" : "";
}

std::string mesh_entry_rule(const model::Catalog& catalog, WallTime /*now*/) {
  return catalog.config_entries(model::ConfigKind::Mesh).empty() ? "" : "the mesh entry";
}

std::string first_capture_rule(const model::Catalog& catalog, WallTime /*now*/) {
  for (const model::Peering* peering : catalog.peerings())
    if (!peering->settings.capture_networks.empty()) return "the capture networks of peer " + peering->name;
  return {};
}

std::string first_protection(const model::Catalog& catalog, WallTime /*now*/) {
  for (const model::Intention* rule : catalog.intentions())
    if (rule->protection) return "the protection of " + rule->destination;
  return {};
}

struct EnforcedRule {
  std::uint32_t level;
  std::string (*find)(const model::Catalog& catalog,
                      WallTime now);  // describes one that is in effect, if any
  int restore_order;
  std::string_view restore_text = {};  // replaces the description in a restore's error
};
constexpr int kNotRestored = 0;  // a restore retains the cluster's own rows

// A join reports the first rule in this order. Errors are replicated, so add rules at the end of both orders.
constexpr std::array kEnforcedRules = {
    EnforcedRule{model::kMigrationLevel, migrated_rules, kNotRestored},
    EnforcedRule{model::kNodeWildcardLevel, first_wildcard_intention, 3, "the snapshot's rules for node/*"},
    EnforcedRule{model::kNodeWildcardLevel, first_wildcard_grant, kNotRestored},
    EnforcedRule{model::kJwksClusterLevel, first_jwks_rule, 4, "the snapshot's JWKSCluster or UseSNI"},
    EnforcedRule{model::kRevocationLevel, revocation_rules, kNotRestored},
    EnforcedRule{model::kExtendedCatalogLevel, mesh_entry_rule, 2, "the snapshot's mesh entry"},
    EnforcedRule{model::kPeerFieldsLevel, first_peer_rule, 1},
    EnforcedRule{model::kCaptureNetworksLevel, first_capture_rule, kNotRestored},
    EnforcedRule{model::kProtectionLevel, first_protection, 5},
};

std::string entry_rule(const State& state, const model::ConfigEntry& entry, std::uint32_t level) {
  const std::string_view setting = security_setting(entry, level, state.entry_table());
  return setting.empty() ? "" : fmt::format("{} in {}", setting, config_name(entry.kind, entry.name));
}

// REQUIRES a level that is in effect. Below it, the results must match those of older servers.
std::string first_entry_rule(const State& state, std::uint32_t level) {
  for (const model::ConfigEntry* entry : state.catalog().config_entries())
    if (std::string rule = entry_rule(state, *entry, level); !rule.empty()) return rule;
  return {};
}

// Whether agent_level() is known to be at least `level` for every member, without visiting them.
bool all_members_reach(const State& state, std::uint32_t level) {
  return level <= level_in_force(state) && level <= state.lowest_agent_level().value_or(level);
}

void drop_position_for_older_hosts(const State& state, model::Intention& rule) {
  if (rule.position == 0) return;
  if (!cluster_supports(state, model::kEntrySettingsLevel) ||
      !check_agents_enforce(state, model::kEntrySettingsLevel, {}).ok())
    rule.position = 0;
}

}  // namespace

std::uint32_t agent_level(const State& state, const model::Member& member) {
  // A server below the cluster's level does not start, so servers need not have reported.
  const bool server = member.kind == model::JoinKind::Server;
  return std::max(member.agent_level, server ? level_in_force(state) : model::kUnreportedAgentLevel);
}

std::string rule_beyond(const State& state, std::uint32_t level, WallTime now) {
  for (const EnforcedRule& kind : kEnforcedRules)
    if (level < kind.level)
      if (std::string rule = kind.find(state.catalog(), now); !rule.empty()) return rule;
  for (std::uint32_t since = level_in_force(state); since > level && since > model::kFrozenLevel; --since)
    if (std::string rule = first_entry_rule(state, since); !rule.empty()) return rule;
  return {};
}

std::string hosts_below(const State& state, std::uint32_t level) {
  constexpr std::size_t kHostsNamedMax = 10;
  if (all_members_reach(state, level)) return {};
  std::vector<std::string_view> hosts;
  for (const model::Member* server : state.lookups().server_members())
    if (agent_level(state, *server) < level) hosts.emplace_back(server->name);
  std::size_t total = hosts.size();
  for (const auto& [reported, count] : state.agents_by_level()) {
    if (std::max(reported, model::kUnreportedAgentLevel) >= level) break;
    total += static_cast<std::size_t>(count);
    for (const model::Member* agent : state.lookups().first_agents_at(reported, kHostsNamedMax))
      hosts.emplace_back(agent->name);
  }
  if (hosts.empty()) return {};
  std::sort(hosts.begin(), hosts.end());
  hosts.resize(std::min(hosts.size(), kHostsNamedMax));
  const std::size_t more = total - hosts.size();
  return fmt::format("{}{}", fmt::join(hosts, ", "),
                     more == 0 ? "" : fmt::format(" and {} more (see 'meshctl rollout')", more));
}

Status check_agents_enforce(const State& state, std::uint32_t level, std::string_view rule) {
  const std::string hosts = hosts_below(state, level);
  if (hosts.empty()) return {};
  return error(Code::Unsupported,
               "hosts that run an older release cannot enforce {}: {}; upgrade them, or remove them with "
               "'meshctl cluster remove NAME'",
               rule, hosts);
}

Status check_peer_rules(const State& state) {
  if (all_members_reach(state, model::kPeerFieldsLevel)) return {};
  const std::string rule = first_peer_rule(state.catalog(), state.time());
  return rule.empty() ? Status() : check_agents_enforce(state, model::kPeerFieldsLevel, rule);
}

Status check_entry_rule(const State& state, const model::ConfigEntry& entry) {
  for (std::uint32_t level = model::kCommandLevel; level > model::kFrozenLevel; --level)
    if (const std::string rule = entry_rule(state, entry, level); !rule.empty())
      return check_agents_enforce(state, level, rule);
  return {};
}

std::string drop_settings_for_older_hosts(const State& state, model::Command& command) {
  if (command.intention_upsert()) drop_position_for_older_hosts(state, command.intention_upsert()->intention);
  if (command.migrate())
    for (model::MigrationItem& item : command.migrate()->items)
      if (item.intention) drop_position_for_older_hosts(state, *item.intention);
  if (command.restore() || entries_level(command) < model::kEntrySettingsLevel) return {};
  std::string cause;
  if (cluster_supports(state, model::kEntrySettingsLevel)) {
    const Status agents = check_agents_enforce(state, model::kEntrySettingsLevel, "it");
    // If an older host joined after such a setting was stored, dropping more of them would not help it.
    const auto in_use = [](const model::ConfigEntry* entry) { return model::has_optional_settings(*entry); };
    if (agents.ok() || std::ranges::any_of(state.catalog().config_entries(), in_use)) return {};
    cause = agents.error().message;
  }
  std::string warning = model::dropped_settings_warning(command, cause);
  model::drop_optional_settings(command);
  return warning;
}

Status check_restored_rules(const State& state) {
  if (!cluster_supports(state, model::kAgentLevelsSince)) return {};
  for (std::uint32_t level = level_in_force(state); level > model::kFrozenLevel; --level)
    if (const std::string rule = first_entry_rule(state, level); !rule.empty())
      MESH_TRY_STATUS(check_agents_enforce(state, level, "the snapshot's " + rule));
  auto kinds = kEnforcedRules;
  std::ranges::sort(kinds, {}, &EnforcedRule::restore_order);
  for (const EnforcedRule& kind : kinds) {
    if (kind.restore_order == kNotRestored || !cluster_supports(state, kind.level)) continue;
    if (const std::string rule = kind.find(state.catalog(), state.time()); !rule.empty())
      MESH_TRY_STATUS(
          check_agents_enforce(state, kind.level, kind.restore_text.empty() ? rule : kind.restore_text));
  }
  return {};
}

Status check_agent_level(const State& state, std::string_view host, std::uint32_t level, WallTime now) {
  if (!cluster_supports(state, model::kAgentLevelsSince)) return {};
  const std::string rule = rule_beyond(state, level, now);
  if (rule.empty()) return {};
  return error(Code::Unsupported,
               "{} runs an older release that cannot enforce {}; install the release that the servers run",
               host, rule);
}

}  // namespace mesh::server
