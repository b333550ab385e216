#include "cli/config_files.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/os/file.h"
#include "cli/interfaces.h"
#include "model/config/consul_upgrade.h"
#include "model/config/host_markers.h"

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

bool has_joined(const std::string& data_dir) { return access((data_dir + "/node.json").c_str(), F_OK) == 0; }

// Adds the files of conf.d, and returns those that are skipped. The *.yaml files decide about the others.
Result<std::vector<std::string>> add_drop_ins(const model::ConfigSources& sources,
                                              model::ConfigTexts& texts) {
  const auto first = static_cast<std::ptrdiff_t>(texts.yaml.size());
  MESH_TRY(yaml, config_files_in(sources.directory, {".yaml"}));
  MESH_TRY_STATUS(read_config_texts(yaml, texts.yaml));
  MESH_TRY(others, config_files_in(sources.directory, {".yml", ".json", ".hcl"}));
  std::erase_if(others, [&](const std::string& path) {
    const auto is_it = [&path](const model::ConfigText& one) { return one.path == path; };
    return path == sources.file || std::ranges::any_of(texts.consul, is_it);
  });
  if (others.empty()) return others;
  const auto [data_dir, all_formats] = model::file_selection(sources, texts);
  const bool new_host = (sources.joining && !has_joined(data_dir)) ||
                        access(model::all_formats_path(data_dir).c_str(), F_OK) == 0;
  if (!all_formats.value_or(new_host)) return others;
  MESH_TRY_STATUS(read_config_texts(others, texts.yaml));
  std::ranges::sort(texts.yaml.begin() + first, texts.yaml.end(), {}, &model::ConfigText::path);
  if (!all_formats && model::file_selection(sources, texts).data_dir != data_dir)
    return error(Code::Invalid,
                 "{}: set data_dir in a *.yaml file, or set 'conf_dir_all_formats: true' in meshd.yaml",
                 sources.directory);
  return std::vector<std::string>();
}

}  // namespace

Result<model::Config> load_config(const model::ConfigSources& sources) {
  model::ConfigTexts texts;
  if (!sources.file.empty()) {
    MESH_TRY(text, sources.may_be_pipe ? read_input_file(sources.file, kConfigBytesMax)
                                       : read_file(sources.file, kConfigBytesMax));
    texts.yaml.push_back({sources.file, std::move(text)});
  }
  return load_config(sources, std::move(texts));
}

Result<model::Config> load_config(const model::ConfigSources& sources, model::ConfigTexts texts) {
  for (const std::string& path : sources.consul) {
    MESH_TRY(files, consul_files(path));
    MESH_TRY_STATUS(read_config_texts(files, texts.consul));
  }
  MESH_TRY(skipped, add_drop_ins(sources, texts));
  const std::string data_dir = texts.consul.empty() ? "" : model::file_selection(sources, texts).data_dir;
  const std::string consent = model::consul_rules_path(data_dir);
  const bool upgraded = !texts.consul.empty() && has_joined(data_dir) && access(consent.c_str(), F_OK) != 0;
  texts.list_interfaces = interface_addresses;
  if (sources.joining && !sources.consul.empty()) texts.host_name = full_host_name();
  MESH_TRY(config, upgraded
                       ? model::parse_config_without_widening(
                             sources, texts, fmt::format("to follow them, create {} and restart", consent))
                       : model::parse_config(sources, texts));
  config.skipped_files = std::move(skipped);
  return config;
}

Result<std::vector<std::string>> consul_files(const std::string& path) {
  struct stat what{};
  if (stat(path.c_str(), &what) != 0) return io_error(fmt::format("while reading {}", path), errno);
  return S_ISDIR(what.st_mode) ? config_files_in(path, {".hcl", ".json"}) : std::vector{path};
}

std::string full_host_name() {
  std::array<char, 256> name{};
  return gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "";
}

}  // namespace mesh::cli
