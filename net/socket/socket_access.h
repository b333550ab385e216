// Who may connect to a unix socket. A process without privilege cannot give a file away, so the socket stays its own and the
// user and group get their permissions from an access control list (acl(5)). Any thread.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "base/result.h"

namespace mesh::net {

struct SocketAccess {
  mode_t mode = 0660;
  std::optional<uid_t> user{};   // has the owner's bits, as this process's user does
  std::optional<gid_t> group{};  // has the group's bits instead of the file's own group

  friend bool operator==(const SocketAccess&, const SocketAccess&) = default;
};

// Replaces the mode and the list in one step. Errors, which change nothing: Conflict, the path is not a socket; Unsupported,
// a user or group is given and the file system has no such lists; Denied; NotFound; Io.
[[nodiscard]] Status set_socket_access(const std::string& path, const SocketAccess& access);

// Conflict if the path is another kind of file, including a symbolic link; otherwise the error of lstat().
[[nodiscard]] Status check_socket_file(const std::string& path);

// Removes the file only if it is a socket.
void unlink_socket(const std::string& path);

}  // namespace mesh::net
