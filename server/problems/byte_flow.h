// Follows the bytes of one TCP pair, the only evidence about connections that stay open.
// No I/O; one thread at a time.
#pragma once

#include "model/telemetry/traffic_history.h"

namespace mesh::server {

// A run of steps in which a destination that usually responds sent nothing.
struct Silence {
  WallTime since;  // zero if there has been none
  WallTime latest;
  bool unanswered = false;  // the caller sent data during it
};

class ByteFlow {
 public:
  struct Step {
    float sent = 0;
    float received = 0;
    bool only_closes = false;  // connections closed and none opened
  };

  void add(const Step& step) { step_ = step; }
  // Call it at the end of every recorded step, also of one without bytes.
  void end_step(WallTime start);

  // Whether the current step shows working connections: a response, or any data if the pair is one-way.
  [[nodiscard]] bool works() const { return step_.received > 0 || (step_.sent > 0 && usual_received_ == 0); }
  // The share of the usual response bytes that the current step lacks; 1 without a baseline.
  [[nodiscard]] float missing_share() const;
  // Whether the caller keeps sending to a destination that has stopped responding.
  [[nodiscard]] bool unresponsive() const;
  [[nodiscard]] bool silent() const { return silent_; }
  [[nodiscard]] const Silence& last_silence() const { return silence_; }

 private:
  Step step_;
  Silence silence_;
  float usual_sent_ = 0;
  float usual_received_ = 0;
  std::uint8_t answered_steps_ = 0;    // with data in both directions, since the last unanswered one
  std::uint8_t unanswered_steps_ = 0;  // in a row
  bool silent_ = false;                // `silence_` includes the latest step
};

}  // namespace mesh::server
