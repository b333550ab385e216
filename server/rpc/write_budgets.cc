#include "server/rpc/write_budgets.h"

#include "model/acl/permit.h"
#include "model/policy/intention_check.h"
#include "model/routing/canary_control.h"
#include "model/rpc/intention_batch.h"

namespace mesh::server {
namespace {

using model::AclResource;

bool may_use_reserve(const model::Rights& rights) {
  return rights.allows(to_write(AclResource::Operator)) || rights.allows(to_write(AclResource::Acl));
}

// A route that is delegated to a team counts for the writers of its backends.
bool holds_entry(const model::Rights& rights, const model::ConfigEntry& entry) {
  const auto writes = [&rights](const model::GatewayBackend& backend) {
    return rights.allows(to_write(AclResource::Service, backend.name));
  };
  return rights.allows(need_of(entry.kind, entry.name, model::AclAccess::Write)) ||
         std::ranges::any_of(entry.rules,
                             [&](const auto& rule) { return std::ranges::any_of(rule.services, writes); });
}

bool holds_rules_for(const model::Rights& rights, std::string_view destination) {
  return rights.allows(model::intentions_to(destination, model::AclAccess::Write));
}

// Each rule counts in full, as in check_regex_reserve().
Result<RegexChange> batch_regex_change(const model::Catalog& catalog,
                                       const model::IntentionBatchCommand& batch, RegexPrograms wanted) {
  RegexPrograms stored;
  std::size_t added = 0, removed = 0;
  for (const model::IntentionUpsertCommand& write : batch.writes)
    added += total_cost(regexes_of(&write.intention, model::check_rule));
  for (const model::Intention* rule : model::displaced_rules(catalog, batch)) {
    RegexPrograms programs = regexes_of(rule, model::check_rule);
    removed += total_cost(programs);
    stored.merge(programs);
  }
  MESH_TRY_STATUS(check_regex_budget(wanted, stored, kEntryRegexCostMax));
  for (const auto& program : stored) wanted.erase(program);
  return RegexChange{std::move(wanted), added - std::min(added, removed)};
}

// `held` returns the caller's part of `before`. It is called only near the limit.
Status check_reserve(std::string_view what, std::size_t limit, std::size_t before, std::size_t after,
                     const std::function<std::size_t()>& held) {
  const std::size_t allowed = kHeldPerFreeMax * (limit - std::min(limit, after));
  if (after <= before || after <= allowed) return {};
  const std::size_t own = held() + after - before;
  if (own <= allowed) return {};
  return error(Code::Overloaded,
               "this write would use {} of the cluster's {} {}, {} of them in objects that this token can "
               "write. A part is reserved for other teams and operators; remove some of yours first",
               after, limit, what, own);
}

Status check_entry_reserves(State state, const model::Rights& rights, const model::ConfigEntry& entry) {
  const model::Catalog& before = state.catalog();
  model::ConfigEntry next = entry;
  if (const model::ConfigEntry* stored = before.config_entry(entry.kind, entry.name)) {
    next.create_index = stored->create_index;
    next.modify_index = stored->modify_index;
    next.updated_by = stored->updated_by;
    keep_canary_status(*stored, next);
  }
  model::Catalog after = before;
  MESH_TRY_STATUS(after.change({config_table(entry.kind), config_key(entry.kind, entry.name), encode(next)},
                               before.index() + 1));
  const auto held = [&](auto amount) {
    return [&before, &rights, amount] {
      std::size_t sum = 0;
      for (const model::ConfigEntry* one : before.config_entries())
        if (holds_entry(rights, *one)) sum += amount(*one);
      return sum;
    };
  };
  MESH_TRY_STATUS(check_reserve("configuration entries", model::kConfigEntriesMax, before.config_count(),
                                after.config_count(), held([](const auto&) { return std::size_t{1}; })));
  MESH_TRY_STATUS(check_reserve("bytes of configuration entries", model::kConfigBytesMax,
                                before.config_bytes(), after.config_bytes(),
                                held([](const auto& one) { return encode(one).size(); })));
  model::ChainChecker& chains = state.chain_checker();
  if (!chains.count_shares(before)) return {};
  model::ChainChecker changed = chains;
  if (!changed.count_shares(after)) return {};  // the state machine reports it
  return check_reserve("shares of routes and splitters", model::kSharesOfAllMax, chains.shares(),
                       changed.shares(), held([&chains](const auto& one) { return chains.shares_of(one); }));
}

}  // namespace

bool must_leave_reserve(const model::Rights& rights, const model::Command& command) {
  return (command.config_put() || command.grant_put() || command.query_put()) && !may_use_reserve(rights);
}

Status check_reserves(const State& state, const model::Rights& rights, const model::Command& command,
                      WallTime now) {
  if (command.config_put()) return check_entry_reserves(state, rights, command.config_put()->entry);
  std::size_t used = 0, held = 0;
  if (command.grant_put()) {
    for (const model::Grant* grant : state.catalog().grants()) {
      if (!is_in_force(*grant, now)) continue;
      ++used;
      if (holds_rules_for(rights, grant->destination)) ++held;
    }
    return check_reserve("grants", model::kGrantsMax, used, used + 1, [held] { return held; });
  }
  const auto& queries = state.catalog().queries();
  if (queries.find(command.query_put()->query.id) != nullptr) return {};
  return check_reserve("prepared queries", model::kQueriesMax, queries.size(), queries.size() + 1, [&] {
    for (const model::PreparedQuery* query : rows_of(queries))
      if (rights.allows(to_write(AclResource::Query, query->name))) ++held;
    return held;
  });
}

Result<RegexChange> regex_change(const model::Catalog& catalog, const model::Command& command,
                                 RegexPrograms wanted) {
  if (command.migrate()) return RegexChange{std::move(wanted)};  // copies have no budget, as in a restore
  if (const auto* batch = command.intention_batch())
    return batch_regex_change(catalog, *batch, std::move(wanted));
  RegexPrograms stored;
  if (const auto* put = command.config_put())
    stored = regexes_of(catalog.config_entry(put->entry.kind, put->entry.name), model::config_entry_faults);
  if (const auto* put = command.intention_upsert())
    stored = regexes_of(catalog.intention_between(put->intention.source, put->intention.destination),
                        model::check_rule);
  if (const auto* put = command.query_put())
    stored = regexes_of(catalog.queries().find(put->query.id), model::check_query);
  if (const auto* put = command.acl_put())
    stored = regexes_of(catalog.acl_object(put->object.kind, put->object.id).get(),
                        [](const model::AclObject& object) { return model::rules_of(object, {}); });
  const bool is_entry = command.config_put() || command.intention_upsert();
  MESH_TRY_STATUS(check_regex_budget(wanted, stored, is_entry ? kEntryRegexCostMax : kRequestRegexCostMax));
  const std::size_t cost = is_entry ? total_cost(wanted) : 0;
  for (const auto& program : stored) wanted.erase(program);
  return RegexChange{std::move(wanted), cost - std::min(cost, total_cost(stored))};
}

// Each object counts in full. If copies were free, edits without growth could then make them all differ.
Result<std::size_t> check_regex_reserve(const model::Catalog& catalog, const model::Rights& rights,
                                        std::size_t growth, std::size_t pending) {
  std::size_t all = pending, held = 0;
  const auto add = [&](const RegexPrograms& programs, bool is_held) {
    const std::size_t cost = total_cost(programs);
    all += cost;
    if (is_held) held += cost;
  };
  for (const model::ConfigEntry* entry : catalog.config_entries())
    add(regexes_of(entry, model::config_entry_faults), holds_entry(rights, *entry));
  for (const model::Intention* rule : catalog.intentions())
    add(regexes_of(rule, model::check_rule), holds_rules_for(rights, rule->destination));
  MESH_TRY_STATUS(check_reserve("units of regular expression compile cost", kClusterRegexCostMax, all,
                                all + growth, [held] { return held; }));
  return all + growth;
}

bool RegexHeadroom::take(const model::Rights& rights, std::size_t growth) {
  const bool fits = growth <= left_;
  left_ -= std::min(left_, growth);
  return fits || may_use_reserve(rights);
}

void RegexHeadroom::refill(std::size_t cluster_cost) {
  constexpr std::size_t kUnreserved = kClusterRegexCostMax / (kHeldPerFreeMax + 1) * kHeldPerFreeMax;
  constexpr std::size_t kRefillMax = 100'000;  // bounds the error after a restore or another leader's writes
  left_ = std::min(kRefillMax, kUnreserved - std::min(kUnreserved, cluster_cost));
}

}  // namespace mesh::server
