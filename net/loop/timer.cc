// What a timer promises; how it is armed and fires: timer_uv.cc, in the simulator tests/sim/mesh/virtual_loop.cc.
#include "net/loop/timer.h"

#include "net/loop/loop.h"

namespace mesh::net {

namespace {

// A timer that is postponed normally stays armed, fires early and is armed again. For the short timers of an idle
// process, that wake-up costs more than arming at once. The minimum keeps a busy timer from being armed on every call.
constexpr Duration kRearmPostponementMin = milliseconds(100);
constexpr Duration kRearmDelayMax = seconds(5);

}  // namespace

void Timer::start_at(MonoTime deadline) {
  loop_.check_owner();
  deadline_ = deadline;
  if (deadline_ < armed_for_) return arm();
  if (deadline_ == kNever) return;
  if (deadline_ < armed_for_ + kRearmPostponementMin || deadline_ > armed_for_ + kRearmDelayMax) return;
  if (deadline_ <= loop_.now() + kRearmDelayMax) arm();
}

void Timer::start_after(Duration delay) {
  const MonoTime now = loop_.now();
  start_at(delay >= kNever - now ? kNever : now + delay);
}

// What is armed stays so: fired() finds nothing to do, or the next start finds it armed early enough.
void Timer::stop() {
  loop_.check_owner();
  deadline_ = kNever;
}

}  // namespace mesh::net
