// What the kernel knows about the path of a TCP connection: its length, and packet loss in either direction.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace mesh::net {

// The shortest that the connection has seen; 0 if unknown.
[[nodiscard]] Duration shortest_round_trip(int socket);

struct SentSegments {       // since the connection was opened; both wrap around
  std::uint32_t total = 0;  // with data
  std::uint32_t retransmitted = 0;
};
struct PathSample {
  SentSegments segments{};
  // Round trips; 0 if unknown. The average includes the time for which the peer delayed its acknowledgements,
  // and the shortest is that of the last five minutes.
  Duration average{};
  Duration shortest{};
};
[[nodiscard]] PathSample sample_path(int socket);

class PacketLoss {
 public:
  struct Counters {  // both wrap around
    std::uint32_t segments = 0;
    std::uint32_t disturbed = 0;  // retransmitted for good reason, or received behind a gap
  };

  // True for each run of losses that follows another. At most four system calls a second.
  [[nodiscard]] bool poll(int socket, MonoTime now) { return now >= next_poll_ && sample(socket, now); }
  [[nodiscard]] bool update(const Counters& counters);

 private:
  [[nodiscard]] bool sample(int socket, MonoTime now);

  MonoTime next_poll_{};
  Counters baseline_;
  bool had_run_ = false;
};

}  // namespace mesh::net
