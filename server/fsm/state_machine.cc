#include "server/fsm/state_machine.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "server/fsm/apply.h"
#include "server/fsm/instance_addresses.h"
#include "server/state/transaction.h"

namespace mesh::server {

namespace {

constexpr std::size_t kTxnOutcomeKeptBytesMax = 1024;  // for a retry, kRequestsKept times

model::CommandResult result_of(const Result<Applied>& applied, std::uint64_t index) {
  model::CommandResult result;
  result.index = index;
  if (applied.ok()) {
    result.applied = applied->applied;
    result.id = applied->id;
    result.txn = applied->txn;
  } else {
    result.code = static_cast<std::uint32_t>(applied.error().code);
    result.message = applied.error().message;
  }
  return result;
}

void remember(Transaction& tx, const model::Command& command, const model::CommandResult& result) {
  if (command.request_id.empty()) return;
  RequestRecord record;
  record.request_id = command.request_id;
  record.result = result;
  if (result.txn && encode(*result.txn).size() > kTxnOutcomeKeptBytesMax) record.result.txn.reset();
  tx.put(model::kTableRequests, request_key(tx.index()), encode(record));
}

}  // namespace

raft::ApplyResult StateMachine::apply(raft::Index index, ByteView payload) {
  const Result<model::Command> command = model::decode_command(payload);
  CHECK(command.ok(), "entry {} holds a command that this release cannot apply: {}", index.value(),
        command.error().message);
  if (const RequestRow* known = state_.requests().find(command->request_id)) {
    Bytes result(known->encoded_result());
    state_.catalog().advance(index.value());
    return {std::move(result), {}};
  }

  const Transaction::Origin origin{index.value(), std::max(state_.time(), command->time), command->random};
  // A copy of the state lets a refused command leave no trace, and costs whoever writes the way to each row in each tree. A
  // key-value command is never refused, unless it locks: it writes into the state itself.
  const bool certain = command->kind == model::CommandKind::Kv && command->kv()->op != model::KvOp::Lock;
  Transaction attempt(certain ? std::move(state_) : state_, origin);
  const Result<Applied> applied = model::visit_body(*command, [&attempt](const auto& body) { return server::apply(attempt, body); });
  CHECK(applied.ok() || !certain, "a key-value command was refused: {}", applied.error().message);
  if (applied.ok() && !certain) update_mesh_gateways(attempt);
  if (applied.ok() && !certain) record_history(attempt, state_, command->by);
  if (applied.ok() && !certain) raise_entry_indexes(attempt, state_, *command);  // not part of the history
  if (applied.ok() && command->restore()) hold_replaced_addresses(attempt, state_.catalog());
  else if (applied.ok() && !certain) update_instance_addresses(attempt, state_.catalog());
  Transaction tx = applied.ok() ? std::move(attempt) : Transaction(std::move(state_), origin);
  state_ = State();
  const model::CommandResult result = result_of(applied, index.value());
  end_broken_sessions(tx);
  if (!certain) drop_unused_token_secrets(tx);
  record_tombstones(tx);
  advance_time(tx);
  drop_stale_restore(tx);
  remember(tx, *command, result);

  Transaction::Outcome outcome = std::move(tx).finish();
  state_ = std::move(outcome.state);
  if (observer_ != nullptr) observer_->on_changes(outcome.changes, state_);
  raft::ApplyResult out{encode(result), {}};
  for (model::RowChange& row : outcome.changes.rows) {
    out.rows.push_back({row.table_id.value(), std::move(row.key), std::move(row.value)});
  }
  return out;
}

Status status_of(const Result<Bytes>& result) {
  if (!result.ok()) return result.error();
  MESH_TRY(applied, decode<model::CommandResult>(*result));
  return model::status_of(applied);
}

void StateMachine::begin_load() { loading_ = State(); }

Status StateMachine::load(const raft::Row& row) {
  if (MESH_MUTANT(SessionsNotLoaded) && row.table == model::kTableSessions.value()) return {};
  return loading_.change({model::TableId(row.table), row.key, row.value}, 0);
}

Status StateMachine::end_load(raft::Index applied) {
  loading_.loaded_at(applied.value());
  state_ = std::exchange(loading_, State());
  if (observer_ != nullptr) observer_->on_loaded(state_);
  return {};
}

}  // namespace mesh::server
