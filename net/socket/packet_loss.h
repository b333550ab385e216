// Whether a TCP connection is losing packets in either direction, from the kernel's counters.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace mesh::net {

class PacketLoss {
 public:
  struct Counters {  // both wrap around
    std::uint32_t segments = 0;
    std::uint32_t disturbed = 0;  // retransmitted for good reason, or received behind a gap
  };

  // True once for each run of losses. At most four system calls a second.
  [[nodiscard]] bool poll(int socket, MonoTime now) { return now >= next_poll_ && sample(socket, now); }
  [[nodiscard]] bool update(const Counters& counters);

 private:
  [[nodiscard]] bool sample(int socket, MonoTime now);

  MonoTime next_poll_{};
  Counters baseline_;
};

}  // namespace mesh::net
