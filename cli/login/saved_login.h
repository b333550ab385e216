// The token of `meshctl login`, in $XDG_CONFIG_HOME/meshd/logins. Each agent address has its own file, so a
// token is sent only to the agent that issued it. `agent` is Client::agent(). Main thread.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "base/schema/message.h"

namespace mesh::cli {

#define MESH_SAVED_LOGIN_FIELDS(F)                 \
  F(1, std::string, secret, "SecretID", "")        \
  F(2, std::string, user, "User", "")              \
  F(3, WallTime, expires_at, "ExpirationTime", "") \
  F(4, MapOf<std::string>, flags, "Flags", "the TLS flags of the login; see saved_address.h", kOmitEmpty)
struct SavedLogin {
  MESH_MESSAGE(SavedLogin, MESH_SAVED_LOGIN_FIELDS)
};

// Errors: Precondition if the user has no home directory.
[[nodiscard]] Result<std::string> saved_login_path(std::string_view agent);
[[nodiscard]] Status save_login(std::string_view agent, const SavedLogin& login);
// Ignores another user's file, which sudo can expose.
[[nodiscard]] Result<std::optional<SavedLogin>> read_saved_login(std::string_view agent);

// The secret to send with a command such as "kv put"; empty if there is none. An expired login is an error,
// because the command would run under another name. Root only gets a warning, so that its cron jobs continue.
[[nodiscard]] Result<std::string> saved_token(std::string_view agent, std::string_view command);

}  // namespace mesh::cli
