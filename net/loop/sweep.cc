#include "net/loop/sweep.h"

#include <utility>

#include "net/loop/loop.h"

namespace mesh::net {
namespace {

// Postponing the sweep spares a quiet loop a wake-up. On a busy one, it would cost more than that wake-up.
constexpr int kSweepPostponementsPerSecond = 16;

}  // namespace

Sweep& Loop::sweep() {
  check_owner();
  if (sweep_ == nullptr) sweep_ = std::make_unique<Sweep>(*this);
  return *sweep_;
}

SweptTimer::SweptTimer(Loop& loop, std::function<void()> on_fire)
    : loop_(loop), on_fire_(std::move(on_fire)) {}

SweptTimer::~SweptTimer() {
  if (is_scheduled()) stop();
}

void SweptTimer::start_at(MonoTime deadline) {
  if (std::exchange(deadline_, deadline) == deadline) return;
  Sweep& sweep = loop_.sweep();
  const MonoTime now = loop_.now();
  // A stopped Timer would still wake the loop.
  if (sweep.wheel_.schedule(*this, deadline, now) || deadline == kNever)
    exact_.reset();
  else
    start_exact();
  sweep.follow_wheel(now);
}

void SweptTimer::start_exact() {
  if (!exact_) exact_.emplace(loop_, [this] { fire(); });
  exact_->start_at(deadline_);
}

void SweptTimer::fire() {
  deadline_ = kNever;
  const std::function<void()> on_fire = on_fire_;  // it may destroy this
  on_fire();
}

void Sweep::follow_wheel(MonoTime now) {
  const MonoTime next = wheel_.next_deadline();
  if (running_ || next == timer_.deadline()) return;
  if (next > timer_.deadline()) {
    if (now >= counted_until_) {
      counted_until_ = now + seconds(1);
      postponements_ = 0;
    }
    if (postponements_ == kSweepPostponementsPerSecond) return;
    ++postponements_;
  }
  timer_.start_at(next);
}

void Sweep::run() {
  const MonoTime now = loop_.now();
  running_ = true;
  for (std::size_t count = 0; count < kTimersPerTurnMax; ++count) {
    auto* const timer = static_cast<SweptTimer*>(wheel_.pop(now));
    if (timer == nullptr) break;
    timer->deadline_ <= now ? timer->fire() : timer->start_exact();
  }
  running_ = false;
  timer_.start_at(wheel_.next_deadline());
}

}  // namespace mesh::net
