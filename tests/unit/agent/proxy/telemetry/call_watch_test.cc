#include "agent/proxy/telemetry/call_watch.h"

#include "tests/test.h"

namespace mesh::proxy::call_watch_test {

const MonoTime kStart = MonoTime{} + hours(1);
const WatchedCall kCall{model::CallKind::Request, "wiki-1", "front"};

TEST_CASE("call watch: it records only while reports are requested, and says since when") {
  const ProxySnapshot snapshot;
  CallWatch watch;
  watch.begin(kCall, kStart);
  EXPECT(watch.report({}, snapshot, kStart) == model::CallActivity{.watched = Duration{}});
  watch.begin(kCall, kStart + seconds(1));
  watch.begin(kCall, kStart + seconds(2));
  const model::CallActivity activity = watch.report({}, snapshot, kStart + seconds(5));
  EXPECT(activity.watched == seconds(5));
  REQUIRE_EQ(activity.callers.size(), 1U);
  EXPECT_EQ(activity.callers[0].caller, "front");
  EXPECT(activity.callers[0].idle == seconds(3));
  const MonoTime later = kStart + seconds(5) + model::kDrainWatchTime;
  EXPECT(watch.report({}, snapshot, later) == model::CallActivity{.watched = Duration{}});
}

TEST_CASE("call watch: a full table drops names, never calls") {
  const ProxySnapshot snapshot;
  CallWatch watch;
  (void)watch.report({}, snapshot, kStart);
  for (std::size_t n = 0; n < kWatchedCallersMax + 10; ++n)
    watch.begin({model::CallKind::Request, "db-1", std::to_string(n)}, kStart);
  watch.begin(kCall, kStart);
  const model::CallActivity activity = watch.report({}, snapshot, kStart);
  EXPECT_EQ(activity.callers.size(), kWatchedCallersMax + 2);
  EXPECT_EQ(activity.callers.back().target, "wiki-1");
  EXPECT(activity.callers.back().caller.empty());
}

}  // namespace mesh::proxy::call_watch_test
