// Sessions: made and ended. docs/internals/decisions/sessions.md says why the delay of a lock ends by a command.
#include <algorithm>

#include "base/mutant.h"
#include "server/fsm/apply.h"
#include "server/state/silent_nodes.h"

namespace mesh::server {

namespace {

// The words are Consul's.
Status check_checks(const model::Catalog& catalog, const model::Node& node, const model::Session& session) {
  for (const std::string& id : model::check_ids(session)) {
    const model::Check* check = catalog.check(node.id, id);
    if (check == nullptr) return error(Code::Precondition, "Missing check '{}' registration on node {}", id, node.name);
    if (check->status == model::CheckStatus::Critical) return error(Code::Precondition, "Check '{}' is in critical state on node {}", id, node.name);
  }
  return {};
}

Status check_room(const SessionTable& sessions, const model::Node& node) {
  if (sessions.size() >= kSessionsMax) return error(Code::Overloaded, "there are {} sessions, and no room for more", kSessionsMax);
  if (sessions.on_node(node.id.text(), kSessionsOnNodeMax).size() < kSessionsOnNodeMax) return {};
  return error(Code::Overloaded, "node {} has {} sessions, and no room for more: /v1/session/node/{} shows them", node.name, kSessionsOnNodeMax,
               node.name);
}

void put_lock_delay(Transaction& tx, const Bytes& key, Duration delay) {
  if (delay <= Duration::zero() || MESH_MUTANT(LockDelayForgotten)) return;
  model::LockDelay row;
  row.key = key;
  row.delay = delay;
  tx.insert(model::kTableLockDelays, key, std::move(row));  // a key with a delay is not locked
}

void release(Transaction& tx, const model::Session& session, const Bytes& key) {
  if (MESH_MUTANT(EndLeavesLocks)) return;
  if (session.behavior == model::SessionBehavior::Delete) return tx.erase(model::kTableKv, key);
  const model::KvEntry existing = *tx.state().kv().entry(key);
  model::KvEntry entry = existing;
  entry.session.clear();
  tx.upsert(model::kTableKv, key, std::move(entry), &existing);
}

void end_session(Transaction& tx, const std::string& id) {
  const std::shared_ptr<const model::Session> session = tx.state().sessions().share(id);
  if (session == nullptr) return;
  for (const Bytes& key : tx.state().kv().held_by(id)) {
    release(tx, *session, key);
    put_lock_delay(tx, key, Duration(session->lock_delay));
  }
  const model::RowTable<model::PreparedQuery> queries = tx.catalog().queries();  // keeps alive what the loop looks at
  queries.each({}, [&](const Bytes& key, const model::PreparedQuery& query) {
    if (query.session == id) tx.erase(model::kTableQueries, key);
  });
  tx.erase(model::kTableSessions, id);
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::SessionCreateCommand& body) {
  const model::Node* node = tx.catalog().find_node(body.session.node);
  if (node == nullptr) return error(Code::Precondition, "Missing node registration: there is no node {}", body.session.node);
  MESH_TRY_STATUS(check_checks(tx.catalog(), *node, body.session));
  MESH_TRY_STATUS(check_room(tx.state().sessions(), *node));
  model::Session session = body.session;
  session.id = tx.next_uuid().to_string();
  session.node_id = node->id;
  session.node.clear();
  const Bytes key = session.id;
  tx.insert(model::kTableSessions, key, std::move(session));
  return Applied{true, key};
}

Result<Applied> apply(Transaction& tx, const model::SessionEndCommand& body) {
  for (const std::string& id : body.ids) end_session(tx, id);
  for (const model::DelayOver& over : body.delays) {
    const model::LockDelay* delay = tx.state().lock_delays().find(over.key);
    if (delay != nullptr && delay->create_index == over.index) tx.erase(model::kTableLockDelays, over.key);
  }
  return Applied{};
}

void end_broken_sessions(Transaction& tx) {
  if (tx.state().sessions().size() == 0 || MESH_MUTANT(CriticalKeepsSession)) return;
  const State& now = tx.state();
  std::vector<std::string> broken;
  const auto add = [&broken](const std::vector<std::string>& some) { broken.insert(broken.end(), some.begin(), some.end()); };
  for (const model::RowChange& row : tx.changes()) {
    if (row.table_id == model::kTableNodes && !row.value) add(now.sessions().on_node(row.key));
    if (row.table_id != model::kTableChecks) continue;
    const std::vector<std::string> with = now.sessions().with_check(row.key);
    if (with.empty()) continue;
    const std::size_t end = row.key.find('\0');
    const model::Check* check = now.catalog().check(model::NodeId(row.key.substr(0, end)), row.key.substr(end + 1));
    if (reports_silence(now, check)) continue;  // the leader's SessionTimers decide
    if (check == nullptr || check->status == model::CheckStatus::Critical) add(with);
  }
  for (const std::string& id : broken) end_session(tx, id);
}

}  // namespace mesh::server
