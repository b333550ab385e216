#include "server/kv/session_timers.h"

#include <algorithm>

#include "base/mutant.h"
#include "server/rpc/validate.h"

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

void SessionTimers::lead(MonoTime now, const State& state) {
  stop();
  state.sessions().rows().each({}, [&](const Bytes&, const model::Session& session) {
    begin(MESH_MUTANT(SessionTimeNotRestarted) ? now - kGrace * model::ttl_of(session) : now, session);
  });
  state.lock_delays().each({}, [&](const Bytes& key, const model::LockDelay& delay) {
    delays_.start(key, MESH_MUTANT(LockDelayNotRestarted) ? now : now + delay.delay);
  });
}

void SessionTimers::begin(MonoTime now, const model::Session& session) {
  const Duration ttl = model::ttl_of(session);
  if (ttl > Duration::zero()) sessions_.start(session.id, now + kGrace * ttl);
}

void SessionTimers::on_changes(MonoTime now, const model::ChangeSet& changes, const State& state) {
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id == model::kTableSessions) {
      if (const model::Session* session = state.sessions().find(row.key)) begin(now, *session);
      else sessions_.stop(row.key);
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

MonoTime SessionTimers::next_deadline() const { return under_way_ ? kNever : std::max(again_from_, std::min(sessions_.first(), delays_.first())); }

}  // namespace mesh::server
