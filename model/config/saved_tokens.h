// The JSON form of the agent tokens that were set through the API. meshd's tokens.json and Consul's
// acl-tokens.json share it. Pure; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/result.h"
#include "model/config/config.h"

namespace mesh::model {

inline constexpr std::size_t kSavedTokenBytesMax = 4096;
inline constexpr std::size_t kSavedTokensFileBytesMax = std::size_t{128} << 10U;

[[nodiscard]] std::string saved_tokens_path(const std::string& data_dir);
[[nodiscard]] std::string consul_tokens_path(const std::string& consul_data_dir);

// Errors: Invalid. The message never quotes the text.
[[nodiscard]] Result<AgentTokens> parse_saved_tokens(std::string_view text);
// The same, but only `default` and `dns`. Consul's other tokens have no use here.
[[nodiscard]] Result<AgentTokens> parse_consul_tokens(std::string_view text);

// Each token of `preferred`, or that of `fallback` if it is empty.
[[nodiscard]] AgentTokens combine_tokens(AgentTokens preferred, const AgentTokens& fallback);

}  // namespace mesh::model
