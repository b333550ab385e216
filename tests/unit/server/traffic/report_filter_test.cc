#include "server/traffic/report_filter.h"

#include "tests/test.h"

namespace mesh::server::report_filter_test {

constexpr MonoTime kElected(hours(1));

TEST_CASE("a traffic report whose acknowledgment was lost counts once") {
  TrafficReportFilter filter;
  EXPECT(filter.admit("a", {.sender = 7, .sequence = 1}, kElected));
  filter.expire(kElected + minutes(1));
  const MonoTime now = kElected + minutes(1);
  EXPECT(!filter.admit("a", {.sender = 7, .sequence = 1, .age = minutes(1)}, now));
  EXPECT(filter.admit("a", {.sender = 7, .sequence = 2}, now));
  EXPECT(!filter.admit("a", {.sender = 7, .sequence = 1}, now));
  EXPECT(filter.admit("b", {.sender = 7, .sequence = 1}, now));
  EXPECT(filter.admit("a", {.sender = 8, .sequence = 1}, now));  // after a restart
}

TEST_CASE("a new leader does not count the traffic that its predecessor may have recorded") {
  TrafficReportFilter filter;
  filter.start_at(kElected);
  const MonoTime now = kElected + seconds(15);
  EXPECT(!filter.admit("a", {.sender = 7, .sequence = 1, .age = seconds(20)}, now));
  EXPECT(filter.admit("a", {.sender = 7, .sequence = 2, .age = seconds(10)}, now));
}

TEST_CASE("every traffic report of a released agent counts") {
  TrafficReportFilter filter;
  filter.start_at(kElected);
  EXPECT(filter.admit("a", {}, kElected));
  EXPECT(filter.admit("a", {}, kElected));
}

}  // namespace mesh::server::report_filter_test
