// Detects a dead host behind a TCP socket that has undelivered output. The kernel sends no keepalive probes
// in that state, and retransmits for 15 minutes. TCP_USER_TIMEOUT would shorten that, but it also closes the
// connection of a live host whose application does not read.
//
// A stream has a watch only from a write until its output is delivered, so idle ones cost nothing. One loop.
#pragma once

#include <cstdint>

#include "base/function.h"
#include "base/time.h"
#include "net/loop/sweep.h"

namespace mesh::net {

// What the kernel reports about such a socket.
struct SilenceSample {
  Duration quiet{};               // since the last data or acknowledgment arrived
  std::uint32_t probes = 0;       // unanswered keepalive or window probes
  std::uint32_t retransmits = 0;  // of the oldest unacknowledged segment
};

// Decides from periodic samples. No I/O.
class SilenceJudge {
 public:
  static constexpr int kSamplesPerLimit = 9;

  // True if the host has been quiet for `limit`, and had ignored two packets by the previous sample. Time
  // alone proves nothing, because the probes of a closed window are up to two minutes apart.
  [[nodiscard]] bool is_lost(const SilenceSample& sample, Duration limit);

 private:
  std::uint32_t answered_retransmits_ = 0;  // a host that is short of memory responds, but discards the data
  bool ignored_ = false;
};

class SilenceWatch {
 public:
  enum class Outcome : std::uint8_t { Delivered, HostLost };

  // The socket outlives the watch. `on_done` is called once, and may destroy the watch.
  SilenceWatch(Loop& loop, int socket, UniqueFunction<void(Outcome)> on_done);
  ~SilenceWatch();
  SilenceWatch(const SilenceWatch&) = delete;
  SilenceWatch& operator=(const SilenceWatch&) = delete;

 private:
  void sample();
  void uncap_backoff();
  void finish(Outcome outcome);

  Loop& loop_;
  const int socket_;
  int uncapped_backoff_ms_ = 0;  // the socket's own maximum, once it has been replaced
  SilenceJudge judge_;
  UniqueFunction<void(Outcome)> on_done_;
  SweptTimer timer_;
};

}  // namespace mesh::net
