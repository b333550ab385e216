#include "agent/proxy/http/call/call_timeouts.h"

#include "tests/test.h"

namespace mesh::proxy::call_timeouts_test {

using enum CallTimeouts::Expiry;

MonoTime at(int second) { return MonoTime(seconds(second)); }

TEST_CASE("a request without timeouts needs no timer") {
  CallTimeouts timeouts(true);
  EXPECT(timeouts.next(kNever) == kNever);
  EXPECT(timeouts.expire(at(1000), kNever) == None);
  EXPECT_FALSE(timeouts.is_at_deadline(at(1000)));
}

TEST_CASE("a late timer reports the earliest time first") {
  CallTimeouts timeouts(true);
  timeouts.set_silence(at(1));
  timeouts.set_step(at(2));
  timeouts.set_deadline(at(4));
  EXPECT(timeouts.next(at(3)) == at(1));
  EXPECT(timeouts.expire(at(1) - nanoseconds(1), at(3)) == None);
  for (const auto expected : {Silence, Step, Instance}) EXPECT(timeouts.expire(at(9), at(3)) == expected);
  EXPECT(timeouts.expire(at(9), kNever) == Deadline);
}

TEST_CASE("the deadline wins a tie with the step, so that no attempt starts without time") {
  CallTimeouts timeouts(true);
  timeouts.set_step(at(2));
  timeouts.set_deadline(at(2));
  EXPECT(timeouts.expire(at(2), kNever) == Deadline);
}

TEST_CASE("traffic postpones the idle timeout, and a second limit can only shorten it") {
  CallTimeouts timeouts(true);
  timeouts.limit_idle_time(seconds(5));
  timeouts.limit_idle_time(seconds(7));
  timeouts.on_traffic(at(1));
  EXPECT(timeouts.next(kNever) == at(6));
  timeouts.on_traffic(at(4));
  EXPECT(timeouts.expire(at(6), kNever) == None);
  EXPECT(timeouts.expire(at(9), kNever) == Idle);
}

TEST_CASE("the destination knows the deadline, but sets no timer for it") {
  CallTimeouts timeouts(false);
  timeouts.set_deadline(at(2));
  EXPECT(timeouts.next(kNever) == kNever);
  EXPECT(timeouts.is_at_deadline(at(2) - milliseconds(1)));
  EXPECT_FALSE(timeouts.is_at_deadline(at(2) - milliseconds(50)));
  EXPECT(timeouts.expire(at(3), kNever) == None);
}

}  // namespace mesh::proxy::call_timeouts_test
