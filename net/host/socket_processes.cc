#include "net/host/socket_processes.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <string_view>

#include "base/os/resources.h"
#include "base/text/integer.h"

namespace mesh::net {
namespace {

std::optional<std::uint64_t> socket_inode(const std::filesystem::path& descriptor) {
  constexpr std::string_view kPrefix = "socket:[";
  std::error_code unreadable;
  const std::string link = std::filesystem::read_symlink(descriptor, unreadable);
  if (!link.starts_with(kPrefix)) return std::nullopt;
  return parse_integer<std::uint64_t>(link.substr(kPrefix.size(), link.size() - kPrefix.size() - 1));
}

std::string process_name(const std::filesystem::path& folder) {
  std::ifstream in(folder / "comm");
  std::string name;
  std::getline(in, name);
  return name.empty() ? "a process" : name;
}

// Moves the process's sockets from `missing` to `found`.
Status search_process(const std::filesystem::path& folder, int pid, std::set<std::uint64_t>& missing,
                      std::map<std::uint64_t, SocketProcess>& found) {
  std::error_code failure;
  for (std::filesystem::directory_iterator fd(folder / "fd", failure), end;
       !failure && fd != end && !missing.empty(); fd.increment(failure))
    if (const auto inode = socket_inode(fd->path()); inode && missing.erase(*inode) != 0)
      found[*inode] = {pid, process_name(folder)};
  if (is_resource_shortage(failure.value())) return io_error(folder.native(), failure.value());
  return {};
}

}  // namespace

Result<std::map<std::uint64_t, SocketProcess>> find_socket_processes(std::set<std::uint64_t> inodes) {
  std::map<std::uint64_t, SocketProcess> found;
  if (inodes.empty()) return found;
  MESH_TRY_STATUS(search_process("/proc/self", getpid(), inodes, found));
  std::error_code failure;
  for (std::filesystem::directory_iterator entry("/proc", failure), end;
       !failure && entry != end && !inodes.empty(); entry.increment(failure))
    if (const auto pid = parse_integer<int>(entry->path().filename().native()); pid && *pid != getpid())
      MESH_TRY_STATUS(search_process(entry->path(), *pid, inodes, found));
  if (is_resource_shortage(failure.value())) return io_error("/proc", failure.value());
  return found;
}

}  // namespace mesh::net
