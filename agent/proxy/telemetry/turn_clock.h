// Times the turns of one TCP connection, each from the client's bytes to the server's next byte. The rules
// are in docs/reference/telemetry.md, "Response times". A core: time is an argument. One thread.
//
// Without knowing the protocol, a message that needs no response looks like a request to a hung server. So a
// turn without a response counts only if the pair's earlier turns suggest that one is due.
#pragma once

#include <cstdint>
#include <optional>

#include "base/time.h"

namespace mesh::proxy {

// A shorter silence is no waiting: the client is in the middle of a message, or closes after its last one.
inline constexpr Duration kTurnPauseMin = milliseconds(50);
inline constexpr Duration kTurnTimeMax = minutes(5);     // a longer turn is no longer timed
inline constexpr Duration kKnownTurnTimeMax = hours(1);  // likewise, in a recognized protocol
inline constexpr Duration kOneWayRemembered = hours(1);  // after a message that needed no response
inline constexpr std::size_t kTurnUploadBytes = 8192;    // such a read restarts the turn of a pipeline

// What the connections of one pair have shown.
struct TurnHabits {
  bool responds = false;
  MonoTime one_way_until{};  // until then, a turn counts only once it has a response
};

enum class TurnRule : std::uint8_t {
  Untrusted,  // a public client may send half a request, so only turns with a response count
  Unknown,    // TurnHabits decides whether a response is due
  Replies,    // a response is due after the client's last bytes
  Pipelines,  // each command gets a reply, so further commands do not restart the turn
};

struct TurnTimes {
  std::uint64_t turns = 0;  // that ended
  Duration time{};
};

class TurnClock {
 public:
  explicit TurnClock(TurnHabits& habits) : habits_(habits) {}  // which outlive the clock

  // Times never decrease.
  void on_client(MonoTime now, std::size_t bytes, TurnRule rule);
  // The server may take as long as it likes for the message. A turn that is open continues.
  void on_untimed_message() {
    if (state_ == State::Idle) state_ = State::Untimed;
  }
  // These return the length of the turn that ended, if it counts.
  [[nodiscard]] std::optional<Duration> on_server(MonoTime now, TurnRule rule);
  [[nodiscard]] std::optional<Duration> on_client_end(MonoTime now, TurnRule rule);
  [[nodiscard]] std::optional<Duration> on_close(MonoTime now, TurnRule rule);

  // The turns that ended and the time that was waited since the previous call, including that of an open
  // turn.
  [[nodiscard]] TurnTimes take(MonoTime now, TurnRule rule);

  // For a hot restart, after take(): the age of an open turn that counts.
  [[nodiscard]] std::optional<Duration> waited(MonoTime now, TurnRule rule) const;
  void hand_over() { state_ = State::Closed; }
  void resume(MonoTime now, Duration waited);

 private:
  enum class State : std::uint8_t {
    Idle,
    Open,
    HalfClosed,  // open, and the client closed its side right away: it may not want a response
    Untimed,     // until the server's next byte
    Closed,
  };
  [[nodiscard]] bool is_response_due(MonoTime now, TurnRule rule) const;
  [[nodiscard]] Duration end_turn(Duration took);

  TurnHabits& habits_;
  TurnTimes times_;
  MonoTime opened_{};        // by the client's first bytes
  MonoTime since_{};         // the time counts from here
  Duration taken_{};         // of this turn, by take()
  Duration before_pause_{};  // what the client had waited when it last spoke again in this turn
  State state_ = State::Idle;
};

}  // namespace mesh::proxy
