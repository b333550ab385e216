// The gossip events that detection of a cloned host depends on. Agent loop.
#pragma once

#include "base/bytes.h"
#include "net/address.h"

namespace mesh::daemon {

class CloneObserver {
 public:
  virtual void set_keys(ByteView keys) = 0;
  // Gossip places this node at another address.
  virtual void seen_at(const net::Address& address) = 0;
  // Returns this process's claim to its node ID.
  [[nodiscard]] virtual Bytes respond(ByteView challenge) const = 0;

 protected:
  ~CloneObserver() = default;
};

}  // namespace mesh::daemon
