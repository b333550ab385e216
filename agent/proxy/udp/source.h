// The datagrams that this host's applications send to mesh addresses, and the way back for replies.
// One loop: that of start().
#pragma once

#include <cstddef>
#include <cstdint>

#include "agent/proxy/snapshot/process_rules.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "net/address.h"

namespace mesh::net {
class Loop;
}

namespace mesh::proxy {

// One socket's datagrams to one destination. Equal keys have the same caller.
struct SenderFlow {
  std::uint64_t socket = 0;  // the kernel's cookie, which is never reused
  std::uint32_t uid = 0;     // the socket's owner
  net::Address sender{};     // IPv4
  net::Address mesh{};       // also under capture, which translates the address in the kernel

  friend bool operator==(const SenderFlow&, const SenderFlow&) = default;

  struct Hash {
    std::size_t operator()(const SenderFlow& flow) const {
      const std::uint64_t to = std::uint64_t{flow.mesh.ip.v4_value()} << 16 | flow.mesh.port;
      return xxh3_64({reinterpret_cast<const char*>(&to), sizeof to}, flow.socket);
    }
  };
};

class DatagramReceiver {
 public:
  virtual ~DatagramReceiver() = default;
  // Until this call, reply() fails. It precedes the first datagram, and may repeat.
  virtual void on_ready() = 0;
  // The arguments are valid during the call. The payload may be empty. It may call reply(), but not stop().
  virtual void on_datagram(const SenderFlow& flow, const CallerFacts& caller, ByteView payload) = 0;
  // Follows each batch of datagrams. `lost` were dropped since the last call, because the queue was full.
  virtual void on_batch_end(std::uint64_t lost) = 0;
};

class DatagramSource {
 public:
  virtual ~DatagramSource() = default;
  // Call it on the loop's thread, or before that runs. Until then, and after stop(), datagrams wait in the
  // kernel, where the next agent process finds them.
  virtual void start(net::Loop& loop, DatagramReceiver& receiver) = 0;
  virtual void stop() = 0;
  // The sender sees the address that it dialed as the source. Also works after stop(). False: dropped.
  virtual bool reply(const SenderFlow& flow, ByteView payload) = 0;
};

}  // namespace mesh::proxy
