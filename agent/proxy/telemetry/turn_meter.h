// Measures the response times and error replies of one TCP connection, for the metrics and the CallTally.
// A turn costs no system call, allocation or lookup. Worker loop only.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/proxy/telemetry/call_tally.h"
#include "agent/proxy/telemetry/metrics.h"
#include "agent/proxy/telemetry/reply_reader.h"
#include "agent/proxy/telemetry/turn_clock.h"
#include "agent/proxy/telemetry/turn_state.h"

namespace mesh::proxy {

// Shared by a worker's connections of one direction and pair. A series exists once it has counted something.
class TurnHandles {
 public:
  TurnHandles(const ProxyMetrics& metrics, Direction direction, std::string source, std::string destination);

  void observe(Duration turn);
  void count(ReplyCounts counts);
  [[nodiscard]] TurnHabits& habits() { return habits_; }

 private:
  struct Replies {
    Counter ok;
    Counter error;
  };

  const ProxyMetrics& metrics_;
  const Direction direction_;
  const std::string source_;
  const std::string destination_;
  std::optional<Histogram> seconds_;
  std::optional<Replies> replies_;
  TurnHabits habits_;
};

class TurnMeter {
 public:
  TurnMeter(std::shared_ptr<TurnHandles> handles, bool public_client)
      : handles_(std::move(handles)), clock_(handles_->habits()), public_client_(public_client) {}

  // Times never decrease.
  void on_client(ByteView data, MonoTime now);
  void on_server(ByteView data, MonoTime now);
  void on_client_end(MonoTime now) { observe(clock_.on_client_end(now, rule())); }
  void on_close(MonoTime now) { observe(clock_.on_close(now, rule())); }

  // What was measured since the previous call.
  [[nodiscard]] TalliedTimes take(MonoTime now);
  // How long a response has been due.
  [[nodiscard]] Duration waiting(MonoTime now) const {
    return clock_.waited(now, rule()).value_or(Duration{});
  }

  // For a hot restart, after take(). Without a state, the connection's replies are not measured.
  [[nodiscard]] TurnState hand_over(MonoTime now);
  void resume(const std::optional<TurnState>& state, MonoTime now);

 private:
  [[nodiscard]] TurnRule rule() const;
  void observe(std::optional<Duration> turn) {
    if (turn) handles_->observe(*turn);
  }

  std::shared_ptr<TurnHandles> handles_;
  TurnClock clock_;
  ReplyReader reader_;
  ReplyCounts replies_;  // since take()
  bool public_client_;
};

}  // namespace mesh::proxy
