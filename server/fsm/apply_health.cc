// NodeHealth.
#include "model/catalog/silence_grace.h"
#include "server/fsm/apply.h"
#include "server/state/silent_nodes.h"

namespace mesh::server {

Result<Applied> apply(Transaction& tx, const model::NodeHealthCommand& body) {
  for (const model::NodeVerdict& verdict : body.verdicts) {
    const model::Member* member = tx.state().member(verdict.node_id);
    if (member == nullptr || member->revoked_at || tx.catalog().node(verdict.node_id) == nullptr) continue;
    model::Check check;
    check.node_id = verdict.node_id;
    check.check_id = std::string(model::kSerfHealth);
    check.name = "Serf Health Status";
    check.status = verdict.status;
    check.output = verdict.output;
    Bytes key = model::key_on_node(check.node_id, check.check_id);
    const model::Check* existing = tx.catalog().check(check.node_id, check.check_id);
    if (verdict.status != model::CheckStatus::Critical) set_down_since(tx, verdict.node_id, std::nullopt);
    else if (existing == nullptr || existing->status != verdict.status) set_down_since(tx, verdict.node_id, tx.time());
    const bool silent = reports_silence(tx.state(), &check) && cluster_supports(tx.state(), model::kSilenceGraceLevel);
    if (silent && existing != nullptr && model::is_in_grace(*existing)) {
      // The grace is over. The modify index stays, because proxies take it for the start of the silence.
      check.create_index = existing->create_index;
      check.modify_index = existing->modify_index;
      tx.put(model::kTableChecks, std::move(key), encode(check));
      continue;
    }
    if (silent && existing != nullptr && existing->status == model::CheckStatus::Passing) check.notes = model::kSilenceGraceNote;
    tx.upsert(model::kTableChecks, std::move(key), std::move(check), existing);
  }
  return Applied{};
}

}  // namespace mesh::server
