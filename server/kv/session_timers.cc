#include "server/kv/session_timers.h"

#include <algorithm>

#include "base/mutant.h"
#include "server/rpc/validate.h"
#include "server/state/silent_nodes.h"

namespace mesh::server {

void SessionTimers::Countdown::start(const Bytes& what, MonoTime until) {
  stop(what);
  until_.emplace(what, until);
  order_.emplace(until, what);
}

void SessionTimers::Countdown::stop(const Bytes& what) {
  const auto found = until_.find(what);
  if (found == until_.end()) return;
  order_.erase({found->second, what});
  until_.erase(found);
}

std::vector<Bytes> SessionTimers::Countdown::over(MonoTime now, std::size_t most) const {
  std::vector<Bytes> out;
  for (auto it = order_.begin(); it != order_.end() && it->first <= now && out.size() < most; ++it) out.push_back(it->second);
  return out;
}

MonoTime SessionTimers::Countdown::end_of(const Bytes& what) const {
  const auto found = until_.find(what);
  return found == until_.end() ? kNever : found->second;
}

void SessionTimers::lead(MonoTime now, const State& state) {
  stop();
  state.sessions().rows().each({}, [&](const Bytes&, const model::Session& session) {
    begin(MESH_MUTANT(SessionTimeNotRestarted) ? now - kGrace * model::ttl_of(session) : now, session);
    note_silence(now, session, state);
  });
  state.lock_delays().each({}, [&](const Bytes& key, const model::LockDelay& delay) {
    delays_.start(key, MESH_MUTANT(LockDelayNotRestarted) ? now : now + delay.delay);
  });
}

void SessionTimers::begin(MonoTime now, const model::Session& session) {
  const Duration ttl = model::ttl_of(session);
  if (ttl > Duration::zero()) sessions_.start(session.id, now + kGrace * ttl);
}

void SessionTimers::note_silence(MonoTime now, const model::Session& session, const State& state) {
  const bool silent = reports_silence(state, state.catalog().check(session.node_id, model::kSerfHealth)) &&
                      std::ranges::count(model::check_ids(session), model::kSerfHealth) != 0;
  if (!silent) silent_.stop(session.id);
  else if (silent_.end_of(session.id) == kNever) silent_.start(session.id, now + silence_timeout_);
}

void SessionTimers::on_agent_gone(MonoTime now, const model::NodeId& node, const State& state) {
  for (const std::string& id : state.sessions().on_node(node.text()))
    if (silent_.end_of(id) != kNever) silent_.start(id, now);
}

void SessionTimers::on_changes(MonoTime now, const model::ChangeSet& changes, const State& state) {
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id == model::kTableSessions) {
      sessions_.stop(row.key);
      silent_.stop(row.key);
      if (const model::Session* session = state.sessions().find(row.key)) {
        begin(now, *session);
        note_silence(now, *session, state);
      }
    } else if (row.table_id == model::kTableChecks && state.sessions().size() != 0) {
      for (const std::string& id : state.sessions().with_check(row.key)) note_silence(now, *state.sessions().find(id), state);
    } else if (row.table_id == model::kTableLockDelays) {
      if (const model::LockDelay* delay = state.lock_delays().find(row.key)) delays_.start(row.key, now + delay->delay);
      else delays_.stop(row.key);
    }
  }
}

bool SessionTimers::renew(MonoTime now, const model::Session& session) {
  if (ending_.contains(session.id) && !MESH_MUTANT(EndingSessionRenewed)) return false;
  begin(now, session);
  return true;
}

std::optional<model::SessionEndCommand> SessionTimers::due(MonoTime now, const State& state) {
  if (now < next_deadline()) return std::nullopt;
  model::SessionEndCommand command;
  // Once proposed, the end must stay due even if the node recovers.
  for (const Bytes& id : silent_.over(now, kSessionEndsMax)) sessions_.start(id, silent_.end_of(id));
  command.ids = sessions_.over(now, kSessionEndsMax);
  std::size_t key_bytes = 0;
  for (Bytes& key : delays_.over(now, kDelayEndsMax)) {
    key_bytes += key.size();
    if (key_bytes > kDelayEndBytesMax) break;
    const std::uint64_t index = state.lock_delays().find(key)->create_index;
    command.delays.push_back({std::move(key), index});
  }
  under_way_ = true;
  ending_ = {command.ids.begin(), command.ids.end()};
  return command;
}

MonoTime SessionTimers::next_deadline() const {
  return under_way_ ? kNever : std::max(again_from_, std::min({sessions_.first(), silent_.first(), delays_.first()}));
}

}  // namespace mesh::server
