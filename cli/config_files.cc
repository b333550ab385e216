#include "cli/config_files.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "base/os/file.h"
#include "model/config/consul_upgrade.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kConfigBytesMax{4 << 20};

Result<std::vector<std::string>> config_files_in(const std::string& directory,
                                                 std::initializer_list<std::string_view> endings) {
  std::vector<std::string> files;
  if (directory.empty()) return files;
  DIR* dir = opendir(directory.c_str());
  if (dir == nullptr && errno == ENOENT) return files;
  if (dir == nullptr) return io_error(fmt::format("while reading {}", directory), errno);
  while (const dirent* entry = readdir(dir)) {
    const std::string_view name = entry->d_name;
    const bool fits = std::any_of(endings.begin(), endings.end(),
                                  [name](std::string_view ending) { return name.ends_with(ending); });
    if (fits && !name.starts_with('.')) files.push_back(fmt::format("{}/{}", directory, name));
  }
  closedir(dir);
  std::sort(files.begin(), files.end());
  if (files.size() > kConfigFilesMax)
    return error(Code::Overloaded, "{} contains {} files; the limit is {}", directory, files.size(),
                 kConfigFilesMax);
  return files;
}

Status read_config_texts(const std::vector<std::string>& paths, std::vector<model::ConfigText>& texts) {
  for (const std::string& path : paths) {
    MESH_TRY(text, read_file(path, kConfigBytesMax));
    texts.push_back({path, std::move(text)});
  }
  return {};
}

}  // namespace

Result<model::Config> load_config(const model::ConfigSources& sources) {
  model::ConfigTexts texts;
  if (!sources.file.empty()) {
    MESH_TRY(text, sources.may_be_pipe ? read_input_file(sources.file, kConfigBytesMax)
                                       : read_file(sources.file, kConfigBytesMax));
    texts.yaml.push_back({sources.file, std::move(text)});
  }
  MESH_TRY(drop_ins, config_files_in(sources.directory, {".yaml"}));
  MESH_TRY_STATUS(read_config_texts(drop_ins, texts.yaml));
  for (const std::string& path : sources.consul) {
    MESH_TRY(files, consul_files(path));
    MESH_TRY_STATUS(read_config_texts(files, texts.consul));
  }
  MESH_TRY(config, model::parse_config(sources, texts));
  const std::string consent = consul_rules_path(config.data_dir);
  const auto exists = [](const std::string& path) { return access(path.c_str(), F_OK) == 0; };
  if (texts.consul.empty() || !exists(config.data_dir + "/node.json") || exists(consent)) return config;
  return model::parse_config_without_widening(sources, std::move(texts),
                                              fmt::format("to follow them, create {} and restart", consent));
}

Result<std::vector<std::string>> consul_files(const std::string& path) {
  struct stat what {};
  if (stat(path.c_str(), &what) != 0) return io_error(fmt::format("while reading {}", path), errno);
  return S_ISDIR(what.st_mode) ? config_files_in(path, {".hcl", ".json"}) : std::vector{path};
}

}  // namespace mesh::cli
