#include "base/clock.h"

#include <algorithm>
#include <ctime>

namespace mesh {
namespace {

// 2200-01-01. Nanoseconds overflow in 2262, and callers add lifetimes and subtract times without checking.
constexpr std::int64_t kClockSecondsMax = 7'258'118'400;

Duration read(clockid_t clock) {
  timespec ts{};
  clock_gettime(clock, &ts);  // cannot fail for these clocks (clock_gettime(2))
  return seconds(std::clamp<std::int64_t>(ts.tv_sec, 0, kClockSecondsMax)) + nanoseconds(ts.tv_nsec);
}

}  // namespace

MonoTime mono_now() { return MonoTime(read(CLOCK_MONOTONIC)); }
WallTime wall_now() { return WallTime(read(CLOCK_REALTIME)); }

Duration thread_cpu_time() { return read(CLOCK_THREAD_CPUTIME_ID); }

}  // namespace mesh
