#include "server/membership/server_status.h"

#include <algorithm>
#include <map>

#include "model/cluster/server_health.h"
#include "model/names.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

model::ServerRole role_of(const raft::Core& core, raft::ServerId server) {
  if (server == core.leader()) return model::ServerRole::Leader;
  if (core.configuration().is_voter(server)) return model::ServerRole::Voter;
  if (core.configuration().is_learner(server)) return model::ServerRole::Learner;
  return model::ServerRole::None;
}

std::string text_of(raft::Burden burden) { return burden == raft::Burden::None ? std::string() : std::string(enum_text(burden)); }

// `level_wanted`: of the commands that the cluster could use.
std::string trouble_of(const raft::FollowerView& seen, std::uint32_t level_wanted) {
  if (seen.damaged) return std::string(model::kTroubleLogDamaged);
  if (seen.burden <= raft::Burden::SlowDisk && seen.stalled_for >= model::kServerStalledAfter) return std::string(model::kTroubleStalled);
  if (seen.burden == raft::Burden::None && seen.state_differs) return "state differs";
  if (seen.burden == raft::Burden::None && seen.command_level < level_wanted) return std::string(model::kTroubleOlderRelease);
  return text_of(seen.burden);
}

void add_contact(model::ServerStatus& status, const raft::FollowerView& seen, const raft::Core& core, MonoTime now) {
  status.last_contact = std::max(now - seen.heard, Duration::zero());
  if (seen.stalled_for >= model::kServerStalledAfter) status.stalled_for = seen.stalled_for;
  const raft::Index held = status.stalled_for ? std::min(seen.match, seen.applied) : seen.match;
  status.lag = core.last().index.value() - std::min(held.value(), core.last().index.value());
}

}  // namespace

std::vector<std::string> server_addresses(const State& state) {
  std::vector<std::string> out;
  state.servers().each({}, [&](const Bytes&, const model::Server& row) {
    if (!row.address.empty()) out.push_back(row.address);
  });
  return out;
}

std::vector<std::string> voter_addresses(const State& state, const raft::Configuration& configuration) {
  std::vector<std::string> out;
  for (const raft::ServerId voter : configuration.voters) {
    if (std::string address = server_address(state, voter); !address.empty()) out.push_back(std::move(address));
  }
  return out;
}

std::string server_address(const State& state, raft::ServerId server) {
  const model::Server* row = state.catalog().server(server.value());
  return row == nullptr ? std::string() : row->address;
}

Result<raft::ServerId> find_server(const State& state, std::string_view text) {
  if (text.empty()) return raft::kNoServer;
  std::string known;
  raft::ServerId found = raft::kNoServer;
  state.servers().each({}, [&](const Bytes&, const model::Server& row) {
    if (row.node_id.text() == text || model::same_name(row.name, text) || std::to_string(row.server_id) == text) found = raft::ServerId(row.server_id);
    known += known.empty() ? row.name : ", " + row.name;
  });
  if (found != raft::kNoServer) return found;
  return error(Code::NotFound, "the cluster has no server {}; it has {}", text, known.empty() ? "none" : known);
}

std::vector<model::ServerStatus> server_statuses(const State& state, const raft::Core& core, MonoTime now) {
  std::map<raft::ServerId, model::ServerStatus> servers;
  state.servers().each({}, [&](const Bytes&, const model::Server& row) {
    model::ServerStatus& status = servers[raft::ServerId(row.server_id)];
    status.node_id = row.node_id.text();
    status.name = row.name;
    status.address = row.address;
  });
  for (const auto* members : {&core.configuration().voters, &core.configuration().learners}) {
    for (const raft::ServerId member : *members) servers.try_emplace(member);
  }
  const std::uint32_t level_wanted = level_in_force(state) < core.command_level() ? core.command_level() : 0;
  for (const raft::FollowerView& seen : core.followers()) {
    add_contact(servers[seen.id], seen, core, now);
    servers[seen.id].trouble = trouble_of(seen, level_wanted);
  }
  servers[core.self()].trouble = core.damaged() ? std::string(model::kTroubleLogDamaged) : text_of(core.burden());
  std::vector<model::ServerStatus> out;
  for (auto& [id, status] : servers) {
    status.server_id = id.value();
    status.role = role_of(core, id);
    out.push_back(std::move(status));
  }
  return out;
}

}  // namespace mesh::server
