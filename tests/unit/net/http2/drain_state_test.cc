#include "net/http2/drain_state.h"

#include "tests/test.h"

namespace mesh::net::drain_state_test {

constexpr MonoTime kStart = MonoTime{} + hours(1);

TEST_CASE("drain state: a shutdown starts once, and its earliest deadline applies") {
  DrainState drain;
  EXPECT_FALSE(drain.is_ending());
  EXPECT(drain.start(kNever));
  EXPECT_FALSE(drain.start(kStart));
  EXPECT_FALSE(drain.start(kStart + seconds(1)));
  EXPECT(drain.is_ending());
  EXPECT(drain.next_deadline() == kStart);
  EXPECT_FALSE(drain.is_overdue(kStart - milliseconds(1)));
  EXPECT(drain.is_overdue(kStart));
}

TEST_CASE("drain state: the peer's GOAWAY is reported once, and does not start our shutdown") {
  DrainState drain;
  EXPECT(drain.on_going_away());
  EXPECT_FALSE(drain.on_going_away());
  EXPECT(drain.is_going_away());
  EXPECT(drain.is_ending());
  EXPECT_FALSE(drain.is_started());
}

TEST_CASE("drain state: refusals wait only between the notice and the final GOAWAY") {
  DrainState drain;
  EXPECT_FALSE(drain.defer_refusal());
  EXPECT_FALSE(drain.end_notice());
  drain.on_notice_sent(kStart);
  EXPECT(drain.next_deadline() == kStart);
  EXPECT(drain.is_notice_overdue(kStart));
  EXPECT_FALSE(drain.is_refusing());
  EXPECT(drain.defer_refusal());
  EXPECT(drain.is_refusing());
  EXPECT(drain.end_notice());
  EXPECT_FALSE(drain.is_refusing());
  EXPECT_FALSE(drain.defer_refusal());
  EXPECT(drain.next_deadline() == kNever);
}

TEST_CASE("drain state: the linger can be extended, but not beyond the shutdown's deadline") {
  DrainState drain;
  EXPECT(drain.start(kStart + seconds(3)));
  EXPECT_FALSE(drain.is_lingering());
  drain.linger(kStart);
  EXPECT(drain.is_lingering());
  EXPECT(drain.next_deadline() == kStart + seconds(2));
  EXPECT(drain.has_lingered(kStart + seconds(2)));
  drain.linger(kStart + seconds(2));
  EXPECT_FALSE(drain.has_lingered(kStart + seconds(3)));
  EXPECT(drain.next_deadline() == kStart + seconds(3));
}

}  // namespace mesh::net::drain_state_test
