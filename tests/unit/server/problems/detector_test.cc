// Whether harm is noticed, whatever its cause, and whether harmless traffic stays quiet.
#include <numeric>

#include "base/rng.h"
#include "model/telemetry/checks.h"
#include "tests/unit/server/problems/simulated_mesh.h"

namespace mesh::server::problem_finder_test {

// One pair's traffic with a random rate, kind of failure and pattern in time.
class GeneratedOutage {
 public:
  explicit GeneratedOutage(unsigned seed) : random_(seed) {}

  // Returns the number of steps in which the guarantee applied.
  int run() {
    for (int i = 0; i < 18; ++i) step(false);
    int checked = 0;
    for (int i = 0; i < 48; ++i) {
      if (pick(10) == 0) explain();
      step(true);
      if (!has_failed_for_two_minutes()) continue;
      ++checked;
      CAPTURE(i);
      REQUIRE(is_listed());
      // A denial marks only the caller.
      if (std::ranges::none_of(mesh_.problems, &model::Problem::denial)) REQUIRE_FALSE(mesh_.is_green("api"));
      REQUIRE_FALSE(mesh_.is_green("web"));
    }
    for (int i = 0; i < 20; ++i) step(false);
    EXPECT_FALSE(is_listed());
    return checked;
  }

 private:
  int pick(int count) { return static_cast<int>(random_.below(static_cast<unsigned>(count))); }
  int binomial(int count, double share) {
    int hits = 0;
    for (int i = 0; i < count; ++i) hits += pick(1000) < 1000 * share ? 1 : 0;
    return hits;
  }

  [[nodiscard]] bool is_listed() const {
    return std::ranges::any_of(mesh_.problems, [](const model::Problem& problem) {
      return std::ranges::any_of(problem.callers,
                                 [](const auto& one) { return one.name == "web" && one.via == "api"; });
    });
  }

  // A single burst of under two minutes that has ended is a restart or a finished incident.
  [[nodiscard]] bool has_failed_for_two_minutes() const {
    const int calls = std::accumulate(calls_.end() - 12, calls_.end(), 0);
    const int failed = std::accumulate(failed_.end() - 12, failed_.end(), 0);
    // Some 4xx are usual, so it takes a multiple of their share to be well above it.
    const bool client_errors = kind_ == 0 || mixed_;
    if (failed < (client_errors ? 20 : 6) ||
        failed <= calls * (0.05 + (client_errors ? 0.03 + 3 * usual_ : 0)))
      return false;
    std::size_t first = failed_.size();  // of the failures with gaps of under two minutes
    std::size_t last = 0;
    for (std::size_t i = failed_.size(); i-- > 0 && first - i <= 12;) {
      if (failed_[i] * 100 <= calls_[i]) continue;
      first = i;
      last = std::max(last, i);
    }
    return last - first >= 11;
  }

  // Whatever could explain the failures away: a restart, a recovered check, a change or a failing dependency.
  void explain() {
    const std::string host(1, "abc"[pick(3)]);
    switch (pick(3)) {
      case 0:
        for (const CheckStatus status : {CheckStatus::Critical, CheckStatus::Passing}) {
          for (const char* each : {"a", "b", "c"}) mesh_.set_check(each, "api", status);
          mesh_.wait(Duration{});
        }
        return;
      case 1:
        return mesh_.restart(host, "api");
      default:
        return mesh_.change("service-router", "api", {"api"});
    }
  }

  Call failure(int times) {
    constexpr std::array kReasons{"",
                                  "",
                                  "CONNECT_REFUSED",
                                  "RESET_BY_DESTINATION",
                                  "ANSWER_TIMEOUT",
                                  "RESET_BY_SOURCE",
                                  "NO_HEALTHY_INSTANCE",
                                  "DENIED_BY_INTENTION",
                                  "HOST_LOST",
                                  "LOOKUP_FAILED"};
    const int kind = mixed_ ? pick(10) : kind_;
    Call call = calls_of("web", "api", times, kind == 0 ? 401 : 500);
    call.reason = kReasons.at(static_cast<std::size_t>(kind));
    call.host = std::string(1, "abc"[one_instance_ ? 1 : pick(3)]);
    if (kind == 4 || kind == 5) call.took = 2;
    return call;
  }

  void step(bool faulty) {
    int seconds_down = 0;
    for (int i = 0; i < 10; ++i, ++second_) seconds_down += faulty && second_ % period_ < down_ ? 1 : 0;
    const bool pauses = batches_ && faulty && pick(3) == 0;
    const int count = pauses ? 0 : binomial(2 * rate_, 0.5);
    const int failed = binomial(count, share_ * seconds_down / 10);
    const int usual = binomial(count - failed, usual_);
    Calls calls{failure(failed), calls_of("web", "api", usual, 404)};
    for (int i = 0; i < 3; ++i) {
      calls.push_back(calls_of("web", "api", (count - failed - usual + i) / 3));
      calls.back().host = std::string(1, "abc"[i]);
    }
    if (dependency_) {
      calls.push_back(calls_of("api", "db", count - failed));
      calls.push_back(calls_of("api", "db", dependency_restarts_ && pick(2) == 0 ? 0 : failed));
      calls.back().reason = "CONNECT_REFUSED";
    }
    calls_.push_back(count);
    failed_.push_back(failed);
    mesh_.step_of(calls);
  }

  Rng random_;
  Mesh mesh_;
  int rate_ = std::array{3, 10, 40, 200}.at(static_cast<std::size_t>(pick(4)));  // calls per step
  int kind_ = pick(10);
  bool mixed_ = pick(6) == 0;
  bool one_instance_ = pick(3) == 0;
  bool batches_ = pick(5) == 0;
  bool dependency_ = pick(3) == 0;
  bool dependency_restarts_ = pick(2) == 0;
  double usual_ = pick(2) * 0.03;  // share of 4xx
  int period_ = 5 + pick(120);     // seconds
  int down_ = pick(4) == 0 ? period_ : 1 + pick(period_ / 3);
  double share_ = pick(2) == 0 ? 1 : 0.05 + pick(50) / 100.0;
  int second_ = pick(100);
  std::vector<int> calls_;
  std::vector<int> failed_;
};

TEST_CASE("detector: a pair with over 5% failures for two minutes is never shown as healthy") {
  int checked = 0;
  for (unsigned seed = 1; seed <= 120; ++seed) {
    CAPTURE(seed);
    checked += GeneratedOutage(seed).run();
  }
  EXPECT(checked > 1000);
}

TEST_CASE("detector: a periodic job is reported when it fails twice in a row, however rarely it runs") {
  Mesh mesh;
  const auto run = [&mesh](int status) {
    for (int i = 0; i < 60; ++i) mesh.step_of({});
    return mesh.step_of({calls_of("cron", "mail", 50, status)}).size();
  };
  for (const int status : {200, 500, 200, 500}) REQUIRE_EQ(run(status), 0U);
  EXPECT_EQ(run(500), 1U);
  EXPECT_FALSE(mesh.is_green("mail"));
  EXPECT_EQ(run(200), 0U);
}

// Every minute, one instance of api is drained, fails its check, restarts and returns.
void deploy_api(Mesh& mesh, int step) {
  const std::string host(1, "abc"[step / 6 % 3]);
  const std::string scope = step / 18 % 2 == 0 ? "api" : "";
  if (step % 6 == 0) mesh.set_maintenance(host, scope, true);
  if (step % 6 == 1) mesh.set_check(host, "api", CheckStatus::Critical);
  if (step % 6 == 3) mesh.restart(host, "api");
  if (step % 6 == 4) mesh.set_check(host, "api", CheckStatus::Passing);
  if (step % 6 == 4) mesh.set_maintenance(host, scope, false);
}

TEST_CASE(
    "detector: half an hour of deployments, scanners, batch jobs, long polls and changing load is quiet") {
  for (unsigned seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    const auto about = [&rng](double mean) {
      int count = 0;
      for (int i = 0; i < 4 * mean; ++i) count += rng.chance(1, 4) ? 1 : 0;
      return count;
    };
    Mesh mesh;
    double load = 30;
    for (int step = 0; step < 180; ++step) {
      CAPTURE(step);
      if (step % 15 == 14) load = std::array{4, 15, 40, 150}.at(rng.below(4));
      deploy_api(mesh, step);
      Calls calls{calls_of("edge", "web", about(load)), calls_of("edge", "web", about(load / 10), 404),
                  calls_of("web", "api", about(load))};
      for (int i = 0; i < 3; ++i) {
        calls.push_back(calls_of("web", "api", about(load / 3)));
        calls.back().host = std::string(1, "abc"[(step / 6 + 1 + i % 2) % 3]);
      }
      if (step % 40 >= 20) calls.push_back(calls_of("edge", "web", about(300), 404, "(other)"));
      if (step % 50 >= 30) calls.push_back(calls_of("node/c", "api", about(100), 403, "(other)"));
      if (step % 30 < 9) calls.push_back(calls_of("jobs", "api", about(400), 200, "/export"));
      calls.push_back(calls_of("web", "api", step >= 25 ? about(10) : 0, 200, "/poll"));
      calls.back().took = 20;
      calls.push_back(calls_of("web", "api", step >= 25 ? about(1) : 0, 200, "/poll"));
      mesh.adjust = [step](model::TrafficStep& traffic) {
        auto& slice =
            Mesh::slice(Mesh::pair_of(traffic, "web", "api"), TrafficDimension::Instance, "b/api-b");
        add_slice_count(slice, model::SliceCount::Stuck, step >= 24 ? 15 : 0);
      };
      REQUIRE_EQ(mesh.step_of(calls).empty() ? "" : mesh.problems[0].cause, "");
    }
  }
}

TEST_CASE("detector: a jump in 4xx is a failure") {
  Mesh mesh;
  SUBCASE("at one instance") {
    const Fault missing = [](Call& call) {
      if (call.destination == "mail" && call.host == "c") call.status = 404;
    };
    for (int i = 0; i < 3; ++i) mesh.step(missing);
    EXPECT(names(mesh.problems.at(0), "mail returns 404, but only for instance mail-c"));
  }
  SUBCASE("after a wrong route, on paths that the agents no longer name") {
    mesh.change("service-router", "mail", {"mail"});
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination != "mail") return;
      call.status = 404;
      call.path = "(other)";
    });
    EXPECT(names(problem, "mail returns 404"));
    EXPECT(names(problem, "just after service-router mail"));
  }
  SUBCASE("in a new pair that has taken over a gateway's calls") {
    for (int i = 0; i < 5; ++i) mesh.step_of({calls_of("edge", "mail", 30, 404, "(other)")});
    EXPECT(names(mesh.problems.at(0), "mail returns 404"));
  }
  SUBCASE("of a client that asks for a missing path, and retries twice") {
    for (int i = 0; i < 4; ++i)
      mesh.step_of({calls_of("jobs", "mail", 22), calls_of("jobs", "mail", 24, 404, "(other)")});
    EXPECT(names(mesh.problems.at(0), "mail returns 404"));
  }
  SUBCASE("a redirect loop") {
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination == "mail") call.status = 302;
    });
    EXPECT(names(problem, "mail returns 302"));
  }
  SUBCASE("of a dependency, which explains its callers' 500") {
    mesh.restart("a", "api");
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination != "mail") call.status = call.destination == "db" ? 401 : 500;
    });
    EXPECT(names(problem, "db returns 401. This began just after instance a/api-a was restarted"));
  }
  EXPECT(mesh.problems.at(0).severity == ProblemSeverity::Critical);
}

TEST_CASE("detector: a baseline learns neither an outage nor a gradual decline") {
  Mesh mesh;
  SUBCASE("two hours of 404") {
    for (int i = 0; i < 720; ++i) mesh.step_of({calls_of("web", "api", 10), calls_of("web", "api", 20, 404)});
  }
  SUBCASE("two hours of slowness") {
    Call call = calls_of("web", "api", 30);
    call.took = 2;
    for (int i = 0; i < 720; ++i) mesh.step_of({call});
  }
  SUBCASE("4xx that rise by a percent a minute") {
    for (int i = 0; i < 180; ++i)
      mesh.step_of({calls_of("web", "api", 600 - i), calls_of("web", "api", i, 404)});
  }
  SUBCASE("latency that doubles every quarter of an hour") {
    Call call = calls_of("web", "api", 30);
    for (call.took = 0.02; call.took < 5; call.took *= 1.0077) mesh.step_of({call});
  }
  EXPECT_FALSE(mesh.is_green("api"));
}

TEST_CASE("detector: a crash loop is one problem that does not clear between crashes") {
  Mesh mesh;
  bool checked = true;
  SUBCASE("with a check") {}
  SUBCASE("without one") { checked = false; }
  const Fault refused = fail_with("web", "CONNECT_REFUSED");
  for (int crash = 0; crash < 8; ++crash) {
    if (checked) mesh.set_check("a", "web", CheckStatus::Critical);
    mesh.step(refused, 12);
    if (checked) mesh.set_check("a", "web", CheckStatus::Passing);
    if (!checked) mesh.restart("a", "web");
    for (int i = 0; i < 2; ++i) {
      REQUIRE_EQ(mesh.step().size(), crash > 0 ? 1U : 0U);
      if (crash >= 2) REQUIRE(names(mesh.problems[0], "web-a of web on a repeatedly fails and recovers"));
    }
  }
  for (int i = 0; i < 12; ++i) mesh.step();
  EXPECT(mesh.problems.empty());
}

TEST_CASE("detector: maintenance is a problem only if it leaves no instance") {
  Mesh mesh;
  for (const char* host : {"a", "b"}) mesh.set_maintenance(host, "mail", true);
  for (int i = 0; i < 40; ++i) REQUIRE(mesh.step().empty());
  mesh.set_maintenance("c", "mail", true);
  for (int i = 0; i < 3; ++i) mesh.step();
  EXPECT_EQ(mesh.problems.at(0).rule, "maintenance");
  mesh.set_maintenance("c", "mail", false);
  mesh.step();
  EXPECT(mesh.step().empty());
}

TEST_CASE("detector: a gateway whose steady calls stop is a problem until they resume") {
  Mesh mesh;
  mesh.configure({.kind = model::ConfigKind::IngressGateway, .name = "edge"});
  for (int i = 0; i < 400; ++i) mesh.step_of({calls_of("edge", "web", 30)});
  for (int i = 0; i < 2; ++i) REQUIRE(mesh.step_of({}).empty());
  for (int i = 0; i < 380; ++i)  // a monitor still gets through
    REQUIRE_EQ(mesh.step_of({calls_of("edge", "web", i % 6 == 0 ? 1 : 0)}).size(), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "no-traffic");
  mesh.findings.push_back(
      {"a", {model::FindingLevel::Error, "firewall", "edge", "port 443 is blocked"}, mesh.now});
  mesh.findings[0].finding.subject.service = "edge";
  REQUIRE_EQ(mesh.step_of({}).size(), 1U);
  EXPECT(names(mesh.problems[0], "port 443 is blocked"));
  mesh.findings.clear();
  EXPECT(mesh.step().empty());
}

TEST_CASE("detector: missing reports are neither stopped calls nor a recovery") {
  Mesh mesh;
  mesh.configure({.kind = model::ConfigKind::IngressGateway, .name = "edge"});
  for (int i = 0; i < 20; ++i) mesh.step();
  const std::string id =
      mesh.incident([](Call& call) { call.status = call.destination == "mail" ? 500 : 200; }).id;
  mesh.adjust = [](model::TrafficStep& traffic) { traffic.missing_reports = 1; };
  for (int i = 0; i < 30; ++i) {
    REQUIRE_EQ(mesh.step_of({calls_of("edge", "web", i % 2)}).size(), 1U);
    REQUIRE_EQ(mesh.problems[0].id, id);
  }
  // One host that never reports does not hide the state of all pairs permanently.
  for (int i = 0; i < 4; ++i) mesh.step_of({});
  EXPECT_EQ(std::ranges::count(mesh.problems, model::ProblemRule("no-traffic"), &model::Problem::rule), 1);
}

TEST_CASE("detector: requests that hang without a timeout are a problem") {
  Mesh mesh;
  for (int i = 0; i < 5; ++i) mesh.step();
  mesh.adjust = [](model::TrafficStep& traffic) {
    auto& slice = Mesh::slice(Mesh::pair_of(traffic, "jobs", "mail"), TrafficDimension::Instance, "b/mail-b");
    add_slice_count(slice, model::SliceCount::Stuck, 8);
  };
  for (int i = 0; i < 3; ++i) mesh.step_of({});
  EXPECT_EQ(mesh.problems.at(0).title, "mail does not respond");
}

}  // namespace mesh::server::problem_finder_test
