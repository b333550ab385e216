#include "server/state/long_keys.h"

#include <algorithm>
#include <string>

#include "model/rpc/txn.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

bool is_new_long_key(const KvTable& kv, std::string_view key) {
  return model::is_long_key(key) && kv.find(key) == nullptr;
}

bool creates_long_key(const KvTable& kv, const model::KvCommand& body) {
  using enum model::KvOp;
  return (body.op == Set || body.op == Cas || body.op == Lock) && is_new_long_key(kv, body.key);
}

bool creates_long_key(const KvTable& kv, const model::Command& command) {
  if (const auto* body = command.kv()) return creates_long_key(kv, *body);
  if (const auto* body = command.migrate())
    return std::ranges::any_of(body->keys,
                               [&kv](const model::KvEntry& entry) { return is_new_long_key(kv, entry.key); });
  return command.txn() != nullptr && std::ranges::any_of(command.txn()->ops, [&kv](const model::TxnOp& op) {
           const auto write = model::write_of(op);
           return write && write->kv() != nullptr && creates_long_key(kv, *write->kv());
         });
}

// Below the level, the state machine must return what released servers return.
bool stores_long_keys(const State& state) {
  return state.kv().long_keys() != 0 && cluster_supports(state, model::kLongKeysLevel);
}

Status check_members_use_long_keys(const State& state, std::string_view subject) {
  const std::string hosts = hosts_below(state, model::kLongKeysLevel);
  if (hosts.empty()) return {};
  return error(Code::Unsupported,
               "hosts that run an older release cannot use {} of more than {} bytes: {}; upgrade them, or "
               "remove them with 'meshctl cluster remove NAME'",
               subject, model::kKvShortKeyMax, hosts);
}

}  // namespace

Status check_long_key_write(const State& state, const model::Command& command) {
  if (!model::has_long_key(command)) return {};
  MESH_TRY_STATUS(check_level(state, command).context("a key exceeds {} bytes", model::kKvShortKeyMax));
  return creates_long_key(state.kv(), command) ? check_members_use_long_keys(state, "keys") : Status();
}

Status check_restored_keys(const State& state) {
  return stores_long_keys(state) ? check_members_use_long_keys(state, "the snapshot's keys") : Status();
}

Status check_long_key_join(const State& state, std::string_view host, std::uint32_t level) {
  if (level >= model::kLongKeysLevel || !stores_long_keys(state)) return {};
  return error(Code::Unsupported,
               "{} runs an older release that cannot use the stored keys of more than {} bytes; install the "
               "release that the servers run",
               host, model::kKvShortKeyMax);
}

}  // namespace mesh::server
