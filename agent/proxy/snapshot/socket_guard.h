// Keeps the agent from relaying to a Unix socket that is not the application's. The application owns its
// socket's directory and can replace the socket with a link at any time. The guard therefore judges the name
// to which the connected socket was bound, which no link changes. One thread.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/os/reserved_paths.h"
#include "base/result.h"

namespace mesh::proxy {

struct ProxySnapshot;

inline constexpr std::size_t kClearedSocketsMax = 1024;

class SocketGuard {
 public:
  explicit SocketGuard(ReservedPaths reserved = {}) : reserved_(std::move(reserved)) {}

  // Call it before sending anything; `bound` is the peer's name. Fails with Unavailable for a socket of meshd
  // or of another local service. The snapshot may be null, and the instance ID empty.
  [[nodiscard]] Status check(const ProxySnapshot* snapshot, std::string_view instance,
                             const std::string& bound);

  // For a report that makes no connection: checks the socket to which `path` leads now.
  [[nodiscard]] Status check_target(const ProxySnapshot* snapshot, std::string_view instance,
                                    const std::string& path);

 private:
  ReservedPaths reserved_;
  std::set<std::string> cleared_;  // not reserved; finding that out takes many system calls
};

}  // namespace mesh::proxy
