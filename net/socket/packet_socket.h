// A connected Unix SOCK_SEQPACKET socket between local processes. A packet holds up to 4 KiB and may carry
// one descriptor. Used by one thread at a time.
#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/function.h"
#include "base/os/fd.h"
#include "base/result.h"
#include "base/time.h"
#include "net/loop/readable.h"

namespace mesh::net {

struct Packet {
  Bytes bytes;
  UniqueFd attachment;
};

// Listens at `path`, which by default only this user and root may open. Replaces an existing socket file.
[[nodiscard]] Result<UniqueFd> listen_for_packets(const std::string& path, mode_t mode = 0600);

class PacketSocket {
 public:
  explicit PacketSocket(UniqueFd socket) : socket_(std::move(socket)) {}
  // Errors: Unavailable (no listener), Denied, Invalid (the path is too long), Io.
  [[nodiscard]] static Result<std::unique_ptr<PacketSocket>> connect(const std::string& path);

  // Never blocks. After an error the peer has received nothing of the packet.
  [[nodiscard]] Status send(ByteView bytes, int attachment = -1);
  // Returns nothing if no packet is queued, and Unavailable after the peer's last packet.
  [[nodiscard]] Result<std::optional<Packet>> receive();
  // Like receive(), but blocks. Error Timeout.
  [[nodiscard]] Result<Packet> wait(Duration timeout);
  // Makes the peer's sends fail. Packets that are already queued can still be received.
  void stop_receiving();

  // Replaces an earlier watch, which may have been on another loop. on_readable must receive every queued
  // packet, and may destroy this object.
  [[nodiscard]] Status watch(Loop& loop, UniqueFunction<void()> on_readable);
  void unwatch() { readable_.reset(); }

  // Whether the peer runs as this process's user or as root.
  [[nodiscard]] bool peer_is_trusted() const;

 private:
  UniqueFd socket_;
  std::unique_ptr<Readable> readable_;
};

}  // namespace mesh::net
