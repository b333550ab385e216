#include "daemon/kubernetes/cni_install.h"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>
#include <set>

#include "base/os/file.h"

namespace mesh::kubernetes {
namespace {

namespace fs = std::filesystem;

constexpr ByteCount kCniFileBytesMax{std::size_t{16} << 20};

std::set<fs::path> files_in(const fs::path& folder) {
  std::set<fs::path> paths;
  std::error_code failure;
  for (fs::directory_iterator file(folder, failure), end; !failure && file != end; file.increment(failure))
    paths.insert(file->path());
  return paths;
}

Status write_if_changed(const std::string& path, const std::string& content, mode_t mode) {
  const auto current = read_file(path, kCniFileBytesMax);
  return current.ok() && *current == content ? Status() : write_file_atomic(path, content, {.mode = mode});
}

Status copy_program(const fs::path& from, const fs::path& to) {
  MESH_TRY_STATUS(make_dirs(to.parent_path(), 0755));
  std::error_code failure;
  fs::copy_file(from, to, failure);
  if (failure) return io_error(fmt::format("copying {} to {}", from.string(), to.string()), failure.value());
  const UniqueFd file(::open(to.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file || fsync(file.get()) != 0) return io_error(to.string(), errno);
  return sync_dir(to.parent_path());
}

}  // namespace

// The node may have another C library, or none. The plugin is therefore a script whose interpreter is the
// image's loader, and the program finds the copied libraries relative to itself.
Status install_plugin(const CniDirs& dirs) {
  std::error_code failure;
  const fs::path program = fs::read_symlink("/proc/self/exe", failure);
  if (failure) return io_error("/proc/self/exe", failure.value());
  const fs::path libraries = program.parent_path() / "../lib/meshd";
  const fs::path script = fs::path(dirs.programs) / kPluginName;
  const auto previous = read_file(script, kCniFileBytesMax);
  // A plugin that is starting may still need the previous copy.
  const std::string first = script.string() + ".a";
  const std::string copy =
      previous.ok() && previous->find(first) != std::string::npos ? script.string() + ".b" : first;
  MESH_TRY_STATUS(remove_tree(copy));
  MESH_TRY_STATUS(copy_program(program, copy + "/sbin/meshd-netns"));
  std::string loader;
  for (const fs::path& library : files_in(libraries)) {
    const fs::path to = fs::path(copy) / "lib/meshd" / library.filename();
    MESH_TRY_STATUS(copy_program(library, to));
    if (library.filename().string().starts_with("ld-linux")) loader = to.string() + " ";
  }
  return write_file_atomic(script, fmt::format("#!{}{}/sbin/meshd-netns\n", loader, copy), {.mode = 0755});
}

Status update_plugin_config(const CniDirs& dirs, const PluginState& state) {
  MESH_TRY_STATUS(write_if_changed(plugin_state_path(dirs.state), encode(state), 0600));
  for (const fs::path& path : files_in(dirs.config)) {
    const fs::path extension = path.extension();
    if (path.filename() == kChainedConfigName ||
        (extension != ".conf" && extension != ".conflist" && extension != ".json"))
      continue;
    if (path.filename().string() < kChainedConfigName)
      return error(Code::Conflict, "{} takes precedence over {}; rename it", path.string(),
                   kChainedConfigName);
    MESH_TRY(primary, read_file(path, kCniFileBytesMax));
    MESH_TRY(chained, chained_config(primary, dirs.state).context("in {}", path.string()));
    return write_if_changed(dirs.chained_config_path(), chained, 0600);
  }
  return error(Code::NotFound, "{} has no network configuration; check --cni-conf-dir", dirs.config);
}

Status remove_plugin_config(const CniDirs& dirs) { return remove_tree(dirs.chained_config_path()); }

}  // namespace mesh::kubernetes
