// Transactions. Every operation is tried, so that all errors are told; their words are Consul's.
#include "model/rpc/txn.h"
#include "server/fsm/apply.h"

namespace mesh::server {
namespace {

using model::TxnVerb;

class TxnRun {
 public:
  explicit TxnRun(Transaction& tx) : tx_(tx) {}

  model::TxnOutcome run(const model::TxnCommand& body) && {
    for (std::uint32_t i = 0; i < body.ops.size(); ++i) {
      const model::TxnOp& op = body.ops[i];
      const Status done = op.row.kv ? on_key(op) : on_catalog(op);
      if (!done.ok()) outcome_.errors.push_back({i, done.error().message});
    }
    if (!outcome_.errors.empty()) outcome_.rows.clear();
    return std::move(outcome_);
  }

 private:
  Status on_key(const model::TxnOp& op) {
    const std::string& key = op.row.kv->key;
    if (const auto command = model::write_of(op)) {
      if (op.verb == TxnVerb::DeleteTree && tx_.changes().size() >= model::kTxnTreeKeysMax) return lost(op);
      MESH_TRY(done, apply(tx_, *command->kv()));
      if (!done.applied) return lost(op);
    }
    if (op.verb == TxnVerb::GetTree) {
      for (const KvRow* row : tx_.state().kv().list(key, model::kTxnRowsBytesMax / KvRow::kOverheadBytes + 1)) MESH_TRY_STATUS(get(*row));
      return {};
    }
    const KvRow* row = tx_.state().kv().find(key);
    MESH_TRY_STATUS(check_key(op, row));
    if (row != nullptr && (op.verb == TxnVerb::Get || op.verb == TxnVerb::GetOrEmpty)) return get(*row);
    if (row == nullptr && op.verb != TxnVerb::GetOrEmpty) return {};
    model::KvEntry entry = row == nullptr ? model::KvEntry{.key = key} : row->entry();
    free_bytes(entry.value);
    outcome_.rows.push_back({.kv = std::move(entry)});
    return {};
  }

  static Error lost(const model::TxnOp& op) {
    const std::string& key = op.row.kv->key;
    switch (op.verb) {
      case TxnVerb::Lock: return error(Code::Conflict, "failed to lock key \"{}\", lock is already held", key);
      case TxnVerb::Unlock: return error(Code::Conflict, "failed to unlock key \"{}\", lock isn't held, or is held by another session", key);
      case TxnVerb::DeleteTree: return error(Code::Conflict, "a transaction deletes {} keys at most: DELETE /v1/kv/{}?recurse takes any number", model::kTxnTreeKeysMax, key);
      default: return error(Code::Conflict, "failed to {} key \"{}\", index is stale", op.verb == TxnVerb::Cas ? "set" : "delete", key);
    }
  }

  static Status check_key(const model::TxnOp& op, const KvRow* row) {
    const model::KvEntry& asked = *op.row.kv;
    const bool needs_it = op.verb == TxnVerb::Get || op.verb == TxnVerb::CheckIndex || op.verb == TxnVerb::CheckSession;
    if (row == nullptr) return needs_it ? error(Code::Conflict, "key \"{}\" doesn't exist", asked.key) : Status();
    if (op.verb == TxnVerb::CheckNotExists) return error(Code::Conflict, "key \"{}\" exists", asked.key);
    if (op.verb == TxnVerb::CheckIndex && row->modify_index() != op.index)
      return error(Code::Conflict, "failed index check for key \"{}\", current modify index {} != {}", asked.key, row->modify_index(), op.index);
    if (op.verb == TxnVerb::CheckSession && row->session() != asked.session)
      return error(Code::Conflict, "failed session check for key \"{}\", current session \"{}\" != \"{}\"", asked.key, row->session(), asked.session);
    return {};
  }

  Status get(const KvRow& row) {
    bytes_ += row.bytes();
    if (bytes_ > model::kTxnRowsBytesMax) return error(Code::Conflict, "a transaction gets {} MiB at most: GET /v1/kv/ takes more", model::kTxnRowsBytesMax >> 20);
    outcome_.rows.push_back({.kv = row.entry()});
    return {};
  }

  Status on_catalog(const model::TxnOp& op) {
    const model::TxnRow& asked = op.row;
    const std::string_view what = asked.service ? "service" : asked.check ? "check" : "node";
    const std::string& name = asked.service ? asked.service->id : asked.check ? asked.check->check_id : asked.node->name;
    if (bytes_ > model::kTxnRowsBytesMax) return error(Code::Invalid, "the results are over {} bytes", model::kTxnRowsBytesMax);
    const bool sets = op.verb == TxnVerb::Set || op.verb == TxnVerb::Cas;
    if (sets && what != "node" && node_of(asked) == nullptr) return error(Code::Conflict, "Missing node registration: there is no node \"{}\"", asked.node->name);
    if ((op.verb == TxnVerb::Cas || op.verb == TxnVerb::DeleteCas) && index_of(find(asked)) != op.index)
      return error(Code::Conflict, "failed to {} {} \"{}\", index is stale", sets ? "set" : "delete", what, name);
    if (const auto command = model::write_of(op)) MESH_TRY_STATUS(sets ? apply(tx_, *command->registration()) : apply(tx_, *command->deregistration()));
    auto found = sets || op.verb == TxnVerb::Get ? find(asked) : std::nullopt;
    if (found) bytes_ += encode(*found).size();
    if (found) outcome_.rows.push_back(std::move(*found));
    return found || op.verb != TxnVerb::Get ? Status() : error(Code::Conflict, "{} \"{}\" doesn't exist", what, name);
  }

  [[nodiscard]] const model::Node* node_of(const model::TxnRow& asked) const {
    return asked.node->id.empty() ? tx_.catalog().node_by_name(asked.node->name) : tx_.catalog().node(asked.node->id);
  }

  [[nodiscard]] std::optional<model::TxnRow> find(const model::TxnRow& asked) const {
    const model::Node* node = node_of(asked);
    if (node == nullptr) return std::nullopt;
    if (!asked.service && !asked.check) return model::TxnRow{.node = *node};
    model::TxnRow row{.node = model::Node{.name = node->name}};
    if (const auto* service = asked.service ? tx_.catalog().instance(node->id, asked.service->id) : nullptr) row.service = *service;
    if (const auto* check = asked.check ? tx_.catalog().check(node->id, asked.check->check_id) : nullptr) row.check = *check;
    return row.service || row.check ? std::optional(std::move(row)) : std::nullopt;
  }

  static std::uint64_t index_of(const std::optional<model::TxnRow>& row) {
    if (!row) return 0;
    return row->service ? row->service->modify_index : row->check ? row->check->modify_index : row->node->modify_index;
  }

  Transaction& tx_;
  model::TxnOutcome outcome_;
  std::size_t bytes_ = 0;  // of the keys got, and of all rows of the catalog
};

}  // namespace

Result<Applied> apply(Transaction& tx, const model::TxnCommand& body) {
  MESH_TRY_STATUS(model::check_shape(body));
  Transaction attempt = tx;
  model::TxnOutcome outcome = TxnRun(attempt).run(body);
  const bool applied = outcome.errors.empty();
  if (applied) tx = std::move(attempt);
  return Applied{applied, {}, std::move(outcome)};
}

}  // namespace mesh::server
