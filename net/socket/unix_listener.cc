#include "net/socket/unix_listener.h"

#include <grp.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/unix_diag.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <optional>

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

template <class Value>
std::optional<Value> unix_diag_attribute(std::string_view attributes, int type) {
  for (rtattr head{}; attributes.size() >= sizeof head;) {
    std::memcpy(&head, attributes.data(), sizeof head);
    if (head.rta_len < sizeof head || head.rta_len > attributes.size()) break;
    if (Value value{}; head.rta_type == type && head.rta_len >= sizeof head + sizeof value) {
      std::memcpy(&value, attributes.substr(sizeof head).data(), sizeof value);
      return value;
    }
    attributes.remove_prefix(std::min<std::size_t>(RTA_ALIGN(head.rta_len), attributes.size()));
  }
  return std::nullopt;
}

// Nothing if this entry of a dump is about another socket.
std::optional<Status> unix_diag_verdict(std::string_view entry, const struct stat& file) {
  unix_diag_msg found{};
  if (entry.size() < sizeof found) return std::nullopt;
  std::memcpy(&found, entry.data(), sizeof found);
  entry.remove_prefix(sizeof found);
  const auto vfs = unix_diag_attribute<unix_diag_vfs>(entry, UNIX_DIAG_VFS);
  const std::uint32_t device = (major(file.st_dev) << 20U) | minor(file.st_dev);  // the kernel's encoding
  if (!vfs || vfs->udiag_vfs_ino != static_cast<std::uint32_t>(file.st_ino) || vfs->udiag_vfs_dev != device)
    return std::nullopt;
  if (found.udiag_type != SOCK_STREAM) return Status(error(Code::Unsupported, "it is not a stream socket"));
  if (found.udiag_state != TCP_LISTEN) return Status(error(Code::Unavailable, "no process listens"));
  const auto queue = unix_diag_attribute<unix_diag_rqlen>(entry, UNIX_DIAG_RQLEN);
  if (!queue || queue->udiag_rqueue <= queue->udiag_wqueue) return Status();
  return Status(error(Code::Timeout, "the application's accept queue is full"));
}

// Succeeds if sock_diag(7) does not show the socket, as for one of another network namespace.
Status check_unix_accept_queue(const std::string& path) {
  struct {
    nlmsghdr head;
    unix_diag_req body;
  } request{};
  request.head.nlmsg_len = sizeof request;
  request.head.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.head.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
  request.body.sdiag_family = AF_UNIX;
  request.body.udiag_states = (1U << TCP_LISTEN) | (1U << TCP_CLOSE);
  request.body.udiag_show = UDIAG_SHOW_VFS | UDIAG_SHOW_RQLEN;
  const UniqueFd kernel(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG));
  struct stat file{};
  if (!kernel || ::stat(path.c_str(), &file) != 0 || ::send(kernel.get(), &request, sizeof request, 0) < 0)
    return {};
  std::array<char, 8192> part{};
  for (ssize_t size = 0; (size = ::recv(kernel.get(), part.data(), part.size(), 0)) > 0;) {
    std::string_view rest(part.data(), static_cast<std::size_t>(size));
    for (nlmsghdr head{}; rest.size() >= sizeof head;) {
      std::memcpy(&head, rest.data(), sizeof head);
      if (head.nlmsg_type != SOCK_DIAG_BY_FAMILY || head.nlmsg_len < sizeof head) return {};
      if (auto verdict = unix_diag_verdict(rest.substr(sizeof head, head.nlmsg_len - sizeof head), file))
        return std::move(*verdict);
      rest.remove_prefix(std::min<std::size_t>(NLMSG_ALIGN(head.nlmsg_len), rest.size()));
    }
  }
  return {};
}

// The directory that the agent's unit hides; empty if the path is in none.
std::string_view hidden_directory_of(const std::string& path) {
  for (const std::string_view hidden : {"/tmp/", "/var/tmp/", "/home/", "/root/", "/run/user/"})
    if (path.starts_with(hidden)) return hidden;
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
  return errno == EPROTOTYPE ? check_unix_accept_queue(path) : Status(socket_error(path, errno));
}

std::string agent_access_advice(const std::string& path) {
  const std::string_view hidden = hidden_directory_of(path);
  if (hidden.empty()) return socket_permission_advice(path, 1);
  const std::string more = socket_permission_advice(path, hidden.size());
  return fmt::format("the agent's unit hides {}, so move the socket below /run{}{}", hidden,
                     more.empty() ? "" : "; ", more);
}

std::string agent_access_advice(const std::string& path, const Error& failure) {
  const bool hidden = failure.errno_value == ENOENT && !hidden_directory_of(path).empty();
  return hidden || failure.errno_value == EACCES ? agent_access_advice(path) : "";
}

}  // namespace mesh::net
