#include "daemon/process/crash_log.h"

#include "tests/test.h"

namespace mesh::daemon::crash_log_test {

TEST_CASE("doctor warns about a crash for a day, and lists it afterwards") {
  const LastCrash crash{.count = 3, .time = WallTime(hours(500'000)), .cause = "SIGSEGV"};
  const model::Finding recent = crash_finding(crash, crash.time + hours(23));
  EXPECT(recent.level == model::FindingLevel::Warning);
  EXPECT(recent.what.ends_with("(SIGSEGV); 3 crashes since boot"));
  EXPECT(crash_finding(crash, crash.time + hours(25)).level == model::FindingLevel::Ok);
}

TEST_CASE("the time of a kill is only an upper bound") {
  LastCrash crash{.count = 1, .time = WallTime(hours(500'000)), .cause = "SIGSEGV"};
  EXPECT(crash_finding(crash, crash.time).what.starts_with("crashed at 2027-"));
  crash.cause = "killed, for example by SIGKILL or for lack of memory";
  EXPECT(crash_finding(crash, crash.time).what.starts_with("crashed before 2027-"));
}

}  // namespace mesh::daemon::crash_log_test
