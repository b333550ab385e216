#include "model/peering/forwarding.h"

namespace mesh::model {

MESH_ENUM_TABLE(PolicySubject, MESH_POLICY_SUBJECT_VALUES)
MESH_MESSAGE_TABLE(SiblingRequest, MESH_SIBLING_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(Delegation, MESH_DELEGATION_FIELDS)
MESH_MESSAGE_TABLE(PolicyReadRequest, MESH_POLICY_READ_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(PolicyReadResponse, MESH_POLICY_READ_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(FireEventRequest, MESH_FIRE_EVENT_REQUEST_FIELDS)

Status check_forwardable(const Command& command) {
  if (!is_whole(command)) return error(Code::Invalid, "the command has no body");
  const ConfigEntry* entry = command.config_put() ? &command.config_put()->entry : nullptr;
  const bool has_key =
      entry != nullptr && (entry->kind == ConfigKind::InlineCertificate || !entry->private_key.empty() ||
                           entry->oidc || has_external_account(*entry));
  if (has_key || (command.query_put() && !command.query_put()->query.token_hash.empty()))
    return error(Code::Denied,
                 "private keys and tokens are never forwarded; write this in its own datacenter");
  if (command.kv() || command.txn() || command.session_create() || command.session_end() ||
      command.registration() || command.deregistration() || command.config_put() || command.config_delete() ||
      command.intention_upsert() || command.intention_delete() || command.intention_default() ||
      command.intention_batch() || command.query_put() || command.query_delete())
    return {};
  return error(Code::Denied, "commands of kind '{}' are never forwarded", enum_text(command.kind));
}

Status check_sibling(const Peering* peering, std::string_view alias) {
  if (peering == nullptr || !peering->is_trusted())
    return error(Code::Precondition, "No path to datacenter \"{}\": there is no such peering", alias);
  if (peering->is_sibling()) return {};
  return error(Code::Denied, "peer \"{}\" is a partner; forwarding requires mode sibling on both sides",
               alias);
}

}  // namespace mesh::model
