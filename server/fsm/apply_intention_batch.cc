// A destination's intentions as one entry: writing them together, and the index that a compare-and-set
// checks.
#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "model/names.h"
#include "model/policy/service_intentions.h"
#include "model/rpc/intention_batch.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {
namespace {

bool meets_batch_conditions(const model::Catalog& catalog, const model::IntentionBatchCommand& body) {
  if (body.cas && *body.cas != model::entry_index(catalog.intentions_to(body.destination))) return false;
  const auto may_write = [&](const model::IntentionUpsertCommand& write) {
    const model::Intention* stored = catalog.intention_between(write.intention.source, body.destination);
    return !write.cas || *write.cas == (stored == nullptr ? 0 : stored->modify_index);
  };
  const auto may_delete = [&](const model::IntentionDeleteCommand& deletion) {
    const model::Intention* stored = catalog.intention_between(deletion.source, body.destination);
    return !deletion.cas || stored == nullptr || *deletion.cas == stored->modify_index;
  };
  return std::ranges::all_of(body.writes, may_write) && std::ranges::all_of(body.deletions, may_delete);
}

std::vector<model::Intention> rules_to_store(const State& state, const model::IntentionBatchCommand& body) {
  const bool has_positions = hosts_below(state, model::kEntrySettingsLevel).empty();
  std::vector<model::Intention> rules;
  std::vector<const model::Intention*> stored;
  for (const model::IntentionUpsertCommand& write : body.writes) {
    model::Intention& rule = rules.emplace_back(write.intention);
    rule.updated_by = body.by;
    if (body.replace || !has_positions) rule.position = 0;
    stored.push_back(state.catalog().intention_between(rule.source, body.destination));
  }
  if (body.replace && has_positions) assign_positions(rules, stored);
  return rules;
}

// Each rule passes the checks of a single write or deletion.
Status write_intention_batch(Transaction& tx, const model::IntentionBatchCommand& body) {
  std::set<std::string> written;
  for (model::Intention& rule : rules_to_store(tx.state(), body)) {
    MESH_TRY(applied, server::apply(tx, model::IntentionUpsertCommand{.intention = std::move(rule)}));
    written.insert(std::move(applied.id));
  }
  std::set<std::string> deleted;
  for (const model::IntentionDeleteCommand& deletion : body.deletions)
    if (const model::Intention* rule = tx.catalog().intention_between(deletion.source, body.destination))
      deleted.insert(rule->id);
  if (body.replace)
    for (const model::Intention* rule : tx.catalog().intentions_to(body.destination))
      if (!written.contains(rule->id)) deleted.insert(rule->id);
  for (const std::string& id : deleted)
    MESH_TRY_STATUS(server::apply(tx, model::IntentionDeleteCommand{.id = id}));
  return {};
}

std::set<std::string, model::NameLess> changed_destinations(const Transaction& tx, const State& before) {
  std::set<std::string, model::NameLess> destinations;
  for (const model::RowChange& row : tx.changes()) {
    if (row.table_id != model::kTableIntentions) continue;
    for (const model::Catalog* catalog : {&before.catalog(), &tx.catalog()})
      if (const model::Intention* rule = catalog->intention(row.key)) destinations.insert(rule->destination);
  }
  return destinations;
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::IntentionBatchCommand& body) {
  MESH_TRY_STATUS(model::check_shape(body));
  MESH_TRY_STATUS(model::check_batch_size(tx.catalog(), body));
  const std::string id = fmt::format("{}/{}", model::kServiceIntentions, body.destination);
  if (meets_batch_conditions(tx.catalog(), body)) {
    MESH_TRY_STATUS(write_intention_batch(tx, body));
    return Applied{true, id};
  }
  Transaction trial = tx;
  return Applied{write_intention_batch(trial, body).ok() && trial.changes().empty(), id};
}

void raise_entry_indexes(Transaction& tx, const State& before, const model::Command& command) {
  if (!command.intention_upsert() && !command.intention_delete() && !command.intention_batch()) return;
  if (!cluster_supports(tx.catalog().cluster(), model::kAtomicWritesLevel)) return;
  for (const std::string& destination : changed_destinations(tx, before)) {
    const std::uint64_t earlier = model::entry_index(before.catalog().intentions_to(destination));
    const std::vector<const model::Intention*> rules = tx.catalog().intentions_to(destination);
    if (rules.empty() || model::entry_index(rules) > earlier) continue;
    // Restored rules have the indexes of their snapshot, which can be ahead of the log.
    const std::uint64_t index = std::max(tx.index(), earlier + 1);
    model::Intention carrier = *rules.front();
    if (hosts_below(tx.state(), model::kAtomicWritesLevel).empty()) {
      carrier.entry_index = index;
    } else {
      // An unknown field would invalidate an older agent's cached catalog, so the rule's own index rises.
      // That would fail the next of a series of conditional deletions, which older clients send.
      if (command.intention_delete() && command.intention_delete()->cas) continue;
      carrier.modify_index = index;
    }
    tx.put(model::kTableIntentions, carrier.id, encode(carrier));
  }
}

}  // namespace mesh::server
