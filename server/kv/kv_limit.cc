#include "server/kv/kv_limit.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "model/rpc/protocol.h"
#include "model/rpc/txn.h"

namespace mesh::server {

namespace {

// What the command adds; 0 as well if it takes something away.
std::uint64_t growth(const KvTable& kv, const model::KvCommand& body) {
  using model::KvOp;
  if (body.op != KvOp::Set && body.op != KvOp::Cas && body.op != KvOp::Lock) return 0;
  const KvRow* existing = kv.find(body.key);
  if (existing == nullptr) return KvRow::bytes_for(body.key) + body.value.size();
  return body.value.size() - std::min(body.value.size(), existing->value().size());
}

}  // namespace

KvLimit::KvLimit(std::uint64_t bytes_max, MetricRegistry* metrics) : bytes_max_(bytes_max) {
  if (metrics == nullptr) return;
  bytes_ = metrics->gauge({"meshd_kv_bytes", "Memory used by the key-value store on this server"});
  metrics->gauge({"meshd_kv_bytes_max", "Key-value store size above which this server, as leader, rejects new keys"}).set(static_cast<double>(bytes_max));
}

Status KvLimit::check(const KvTable& kv, const model::Command& command) const {
  std::uint64_t added = command.kv() ? growth(kv, *command.kv()) : 0;
  for (std::size_t i = 0; command.txn() && i < command.txn()->ops.size(); ++i)
    if (const auto write = model::write_of(command.txn()->ops[i]); write && write->kv()) added += growth(kv, *write->kv());
  if (command.migrate())
    for (const model::KvEntry& entry : command.migrate()->keys) added += growth(kv, {.key = entry.key, .value = entry.value});
  if (added == 0 || kv.bytes() + added <= bytes_max_) return {};
  return error(Code::Precondition,
               "the key-value store is full ({} of {} MiB): delete unused keys ('meshctl kv delete'), or "
               "raise limits.kv_mib in meshd.yaml on all servers and restart them. Deletions and updates "
               "that do not enlarge a value are still accepted",
               kv.bytes() >> 20, bytes_max_ >> 20);
}

void KvLimit::show(const KvTable& kv) {
  bytes_.set(static_cast<double>(kv.bytes()));
  const bool near = model::is_nearly_full(kv.bytes(), bytes_max_);
  if (near && !warned_)
    LOG_WARN("the key-value store is nearly full and will soon reject new keys; delete keys or raise limits.kv_mib on all servers",
             {"mib", kv.bytes() >> 20}, {"of", bytes_max_ >> 20});
  warned_ = near;
}

}  // namespace mesh::server
