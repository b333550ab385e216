// Which of the changes around a symptom is named as its cause.
#include "model/telemetry/checks.h"
#include "tests/unit/server/problems/simulated_mesh.h"

namespace mesh::server::problem_finder_test {

Fault slow_at(const char* service) {
  return [=](Call& call) {
    if (call.destination == service) call.took = 1.4;
  };
}

TEST_CASE("clues: a dependency that vanished is named with its deregistration") {
  Mesh mesh;
  for (const char* host : {"a", "b", "c"}) mesh.deregister(host, "db");
  Calls calls{calls_of("web", "api", 30, 500)};
  SUBCASE("its calls have stopped") {}
  SUBCASE("its lookups fail") {
    calls.push_back(calls_of("api", "db", 30));
    calls.back().host.clear();
    calls.back().reason = model::kLookupFailedReason;
  }
  mesh.step_of(calls);
  REQUIRE_EQ(mesh.step_of(calls).size(), 1U);
  EXPECT_EQ(mesh.problems[0].service, "db");
  EXPECT(names(mesh.problems[0], "db has no registered instance"));
  EXPECT_EQ(mesh.problems[0].events.at(0).action, "deleted");
}

TEST_CASE("clues: the caller whose rate jumped is named, but not a victim that retries") {
  Mesh mesh;
  Call flood = calls_of("batch", "mail", 300);
  flood.took = 1.4;
  SUBCASE("a new caller, which suffers too") {
    mesh.extra_calls = {flood};
    mesh.step(slow_at("mail"));
    REQUIRE_EQ(mesh.step(slow_at("mail")).size(), 1U);
    EXPECT_EQ(mesh.problems[0].rule, "overload");
    EXPECT(mesh.problems[0].cause.starts_with("batch began to call mail, at 30 per second."));
  }
  SUBCASE("the usual caller") {
    flood.source = "jobs";
    mesh.extra_calls = {flood};
    mesh.step(slow_at("mail"));
    EXPECT(names(mesh.step(slow_at("mail")).at(0), "jobs raised its calls to mail from 3 to 33 per second"));
    EXPECT_EQ(mesh.problems[0].rule, "overload");
  }
  SUBCASE("retries") {
    for (int i = 0; i < 2; ++i) mesh.step_of({calls_of("jobs", "mail", 120, 503)});
    EXPECT_EQ(mesh.problems.at(0).rule, "unknown");
    EXPECT(names(mesh.problems[0], "from 3 to 12 per second, probably by retrying"));
  }
}

TEST_CASE("clues: a caller that starts late in a step has not raised its rate") {
  for (const int first : {1, 4, 12}) {
    CAPTURE(first);
    Mesh mesh;
    for (const int times : {first, 30, 30, 30}) mesh.step_of({calls_of("buyer", "shop", times)});
    for (int i = 0; i < 2; ++i) mesh.step_of({calls_of("buyer", "shop", 30, 503)});
    CAPTURE(mesh.problems.at(0).cause);
    EXPECT_FALSE(names(mesh.problems[0], "buyer raised"));
  }
}

TEST_CASE("clues: a load that ramps up is named, even if it comes from the only caller") {
  Mesh mesh;
  int status = 503;
  SUBCASE("the service sheds load") {}
  SUBCASE("the service fails") { status = 500; }
  for (const int times : {30, 30, 65, 105}) mesh.step_of({calls_of("edge", "web", times)});
  for (int i = 0; i < 12; ++i)
    mesh.step_of({calls_of("edge", "web", 75), calls_of("edge", "web", 30, status)});
  EXPECT(names(mesh.problems.at(0), "edge raised its calls to web from 3 to 10.5 per second."));
  EXPECT(advises(mesh.problems[0], "add instances of web"));
}

TEST_CASE("clues: an instance fails some time after its registration changed") {
  Mesh mesh;
  mesh.events.push_back({mesh.now, "service", "c/mail-c", "changed", {"mail"}, "c", "Changed."});
  bool failing = false;
  const Fault skewed = [&failing](Call& call) {
    if (call.destination != "mail" || call.number < 6) return;
    call.host = "c";
    if (failing) call.reason = "ANSWER_TIMEOUT";
  };
  for (int i = 0; i < 3; ++i) mesh.step(skewed);
  failing = true;
  for (int i = 0; i < 3; ++i) mesh.step(skewed);
  EXPECT(names(mesh.problems.at(0), "just after instance c/mail-c was changed"));
}

TEST_CASE("clues: a check that fails on all instances is named with the change before it") {
  Mesh mesh;
  for (const std::string host : {"a", "b", "c"}) {
    mesh.events.push_back(
        {mesh.now, "service", fmt::format("{0}/mail-{0}", host), "changed", {"mail"}, host, "New timeout."});
    mesh.set_check(host, "mail", CheckStatus::Critical);
  }
  Calls calls;
  SUBCASE("without calls") {}
  SUBCASE("with failing calls") {
    calls = {calls_of("jobs", "mail", 30)};
    calls[0].host.clear();
    calls[0].reason = "NO_HEALTHY_INSTANCE";
  }
  for (int i = 0; i < 4; ++i) mesh.step_of(calls);
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT_EQ(mesh.problems[0].cause,
            "All 3 instances of mail fail the same check. This began just after a change: New timeout.");
}

TEST_CASE("clues: a doctor finding explains only the calls of its host") {
  Mesh mesh;
  const Fault resolver = [](Call& call) {
    if (call.destination == "mail" && call.host == "c") call.status = 500;
  };
  SUBCASE("a broken resolver") {
    mesh.find("c", "dns");
    mesh.step(resolver);
    REQUIRE_EQ(mesh.step(resolver).size(), 1U);
    EXPECT(names(mesh.problems[0], "On c, doctor's dns check"));
    EXPECT_EQ(mesh.problems[0].service, "mail");
  }
  SUBCASE("of another host") {
    mesh.find("b", "dns");
    mesh.step(resolver);
    EXPECT_EQ(mesh.step(resolver).size(), 2U);
  }
  SUBCASE("an MTU black hole at the caller") {
    mesh.find("a", "mtu");
    Call lost = calls_of("web", "api", 30);
    lost.reason = "HOST_LOST";
    mesh.step_of({lost});
    REQUIRE_EQ(mesh.step_of({lost}).size(), 1U);
    EXPECT(names(mesh.problems[0], "On a, doctor's mtu check"));
  }
  SUBCASE("the certificate of an external service") {
    EXPECT_FALSE(names(mesh.incident(fail_with("mail", "PEER_UNTRUSTED")), "Mutual"));
    mesh.findings.push_back(
        {"d", {model::FindingLevel::Error, "service-tls", "mail", "it has expired"}, mesh.now});
    mesh.findings[0].finding.subject.service = "mail";
    REQUIRE_EQ(mesh.step(fail_with("mail", "PEER_UNTRUSTED")).size(), 1U);
    EXPECT(names(mesh.problems[0], "mail: it has expired"));
  }
}

TEST_CASE("clues: retransmissions are a problem, and explain the waits and timeouts at that host") {
  Mesh mesh;
  mesh.adjust = lose_packets("c");
  Fault effect;
  SUBCASE("alone") {}
  SUBCASE("with an effect") {
    effect = [](Call& call) {
      if (call.destination == "mail" && call.host == "c") call.took = 1.4;
      if (call.destination == "db" && call.host == "c") call.reason = "HOST_TIMEOUT";
    };
  }
  for (int i = 0; i < 3; ++i) mesh.step(effect);
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "packet-loss");
  EXPECT(names(mesh.problems[0], "The network of c loses packets"));
  mesh.adjust = {};
  for (int i = 0; i < 3; ++i) mesh.step();
  EXPECT(mesh.problems.empty());
}

TEST_CASE("clues: lost capacity explains timeouts, if enough was lost") {
  Mesh mesh;
  const Fault overloaded = [](Call& call) {
    if (call.destination == "mail") call.host = "c", call.reason = "ANSWER_TIMEOUT";
  };
  SUBCASE("drained") {
    for (const char* host : {"a", "b"}) mesh.set_maintenance(host, "mail", true);
    const model::Problem problem = mesh.incident(overloaded);
    EXPECT_EQ(problem.rule, "capacity");
    EXPECT(names(problem, "mail-a of mail on a gets no calls"));
    EXPECT(names(problem, "does not respond before"));
    EXPECT(advises(problem, "undrain mail-a --node a"));
    EXPECT(advises(problem, "undrain mail-b --node b"));
    EXPECT(problem.events.at(0).summary.ends_with("was drained."));
    for (const char* host : {"a", "b"}) mesh.set_maintenance(host, "mail", false);
    EXPECT_FALSE(advises(mesh.step(overloaded).at(0), "undrain"));
  }
  SUBCASE("deregistered") {
    for (const char* host : {"a", "b"}) mesh.deregister(host, "mail");
    EXPECT_EQ(mesh.incident(overloaded).rule, "capacity");
  }
  SUBCASE("one drained instance does not explain errors") {
    mesh.set_maintenance("a", "mail", true);
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination == "mail") call.status = 500;
    });
    EXPECT_EQ(problem.rule, "unknown");
    EXPECT_FALSE(advises(problem, "undrain"));
  }
}

TEST_CASE("clues: a dependency's deployment is added to a common factor, ahead of old registrations") {
  Mesh mesh;
  mesh.events.push_back({mesh.now - minutes(1), "service", "a/api-a", "created", {"api"}, "a", "Old."});
  mesh.restart("b", "db");
  const model::Problem problem = mesh.incident([](Call& call) {
    if (call.destination == "api" && call.path == "/refunds") call.status = 500;
  });
  EXPECT(names(problem, "only for path /refunds. Most likely related: Instance db-b was restarted."));
  EXPECT(problem.actions.at(0).text.starts_with("Review the change to db on b"));
  EXPECT_EQ(problem.events.size(), 1U);
  EXPECT(mesh.is_green("db"));
}

TEST_CASE("clues: the rates of several callers add up, and a named cause does not flap") {
  Mesh mesh;
  const auto step = [&mesh](int times, int status, const char* reason) {
    Calls calls{calls_of("jobs", "mail", times, status), calls_of("web", "mail", times, status),
                calls_of("edge", "mail", 30, status)};
    for (Call& call : calls) call.reason = reason;
    return mesh.step_of(calls);
  };
  for (int i = 0; i < 20; ++i) step(30, 200, "");
  step(100, 200, "ANSWER_TIMEOUT");
  for (int i = 0; i < 12; ++i) {
    const model::Problem problem = step(100, 500, i % 3 == 0 ? "ANSWER_TIMEOUT" : "").at(0);
    CAPTURE(problem.cause);
    EXPECT(names(problem, "Most likely related: jobs raised its calls"));
    EXPECT(advises(problem, "Limit the retries of jobs"));
  }
}

TEST_CASE("clues: checks that begin to fail together are one problem of their host or zone") {
  Mesh mesh;
  const auto fail = [&mesh](const char* host, const std::string& service) {
    mesh.set_check(host, service, CheckStatus::Critical, "GET /" + service + ": connect: no ports");
    mesh.wait(seconds(1));
  };
  fail("b", "web");
  SUBCASE("a host") {
    fail("b", "mail");
    REQUIRE_EQ(mesh.wait(seconds(20)).size(), 1U);
    EXPECT(names(mesh.problems[0], "together on host b, all with: connect: no ports."));
  }
  SUBCASE("a zone") {
    fail("c", "mail");
    fail("c", "web");
    REQUIRE_EQ(mesh.wait(seconds(20)).size(), 1U);
    EXPECT(names(mesh.problems[0], "together in zone south"));
  }
  SUBCASE("at different times") {
    mesh.wait(minutes(5));
    fail("b", "mail");
    EXPECT_EQ(mesh.wait(seconds(20)).size(), 2U);
  }
}

TEST_CASE("clues: a service's own fault is not blamed on what merely happens beside it") {
  Mesh mesh;
  const Fault fails = [](Call& call) {
    if (call.destination == "api") call.status = 500;
  };
  SUBCASE("its pool reconnects once") {
    mesh.pooled({.opened = 1}, 12);
    mesh.pooled({.opened = 20}, 1, fails);
    mesh.pooled({.opened = 1}, 1, fails);
  }
  SUBCASE("it stops calling a name that is redirected") {
    for (const char* host : {"a", "b", "c"}) mesh.deregister(host, "db");
    mesh.events.clear();
    model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "db"};
    resolver.redirect.service = "mail";
    mesh.configure(resolver);
    for (int i = 0; i < 2; ++i) mesh.step_of({calls_of("web", "api", 30, 500)});
  }
  SUBCASE("another caller of its dependency is allowed") {
    mesh.change("intention", "other -> db", {"other", "db"});
    EXPECT_FALSE(advises(mesh.incident(fails), "Review the change to db"));
  }
  SUBCASE("an unrelated check is briefly critical on its host") {
    const Fault one = [](Call& call) {
      if (call.destination == "api" && call.host == "b") call.status = 500;
    };
    mesh.step(one);
    mesh.set_check("b", "mail", CheckStatus::Critical);
    mesh.step(one);
  }
  SUBCASE("only a new caller's requests fail") {
    mesh.extra_calls = {calls_of("batch", "api", 300, 500)};
    for (int i = 0; i < 2; ++i) mesh.step();
    EXPECT(mesh.problems.at(0).rule != "overload");
  }
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT_EQ(mesh.problems[0].service, "api");
  EXPECT(mesh.problems[0].rule != "host");
  EXPECT(mesh.is_green("db"));
}

TEST_CASE("clues: a second lossy host is reported too") {
  Mesh mesh;
  Calls calls{calls_of("web", "api", 30), calls_of("jobs", "mail", 30), calls_of("jobs", "db", 30)};
  calls[1].caller_host = calls[2].caller_host = "d";
  calls[1].host = "c";
  calls[2].host = "e";
  mesh.adjust = [](model::TrafficStep& traffic) {
    lose_packets("b")(traffic);
    for (int i = 0; i < 2; ++i) lose_packets("c")(traffic);
  };
  for (int i = 0; i < 5; ++i) mesh.step_of(calls);
  REQUIRE_EQ(mesh.problems.size(), 2U);
  EXPECT(std::set{mesh.problems[0].node, mesh.problems[1].node} == std::set<std::string>{"b", "c"});
}

TEST_CASE("clues: requests that pile up are a problem of the deepest service, although others succeed") {
  Mesh mesh;
  std::uint64_t waiting = 0;
  mesh.adjust = [&waiting](model::TrafficStep& traffic) {
    for (model::PairCounts& pair : std::span(traffic.pairs).first(3))
      pair.counts[model::TrafficColumn::Micros] += waiting * 10'000'000;
    for (model::PairCounts& pair : std::span(traffic.pairs).first(3))
      for (model::TrafficSlice& slice : pair.slices)
        if (slice.dimension == static_cast<std::uint32_t>(TrafficDimension::Instance))
          add_slice_count(slice, model::SliceCount::Stuck, waiting / 3);
  };
  for (int i = 0; i < 8; ++i) waiting += 3, mesh.step();
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT(names(mesh.problems[0], "db leaves some requests waiting without a response"));
  EXPECT_FALSE(mesh.is_green("web"));
  waiting = 0;
  for (int i = 0; i < 3; ++i) mesh.step();
  EXPECT(mesh.problems.empty());
}

TEST_CASE("clues: a suspect's name needs the permission to read it") {
  Mesh mesh;
  mesh.extra_calls = {calls_of("secret", "mail", 300)};
  mesh.step([](Call& call) { call.took = 1.4; });
  mesh.step([](Call& call) { call.took = 1.4; });
  REQUIRE(std::ranges::any_of(mesh.problems, [](const auto& one) { return names(one, "secret"); }));
  model::Rights rights =
      model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Read, "", true},
                               {model::AclResource::Node, model::AclAccess::Read, "", true},
                               {model::AclResource::Operator, model::AclAccess::Read, "", false},
                               {model::AclResource::Service, model::AclAccess::Deny, "secret", false}});
  for (const model::Problem& problem : visible_problems(mesh.problems, rights))
    EXPECT_FALSE(names(problem, "secret"));
}

TEST_CASE("problems: an address change explains network failures, unless they continue") {
  Mesh mesh;
  std::vector<std::string> hosts{"c"};
  SUBCASE("of the destination") {}
  SUBCASE("of several destinations") { hosts = {"b", "c"}; }
  for (const std::string& host : hosts)
    mesh.events.push_back(
        {mesh.now + seconds(6), "node", host, "changed", {}, host, "Host c changed its address."});
  const Fault lost = [&hosts](Call& call) {
    if (call.destination != "mail") return;
    call.caller_host = "a";
    if (std::ranges::count(hosts, call.host) != 0) call.reason = "HOST_TIMEOUT";
  };
  const model::Problem problem = mesh.incident(lost);
  EXPECT_EQ(problem.rule, "address-change");
  EXPECT(names(problem, hosts.size() == 1 ? "c changed its address" : "c changed their addresses"));
  EXPECT(!advises(problem, "firewall"));
  EXPECT_EQ(problem.events.size(), hosts.size());

  for (int i = 0; i < 4; ++i) mesh.step(lost);
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT(advises(mesh.problems[0], "firewall"));
  EXPECT_EQ(mesh.problems[0].events.size(), hosts.size());
}

}  // namespace mesh::server::problem_finder_test
