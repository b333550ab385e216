// Readable token secrets: the cluster setting, and the request with which an agent reads secrets from the
// leader (docs/internals/formats/token-secrets.md). Values; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "model/row.h"

namespace mesh::model {

inline constexpr std::string_view kHiddenSecret = "<hidden>";  // Consul's placeholder for a withheld secret
inline constexpr std::size_t kTokenSecretBytesMax = 512;
inline constexpr std::size_t kTokenSecretsPerRequest = 512;

#define MESH_SECRET_STORAGE_VALUES(E) E(0, Hashed, "hashed") E(1, Readable, "readable")
MESH_ENUM(SecretStorage, std::uint8_t, MESH_SECRET_STORAGE_VALUES)

// The row exists only while secrets are readable. It has its own table, because released agents skip an
// unknown table, whereas an unknown field invalidates their catalog cache.
#define MESH_ACL_SETTINGS_FIELDS(F)           \
  F(1, SecretStorage, secrets, "Secrets", "") \
  MESH_ROW_FIELDS(F)
struct AclSettings {
  MESH_MESSAGE(AclSettings, MESH_ACL_SETTINGS_FIELDS)
};

// Part of each command that sets a secret's hash. The leader always clears `secret` before it proposes the
// command, and sets `sealed_secret` only while secrets are readable.
#define MESH_COMMAND_SECRET_FIELDS(F)                                             \
  F(36, std::string, secret, "Secret", "never in the Raft log", kBytes | kHidden) \
  F(37, Bytes, sealed_secret, "SealedSecret", "encrypted with ca.key", kBytes | kHidden)

// A secret is stored under the name of its owner: "token/ACCESSOR" or "query/ID".
inline constexpr std::string_view kTokenOwnerPrefix = "token/";
inline constexpr std::string_view kQueryOwnerPrefix = "query/";
// With an auth method's ID, names the client secret in that method's own row.
inline constexpr std::string_view kAuthMethodOwnerPrefix = "auth-method/";
[[nodiscard]] std::string token_secret_owner(std::string_view accessor);
[[nodiscard]] std::string query_secret_owner(std::string_view query_id);

// Requires acl:write. Errors: Denied; Precondition or Corrupt if the leader's ca.key is missing or wrong.
inline constexpr std::string_view kTokenSecretsPath = "/mesh.Server/TokenSecrets";

#define MESH_TOKEN_SECRETS_REQUEST_FIELDS(F)                                     \
  F(1, ListOf<std::string>, owners, "Owners", "kTokenSecretsPerRequest at most") \
  F(2, std::string, token, "Token", "see ApplyRequest", kHidden)                 \
  F(3, std::string, by, "By", "the user, for the leader's log")
struct TokenSecretsRequest {
  MESH_MESSAGE(TokenSecretsRequest, MESH_TOKEN_SECRETS_REQUEST_FIELDS)
};

#define MESH_REVEALED_SECRET_FIELDS(F)  \
  F(1, std::string, owner, "Owner", "") \
  F(2, std::string, secret, "Secret", "", kBytes | kHidden)
struct RevealedSecret {
  MESH_MESSAGE(RevealedSecret, MESH_REVEALED_SECRET_FIELDS)
};

#define MESH_TOKEN_SECRETS_RESPONSE_FIELDS(F) \
  F(1, ListOf<RevealedSecret>, secrets, "Secrets", "omits the owners without a stored secret")
struct TokenSecretsResponse {
  MESH_MESSAGE(TokenSecretsResponse, MESH_TOKEN_SECRETS_RESPONSE_FIELDS)
};

}  // namespace mesh::model
