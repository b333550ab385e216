// Prepared queries.
#include "model/names.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {

Result<Applied> apply(Transaction& tx, const model::QueryPutCommand& body) {
  model::PreparedQuery query = body.query;
  const model::RowTable<model::PreparedQuery> all = tx.catalog().queries();
  const model::PreparedQuery* existing = all.find(query.id);
  if (!query.id.empty() && existing == nullptr) return error(Code::NotFound, "Query not found");
  if (body.cas && *body.cas != (existing == nullptr ? 0 : existing->modify_index)) return Applied{false, query.id};
  if (!query.session.empty() && tx.state().sessions().find(query.session) == nullptr) return error(Code::Precondition, "invalid session \"{}\"", query.session);
  if (existing == nullptr && all.size() >= model::kQueriesMax) return error(Code::Overloaded, "there are {} prepared queries: delete some", model::kQueriesMax);
  bool taken = all.find(query.name) != nullptr;
  all.each({}, [&](const Bytes&, const model::PreparedQuery& other) {
    const bool both_named = !query.name.empty() || (query.is_template() && other.is_template());
    taken = taken || (&other != existing && both_named && model::same_name(other.name, query.name));
  });
  if (taken) return error(Code::Conflict, "name '{}' aliases an existing query name", query.name);
  if (query.id.empty()) query.id = tx.next_uuid().to_string();
  tx.upsert(model::kTableQueries, query.id, query, existing);
  store_token_secret(tx, {model::query_secret_owner(query.id), query.token_hash, body.sealed_secret});
  if (has_peer_fields(query)) MESH_TRY_STATUS(check_peer_rules(tx.state()));
  return Applied{true, query.id};
}

Result<Applied> apply(Transaction& tx, const model::QueryDeleteCommand& body) {
  if (tx.catalog().queries().find(body.id) == nullptr) return error(Code::NotFound, "Query not found");
  tx.erase(model::kTableQueries, body.id);
  return Applied{true, body.id};
}

}  // namespace mesh::server
