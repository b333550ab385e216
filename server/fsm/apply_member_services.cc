// Changes the services that a member may run.
#include <fmt/ranges.h>

#include <set>

#include "model/config/config.h"
#include "model/names.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {
namespace {

// Other rows were written to the catalog with an ACL token, which the patterns do not restrict.
Status erase_excluded_instances(Transaction& tx, const model::Member& member, bool force) {
  const model::Catalog before = tx.catalog();
  std::set<std::string> excluded;
  for (const model::ServiceInstance* instance : before.instances_on(member.node_id)) {
    if (instance->owner != model::Owner::Agent) continue;
    const std::string& target = instance->proxy->service;
    if (model::service_allowed(member.services, instance->name) &&
        (target.empty() || model::service_allowed(member.services, target)))
      continue;
    excluded.insert(instance->name);
    MESH_TRY_STATUS(
        apply(tx, model::DeregisterCommand{.node = member.node_id.text(), .service_id = instance->id}));
  }
  if (before.mesh_gateway(member.node_id) != nullptr && member.kind == model::JoinKind::Agent &&
      !model::service_allowed(member.services, model::kMeshGatewayService)) {
    excluded.emplace(model::kMeshGatewayService);
    tx.erase(model::kTableMeshGateways, member.node_id.text());
  }
  if (excluded.empty() || force) return {};
  return error(Code::Precondition,
               "{} runs services that would no longer be allowed: {}; remove them first, or force the change "
               "to deregister them",
               member.name, fmt::join(excluded, ", "));
}

// Without this, the host could act as these services until their certificates expire.
Status revoke_excluded_leaves(Transaction& tx, const model::Member& member) {
  std::vector<model::Leaf> excluded;
  const WallTime unusable_before = is_time_doubtful(tx) ? WallTime() : tx.time() - model::kTlsGraceMax;
  for (const model::Leaf* leaf : tx.state().lookups().leaves_of(member.node_id)) {
    if (!leaf->service.empty() && leaf->not_after >= unusable_before &&
        !model::service_allowed(member.services, leaf->service) &&
        tx.catalog().revocations().find(leaf->serial) == nullptr)
      excluded.push_back(*leaf);
  }
  for (const model::Leaf& leaf : excluded)
    MESH_TRY_STATUS(revoke_leaf(tx, leaf, "the host may no longer run the service"));
  return {};
}

}  // namespace

Result<model::Member> current_member(const State& state, const std::string& node) {
  const model::NodeId* named = state.member_named(node);
  const model::Member* member = state.member(named != nullptr ? named->text() : model::fold_name(node));
  if (member == nullptr || member->revoked_at) return error(Code::NotFound, "the mesh has no node {}", node);
  return *member;
}

Result<Applied> apply(Transaction& tx, const model::MemberServicesCommand& body) {
  MESH_TRY(before, current_member(tx.state(), body.node));
  if (std::set(before.services.begin(), before.services.end()) ==
      std::set(body.services.begin(), body.services.end()))
    return Applied{false, before.node_id.text()};
  // An older agent would keep its list, and the servers would then reject all of its registrations.
  if (agent_level(tx.state(), before) < model::kAllowedServicesLevel)
    return error(Code::Unsupported,
                 "{} runs an older release, which cannot change its allowed services; upgrade it first",
                 before.name);
  model::Member member = before;
  member.services = body.services;
  MESH_TRY_STATUS(erase_excluded_instances(tx, member, body.force));
  MESH_TRY_STATUS(revoke_excluded_leaves(tx, member));
  tx.upsert(model::kTableMembers, before.node_id.text(), std::move(member), &before);
  return Applied{true, before.node_id.text()};
}

}  // namespace mesh::server
