// Whether an accepted connection comes from another host. Its source address cannot show that, because the
// agent uses the caller's address for preserve_client_ip. Main thread; does not block.
#pragma once

#include "base/os/fd.h"
#include "base/result.h"
#include "net/host/socket_owner.h"

namespace mesh::cli {

class RemotePeerTest {
 public:
  [[nodiscard]] static Result<RemotePeerTest> open();

  // True only if this host lacks the other end, and the connection is still established after that lookup. A
  // local peer that has closed may leave no socket behind, but it does not leave an established connection.
  [[nodiscard]] bool is_remote(const net::SocketEntry& accepted) const;

 private:
  explicit RemotePeerTest(UniqueFd fd) : fd_(std::move(fd)) {}

  UniqueFd fd_;
};

}  // namespace mesh::cli
