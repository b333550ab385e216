#include "daemon/process/crash_log.h"

#include "tests/test.h"

namespace mesh::daemon::crash_log_test {

TEST_CASE("doctor warns about a crash for a day, and lists it afterwards") {
  const model::LastCrash crash{.count = 3, .time = WallTime(hours(500'000)), .cause = "SIGSEGV"};
  const model::Finding recent = crash_finding(crash, crash.time + hours(23));
  EXPECT(recent.level == model::FindingLevel::Warning);
  EXPECT(recent.what.ends_with("(SIGSEGV); 3 crashes since boot"));
  EXPECT(crash_finding(crash, crash.time + hours(25)).level == model::FindingLevel::Ok);
}

TEST_CASE("the time of a kill is only an upper bound") {
  model::LastCrash crash{.count = 1, .time = WallTime(hours(500'000)), .cause = "SIGSEGV"};
  EXPECT(crash_finding(crash, crash.time).what.starts_with("crashed at 2027-"));
  crash.cause = "killed, for example by SIGKILL or for lack of memory";
  EXPECT(crash_finding(crash, crash.time).what.starts_with("crashed before 2027-"));
}

TEST_CASE("the newest entry of the crash log is read back") {
  const model::LastCrash killed{2, WallTime(hours(500'000)), std::string(model::kKilledCause)};
  const std::string older = "Crash: 1\nTime: 2020-01-01T00:00:00Z\nCause: SIGSEGV\n";
  const auto read =
      model::parse_crash_log(model::crash_log_heading(killed) + "Cause: " + killed.cause + "\n\n" + older);
  REQUIRE(read.has_value());
  EXPECT_EQ(read->count, killed.count);
  EXPECT(read->time == killed.time);
  EXPECT_EQ(read->cause, killed.cause);
  EXPECT_FALSE(model::parse_crash_log("Crash: 1\nTime: soon\n").has_value());
}

}  // namespace mesh::daemon::crash_log_test
