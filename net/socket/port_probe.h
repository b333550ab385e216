// Finds out whether a host says that nothing listens on a TCP port.
#pragma once

#include "base/os/fd.h"
#include "net/address.h"

namespace mesh::net {

// Starts a connection without a loop. Poll was_reset() when a response has had time to arrive.
class PortProbe {
 public:
  explicit PortProbe(const Address& to);

  // connect() reports both a reset and a firewall's ICMP error as a refusal. Only the first counts here.
  [[nodiscard]] bool was_reset() const;

 private:
  UniqueFd socket_;
};

}  // namespace mesh::net
