#include "server/traffic/canary_plan.h"

#include "base/rng.h"
#include "model/routing/config_entry.h"
#include "tests/test.h"

namespace mesh::server::canary_plan_test {

using model::CanaryState;

constexpr Duration kOver = minutes(1);

model::CanarySide side(std::uint64_t failed, std::uint64_t requests, Duration took = milliseconds(20)) {
  model::CanarySide out;
  out.requests = requests;
  out.failed = failed;
  out.latencies.resize(model::kLatencyBuckets);
  out.latencies[model::latency_bucket(took)] = requests - failed;
  return out;
}

CanaryDecision judge(model::CanarySide canary, model::CanarySide others, Duration since = kOver) {
  model::CanaryCounts counts;
  counts.canary = std::move(canary);
  counts.others = std::move(others);
  return judge_canary(model::with_defaults({}), counts, since);
}

TEST_CASE("a canary with far more client errors than the baseline is not promoted") {
  using enum CanaryVerdict;
  const auto with = [](std::uint64_t client_errors, std::uint64_t responses, std::uint64_t from_released_agents = 0) {
    model::CanarySide reported = side(0, responses), sum;
    reported.responses = responses;
    reported.client_errors = client_errors;
    add_counts(sum, reported);
    add_counts(sum, side(0, from_released_agents));
    return sum;
  };
  const CanaryDecision missing = judge(with(86, 86), with(0, 900), seconds(1));
  EXPECT(missing.verdict == RollBack);
  EXPECT(missing.reason.starts_with("86 of 86 (100%) canary responses were client errors"));
  EXPECT(judge(with(20, 20, 5000), with(0, 200, 50'000)).verdict == RollBack);
  EXPECT(judge(with(15, 100), with(0, 2000)).verdict == Wait);
  EXPECT(judge(with(500, 500), with(9500, 9500)).verdict == Advance);
  EXPECT(judge(with(170, 500), with(2850, 9500)).verdict == Advance);
  EXPECT(judge(with(0, 0, 500), with(0, 0, 9500)).verdict == Advance);
}

TEST_CASE("a canary goes on, waits or is rolled back by what became of its requests and the others'") {
  using enum CanaryVerdict;
  struct Case {
    const char* what;
    std::pair<std::uint64_t, std::uint64_t> canary, others;
    Duration since;
    CanaryVerdict verdict;
  };
  const Case cases[] = {
      {"all is well, and the step is not over", {0, 500}, {0, 9500}, seconds(59), Wait},
      {"all is well", {0, 500}, {0, 9500}, kOver, Advance},
      {"too few requests", {0, 99}, {0, 9500}, hours(1), Wait},
      {"too few of the others", {0, 9500}, {0, 99}, hours(1), Wait},
      {"nobody called", {0, 0}, {0, 0}, hours(1), Wait},
      {"one unlucky error", {1, 1}, {0, 500}, seconds(1), Wait},
      {"one unlucky error among enough", {1, 100}, {0, 2000}, kOver, Advance},
      {"an instance that starts anew", {4, 10}, {0, 500}, seconds(1), Wait},
      {"every request fails", {5, 5}, {0, 100}, seconds(1), RollBack},
      {"a tenth fails", {40, 400}, {4, 4000}, seconds(10), RollBack},
      {"perhaps a little worse: more requests will tell", {3, 100}, {1, 2000}, kOver, Wait},
      {"a little worse for certain", {300, 10'000}, {100, 100'000}, kOver, RollBack},
      {"a little better after all", {60, 10'000}, {100, 100'000}, kOver, Advance},
      {"the others fail as often", {200, 1000}, {4000, 20'000}, kOver, Advance},
      {"the others are the ones that fail", {0, 1000}, {15'000, 20'000}, kOver, Advance},
      {"the others are dead", {0, 1000}, {9000, 9000}, kOver, Advance},
      {"nobody asks the others, and it fails", {90, 100}, {0, 0}, kOver, RollBack},
      {"nearly all fail, whoever is asked", {900, 1000}, {18'000, 20'000}, kOver, Wait},
  };
  for (const Case& one : cases) {
    CAPTURE(one.what);
    const CanaryDecision decision = judge(side(one.canary.first, one.canary.second), side(one.others.first, one.others.second), one.since);
    CAPTURE(decision.reason);
    EXPECT(decision.verdict == one.verdict);
  }
  EXPECT_EQ(judge(side(40, 400), side(4, 4000)).reason, "40 of 400 (10%) canary requests failed, compared with 4 of 4000 (0.1%) on the baseline");
}

TEST_CASE("a canary that is clearly slower is rolled back once its step is over; what nobody notices is no matter") {
  const auto slow = [](Duration canary, Duration others, Duration since = kOver) { return judge(side(0, 200, canary), side(0, 4000, others), since).verdict; };
  EXPECT(slow(milliseconds(24), milliseconds(20)) == CanaryVerdict::Advance);
  EXPECT(slow(milliseconds(60), milliseconds(20)) == CanaryVerdict::RollBack);
  EXPECT(slow(milliseconds(60), milliseconds(20), seconds(30)) == CanaryVerdict::Wait);  // it may have to warm up
  EXPECT(slow(milliseconds(4), microseconds(100)) == CanaryVerdict::Advance);
  EXPECT(slow(minutes(10), minutes(9)) == CanaryVerdict::Advance);
  model::CanarySide some = side(0, 200);  // a few long ones are as good as the others' 95th percentile
  some.latencies[model::latency_bucket(seconds(1))] = 8;
  EXPECT(judge(some, side(0, 4000)).verdict == CanaryVerdict::Advance);
  some.latencies[model::latency_bucket(seconds(1))] = 40;
  const CanaryDecision decision = judge(some, side(0, 4000));
  EXPECT(decision.verdict == CanaryVerdict::RollBack);
  EXPECT_EQ(decision.reason, "40 of 240 (16.7%) canary requests took over 30.8 ms, 1.5 times the baseline's 95th percentile");
}

// Looked at every two seconds, as agents report.
CanaryVerdict run(Rng& rng, std::uint32_t canary_ppm, std::uint32_t others_ppm) {
  model::CanaryCounts counts;
  for (Duration since{}; since < hours(1); since += seconds(2)) {
    const auto add = [&](model::CanarySide& to, int requests, std::uint32_t ppm) {
      std::uint64_t failed = 0;
      for (int n = 0; n < requests; ++n) failed += rng.chance_ppm(ppm) ? 1 : 0;
      add_counts(to, side(failed, static_cast<std::uint64_t>(requests)));
    };
    add(counts.canary, 5, canary_ppm);
    add(counts.others, 95, others_ppm);
    if (const auto verdict = judge_canary(model::with_defaults({}), counts, since).verdict; verdict != CanaryVerdict::Wait) return verdict;
  }
  return CanaryVerdict::Wait;
}

TEST_CASE("of many canaries as good as the others hardly one is rolled back, and hardly a bad one goes on") {
  Rng rng(7);
  const auto share = [&](std::uint32_t canary_ppm, std::uint32_t others_ppm, CanaryVerdict verdict) {
    int out = 0;
    for (int n = 0; n < 300; ++n) out += run(rng, canary_ppm, others_ppm) == verdict ? 1 : 0;
    return out / 3.0;  // percent
  };
  EXPECT(share(1'000, 1'000, CanaryVerdict::RollBack) < 1);
  EXPECT(share(20'000, 20'000, CanaryVerdict::RollBack) < 3);
  EXPECT(share(100'000, 1'000, CanaryVerdict::Advance) < 1);
  EXPECT(share(60'000, 1'000, CanaryVerdict::RollBack) > 95);
}

TEST_CASE("a canary's weight goes by its steps, to the last or to nothing") {
  model::Canary plan = model::with_defaults({});
  plan.steps = {10, 50};
  const auto after = [&](model::CanaryStatus status, CanaryVerdict verdict) { return next_status(plan, std::move(status), {verdict, "why"}, WallTime(seconds(5))); };
  model::CanaryStatus status = after({}, CanaryVerdict::Advance);
  EXPECT((status.state == CanaryState::Running && status.weight == 10));
  const model::CanaryStatus back = after(status, CanaryVerdict::RollBack);
  EXPECT((back.state == CanaryState::RolledBack && back.weight == 0 && back.history.size() == 2));
  status = after(status, CanaryVerdict::Advance);
  EXPECT((status.state == CanaryState::Running && status.weight == 50));
  status = after(status, CanaryVerdict::Advance);
  EXPECT((status.state == CanaryState::Done && status.weight == 50 && status.history.size() == 3));
  EXPECT((status.history[1].weight == 50 && status.history[1].reason == "why" && status.history[1].at == WallTime(seconds(5))));
  plan.steps = {100};
  EXPECT(after({}, CanaryVerdict::Advance).state == CanaryState::Done);
}

TEST_CASE("each manual action changes the status once and reads as one sentence") {
  using enum model::CanaryAction;
  model::ConfigEntry splitter{.kind = model::ConfigKind::ServiceSplitter, .name = "web"};
  splitter.canary.emplace().service_subset = "v2";
  const model::Canary plan = model::with_defaults(*splitter.canary);
  const auto act = [&](model::CanaryAction action, bool full = false) {
    const auto status = controlled_status(plan, splitter.canary_status, {.service = "web", .action = action, .full = full}, WallTime(seconds(5)));
    if (!status.ok()) return status.error().message;
    const model::ConfigEntry before = splitter;
    splitter.canary_status = *status;
    ++splitter.modify_index;
    return model::describe_canary_step(before, splitter);
  };
  EXPECT_EQ(act(Pause), "cannot pause the canary of web: it has not started yet; retry");
  const model::ConfigEntry written = splitter;
  splitter.canary_status = next_status(plan, {}, {CanaryVerdict::Advance, "started"}, WallTime());
  EXPECT_EQ(model::describe_canary_step(written, splitter), "canary v2 started at 5%");
  splitter.meta["team"] = "shop";
  EXPECT_EQ(model::describe_canary_step(written, splitter), "");
  EXPECT_EQ(act(Resume), "");
  EXPECT_EQ(act(Pause), "canary v2 was paused at 5%");
  EXPECT_EQ(act(Pause), "");
  EXPECT_EQ(act(Resume), "canary v2 was resumed at 5%");
  for (std::size_t i = 0; i < model::kCanaryHistoryMax; ++i) (void)act(i % 2 == 0 ? Pause : Resume);
  EXPECT_EQ(splitter.canary_status->history.size(), model::kCanaryHistoryMax);
  EXPECT_EQ(act(Promote), "canary v2 was promoted to 25%");
  EXPECT_EQ(model::stored_progress(splitter).step, 2U);
  EXPECT_EQ(act(Promote, true), "canary v2 was promoted to 100% and finished");
  EXPECT_EQ(act(Promote), "cannot promote the canary of web: it has finished");
  EXPECT_EQ(act(Abort), "canary v2 was aborted at 100%");
  EXPECT_EQ(act(Abort), "");
  EXPECT(act(Resume).find("it was rolled back") != std::string::npos);
}

TEST_CASE("figures bound the latencies of successful requests") {
  model::CanarySide counts = side(10, 100, milliseconds(19));
  counts.latencies[model::latency_bucket(milliseconds(79))] = 10;
  const model::CanaryFigures figures = figures_of(counts);
  EXPECT((figures.calls == 100 && figures.failed == 10 && figures.median_ms == 20 && figures.p95_ms == 80));
  EXPECT(figures_of({}).p95_ms == 0);
}

}  // namespace mesh::server::canary_plan_test
