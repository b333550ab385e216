#include "model/rpc/txn.h"

#include <algorithm>

namespace mesh::model {
namespace {

bool verb_writes(TxnVerb verb) { return verb >= TxnVerb::Set && verb <= TxnVerb::Unlock; }

KvOp kv_op_of(TxnVerb verb) {
  switch (verb) {
    case TxnVerb::Cas: return KvOp::Cas;
    case TxnVerb::Delete: return KvOp::Delete;
    case TxnVerb::DeleteCas: return KvOp::DeleteCas;
    case TxnVerb::DeleteTree: return KvOp::DeleteTree;
    case TxnVerb::Lock: return KvOp::Lock;
    case TxnVerb::Unlock: return KvOp::Unlock;
    default: return KvOp::Set;
  }
}

std::string_view txn_op_fault(const TxnOp& op) {
  const TxnRow& row = op.row;
  if (row.kv.has_value() == row.node.has_value() || int{row.kv.has_value()} + row.service.has_value() + row.check.has_value() > 1)
    return "needs one of KV, Node, Service and Check";
  if (row.kv) return row.kv->key.size() > kKvKeyMax ? "has a key that is too long" : "";
  if (op.verb > TxnVerb::DeleteCas) return "has a verb that is for keys alone";
  if (row.node->name.empty() && (row.node->id.empty() || row.service || row.check)) return "names no node";
  return (row.service && row.service->id.empty()) || (row.check && row.check->check_id.empty()) ? "has no ID" : "";
}

}  // namespace

Status check_shape(const TxnCommand& txn) {
  if (txn.ops.size() > kTxnOpsMax) return error(Code::Invalid, "Transaction contains too many operations ({} > {})", txn.ops.size(), kTxnOpsMax);
  for (std::size_t i = 0; i < txn.ops.size(); ++i)
    if (const std::string_view fault = txn_op_fault(txn.ops[i]); !fault.empty()) return error(Code::Invalid, "operation {} {}", i, fault);
  const std::size_t bytes = encode(txn).size();
  return bytes <= kTxnBytesMax ? Status() : error(Code::Invalid, "Transaction is too large ({} > {} bytes)", bytes, kTxnBytesMax);
}

std::optional<Command> write_of(const TxnOp& op) {
  if (!verb_writes(op.verb)) return std::nullopt;
  const TxnRow& row = op.row;
  if (row.kv)
    return make_command(KvCommand{kv_op_of(op.verb), row.kv->key, row.kv->value, row.kv->flags, op.verb == TxnVerb::DeleteTree ? kTxnTreeKeysMax : op.index, row.kv->session});
  if (op.verb == TxnVerb::Delete || op.verb == TxnVerb::DeleteCas)
    return make_command(DeregisterCommand{row.node->name.empty() ? row.node->id.text() : row.node->name, row.service ? row.service->id : "", row.check ? row.check->check_id : "", true});
  RegisterCommand body{.node = *row.node, .skip_node_update = row.service || row.check};
  if (row.service) body.services.push_back(*row.service);
  if (row.check) body.checks.push_back(*row.check);
  set_owner(body, Owner::Catalog);
  return make_command(std::move(body));
}

bool only_reads(const TxnCommand& txn) {
  return std::none_of(txn.ops.begin(), txn.ops.end(), [](const TxnOp& op) { return verb_writes(op.verb); });
}

}  // namespace mesh::model
