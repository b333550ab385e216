// Whether the added time and errors lead to the place where they arise, and to its cause.
#include "server/problems/hop_history.h"
#include "tests/unit/server/problems/simulated_mesh.h"

namespace mesh::server::problem_finder_test {

using model::Resource;

// edge and web run on host a, and call api on b. It uses db and the cache `mail` on c, through pools.
struct Shop : Mesh {
  explicit Shop(double own = 0.02) : Mesh(0), own_time(own) {
    measure_resources();
    REQUIRE_EQ(run(16), 0U);
  }

  [[nodiscard]] Call turns(const char* source, const char* service, int times, double took) const {
    Call call = calls_of(source, service, times, 200, "");
    call.host = "c";
    call.caller_host = "b";
    call.turn = true;
    call.timed = timed;
    call.error_reply = false;
    call.round_trip = 0.0002 + delay_of("b", "c");
    call.took = took + call.round_trip;
    return call;
  }

  [[nodiscard]] double delay_of(const std::string& from, const std::string& to) const {
    return slow_host == from || slow_host == to ? delay : 0;
  }

  // Returns the number of problems after these steps.
  std::size_t run(int steps) {
    const Call db = turns("api", "db", requests * queries, db_time);
    const Call cache = turns("api", "mail", requests - rejected, cache_time);
    Call rejection = turns("api", "mail", rejected, cache_time);
    rejection.error_reply = true;
    Call api = calls_of("web", "api", requests - failed);
    api.round_trip = 0.0002 + delay_of("a", "b");
    const double calls = parallel ? std::max(db.took, cache.took) : queries * db.took + cache.took;
    api.took = std::min(timeout, api.round_trip + own_time + calls);
    if (api.took == timeout) api.reason = "ANSWER_TIMEOUT";
    Call web = calls_of("edge", "web", api.times, api.failed() ? 502 : 200);
    web.host = "a";
    web.took = api.took + 0.01;
    Calls step{db, cache, rejection, api, web, api, web};
    for (Call& call : std::span(step).last(2)) call.times = failed, call.status = 500;
    for (int i = 0; i < steps; ++i) step_of(step);
    return problems.size();
  }

  // The one problem after a minute.
  model::Problem problem() {
    run(6);
    const std::string causes = problems.empty() ? "" : problems[0].cause + " | " + problems.back().cause;
    CAPTURE(causes);
    REQUIRE_EQ(problems.size(), 1U);
    return problems[0];
  }

  int requests = 30;
  int queries = 1;   // per request
  int failed = 0;    // requests to api
  int rejected = 0;  // commands to the cache
  double own_time;
  double db_time = 0.004;
  double cache_time = 0.001;
  double timeout = 30;
  bool parallel = false;
  bool timed = true;
  std::string slow_host;
  double delay = 0.2;
};

TEST_CASE("walk: a slow database is named with its path, and with the resources that it does not lack") {
  Shop shop;
  shop.db_time = 1.3;
  const model::Problem problem = shop.problem();
  EXPECT_EQ(problem.service, "db");
  EXPECT(names(problem, "db responds in 1.3 s instead of 4.2 ms"));
  EXPECT(names(problem, "db waits no more than usual for CPU, memory and disk time."));
  EXPECT(advises(problem, "locks and slow queries"));
  EXPECT(problem.named_agents.empty());  // its team needs no agent:read
  REQUIRE_EQ(problem.path.size(), 3U);
  EXPECT_EQ(problem.path[0].source, "edge");
  EXPECT_EQ(problem.path[2].destination, "db");
  EXPECT(problem.path[2].now.time > 1.29);
  for (int i = 0; i < 100; ++i) REQUIRE_EQ(shop.run(1), 1U);
  EXPECT_EQ(shop.problems[0].id, problem.id);
  EXPECT(shop.problems[0].path[2].before == problem.path[2].before);
  shop.db_time = 0.004;
  EXPECT_EQ(shop.run(13), 0U);
}

TEST_CASE("walk: the database is found although the times do not add up") {
  Shop shop;
  shop.db_time = 0.5;
  SUBCASE("its calls are parallel") { shop.parallel = true, shop.cache_time = 0.1; }
  SUBCASE("requests queue for its pool") { shop.own_time = 6; }
  SUBCASE("a timeout caps the caller's time") { shop.timeout = 0.2; }
  SUBCASE("the caller gives up and fails") { shop.failed = 30; }
  SUBCASE("a long poll shares the caller's pair") {
    shop.db_time = 0.004;
    shop.extra_calls = {calls_of("web", "api", 5, 200, "/poll")};
    shop.extra_calls[0].took = 20;
    REQUIRE_EQ(shop.run(90), 0U);
    shop.db_time = 0.5;
  }
  EXPECT_EQ(shop.problem().service, "db");
}

TEST_CASE("walk: a service's own time is not blamed on its dependencies") {
  Shop shop;
  std::string expected = "Its dependencies in the mesh do not account for the added time.";
  SUBCASE("they are calm") { shop.own_time = 0.6; }
  SUBCASE("they are a little slower") { shop.own_time = 0.6, shop.db_time = 0.01; }
  SUBCASE("its timeout has become too short") { shop.timeout = 0.02, shop.db_time = 0.01; }
  SUBCASE("it makes more calls per request") {
    shop.queries = 100;
    expected = "It calls db 100.0 times as often per request";
  }
  SUBCASE("a blocking read waits all the time, while the other turns become fewer") {
    shop.extra_calls = {shop.turns("api", "mail", 2, 10)};
    REQUIRE_EQ(shop.run(90), 0U);
    shop.own_time = 1, shop.requests = 10;
  }
  SUBCASE("its new version sends slow queries") {
    shop.restart("b", "api");
    shop.db_time = 0.6;
    expected = "just after instance b/api-b was restarted";
  }
  SUBCASE("their agents are older") {
    shop.timed = false;
    shop.db_time = 1.3;
    expected = "The response time of db and mail is not measured.";
  }
  const model::Problem problem = shop.problem();
  CAPTURE(problem.cause);
  EXPECT_EQ(problem.service, "api");
  EXPECT(names(problem, expected));
  EXPECT(shop.is_green("db"));
}

TEST_CASE("walk: a longer round trip is blamed on the host whose links have all slowed") {
  Shop shop(0.13);  // the threshold for a slow call is then 500 ms
  shop.delay = 0.1;
  SUBCASE("the database's") { shop.slow_host = "c"; }
  SUBCASE("its caller's") { shop.slow_host = "b"; }
  const model::Problem problem = shop.problem();
  EXPECT_EQ(problem.rule, "network-delay");
  EXPECT_EQ(problem.node, shop.slow_host);
  EXPECT(names(problem, "a round trip takes 100 ms instead of 0.2 ms"));
}

TEST_CASE("walk: error replies explain a caller's errors, but alone raise no problem") {
  Shop shop;
  shop.rejected = 15;
  SUBCASE("alone") { EXPECT_EQ(shop.run(30), 0U); }
  SUBCASE("with errors") {
    shop.failed = 15;
    const model::Problem problem = shop.problem();
    EXPECT_EQ(problem.rule, "error-replies");
    EXPECT(names(problem, "mail reports an error in 50% of its replies instead of 0%"));
  }
  SUBCASE("that are usual") {
    shop.run(100);
    shop.failed = 15;
    EXPECT_EQ(shop.problem().service, "api");
  }
  SUBCASE("that only a new version of the caller gets") {
    shop.restart("b", "api");
    shop.failed = 15;
    EXPECT(names(shop.problem(), "just after instance b/api-b was restarted"));
  }
}

TEST_CASE("walk: a full disk explains the errors of a database whose replies are not measured") {
  Shop shop;
  shop.adjust = [](model::TrafficStep& traffic) {
    traffic.pairs[0].counts[model::TrafficColumn::Replies] = 0;
  };
  shop.run(3);
  shop.run_short("c", "", Resource::DiskSpace, 1);
  for (const char* host : {"a", "c"}) shop.deregister(host, "api");
  for (const char* host : {"a", "c"}) shop.deregister(host, "web");
  shop.run(6);
  shop.failed = 15;
  const model::Problem problem = shop.problem();
  EXPECT_EQ(problem.service, "db");
  EXPECT_EQ(problem.resource, "disk-space");
  EXPECT(names(problem, "Host c lacks disk space: /var is 100% full."));
}

TEST_CASE("walk: a crash loop is explained by the kills for lack of memory") {
  Shop shop;
  shop.run_short("b", "api", Resource::OutOfMemory, 3);
  for (int i = 0; i < 3; ++i) shop.restart("b", "api"), shop.run(3);
  REQUIRE_EQ(shop.problems.size(), 1U);
  EXPECT_EQ(shop.problems[0].resource, "out-of-memory");
  EXPECT(names(shop.problems[0], "Instance api-b of api on b was killed for lack of memory."));
}

TEST_CASE("walk: a listen queue is mentioned, but not as the cause") {
  Shop shop;
  shop.run_short("b", "api", Resource::ListenQueue, 40);
  shop.own_time = 2;
  const model::Problem problem = shop.problem();
  EXPECT_EQ(problem.resource, "");
  EXPECT(names(problem, "New connections are waiting for api to accept them."));
}

TEST_CASE("walk: a CPU quota is named, and its problem stays when the check passes again") {
  Shop shop;
  shop.run_short("b", "api", Resource::CpuQuota, 0.9);
  REQUIRE_EQ(shop.run(3), 0U);
  shop.own_time = 2;
  const model::Problem problem = shop.problem();
  EXPECT_EQ(problem.rule, "resource");
  EXPECT_EQ(problem.resource, "cpu-quota");
  for (const char* host : {"a", "b", "c"}) shop.set_check(host, "api", CheckStatus::Critical);
  Calls unrouted{calls_of("web", "api", 30), calls_of("edge", "web", 30, 502)};
  unrouted[0].host.clear();
  unrouted[0].reason = "NO_HEALTHY_INSTANCE";
  for (int i = 0; i < 2; ++i) REQUIRE_EQ(shop.step_of(unrouted).size(), 1U);
  for (const char* host : {"a", "b", "c"}) shop.set_check(host, "api", CheckStatus::Passing);
  for (int i = 0; i < 6; ++i) {
    REQUIRE_EQ(shop.run(1), 1U);
    EXPECT_EQ(shop.problems[0].id, problem.id);
    EXPECT(shop.problems[0].since == problem.since);
  }
}

TEST_CASE("walk: a listed problem keeps its start and its change") {
  Shop shop;
  Call refused = calls_of("web", "api", 30);
  refused.reason = "CONNECT_REFUSED";
  for (int i = 0; i < 3; ++i) shop.step_of({refused});
  const WallTime since = shop.problems.at(0).since;
  shop.restart("b", "api");
  for (int i = 0; i < 120; ++i) {
    if (i == 90) shop.events.clear();
    shop.failed = std::array{3, 1, 5, 0, 2, 1, 6}.at(i % 7);
    REQUIRE_EQ(shop.run(1), 1U);
    REQUIRE(shop.problems[0].since == since);
    REQUIRE(names(shop.problems[0], "just after instance b/api-b was restarted"));
  }
}

TEST_CASE("walk: a host is blamed only on its measurements") {
  Mesh mesh;
  mesh.measure_resources();
  const Fault slow = [](Call& call) {
    if (call.host == "c" && (call.destination == "mail" || call.destination == "web")) call.took = 1.4;
  };
  SUBCASE("two services go wrong there") {
    SUBCASE("and it is calm") {}
    SUBCASE("and they do not feel its pressure") { mesh.run_short("c", "", Resource::Cpu, 0.9); }
    for (int i = 0; i < 3; ++i) mesh.step(slow);
    REQUIRE_EQ(mesh.problems.size(), 2U);
    for (const model::Problem& problem : mesh.problems) EXPECT_EQ(problem.rule, "instance");
  }
  SUBCASE("it lacks CPU") {
    for (const char* service : {"", "mail", "web"}) mesh.run_short("c", service, Resource::Cpu, 0.9);
    const model::Problem problem = mesh.incident(slow);
    EXPECT_EQ(problem.rule, "host");
    EXPECT_EQ(problem.node, "c");
    EXPECT_EQ(problem.resource, "cpu");
  }
  SUBCASE("all hosts lack CPU") {
    for (const char* host : {"a", "b", "c"})
      for (const char* service : {"", "web", "api", "db", "mail"})
        mesh.run_short(host, service, Resource::Cpu, 0.9);
    mesh.extra_calls = {calls_of("jobs", "edge", 30)};
    mesh.extra_calls[0].host = "c";
    mesh.extra_calls[0].reason = "HOST_TIMEOUT";
    const model::Problem problem = mesh.incident([](Call& call) {
      call.took = 2;
      if (call.destination == "mail") call.host = "b", call.reason = "HOST_TIMEOUT";
    });
    EXPECT(names(problem, "Lack of CPU on host a, b and c"));
    EXPECT_FALSE(advises(problem, "firewall"));
  }
  SUBCASE("its instances are not measured, and all hosts are as busy") {
    for (const char* host : {"a", "b", "c"}) {
      mesh.resources.set(host, {mesh.now, {{"", UINT32_MAX, {}}}});
      mesh.run_short(host, "", Resource::Cpu, 0.9);
    }
    mesh.set_check("a", "jobs", CheckStatus::Critical);
    for (int i = 0; i < 4; ++i) mesh.step(slow);
    REQUIRE_EQ(mesh.problems.size(), 3U);
    for (const model::Problem& problem : mesh.problems) EXPECT_EQ(problem.resource, "");
  }
  SUBCASE("it is busy, but what fails is its network") {
    SUBCASE("which loses packets") {
      mesh.adjust = lose_packets("c");
      mesh.run_short("c", "", Resource::Cpu, 0.9);
    }
    SUBCASE("which is blocked") { mesh.run_short("c", "", Resource::Cpu, 0.55); }
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination == "mail") call.host = "c", call.reason = "HOST_TIMEOUT";
    });
    EXPECT_EQ(problem.resource, "");
  }
  SUBCASE("two services are deployed there, and return 401") {
    for (const char* service : {"mail", "web"}) mesh.restart("c", service);
    const Fault rejects = [](Call& call) {
      if (call.host == "c" && (call.destination == "mail" || call.destination == "web")) call.status = 401;
    };
    for (int i = 0; i < 4; ++i) mesh.step(rejects);
    REQUIRE_EQ(mesh.problems.size(), 2U);
    for (const model::Problem& problem : mesh.problems) {
      EXPECT(names(problem, fmt::format("just after instance c/{}-c was restarted", problem.service)));
      EXPECT_FALSE(names(problem, "share of the calls"));
      EXPECT(problem.actions.at(0).text.ends_with("roll it back."));
    }
  }
}

TEST_CASE("walk: a starved host also explains the slow calls that its services make") {
  Mesh mesh(0);
  mesh.measure_resources();
  // The longest trace to mail ends with a call from api, which does not run on the starved host.
  const auto step = [&mesh](double wait) {
    Calls calls{calls_of("web", "mail", 60), calls_of("edge", "api", 10), calls_of("api", "mail", 10),
                calls_of("edge", "web", 30)};
    calls[0].caller_host = calls[3].host = "c";
    for (Call& call : calls) call.took += wait;
    calls[3].took += 5 * wait;
    mesh.step_of(calls);
  };
  mesh.deregister("c", "api");
  mesh.deregister("c", "mail");
  mesh.events.clear();
  for (int i = 0; i < 10; ++i) step(0);
  for (const char* service : {"", "web", "jobs"}) mesh.run_short("c", service, Resource::Cpu, 0.9);
  for (int i = 0; i < 4; ++i) step(0.3);
  CAPTURE(mesh.problems.back().cause);
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT_EQ(mesh.problems[0].title, "Lack of CPU on host c");
}

TEST_CASE("walk: a pool is still measured while another host's reports are late") {
  Shop shop;
  shop.extra_calls = {calls_of("api", "db", 1, 200, "")};
  shop.extra_calls[0].tcp = true;
  shop.run(1);
  shop.extra_calls.clear();
  shop.adjust = [](model::TrafficStep& traffic) { traffic.missing_reports = 1; };
  shop.db_time = 1.3;
  const model::Problem problem = shop.problem();
  CAPTURE(problem.cause);
  EXPECT_EQ(problem.service, "db");
}

TEST_CASE("walk: a blocked zone is not blamed on the caller that retransmits to it") {
  Mesh mesh(0);
  std::string reason;
  SUBCASE("the agents notice") { reason = "HOST_TIMEOUT"; }
  SUBCASE("the callers give up first") { reason = "RESET_BY_SOURCE"; }
  const auto step = [&](int failed) {
    Calls calls{calls_of("edge", "web", 30 - 2 * failed), calls_of("edge", "web", 2 * failed, 500),
                calls_of("jobs", "mail", 30)};
    calls[0].host = calls[1].host = "a";
    calls[1].took = 3;
    calls[2].host = "d";
    for (const char* host : {"b", "c"}) {
      Call call = calls_of("web", "api", 15 - failed);
      call.host = host;
      call.zone = "south";
      calls.push_back(call);
      call.times = failed;
      call.reason = reason;
      call.took = 3;
      calls.push_back(call);
    }
    return mesh.step_of(calls);
  };
  for (int i = 0; i < 10; ++i) step(0);
  mesh.adjust = [](model::TrafficStep& traffic) {
    for (const char* host : {"b", "c"}) {
      model::TrafficSlice& link =
          Mesh::slice(Mesh::pair_of(traffic, "web", "api"), TrafficDimension::Host, host);
      add_slice_count(link, model::SliceCount::Segments, 20);
      add_slice_count(link, model::SliceCount::Retransmits, 10);
    }
  };
  step(10);
  for (int i = 0; i < 6; ++i) {
    REQUIRE_EQ(step(15).size(), 1U);
    EXPECT_EQ(mesh.problems[0].cause, "The hosts in zone south cannot be reached on their mesh port.");
  }
}

TEST_CASE("walk: a throttled neighbor does not make a host short of CPU") {
  Shop shop;
  for (const char* service : {"", "jobs"}) shop.run_short("b", service, Resource::Cpu, 0.8);
  shop.run_short("b", "jobs", Resource::CpuQuota, 1);
  shop.run_short("b", "api", Resource::Cpu, 0.3);
  shop.own_time = 1;
  EXPECT_EQ(shop.problem().rule, "unknown");
}

TEST_CASE("walk: a busy host does not hide a throttled database that fills its caller's pool") {
  Shop shop;
  shop.run_short("b", "", Resource::Cpu, 0.9);
  shop.run_short("b", "api", Resource::Cpu, 0.7);
  shop.run_short("c", "db", Resource::CpuQuota, 1);
  shop.db_time = 1.3;
  shop.own_time = 2;  // in the pool's queue
  const model::Problem problem = shop.problem();
  EXPECT_EQ(problem.service, "db");
  EXPECT_EQ(problem.resource, "cpu-quota");
}

TEST_CASE("walk: the time of a hop whose calls all hang is at most the period") {
  const HopTally hung{.steps = 4, .waited = 160};
  EXPECT(hung.figures().time == 40.0);
}

TEST_CASE("walk: a database that makes its caller's checks fail is listed first") {
  Shop shop;
  for (const char* host : {"a", "b", "c"}) shop.set_check(host, "api", CheckStatus::Critical);
  Calls calls{calls_of("web", "api", 30), shop.turns("api", "db", 6, 2)};
  calls[0].host.clear();
  calls[0].reason = "NO_HEALTHY_INSTANCE";
  for (int i = 0; i < 4; ++i) shop.step_of(calls);
  EXPECT_EQ(shop.problems.at(0).service, "db");
}

TEST_CASE("walk: a dependency does not explain refused connections") {
  Mesh mesh;
  const Fault both = [](Call& call) {
    if (call.destination == "db") call.status = 500;
    if (call.destination == "api") call.reason = "CONNECT_REFUSED";
  };
  mesh.step(both);
  REQUIRE_EQ(mesh.step(both).size(), 2U);
  EXPECT_EQ(mesh.problems[0].service, "api");
  EXPECT_EQ(mesh.problems[1].service, "db");
}

TEST_CASE("walk: a call cycle is one problem") {
  Mesh mesh;
  const Fault cycle = [](Call& call) {
    if (call.destination == "db") call.destination = "web";
    if (call.destination != "mail") call.status = 500;
  };
  mesh.step(cycle);
  REQUIRE_EQ(mesh.step(cycle).size(), 1U);
  EXPECT_EQ(mesh.problems[0].services.size(), 3U);
}

TEST_CASE("walk: abandoned calls explain their caller's errors, even without a past") {
  Mesh mesh(0);
  Calls calls{calls_of("edge", "web", 30, 500), calls_of("web", "api", 30)};
  calls[1].reason = "RESET_BY_SOURCE";
  for (int i = 0; i < 3; ++i) mesh.step_of(calls);
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT_EQ(mesh.problems[0].service, "api");
}

TEST_CASE("walk: a database that falls silent explains its caller's errors, although no wait is timed") {
  Shop shop;
  shop.failed = 30;
  shop.run(1);
  shop.adjust = [](model::TrafficStep& traffic) {
    for (const auto column :
         {model::TrafficColumn::Received, model::TrafficColumn::Timed, model::TrafficColumn::Micros})
      traffic.pairs[0].counts[column] = 0;
  };
  REQUIRE_EQ(shop.run(3), 1U);
  EXPECT_EQ(shop.problems[0].rule, "stalled");
}

TEST_CASE("walk: a cycle leads to the dependency that leaves it") {
  Mesh mesh;
  const auto step = [&mesh](double db_time) {
    Calls calls{calls_of("edge", "web", 30), calls_of("web", "api", 30), calls_of("api", "web", 30),
                calls_of("web", "db", 30)};
    for (Call& call : calls) call.took = db_time;
    calls[3].took *= 0.95;
    mesh.step_of(calls);
  };
  for (int i = 0; i < 10; ++i) step(0.004);
  for (int i = 0; i < 3; ++i) step(1);
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT_EQ(mesh.problems[0].service, "db");
}

TEST_CASE("walk: a database is overloaded by another caller, or by the misses of a restarted cache") {
  Shop shop;
  shop.db_time = 0.6;
  SUBCASE("another caller") {
    shop.extra_calls = {shop.turns("jobs", "db", 200, 0.6)};
    EXPECT(names(shop.problem(), "jobs began to call db, at 20 per second."));
  }
  SUBCASE("the cache") {
    shop.restart("c", "mail");
    shop.queries = 5;
    EXPECT(names(shop.problem(), "Instance mail-c was restarted."));
  }
  EXPECT_EQ(shop.problems[0].rule, "overload");
  EXPECT_EQ(shop.problems[0].service, "db");
}

TEST_CASE("walk: one slow instance of a database is named") {
  Shop shop;
  shop.extra_calls = {shop.turns("api", "db", 30, 0.004)};
  shop.extra_calls[0].host = "a";
  shop.run(20);
  shop.db_time = 0.6;
  EXPECT(names(shop.problem(), "only for instance db-c on c"));
}

TEST_CASE("walk: slow turns are a problem unless they are blocking reads or background work") {
  Shop shop;
  const auto run = [&shop](const Calls& calls) {
    shop.extra_calls = calls;
    return shop.run(12);
  };
  const Call usual = shop.turns("jobs", "db", 30, 0.004);
  REQUIRE_EQ(run({usual}), 0U);
  SUBCASE("a worker's queries") { EXPECT_EQ(run({shop.turns("jobs", "db", 30, 0.45)}), 1U); }
  SUBCASE("its queue has run empty") { EXPECT_EQ(run({shop.turns("jobs", "db", 3, 3)}), 0U); }
  SUBCASE("it begins to poll") { EXPECT_EQ(run({usual, shop.turns("jobs", "db", 4, 5)}), 0U); }
  SUBCASE("a report in a serving process") { EXPECT_EQ(run({shop.turns("api", "db", 10, 0.7)}), 0U); }
}

TEST_CASE("walk: a shortage that begins long after the symptom is not its cause") {
  Shop shop;
  shop.db_time = 1;
  const std::string id = shop.problem().id;
  shop.run(30);
  for (const char* service : {"", "db", "mail"}) shop.run_short("c", service, Resource::Io, 0.9);
  EXPECT_EQ(shop.problem().id, id);
  EXPECT_EQ(shop.problems[0].resource, "");
}

TEST_CASE("walk: a few very slow calls that double the mean are one lasting problem") {
  Shop shop;
  shop.extra_calls = {calls_of("edge", "web", 2)};
  shop.extra_calls[0].took = 3;
  const WallTime since = shop.problem().since;
  for (int i = 0; i < 20; ++i) REQUIRE_EQ(shop.run(1), 1U);
  EXPECT(shop.problems[0].since == since);
}

TEST_CASE("walk: slower turns become usual after a day") {
  Mesh mesh(0);
  Call turns = calls_of("jobs", "db", 30, 200, "");
  turns.turn = true;
  for (int i = 0; i < 12; ++i) mesh.step_of({turns});
  turns.took = 0.15;
  for (int i = 0; i < 6; ++i) mesh.step_of({turns});
  REQUIRE_EQ(mesh.wait(hours(24)).size(), 1U);
  for (int i = 0; i < 12; ++i) mesh.step_of({turns});
  EXPECT(mesh.problems.empty());
}

TEST_CASE("walk: more calls to a path that was always slower are not slowness") {
  Shop shop;
  shop.extra_calls = {calls_of("web", "api", 4, 200, "/search")};
  shop.extra_calls[0].took = 0.4;
  REQUIRE_EQ(shop.run(200), 0U);
  shop.extra_calls[0].times = 100;
  EXPECT_EQ(shop.run(12), 0U);
}

}  // namespace mesh::server::problem_finder_test
