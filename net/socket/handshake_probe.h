// Measures the round trip to a listening TCP port with a handshake that it never completes, as HAProxy's
// checks do. The other host's kernel responds, and its process accepts nothing. Any thread.
#pragma once

#include <optional>

#include "base/os/fd.h"
#include "base/time.h"
#include "net/address.h"

namespace mesh::net {

// The kernel completes the handshake 200 ms after the response, so poll more often and then destroy the
// probe.
class HandshakeProbe {
 public:
  explicit HandshakeProbe(const Address& to);

  // None until the response has arrived, and after a failure.
  [[nodiscard]] std::optional<Duration> round_trip() const;

 private:
  UniqueFd socket_;
};

}  // namespace mesh::net
