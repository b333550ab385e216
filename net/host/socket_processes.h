// Finds the processes that hold sockets, from their descriptors in /proc. Blocks; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "base/result.h"

namespace mesh::net {

struct SocketProcess {
  int pid = 0;
  std::string name;
};

// By inode. A socket is missing if no readable process holds it. This process is searched first, so it wins
// a shared socket, and its own sockets cost nothing on a host where others have many descriptors.
// Fails if this process lacks the resources to look.
[[nodiscard]] Result<std::map<std::uint64_t, SocketProcess>> find_socket_processes(
    std::set<std::uint64_t> inodes);

}  // namespace mesh::net
