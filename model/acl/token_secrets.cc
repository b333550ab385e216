#include "model/acl/token_secrets.h"

#include "model/names.h"

namespace mesh::model {

MESH_ENUM_TABLE(SecretStorage, MESH_SECRET_STORAGE_VALUES)
MESH_MESSAGE_TABLE(AclSettings, MESH_ACL_SETTINGS_FIELDS)
MESH_MESSAGE_TABLE(TokenSecretsRequest, MESH_TOKEN_SECRETS_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(RevealedSecret, MESH_REVEALED_SECRET_FIELDS)
MESH_MESSAGE_TABLE(TokenSecretsResponse, MESH_TOKEN_SECRETS_RESPONSE_FIELDS)

std::string token_secret_owner(std::string_view accessor) {
  return std::string(kTokenOwnerPrefix).append(fold_name(accessor));
}

std::string query_secret_owner(std::string_view query_id) {
  return std::string(kQueryOwnerPrefix).append(query_id);
}

}  // namespace mesh::model
