#include "agent/state/sync_budget.h"

#include "tests/test.h"
#include "tests/unit/agent/state/sync_host.h"

namespace mesh::agent::sync_test {

TEST_CASE("a check in a loop is written at the rate of the budget, and ends with its latest status") {
  Host host;
  host.add("web");
  host.update();
  host.writes = 0;
  for (int i = 0; i < 1001; ++i) {
    host.flip("web");
    host.wait(milliseconds(10));
  }
  host.wait(kStatusRoundPause);
  EXPECT(host.shows_status("web"));
  EXPECT_EQ(host.sync.synced_revision(), host.local.revision());
  EXPECT_LE(host.writes, static_cast<std::size_t>(kCheckChangeBurst + kStatusRoundBurst +
                                                  (host.now - kStart) / kStatusRoundPause));
  EXPECT_GT(host.sync.delays().total, 0);
  EXPECT_EQ(host.sync.delays().last_id, "web");
}

TEST_CASE("a delayed status does not count as synced, and waits for one pause at most") {
  Host host;
  host.add("web");
  host.update();
  host.flip_until_delayed("web");
  EXPECT_LT(host.sync.synced_revision(), host.local.revision());
  host.wait(kStatusRoundPause);
  EXPECT(host.sync.has_synced("web"));
  EXPECT(host.shows_status("web"));
}

TEST_CASE("a check in a loop delays neither another check nor a registration") {
  Host host;
  host.add("loop");
  host.add("web");
  host.update();
  host.flip_until_delayed("loop");
  host.report("web", kPassing, "a heartbeat");
  EXPECT(host.sync.has_synced("web"));
  SUBCASE("a failure") { host.flip("web"); }
  SUBCASE("a registration") { host.add("db"); }
  SUBCASE("a deregistration") { REQUIRE(host.local.remove_check("web").ok()); }
  host.update();
  EXPECT_EQ(host.sync.synced_revision(), host.local.revision());
  EXPECT(diff(host.local, host.servers.catalog()).empty());
}

TEST_CASE("a registration counts as synced although a check has changed again during its round") {
  Host host;
  host.add("loop");
  host.update();
  host.flip_until_delayed("loop");
  host.add("db");
  const std::uint64_t registered = host.local.revision();
  auto round = host.sync.on_local(host.now, host.local);
  host.flip("loop");
  host.deliver(std::move(round));
  EXPECT_EQ(host.sync.synced_revision(), registered);
  EXPECT_FALSE(host.sync.has_synced("loop"));
}

TEST_CASE("a deployment that takes every instance down and up is not delayed") {
  Host host;
  for (int i = 0; i < 2 * kStatusRoundBurst; ++i) host.add(fmt::format("s{}", i));
  host.update();
  for (int i = 0; i < 4 * kStatusRoundBurst; ++i) host.flip(fmt::format("s{}", i / 2));
  EXPECT_EQ(host.sync.delays().total, 0);
}

TEST_CASE("a registration in a loop is delayed after its burst, but a new instance is not") {
  Host host;
  host.add_hosts(100, "other", false);
  model::ServiceDefinition web{.name = "web"};
  for (web.port = 1; web.port < 2 * kRegistrationRoundBurst && host.sync.delays().total == 0; ++web.port) {
    REQUIRE(host.local.add_service(web, {}).ok());
    host.update();
  }
  EXPECT_EQ(host.sync.delays().total, 1);
  EXPECT_GE(web.port, kRegistrationRoundBurst);
  EXPECT_LE(host.sync.next_deadline(), host.now + kRegistrationRoundPause);
  host.add("db");
  host.update();
  EXPECT_EQ(host.sync.synced_revision(), host.local.revision());
}

std::string numbered(std::size_t number) { return fmt::format("c{:04}", number); }

// A host with `count` node checks, which have used up their free changes and the shared budget.
struct BusyHost : Host {
  explicit BusyHost(std::size_t checks) : count(checks) {
    for (std::size_t i = 0; i < count; ++i) add_check(numbered(i), "");
    add("z");
    update();
    for (int i = 0; i < kCheckChangeBurst; ++i) {
      flip_all();
      update();
    }
    flip_until_delayed(numbered(0));
  }
  // Makes each of them differ from the catalog.
  void flip_all() {
    for (std::size_t i = 0; i < count; ++i)
      REQUIRE(local.report_check(numbered(i), row(numbered(i)).status == kPassing ? kCritical : kPassing, {})
                  .ok());
  }

  std::size_t count;
};

TEST_CASE("checks that fill every round do not hold up the first failure of another") {
  BusyHost host(3 * kSyncObjectsMax);
  host.flip_all();
  REQUIRE(host.local.report_check("z", kCritical, {}).ok());
  const std::uint64_t failed = host.local.revision();
  auto round = host.sync.on_local(host.now, host.local);
  for (int i = 0; i < 4; ++i) {
    REQUIRE_FALSE(round.empty());
    EXPECT_LT(host.sync.synced_revision(), failed);
    host.servers.carry_out(round);
    host.flip_all();
    EXPECT(host.sync.on_local(host.now, host.local).empty());
    round = host.finish(round);
  }
  EXPECT(host.shows_status("z"));
  EXPECT_GE(host.sync.synced_revision(), failed);
  EXPECT(round.empty());  // the next sweep has to pay
}

TEST_CASE("registrations that fill every round hold up neither a status change nor maintenance") {
  Host host;
  const auto register_all = [&host](std::uint16_t port) {
    for (std::size_t i = 0; i < kSyncObjectsMax; ++i)
      REQUIRE(host.local.add_service({.name = numbered(i), .port = port}, {}).ok());
    return host.sync.on_local(host.now, host.local);
  };
  host.add("web");
  host.add("z");
  host.deliver(register_all(1));
  REQUIRE(host.local.report_check("z", kCritical, {}).ok());
  REQUIRE(host.local.begin_maintenance("web", "upgrade").ok());
  auto round = register_all(2);
  for (std::uint16_t port = 3; port < 5; ++port) {
    EXPECT(register_all(port).empty());
    round = host.finish(round);
  }
  for (const auto& [id, check] : host.local.checks()) {
    REQUIRE(host.servers.catalog().check(kNode, id) != nullptr);
    EXPECT(host.shows_status(id));
  }
}

TEST_CASE("a check is not written before its instance, if a sweep has passed that") {
  BusyHost host(2 * kSyncObjectsMax);
  host.flip_all();
  REQUIRE(host.local.report_check("z", kCritical, {}).ok());
  auto round = host.sync.on_local(host.now, host.local);
  host.add("new");
  EXPECT(host.sync.on_local(host.now, host.local).empty());
  for (int i = 0; i < 4; ++i) {
    round = host.finish(round);
    EXPECT_EQ(host.servers.catalog().check(kNode, "new") != nullptr,
              host.servers.catalog().has_service("new"));
  }
  EXPECT_EQ(host.sync.synced_revision(), host.local.revision());
}

TEST_CASE("a backlog waits for one pause, and again after the rounds that this covers") {
  BusyHost host(kBacklogRoundsMax * kSyncObjectsMax + 1);
  host.flip_all();
  host.update();
  host.writes = 0;
  host.wait(kStatusRoundPause);
  EXPECT_EQ(host.writes, static_cast<std::size_t>(kBacklogRoundsMax));
  EXPECT_LT(host.sync.synced_revision(), host.local.revision());
  host.wait(kStatusRoundPause);
  EXPECT_EQ(host.sync.synced_revision(), host.local.revision());
}

TEST_CASE("a backlog of removals waits for one pause") {
  Host host;
  for (std::size_t i = 0; i <= kSyncRemovalsMax; ++i) host.add_check(numbered(i), "");
  host.register_until_delayed();
  for (std::size_t i = 0; i <= kSyncRemovalsMax; ++i) REQUIRE(host.local.remove_check(numbered(i)).ok());
  host.update();
  host.wait(kRegistrationRoundPause);
  EXPECT_EQ(host.sync.synced_revision(), host.local.revision());
}

TEST_CASE("a registration in a loop does not delay the first failure of a check") {
  Host host;
  host.add("web");
  host.register_until_delayed();
  SUBCASE("a change is waiting") {}
  SUBCASE("a removal is waiting") { REQUIRE(host.local.remove_service("loop").ok()); }
  host.flip("web");
  EXPECT(host.shows_status("web"));
}

TEST_CASE("clients that register and deregister in opposite phase stay within the budget") {
  Host host;
  host.register_until_delayed();
  bool reports = false;
  SUBCASE("without results") {}
  SUBCASE("with a free change of each new check") { reports = true; }
  host.add(numbered(0));
  host.add(numbered(1));
  host.update();
  host.writes = 0;
  for (std::size_t i = 2; i < std::size_t{2} * kStatusRoundBurst; ++i) {
    REQUIRE(host.local.remove_service(numbered(i - 2)).ok());
    host.add(numbered(i));
    if (reports) host.flip(numbered(i - 1));
    host.update();
  }
  EXPECT_LE(host.writes, reports ? std::size_t{3} * kStatusRoundBurst : 0);  // up to three commands a round
}

TEST_CASE("retries do not spend the free changes of a check") {
  BusyHost host(1);
  REQUIRE(host.local.report_check("z", kCritical, {}).ok());
  auto round = host.sync.on_local(host.now, host.local);
  for (int i = 0; i < 2 * kCheckChangeBurst; ++i) {
    REQUIRE_EQ(round.size(), 1);
    EXPECT(host.sync.on_done(host.now, error(Code::Unavailable, "no leader")).empty());
    host.servers.add_hosts(0, "other", false);  // advances the index, which ends the back-off
    round = host.sync.on_replica(host.now, host.servers.catalog());
  }
  host.deliver(std::move(round));
  for (int i = 1; i < kCheckChangeBurst; ++i) {
    host.flip("z");
    EXPECT(host.shows_status("z"));
  }
}

TEST_CASE(
    "outputs alone are written at least a minute apart, just above the size at which the interval grows") {
  FakeServers servers;
  servers.add_hosts(601, "other", false);
  OutputSchedule schedule(Rng(1));
  for (int i = 0; i < 100; ++i) EXPECT_GE(schedule.draw_interval(servers.catalog()), kSyncOutputInterval);
}

}  // namespace mesh::agent::sync_test
