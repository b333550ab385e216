// What a timer promises; how it is armed and fires: timer_uv.cc, in the simulator tests/sim/mesh/virtual_loop.cc.
#include "net/loop/timer.h"

#include "net/loop/loop.h"

namespace mesh::net {

void Timer::start_at(MonoTime deadline) {
  deadline_ = deadline;
  // Armed for an earlier time already: fired() finds that it is early and arms again.
  if (deadline_ < armed_for_) arm();
}

void Timer::start_after(Duration delay) {
  const MonoTime now = loop_.now();
  start_at(delay >= kNever - now ? kNever : now + delay);
}

// What is armed stays so: fired() finds nothing to do, or the next start finds it armed early enough.
void Timer::stop() { deadline_ = kNever; }

}  // namespace mesh::net
