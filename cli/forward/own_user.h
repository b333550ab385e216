// Restricts a loopback port to this process's user, by asking the kernel who owns each client's socket. Root
// is not admitted either, because its processes may relay other users' connections. Main thread.
#pragma once

#include "base/result.h"
#include "net/host/socket_owner.h"
#include "net/socket/byte_stream.h"

namespace mesh::cli {

class OwnUser {
 public:
  // `listener` belongs to this process. Fails unless the kernel can tell its user from all others.
  [[nodiscard]] static Result<OwnUser> open(const net::Address& listener);

  // Errors: Denied if the client is another user's, Unauthenticated if its user is unknown.
  [[nodiscard]] Status admit(const net::ByteStream& accepted);

 private:
  explicit OwnUser(net::SocketOwner sockets) : sockets_(std::move(sockets)) {}

  net::SocketOwner sockets_;
};

}  // namespace mesh::cli
