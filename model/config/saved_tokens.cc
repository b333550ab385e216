#include "model/config/saved_tokens.h"

#include <algorithm>

#include "base/schema/message_json.h"
#include "base/text/json.h"

namespace mesh::model {

std::string saved_tokens_path(const std::string& data_dir) { return data_dir + "/tokens.json"; }

std::string consul_tokens_path(const std::string& consul_data_dir) {
  return consul_data_dir + "/acl-tokens.json";
}

Result<AgentTokens> parse_saved_tokens(std::string_view text) {
  const auto json = parse_json(text);
  if (!json.ok()) {  // only the position, because the rest of the message may quote a secret
    const std::string& why = json.error().message;
    return error(Code::Invalid, "syntax error ({})", why.substr(0, why.find(':')));
  }
  if (!json->is_object()) return error(Code::Invalid, "expected a JSON object");
  auto tokens = from_json<AgentTokens>(*json);
  if (!tokens.ok()) return error(Code::Invalid, "a token is not a string");
  if (std::max({tokens->for_anybody.size(), tokens->for_dns.size(), tokens->for_operators.size()}) >
      kSavedTokenBytesMax)
    return error(Code::Invalid, "a token exceeds {} bytes", kSavedTokenBytesMax);
  return tokens;
}

Result<AgentTokens> parse_consul_tokens(std::string_view text) {
  MESH_TRY(tokens, parse_saved_tokens(text));
  tokens.for_operators.clear();
  return tokens;
}

AgentTokens combine_tokens(AgentTokens preferred, const AgentTokens& fallback) {
  for (const auto token : {&AgentTokens::for_anybody, &AgentTokens::for_dns, &AgentTokens::for_operators})
    if ((preferred.*token).empty()) preferred.*token = fallback.*token;
  return preferred;
}

}  // namespace mesh::model
