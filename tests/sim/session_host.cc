#include "tests/sim/session_host.h"

#include "tests/sim/outcome.h"

namespace mesh::sim {
namespace {

template <class Row>
void add_changes(model::TableId table, const model::RowTable<Row>& before, const model::RowTable<Row>& now, model::ChangeSet& out) {
  before.each({}, [&](const Bytes& key, const Row&) {
    if (now.find(key) == nullptr) out.rows.push_back({table, key, std::nullopt});
  });
  now.each({}, [&](const Bytes& key, const Row& row) {
    const Row* old = before.find(key);
    if (old == nullptr || !(*old == row)) out.rows.push_back({table, key, mesh::encode(row)});
  });
}

}  // namespace

bool SessionHost::leads() const {
  const raft::Core* core = server_.core();
  return core != nullptr && core->serves();
}

void SessionHost::on_leads() {
  ending_.reset();
  sessions_ = state().sessions();
  delays_ = state().lock_delays();
  timers_.lead(server_.process().now(), state());
}

void SessionHost::keep_up() {
  model::ChangeSet changes;
  add_changes(model::kTableSessions, sessions_.rows(), state().sessions().rows(), changes);
  add_changes(model::kTableLockDelays, delays_, state().lock_delays(), changes);
  state().sessions().rows().each({}, [&](const Bytes&, const model::Session& session) {  // the timers read the row themselves
    changes.rows.push_back({model::kTableChecks, model::key_on_node(session.node_id, model::kSerfHealth), std::nullopt});
  });
  sessions_ = state().sessions();
  delays_ = state().lock_delays();
  timers_.on_changes(server_.process().now(), changes, state());
}

void SessionHost::look() {
  if (!leads()) return;
  keep_up();
  if (ending_ && server_.core()->applied() >= *ending_) {
    ending_.reset();
    timers_.settled();
  }
  auto command = timers_.due(server_.process().now(), state());
  if (!command) return;
  TRACE(queue_, "locks: server {} ends {} sessions and {} delays", host_, command->ids.size(), command->delays.size());
  server_.propose(model::make_command(std::move(*command)));
  ending_ = server_.core()->last().index;
}

SessionHost::Renewal SessionHost::renew(const std::string& session) {
  const MonoTime now = server_.process().now();
  if (!leads() || !server_.core()->lease_valid(now)) return Renewal::Refused;
  const model::Session* found = state().sessions().find(session);
  if (found == nullptr) return Renewal::Gone;
  return timers_.renew(now, *found) ? Renewal::Done : Renewal::Refused;
}

}  // namespace mesh::sim
