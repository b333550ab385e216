// tokens.json, which holds the agent tokens that were set through the API, and its one-time import from a
// Consul agent's data directory. Blocking; any thread. No error message contains a token.
#pragma once

#include <string>

#include "base/result.h"
#include "model/config/config.h"

namespace mesh::agent {

// A missing file holds no tokens.
[[nodiscard]] Result<model::AgentTokens> read_saved_tokens(const std::string& data_dir);
[[nodiscard]] Status write_saved_tokens(const std::string& data_dir, const model::AgentTokens& tokens);

// Whether the configuration asks for Consul's tokens, and tokens.json does not exist yet.
[[nodiscard]] bool is_token_import_pending(const model::Config& config);

// Creates tokens.json from Consul's file if the import is pending. Returns whether there was a token to copy.
// Errors: Consul's file is unreadable or invalid, or the host joined with an earlier release and would gain a
// token. The import then stays pending.
[[nodiscard]] Result<bool> import_consul_tokens(const model::Config& config);
// What to do after such an error.
[[nodiscard]] std::string token_import_remedy(const model::Config& config);

}  // namespace mesh::agent
