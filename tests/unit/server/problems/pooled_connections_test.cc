#include "tests/unit/server/problems/simulated_mesh.h"

namespace mesh::server::problem_finder_test {

void warm_pool(Mesh& mesh) {
  REQUIRE_EQ(mesh.pooled({.opened = 4}), 0U);
  REQUIRE_EQ(mesh.pooled({}, 12), 0U);
}

void api_fails(Call& call) {
  if (call.destination == "api") call.status = 500;
}

void api_times_out(Call& call) {
  if (call.destination != "api") return;
  call.reason = "RESET_BY_SOURCE";
  call.took = 5;
}

TEST_CASE("pools: an outage stays one problem although few connections fail, and data proves its end") {
  Mesh mesh;
  warm_pool(mesh);
  const Pool down{.sent = 0, .received = 0, .failed = 3};
  mesh.pooled(down, 1, api_fails);
  for (int i = 0; i < 5; ++i) REQUIRE_EQ(mesh.pooled(down, 1, api_fails), 1U);
  EXPECT_EQ(mesh.problems[0].service, "db");
  REQUIRE_EQ(mesh.pooled({.opened = 1, .failed = 2}, 1, api_fails), 1U);
  SUBCASE("the caller recovers at the same time") { REQUIRE_EQ(mesh.pooled({}), 1U); }
  SUBCASE("the caller recovers a step later") { REQUIRE_EQ(mesh.pooled({}, 1, api_fails), 1U); }
  for (int i = 0; i < 10; ++i) EXPECT_EQ(mesh.pooled({}), 0U);
}

TEST_CASE("pools: the cause survives a recovered check, which also clears an idle pair") {
  Mesh mesh;
  warm_pool(mesh);
  const auto set_checks = [&mesh](CheckStatus status) {
    for (const char* host : {"a", "b", "c"}) mesh.set_check(host, "db", status);
  };
  set_checks(CheckStatus::Critical);
  REQUIRE_EQ(mesh.pooled({.sent = 0, .received = 0, .failed = 3, .reason = "NO_HEALTHY_INSTANCE"}, 6), 1U);
  const std::string id = mesh.problems[0].id;
  set_checks(CheckStatus::Passing);
  const Pool idle{.sent = 0, .received = 0};
  REQUIRE_EQ(mesh.pooled(idle), 1U);
  EXPECT(names(mesh.problems[0], "failed its check db, which has since passed"));
  EXPECT_EQ(mesh.problems[0].id, id);
  EXPECT_FALSE(advises(mesh.problems[0], "routes show"));
  EXPECT_EQ(mesh.pooled(idle), 0U);
}

TEST_CASE("pools: brief restarts raise nothing") {
  Mesh mesh;
  warm_pool(mesh);
  for (int i = 0; i < 5; ++i) {
    REQUIRE_EQ(mesh.pooled({.received = 6000, .failed = 4}), 0U);
    REQUIRE_EQ(mesh.pooled({.received = 6000, .opened = 1, .failed = 4}), 0U);
    REQUIRE_EQ(mesh.pooled({}, 14), 0U);
  }
}

TEST_CASE("pools: a frozen dependency is named") {
  Mesh mesh;
  warm_pool(mesh);
  const Pool frozen{.received = 0};
  SUBCASE("as the cause of its caller's timeouts, until they clear") {
    REQUIRE_EQ(mesh.pooled(frozen, 2, api_times_out), 1U);
    EXPECT(mesh.problems[0].services == std::vector<std::string>({"api", "db", "edge", "web"}));
    REQUIRE_EQ(mesh.pooled(frozen, 9, api_times_out), 1U);
    REQUIRE_EQ(mesh.pooled({}), 1U);
  }
  SUBCASE("without another symptom") {
    REQUIRE_EQ(mesh.pooled(frozen, 2), 0U);
    REQUIRE_EQ(mesh.pooled(frozen), 1U);
  }
  EXPECT_EQ(mesh.problems[0].service, "db");
  EXPECT(names(mesh.problems[0], "api sends data to it and receives none"));
  EXPECT_EQ(mesh.pooled({}), 0U);
}

TEST_CASE("pools: a host that is down covers the silence of its services") {
  Mesh mesh;
  warm_pool(mesh);
  mesh.set_check("b", "", CheckStatus::Critical);
  REQUIRE_EQ(mesh.pooled({.received = 0}, 4), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "agent-down");
}

TEST_CASE("pools: traffic that expects no response raises nothing") {
  Mesh mesh;
  SUBCASE("one-way with heartbeats") {
    mesh.pooled({.opened = 1});
    for (int i = 0; i < 10; ++i) {
      REQUIRE_EQ(mesh.pooled({.received = 0}, 4), 0U);
      REQUIRE_EQ(mesh.pooled({.received = 8}, 3), 0U);
    }
    return;
  }
  warm_pool(mesh);
  SUBCASE("idle") { EXPECT_EQ(mesh.pooled({.sent = 0, .received = 0}, 5), 0U); }
  SUBCASE("goodbyes") { EXPECT_EQ(mesh.pooled({.sent = 5, .received = 0, .closed = 1}, 5), 0U); }
  SUBCASE("an upload") { EXPECT_EQ(mesh.pooled({.sent = 1'000'000, .received = 0}, 5), 0U); }
}

TEST_CASE("pools: a TCP dependency is blamed only if its traffic has changed") {
  Mesh mesh;
  warm_pool(mesh);
  SUBCASE("nothing changed") {
    REQUIRE_EQ(mesh.pooled({}, 2, api_fails), 1U);
    EXPECT_EQ(mesh.problems[0].service, "api");
    EXPECT(names(mesh.problems[0], "The error replies of db are not measured."));
  }
  SUBCASE("its traffic stopped, perhaps only because the caller fails first") {
    REQUIRE_EQ(mesh.pooled({.sent = 0, .received = 0}, 2, api_fails), 1U);
    EXPECT_EQ(mesh.problems[0].rule, "unknown");
    EXPECT_EQ(mesh.problems[0].service, "api");
  }
  SUBCASE("its traffic stopped, and the caller waits for something else") {
    REQUIRE_EQ(mesh.pooled({.sent = 0, .received = 0}, 2, api_times_out), 1U);
    EXPECT_EQ(mesh.problems[0].service, "api");
    EXPECT(advises(mesh.problems[0], "outside the mesh"));
    EXPECT_FALSE(advises(mesh.problems[0], "Check db"));
    EXPECT(mesh.is_green("db"));
  }
  SUBCASE("its traffic rose, and the caller waits for something else") {
    REQUIRE_EQ(mesh.pooled({.sent = 15'000, .received = 45'000}, 2, api_times_out), 1U);
    EXPECT_EQ(mesh.problems[0].service, "api");
  }
  SUBCASE("all connections wait for a lock") {
    mesh.adjust = [](model::TrafficStep& traffic) {
      add_slice_count(Mesh::slice(traffic.pairs[0], TrafficDimension::Instance, "b/db-b"),
                      model::SliceCount::Stuck, 4);
    };
    REQUIRE_EQ(mesh.pooled({.sent = 0, .received = 0}, 2, api_times_out), 1U);
    EXPECT_EQ(mesh.problems[0].service, "db");
    EXPECT_EQ(mesh.problems[0].rule, "stalled");
  }
  SUBCASE("it closes every new connection, as at max_connections") {
    REQUIRE_EQ(mesh.pooled({.opened = 30, .closed = 30}, 2, api_fails), 1U);
    EXPECT_EQ(mesh.problems[0].rule, "reconnects");
    EXPECT(names(mesh.problems[0], "api reconnects 3 times per second"));
    EXPECT_FALSE(mesh.is_green("db"));
  }
}

TEST_CASE("pools: one frozen instance is named while another responds") {
  Mesh mesh;
  bool frozen = false;
  bool sends = true;
  mesh.adjust = [&](model::TrafficStep& traffic) {
    for (const std::string instance : {"a/db-a", "b/db-b"}) {
      model::TrafficSlice& slice = Mesh::slice(traffic.pairs[0], TrafficDimension::Instance, instance);
      const bool silent = frozen && instance == "b/db-b";
      add_slice_count(slice, model::SliceCount::Sent, silent && !sends ? 0 : 1500);
      add_slice_count(slice, model::SliceCount::Received, silent ? 0 : 4500);
      add_slice_count(slice, model::SliceCount::Stuck, silent ? 2 : 0);
    }
  };
  SUBCASE("an idle instance, after a last message that needs no response") { sends = false; }
  SUBCASE("the caller keeps sending") {}
  warm_pool(mesh);
  frozen = true;
  REQUIRE_EQ(mesh.pooled({}, 3), sends ? 1U : 0U);
  if (!sends) REQUIRE_EQ(mesh.pooled({}, 2, api_times_out), 1U);  // but it explains a symptom
  EXPECT_EQ(mesh.problems[0].title, "Instance db-b of db on b does not respond");
  frozen = false;
  EXPECT_EQ(mesh.pooled({}, 2), 0U);
}

}  // namespace mesh::server::problem_finder_test
