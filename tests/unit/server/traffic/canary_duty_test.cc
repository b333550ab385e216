// Canaries at a whole server: reports come in, and the splitter's weights move.
#include "server/traffic/canary_duty.h"

#include "tests/unit/server/server_rig.h"

namespace mesh::server::canary_duty_test {

using model::CanaryState;

struct Rig {
  TempDir dir = TempDir::make().value();
  ServerRig at{new_cluster(dir)};
  model::ConfigPutCommand wanted;

  Rig() {
    model::ConfigPutCommand resolver;
    resolver.entry.kind = model::ConfigKind::ServiceResolver;
    resolver.entry.name = "web";
    resolver.entry.subsets = {{"v1", {}}, {"v2", {}}};
    REQUIRE(at.apply(resolver).ok());
    wanted.entry.kind = model::ConfigKind::ServiceSplitter;
    wanted.entry.name = "Web";
    wanted.entry.splits.resize(2);
    wanted.entry.splits[0].weight = 100;
    wanted.entry.splits[0].service_subset = "v1";
    wanted.entry.splits[1].service_subset = "v2";
    wanted.entry.canary.emplace().service_subset = "v2";
    wanted.entry.canary->interval = model::kCanaryIntervalMin;
    wanted.entry.canary->min_requests = 10;
  }
  void write() {
    const auto result = at.apply(wanted);
    REQUIRE(result.ok());
    EXPECT(result->applied);
  }
  [[nodiscard]] const model::ConfigEntry& splitter() const { return *at.server->state().catalog().config_entry(model::ConfigKind::ServiceSplitter, "web"); }
  [[nodiscard]] model::CanaryStatus status() const { return splitter().canary_status.value_or(model::CanaryStatus{}); }
  bool reaches(CanaryState state, double weight) {
    return at.wait([&] { return status().state == state && status().weight == weight; });
  }
  Result<model::CanaryProgress> control(model::CanaryAction action, std::optional<std::uint64_t> cas = {}) {
    return at.call<model::CanaryProgress>(model::kCanaryControlPath, model::CanaryRequest{.service = "web", .action = action, .cas = cas});
  }
  Status report(std::uint64_t index, std::uint64_t failed) {
    model::CanaryReport body;
    model::CanaryCounts& counts = body.counts.emplace_back();
    counts.service = "web";
    counts.index = index;
    counts.canary = {.requests = 100, .failed = failed, .latencies = {}};
    counts.others = {.requests = 900, .failed = 0, .latencies = {}};
    const auto answer = at.call<model::CanaryReport>(model::kCanaryReportPath, body);
    return answer.ok() ? Status() : Status(answer.error());
  }
};

TEST_CASE("a canary begins, goes on while it does well, and is rolled back by itself") {
  Rig rig;
  rig.write();
  REQUIRE(rig.reaches(CanaryState::Running, 5));
  const std::uint64_t first = rig.splitter().modify_index;
  EXPECT(rig.report(first, 0).ok());
  REQUIRE(rig.reaches(CanaryState::Running, 25));
  const std::uint64_t second = rig.splitter().modify_index;
  EXPECT(rig.report(first - 1, 100).ok());  // of nothing
  EXPECT_EQ(rig.splitter().modify_index, second);
  EXPECT(rig.report(first, 90).ok());  // late: they were asked in the step before, and have not answered
  REQUIRE(rig.reaches(CanaryState::RolledBack, 0));
  const auto history = rig.status().history;
  REQUIRE_EQ(history.size(), 3u);
  EXPECT_EQ(history[0].reason, "started");
  EXPECT_EQ(history[2].reason, "90 of 100 (90%) canary requests failed, compared with 0 of 900 (0%) on the baseline");

  const std::uint64_t end = rig.splitter().modify_index;
  rig.wanted.entry.canary_status.emplace().weight = 50;  // nobody's but the leader's to say
  rig.write();
  EXPECT_EQ(rig.splitter().modify_index, end);  // a script writes the same every hour
  rig.wanted.entry.meta["team"] = "shop";
  rig.write();
  EXPECT(rig.status().state == CanaryState::RolledBack);
  rig.wanted.entry.canary->version = "2.1";
  rig.write();
  REQUIRE(rig.reaches(CanaryState::Running, 5));
  rig.wanted.entry.canary.reset();
  rig.write();
  EXPECT_FALSE(rig.splitter().canary_status.has_value());
}

TEST_CASE("a write that restores an earlier canary keeps it stopped, but cannot choose its weight") {
  Rig rig;
  model::CanaryStatus& sent = rig.wanted.entry.canary_status.emplace();
  sent.state = CanaryState::RolledBack;
  sent.weight = 70;
  rig.write();
  EXPECT((rig.status().state == CanaryState::RolledBack && rig.status().weight == 0));
  sent.state = CanaryState::Done;
  rig.write();  // the same rollout, whose stored status is more recent
  EXPECT(rig.status().state == CanaryState::RolledBack);
  rig.wanted.entry.canary->version = "finished";
  rig.write();
  EXPECT((rig.status().state == CanaryState::Done && rig.status().weight == 100));
  sent.state = CanaryState::Running;
  sent.history.emplace_back().reason = model::kCanaryPaused;
  rig.wanted.entry.canary->version = "paused between steps";
  rig.write();
  REQUIRE(rig.reaches(CanaryState::Running, 5));
  EXPECT_FALSE(model::is_paused(rig.status()));
}

TEST_CASE("a paused canary stays paused after a restart, and clear errors still roll it back") {
  using enum model::CanaryAction;
  Rig rig;
  EXPECT(rig.control(None).error().code == Code::NotFound);
  rig.write();
  REQUIRE(rig.reaches(CanaryState::Running, 5));
  const std::uint64_t started = rig.splitter().modify_index;
  EXPECT_EQ(rig.control(Pause, started).value().state, "paused");
  EXPECT(rig.control(Promote, started).error().code == Code::Conflict);
  const std::string folder = rig.dir.file("server");
  std::destroy_at(&rig.at);
  std::construct_at(&rig.at, folder);
  REQUIRE_EQ(rig.control(None).value().state, "paused");

  const std::uint64_t paused = rig.splitter().modify_index;
  EXPECT(rig.report(paused, 0).ok());
  const MonoTime due = rig.at.loop.now() + model::kCanaryIntervalMin + CanaryDuty::kLook;
  REQUIRE(rig.at.wait([&] { return rig.at.loop.now() > due; }));
  const model::CanaryProgress progress = rig.control(None).value();
  EXPECT((progress.state == "paused" && progress.step == 1 && progress.modify_index == paused));
  REQUIRE((progress.canary && progress.baseline));
  EXPECT((progress.canary->calls == 100 && progress.baseline->calls == 900));
  EXPECT(rig.report(paused, 90).ok());
  EXPECT(rig.reaches(CanaryState::RolledBack, 0));
}

TEST_CASE("a host that has not joined tells nothing of canaries") {
  Rig rig;
  rig.at.act_as({net::RpcPeer::Kind::Joining, ""});
  EXPECT(rig.report(1, 0).error().code == Code::Denied);
}

}  // namespace mesh::server::canary_duty_test
