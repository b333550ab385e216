#include "net/socket/unix_listener.h"

#include <grp.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/os/fd.h"
#include "net/socket/sockets.h"

namespace mesh::net {
namespace {

std::string group_name_or_id(gid_t id) {
  std::array<char, 4096> buffer{};
  group entry{};
  group* found = nullptr;
  getgrgid_r(id, &entry, buffer.data(), buffer.size(), &found);
  return found != nullptr ? found->gr_name : std::to_string(id);
}

// For the first directory or socket that other users cannot use. The first `skipped` bytes are not examined.
std::string socket_permission_advice(const std::string& path, std::size_t skipped) {
  for (std::size_t end = skipped; end < path.size();) {
    end = std::min(path.find('/', end + 1), path.size());
    const std::string at = path.substr(0, end);
    struct stat file{};
    if (::stat(at.c_str(), &file) != 0) break;
    const bool directory = S_ISDIR(file.st_mode);
    const mode_t needed = directory ? S_IXOTH : S_IWOTH;
    if ((file.st_mode & needed) != 0) continue;
    const std::string advice =
        fmt::format("the user meshd needs {} permission on {} (mode {:04o}): have the application grant it",
                    directory ? "search" : "write", at, file.st_mode & 0777);
    // Membership of root's group would grant far more than this socket.
    if (file.st_gid == 0 || (file.st_mode & (needed << 3)) == 0)
      return advice + " through the group meshd or an ACL";
    return fmt::format("{} through an ACL, or add SupplementaryGroups={} to the agent's unit and restart it",
                       advice, group_name_or_id(file.st_gid));
  }
  return {};
}

}  // namespace

// The kernel checks the permissions, finds the bound socket and only then compares the socket types.
Status check_unix_listener(const std::string& path) {
  if (path.size() > kUnixPathBytesMax) return socket_error(path, ENAMETOOLONG);
  const UniqueFd probe(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (!probe) return socket_error("socket", errno);
  const SocketName name = to_socket_name(UnixPath{path});
  if (::connect(probe.get(), name.get(), name.size) == 0)
    return error(Code::Unsupported, "{} is a datagram socket; only stream sockets are supported", path);
  return errno == EPROTOTYPE ? Status() : Status(socket_error(path, errno));
}

std::string agent_access_advice(const std::string& path) {
  for (const std::string_view hidden : {"/tmp/", "/var/tmp/", "/home/", "/root/", "/run/user/"}) {
    if (!path.starts_with(hidden)) continue;
    const std::string more = socket_permission_advice(path, hidden.size());
    return fmt::format("the agent's unit hides {}, so move the socket below /run{}{}", hidden,
                       more.empty() ? "" : "; ", more);
  }
  return socket_permission_advice(path, 1);
}

}  // namespace mesh::net
