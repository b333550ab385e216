#include "net/socket/socket_access.h"

#include <endian.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>

#include <cerrno>

namespace mesh::net {

namespace {

// In the order that the kernel demands. It stores a list without user and group as a plain mode.
std::string access_list(const SocketAccess& access) {
  const posix_acl_xattr_header header{htole32(POSIX_ACL_XATTR_VERSION)};
  std::string list(reinterpret_cast<const char*>(&header), sizeof header);
  const auto add = [&list](std::uint16_t tag, mode_t bits, std::uint32_t id = 0) {
    const posix_acl_xattr_entry entry{htole16(tag), htole16(static_cast<std::uint16_t>(bits & 7)), htole32(id)};
    list.append(reinterpret_cast<const char*>(&entry), sizeof entry);
  };
  const mode_t owner = access.mode >> 6, group = access.mode >> 3, others = access.mode;
  add(ACL_USER_OBJ, owner);
  if (access.user) add(ACL_USER, owner, *access.user);
  add(ACL_GROUP_OBJ, access.group ? others : group);
  if (access.group) add(ACL_GROUP, group, *access.group);
  if (access.user || access.group) add(ACL_MASK, owner | group | others);
  add(ACL_OTHER, others);
  return list;
}

}  // namespace

Status set_socket_access(const std::string& path, const SocketAccess& access) {
  struct stat file {};
  if (::lstat(path.c_str(), &file) != 0) return io_error(path, errno);
  if (!S_ISSOCK(file.st_mode)) return error(Code::Conflict, "{} is no longer a socket", path);
  const std::string list = access_list(access);
  if (::lsetxattr(path.c_str(), "system.posix_acl_access", list.data(), list.size(), 0) == 0) return {};
  if (!access.user && !access.group && ::chmod(path.c_str(), access.mode) == 0) return {};
  // Only the owner may set the mode, but the owner is irrelevant to a socket that is open to all users.
  if (!access.user && !access.group && access.mode == 0666 && (file.st_mode & 0777) == 0666) return {};
  if (errno == ENOTSUP)
    return error(Code::Unsupported, "a socket's user and group need a file system with access control lists, such as /run");
  return io_error("setting the socket's permissions", errno);
}

Status check_socket_file(const std::string& path) {
  struct stat file {};
  if (::lstat(path.c_str(), &file) != 0) return io_error(path, errno);
  if (!S_ISSOCK(file.st_mode)) return error(Code::Conflict, "{} exists and is not a socket", path);
  return {};
}

void unlink_socket(const std::string& path) {
  if (check_socket_file(path).ok()) ::unlink(path.c_str());
}

}  // namespace mesh::net
