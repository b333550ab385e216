// Adds certificates to the revocation list and removes expired entries.
#include "model/config/config.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {

namespace {

Result<model::Leaf> revocable_leaf(const State& state, const std::string& serial) {
  const model::Leaf* found = state.lookups().leaf_with_serial(serial);
  if (found == nullptr)
    return error(Code::NotFound,
                 "no unexpired certificate has serial number {}; see 'meshctl certificates list'", serial);
  if (!found->service.empty()) return *found;
  const model::Member* member = state.member(found->node_id);
  return error(
      Code::Invalid,
      "{0} is the node certificate of {1}, and anyone with its key could request another; revoke the key "
      "with 'meshctl cluster remove {1}', then join the host again",
      serial, member == nullptr ? found->node_id.text() : member->name);
}

}  // namespace

void drop_expired_revocations(Transaction& tx) {
  if (is_time_doubtful(tx)) return;  // the certificates may really be valid
  // An agent with tls.grace may accept a certificate for this long after its expiry.
  const WallTime limit = tx.time() - model::kTlsGraceMax;
  for (Bytes& serial : tx.state().expiries().keys_until(model::kTableRevocations, limit))
    if (tx.catalog().revocations().find(serial)->not_after < limit)
      tx.erase(model::kTableRevocations, std::move(serial));
}

Result<Applied> apply(Transaction& tx, const model::CertificateRevokeCommand& body) {
  if (tx.catalog().revocations().find(body.serial) != nullptr) return Applied{true, body.serial};
  MESH_TRY(leaf, revocable_leaf(tx.state(), body.serial));
  MESH_TRY_STATUS(revoke_leaf(tx, leaf, body.reason));
  return Applied{true, body.serial};
}

Status revoke_leaf(Transaction& tx, const model::Leaf& leaf, const std::string& reason) {
  MESH_TRY_STATUS(check_agents_enforce(tx.state(), model::kRevocationLevel, "certificate revocations"));
  drop_expired_revocations(tx);
  if (tx.catalog().revocations().size() >= model::kRevocationsMax)
    return error(
        Code::Precondition,
        "the revocation list is full ({} certificates); replace all certificates with 'meshctl ca rotate' "
        "and 'meshctl ca revoke'",
        model::kRevocationsMax);
  model::Revocation row;
  row.serial = leaf.serial;
  row.node_id = leaf.node_id;
  row.service = leaf.service;
  row.not_after = leaf.not_after;
  row.revoked_at = tx.time();
  row.reason = reason;
  tx.upsert<model::Revocation>(model::kTableRevocations, leaf.serial, std::move(row), nullptr);
  return {};
}

}  // namespace mesh::server
