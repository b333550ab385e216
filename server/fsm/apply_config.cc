// Configuration entries: where requests to a service go.
#include "model/openapi/uses.h"
#include "model/routing/canary_control.h"
#include "model/routing/gateway.h"
#include "model/rpc/entry_level.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

// For a transaction that has written or deleted an entry of this kind.
Status check_entry_references(Transaction& tx, const model::Catalog& before, model::ConfigKind kind, bool force) {
  constexpr auto kStrict = model::WaitingRoutes::Rejected;
  if (!cluster_supports(tx.state(), model::kWaitingRoutesLevel)) {
    MESH_TRY_STATUS(check_gateways(tx.catalog(), kStrict));
    return tx.check_chains();
  }
  MESH_TRY_STATUS(!cluster_supports(tx.state(), model::kBrokenEntriesLevel) ? tx.check_chains() : tx.check_chains(before, force));
  if (!defines_gateway_ports(kind)) return {};
  // Older agents skip a waiting route, but their meshctl can apply no file while there is one.
  const Status agents = check_agents_enforce(tx.state(), model::kWaitingRoutesLevel, "routes that wait for a gateway");
  if (agents.ok()) return {};
  const Status bound = check_gateways(tx.catalog(), kStrict);
  if (bound.ok() || !check_gateways(before, kStrict).ok()) return {};
  return error(Code::Invalid, "{}; {}", bound.error().message, agents.error().message);
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::ConfigPutCommand& body) {
  const model::Catalog before = tx.catalog();
  model::ConfigEntry next = body.entry;
  if (next.kind == model::ConfigKind::Mesh) next.name = model::kMeshEntryName;
  if (const Feature& kind = feature_of(next.kind); kind.older_agents == OlderAgents::Excluded)
    MESH_TRY_STATUS(check_agents_enforce(tx.state(), kind.level, fmt::format("{} entries", enum_text(next.kind))));
  const Applied done{true, model::config_name(next.kind, next.name)};
  const model::ConfigEntry* existing = before.config_entry(next.kind, next.name);
  next.create_index = existing != nullptr ? existing->create_index : 0;
  next.modify_index = existing != nullptr ? existing->modify_index : 0;
  next.updated_by = existing != nullptr ? existing->updated_by : std::string();
  // A canary step is exempt from the checks of a write. An undo that restores a status is not.
  const bool by_canary = next.canary_status && (!cluster_supports(tx.state(), model::kCanaryRestoreLevel) ||
                                                (existing != nullptr && model::differs_only_in_canary_status(*existing, next)));
  if (existing != nullptr && !next.canary_status) keep_canary_status(*existing, next);
  if (existing != nullptr && next == *existing) return done;
  if (body.cas && body.index != next.modify_index) return Applied{false, done.id};
  if (existing == nullptr && before.config_count() >= model::kConfigEntriesMax)
    return error(Code::Overloaded, "there are {} configuration entries: delete some", model::kConfigEntriesMax);
  if (uses_feature(next, model::kJwksCluster)) MESH_TRY_STATUS(check_agents_enforce(tx.state(), model::kJwksClusterLevel, model::kJwksCluster.name));
  if (!by_canary) MESH_TRY_STATUS(check_entry_rule(tx.state(), next));
  MESH_TRY_STATUS(check_contracts_exist(before, next));
  const std::size_t bytes = before.config_bytes() + encode(next).size() - (existing == nullptr ? 0 : encode(*existing).size());
  if (bytes > model::kConfigBytesMax && !by_canary) return error(Code::Overloaded, "the configuration entries have over {} MiB together: delete some", model::kConfigBytesMax >> 20);
  next.updated_by = body.entry.updated_by;
  tx.upsert(model::config_table(next.kind), model::config_key(next.kind, next.name), next, existing);
  MESH_TRY_STATUS(check_entry_references(tx, before, next.kind, body.force));
  if (next.kind == model::ConfigKind::SamenessGroup || uses_feature(next, model::kPeerReference)) MESH_TRY_STATUS(check_peer_rules(tx.state()));
  update_mesh_name(tx, next.name);
  update_names_routed_to_peers(tx);
  return done;
}

Result<Applied> apply(Transaction& tx, const model::ConfigDeleteCommand& body) {
  const model::Catalog before = tx.catalog();
  const Applied done{true, model::config_name(body.kind, body.name)};
  const model::ConfigEntry* existing = before.config_entry(body.kind, body.name);
  if (existing == nullptr) return done;
  if (body.cas && body.index != existing->modify_index) return Applied{false, done.id};
  MESH_TRY_STATUS(check_contract_unused(before, *existing));
  tx.erase(model::config_table(body.kind), model::config_key(body.kind, body.name));
  if (const Status left = check_entry_references(tx, before, body.kind, body.force); !left.ok()) return error(Code::Conflict, "{} is still needed: {}", done.id, left.error().message);
  update_mesh_name(tx, body.name);
  update_names_routed_to_peers(tx);
  return done;
}

}  // namespace mesh::server
