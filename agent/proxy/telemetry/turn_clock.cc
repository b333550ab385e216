#include "agent/proxy/telemetry/turn_clock.h"

#include <algorithm>
#include <utility>

namespace mesh::proxy {
namespace {

Duration turn_time_max(TurnRule rule) { return rule >= TurnRule::Replies ? kKnownTurnTimeMax : kTurnTimeMax; }

}  // namespace

void TurnClock::on_client(MonoTime now, std::size_t bytes, TurnRule rule) {
  if (state_ == State::Idle || (state_ == State::Untimed && rule < TurnRule::Replies)) {
    state_ = State::Open;
    opened_ = since_ = now;
    taken_ = before_pause_ = {};
    return;
  }
  if (state_ != State::Open || (rule == TurnRule::Pipelines && bytes < kTurnUploadBytes)) return;
  if (rule == TurnRule::Unknown && now - since_ >= kTurnPauseMin) {
    // One pause may be a timeout that is followed by a goodbye.
    if (before_pause_ != Duration{}) habits_.one_way_until = now + kOneWayRemembered;
    before_pause_ = now - since_;
  }
  since_ = now;
}

std::optional<Duration> TurnClock::on_server(MonoTime now, TurnRule rule) {
  if (state_ == State::Closed) return std::nullopt;
  const State before = std::exchange(state_, State::Idle);
  if ((before != State::Open && before != State::HalfClosed) || now - since_ > turn_time_max(rule))
    return std::nullopt;
  habits_.responds = true;
  if (before_pause_ != Duration{}) habits_.one_way_until = now + kOneWayRemembered;
  return end_turn(now - since_);
}

std::optional<Duration> TurnClock::on_client_end(MonoTime now, TurnRule rule) {
  if (state_ != State::Open) return std::nullopt;
  const Duration took = now - since_ >= kTurnPauseMin ? now - since_ : before_pause_;
  if (took == Duration{}) {
    state_ = State::HalfClosed;
    return std::nullopt;
  }
  state_ = State::Closed;
  if (!is_response_due(now, rule) || took > turn_time_max(rule)) return std::nullopt;
  return end_turn(took);
}

std::optional<Duration> TurnClock::on_close(MonoTime now, TurnRule rule) {
  const std::optional<Duration> took = on_client_end(now, rule);
  state_ = State::Closed;
  return took;
}

Duration TurnClock::end_turn(Duration took) {
  ++times_.turns;
  times_.time += std::max(took - taken_, Duration{});
  return took;
}

bool TurnClock::is_response_due(MonoTime now, TurnRule rule) const {
  if (rule != TurnRule::Unknown) return rule != TurnRule::Untrusted;
  return habits_.responds && now >= habits_.one_way_until;
}

TurnTimes TurnClock::take(MonoTime now, TurnRule rule) {
  if ((state_ == State::Open || state_ == State::HalfClosed) && now - opened_ > turn_time_max(rule)) {
    state_ = State::Untimed;
    if (rule == TurnRule::Unknown) habits_.one_way_until = now + kOneWayRemembered;
  }
  if (const std::optional<Duration> age = waited(now, rule); age && *age > taken_)
    times_.time += *age - std::exchange(taken_, *age);
  return std::exchange(times_, {});
}

std::optional<Duration> TurnClock::waited(MonoTime now, TurnRule rule) const {
  if (state_ != State::Open || now - since_ < kTurnPauseMin || !is_response_due(now, rule))
    return std::nullopt;
  return now - since_;
}

void TurnClock::resume(MonoTime now, Duration waited) {
  state_ = State::Open;
  taken_ = std::clamp(waited, Duration{}, kKnownTurnTimeMax);
  opened_ = since_ = now - taken_;
  habits_.responds = true;
}

}  // namespace mesh::proxy
