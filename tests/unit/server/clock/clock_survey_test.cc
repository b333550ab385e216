#include "server/clock/clock_survey.h"

#include "tests/test.h"

namespace mesh::server::clock_survey_test {

constexpr WallTime kReal{hours(500'000)};
constexpr MonoTime kStart{hours(1)};
constexpr Duration kDay = hours(24);

// The other servers have the IDs 2, 3 and so on.
ClockSurvey survey_of(std::initializer_list<Duration> others) {
  ClockSurvey survey;
  std::uint64_t id = 1;
  for (const Duration ahead : others) survey.record(raft::ServerId(++id), kReal + ahead, kStart);
  return survey;
}

ClockSurvey::Reading own(Duration ahead) { return {kStart, kReal + ahead, kReal - seconds(1)}; }

TEST_CASE("a single server follows its own clock") {
  EXPECT(survey_of({}).agreed(own(kDay)) == kReal + kDay);
  EXPECT(survey_of({}).agreed(own(-kDay)) == kReal - kDay);
}

TEST_CASE("one wrong clock does not move the time of two to five servers") {
  for (const Duration wrong : {2 * kDay, -2 * kDay, Duration(minutes(1)), Duration(-minutes(1))}) {
    for (const ClockSurvey& right : {survey_of({{}}), survey_of({{}, {}}), survey_of({{}, {}, {}})})
      EXPECT(right.agreed(own(wrong)) == kReal);
    for (const ClockSurvey& mixed :
         {survey_of({wrong}), survey_of({wrong, {}}), survey_of({{}, wrong, {}, {}})})
      EXPECT(mixed.agreed(own({})) == kReal);
  }
}

TEST_CASE("a server uses its own clock while that is close to the median") {
  EXPECT(survey_of({{}, {}}).agreed(own(kClockTolerance)) == kReal + kClockTolerance);
  EXPECT(survey_of({{}, {}}).agreed(own(kClockTolerance + seconds(1))) == kReal);
}

TEST_CASE("a sample advances with the monotonic clock, and expires") {
  ClockSurvey survey = survey_of({{}, kDay});
  const ClockSurvey::Reading later{kStart + seconds(40), kReal - kDay, kReal};
  EXPECT(survey.agreed(later) == kReal + seconds(40));
  EXPECT(survey.ahead(raft::ServerId(3), later) == kDay);
  raft::Configuration members;
  members.voters = {raft::ServerId(1), raft::ServerId(2)};
  survey.prune(later.mono, members);
  EXPECT(survey.has_samples());
  EXPECT(!survey.ahead(raft::ServerId(3), later));
  survey.prune(kStart + kClockSampleLife + seconds(1), members);
  EXPECT(!survey.has_samples());
}

TEST_CASE("a time that could overflow is not recorded") {
  ClockSurvey survey;
  survey.record(raft::ServerId(2), WallTime::max(), kStart);
  survey.record(raft::ServerId(3), WallTime::min(), kStart);
  EXPECT(!survey.has_samples());
}

TEST_CASE("only a majority of at least three servers confirms the time") {
  EXPECT(!survey_of({}).is_confirmed(own({}), 1));
  EXPECT(!survey_of({{}}).is_confirmed(own({}), 2));
  EXPECT(survey_of({{}}).is_confirmed(own({}), 3));
  EXPECT(survey_of({{}, {}}).is_confirmed(own(kDay), 3));
  EXPECT(!survey_of({kDay, -kDay}).is_confirmed(own({}), 3));
  EXPECT(!survey_of({{}}).is_confirmed(own({}), 4));
}

}  // namespace mesh::server::clock_survey_test
