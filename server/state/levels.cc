#include "server/state/levels.h"

#include <algorithm>

#include "base/mutant.h"

namespace mesh::server {

std::uint32_t level_in_force(const State& state) {
  const model::Cluster* cluster = state.catalog().cluster();
  return cluster == nullptr ? model::kCommandLevel : std::max(cluster->level, std::uint32_t{1});
}

bool cluster_supports(const State& state, std::uint32_t feature) { return level_in_force(state) >= feature; }

Status check_level(const State& state, const model::Command& command) {
  const std::uint32_t in_force = level_in_force(state);
  const std::uint32_t needed = model::level_of(command);
  if (needed <= in_force || MESH_MUTANT(LevelNotAsked)) return {};
  return error(Code::Unsupported,
               "this needs command level {}, and the cluster uses {} until every server is upgraded "
               "('meshctl cluster status' shows the older ones) and autopilot.command_level_max allows it",
               needed, in_force);
}

void lower_to_level(const State& state, model::Command& command) {
  if (!model::is_whole(command) || model::level_of(command) <= level_in_force(state)) return;
  if (command.kv() && command.kv()->op == model::KvOp::DeleteTree) command.kv()->index = 0;
  if (command.deregistration()) command.deregistration()->withdraw = false;
  if (command.intention_upsert()) command.intention_upsert()->only_new = false;
  if (command.registration()) model::set_owner(*command.registration(), model::Owner::Agent);
}

Status check_joins_level(const State& state, model::JoinKind kind, std::uint32_t command_level) {
  const std::uint32_t known = std::max(command_level, std::uint32_t{1});
  if (kind != model::JoinKind::Server || known >= level_in_force(state)) return {};
  return error(Code::Unsupported, "the cluster uses command level {}, and this host's release knows {}: install the release that the servers run",
               level_in_force(state), known);
}

Status check_release(const State& state) {
  const std::uint32_t in_force = level_in_force(state);
  if (in_force <= model::kCommandLevel) return {};
  return error(Code::Unsupported, "the cluster uses command level {}, but this release supports only {}; install the release that the other servers run",
               in_force, model::kCommandLevel);
}

}  // namespace mesh::server
