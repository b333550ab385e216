#include "cli/adopt/config_file.h"

#include <filesystem>
#include <utility>

#include "base/os/file.h"
#include "base/hash.h"
#include "cli/config_files.h"
#include "model/config/config.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kFileBytesMax{1024 * 1024};
constexpr WriteOptions kReadableForDaemon{.mode = 0644};

std::string seal_of(std::string_view text) { return fmt::format("# Written by meshctl, unchanged: {:016x}\n", xxh3_64(text)); }

std::string path_of(const std::string& folder, const std::string& name) { return fmt::format("{}/{}.yaml", folder, name); }

// Of a copy of the folder with the file in it.
Status check_configuration(model::ConfigSources sources, const std::string& name, const std::string& text) {
  MESH_TRY(copy, TempDir::make());
  const std::string folder = std::exchange(sources.directory, copy.path());
  std::error_code failure;
  std::filesystem::copy(folder, copy.path(), failure);  // its files, not the folders in it
  if (failure) return io_error(fmt::format("while reading {}", folder), failure.value());
  MESH_TRY_STATUS(write_file_atomic(path_of(copy.path(), name), text));
  const auto config = load_config(sources);
  if (config.ok()) return {};
  std::string why = config.error().message;
  for (std::size_t at = 0; (at = why.find(copy.path(), at)) != why.npos; at += folder.size()) why.replace(at, copy.path().size(), folder);
  return error(config.error().code, "nothing was changed, because the agent would reject this configuration: {}", why);
}

}  // namespace

std::string with_seal(std::string text) { return text + seal_of(text); }

bool has_its_seal(std::string_view content) {
  const std::size_t size = seal_of({}).size();
  return content.size() >= size && content.substr(content.size() - size) == seal_of(content.substr(0, content.size() - size));
}

Status check_may_write(const model::ConfigSources& sources, const std::string& name) {
  const std::string path = path_of(sources.directory, name);
  const auto before = read_file(path, kFileBytesMax);
  if (before.ok() ? has_its_seal(*before) : before.error().code == Code::NotFound) return {};
  if (!before.ok()) return before.error();
  return error(Code::Conflict, "{} was written or modified by hand; edit it, or move it away and retry", path);
}

Result<std::string> write_config_file(const model::ConfigSources& sources, const std::string& name, const std::string& text) {
  MESH_TRY_STATUS(check_may_write(sources, name));
  const std::string content = with_seal(text);
  MESH_TRY_STATUS(check_configuration(sources, name, content));
  const std::string path = path_of(sources.directory, name);
  MESH_TRY_STATUS(write_file_atomic(path, content, kReadableForDaemon));
  return path;
}

}  // namespace mesh::cli
