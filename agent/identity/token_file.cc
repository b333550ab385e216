#include "agent/identity/token_file.h"

#include <unistd.h>

#include <cerrno>

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/shell.h"
#include "model/config/host_markers.h"
#include "model/config/saved_tokens.h"

namespace mesh::agent {
namespace {

Result<model::AgentTokens> read_tokens_with(Result<model::AgentTokens> (*parse)(std::string_view),
                                            const std::string& path) {
  const auto text = read_file(path, ByteCount{model::kSavedTokensFileBytesMax});
  if (!text.ok() && text.error().code == Code::NotFound) return model::AgentTokens();
  if (!text.ok()) return text.error();
  auto tokens = parse(*text);
  if (!tokens.ok()) return error(Code::Corrupt, "{} is corrupt: {}", path, tokens.error().message);
  return tokens;
}

}  // namespace

Result<model::AgentTokens> read_saved_tokens(const std::string& data_dir) {
  return read_tokens_with(model::parse_saved_tokens, model::saved_tokens_path(data_dir));
}

Status write_saved_tokens(const std::string& data_dir, const model::AgentTokens& tokens) {
  return write_file_atomic(model::saved_tokens_path(data_dir), to_json(tokens) + "\n", {.mode = 0600});
}

bool is_token_import_pending(const model::Config& config) {
  return config.token_persistence.enabled && !config.token_persistence.import_from.empty() &&
         access(model::saved_tokens_path(config.data_dir).c_str(), F_OK) != 0 && errno == ENOENT;
}

Result<bool> import_consul_tokens(const model::Config& config) {
  if (!is_token_import_pending(config)) return false;
  const std::string path = model::consul_tokens_path(config.token_persistence.import_from);
  MESH_TRY(tokens, read_tokens_with(model::parse_consul_tokens, path));
  const bool any = tokens != model::AgentTokens();
  if (any && access(model::token_import_path(config.data_dir).c_str(), F_OK) != 0)
    return error(Code::Precondition, "{} has tokens that this host did not use before its upgrade", path);
  MESH_TRY_STATUS(write_saved_tokens(config.data_dir, tokens));
  return any;
}

std::string token_import_remedy(const model::Config& config) {
  return fmt::format("to use them, run 'meshctl services import {}' as root",
                     shell_word(config.token_persistence.import_from));
}

}  // namespace mesh::agent
