// Compares the paths of Unix sockets, which need not exist, through symbolic links and bind mounts.
// Any thread. Each lookup makes a few system calls per path component.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "base/result.h"

namespace mesh::proxy {

class SocketPlace {
 public:
  // If the path itself is a link, it is followed only if its owner is root, or owns the target or the
  // target's directory. An application could otherwise claim any socket by linking to it.
  explicit SocketPlace(const std::string& path);

  // Whether a socket here would replace the other one, or a missing directory above it.
  [[nodiscard]] bool blocks(const SocketPlace& other) const;
  friend bool operator==(const SocketPlace&, const SocketPlace&) = default;

 private:
  dev_t device_ = 0;  // with inode_: the nearest directory that exists
  ino_t inode_ = 0;
  std::string below_;  // the remaining components, each followed by a slash
};

// Fails with Conflict if a listener at `bind` would block one of the applications' sockets.
[[nodiscard]] Status check_socket_bind(const std::string& bind, const std::vector<std::string>& applications);

}  // namespace mesh::proxy
