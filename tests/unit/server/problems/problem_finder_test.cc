#include "server/problems/problem_finder.h"

#include "model/telemetry/checks.h"
#include "server/problems/causes.h"
#include "server/problems/problem_text.h"
#include "tests/unit/server/problems/simulated_mesh.h"

namespace mesh::server::problem_finder_test {

TEST_CASE("problems: a stopped service is one problem that includes its callers, and it clears") {
  Mesh mesh;
  const WallTime began = mesh.now;
  const model::Problem problem = mesh.incident(fail_with("db", "CONNECT_REFUSED"));
  EXPECT_EQ(problem.rule, "not-listening");
  EXPECT_EQ(problem.service, "db");
  EXPECT(problem.severity == ProblemSeverity::Critical);
  EXPECT(problem.since == began);
  EXPECT(problem.services == std::vector<std::string>({"api", "db", "edge", "web"}));
  REQUIRE_EQ(problem.callers.size(), 3U);
  EXPECT_EQ(problem.callers[0].name, "api");
  EXPECT_EQ(problem.callers[2].name, "edge");
  EXPECT_EQ(problem.actions.at(1).command, "meshctl explain --probe api db");

  REQUIRE_EQ(mesh.wait(minutes(2)).size(), 1U);  // missing steps prove nothing
  REQUIRE_EQ(mesh.step().size(), 1U);
  EXPECT_EQ(mesh.problems[0].id, problem.id);
  EXPECT(mesh.step().empty());
}

TEST_CASE("problems: a connection limit is named as the cause") {
  Mesh mesh;
  const model::Problem problem = mesh.incident(fail_with("db", "CONNECTION_LIMIT"));
  EXPECT_EQ(problem.rule, "connection-limit");
  EXPECT_EQ(problem.service, "db");
}

TEST_CASE("problems: the common factor names the culprit") {
  Mesh mesh;
  SUBCASE("instance") {
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination == "db" && call.host == "b") call.status = 500;
    });
    EXPECT_EQ(problem.rule, "instance");
    EXPECT(names(problem, "db-b"));
  }
  SUBCASE("path") {
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination == "api" && call.path == "/refunds") call.status = 500;
    });
    EXPECT_EQ(problem.rule, "path");
    EXPECT_EQ(problem.service, "api");
    EXPECT(names(problem, "/refunds"));
  }
  SUBCASE("a path that round-robin ties to one instance") {
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination != "mail") return;
      call.host = call.number % 2 == 0 ? "b" : "c";
      call.path = call.number % 2 == 0 ? "/Post" : "/Balance";
      if (call.path == "/Post") call.grpc_status = 13;
    });
    EXPECT(names(problem, "path /Post at instance mail-b on b"));
  }
  SUBCASE("an instance in a peer") {
    EXPECT(model::instance_subject("peer/east/node/e/rates/1") ==
           model::FindingSubject{"", "rates/1", "peer/east/node/e"});
    EXPECT_EQ(model::instance_subject("peer/rates").node, "peer");
  }
  SUBCASE("destination host, for all its services") {
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.host == "c" && (call.destination == "db" || call.destination == "mail"))
        call.reason = "HOST_TIMEOUT";
    });
    EXPECT_EQ(problem.rule, "unreachable-host");
    EXPECT_EQ(problem.node, "c");
    EXPECT_EQ(problem.services.size(), 6U);
  }
  SUBCASE("caller's host") {
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.caller_host == "a" && call.destination == "mail") call.reason = "HOST_TIMEOUT";
    });
    EXPECT_EQ(problem.rule, "caller-host");
    EXPECT_EQ(problem.node, "a");
  }
  SUBCASE("an instance that retries hide") {
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination == "db" && call.host == "b") call.retried_host = std::exchange(call.host, "a");
    });
    EXPECT(problem.severity == ProblemSeverity::Warning);
    EXPECT(names(problem, "db-b"));
    EXPECT(mesh.step().empty());
  }
}

TEST_CASE("problems: a slow dependency explains slow callers, and the baseline does not absorb it") {
  Mesh mesh;
  const Fault slow = [](Call& call) {
    if (call.destination == "db") call.took = 0.8;
    if (call.destination == "web") call.reason = "ANSWER_TIMEOUT";
  };
  const model::Problem problem = mesh.incident(slow);
  EXPECT_EQ(problem.kind, "slow");
  EXPECT_EQ(problem.service, "db");
  EXPECT(problem.severity == ProblemSeverity::Critical);
  for (int i = 0; i < 60; ++i) REQUIRE_EQ(mesh.step(slow).size(), 1U);
}

TEST_CASE("problems: an ejected instance stays a problem until it serves calls again") {
  Mesh mesh;
  const auto failing = [](int attempts) -> Fault {
    return [attempts](Call& call) {
      if (call.destination != "mail" || call.host != "b") return;
      if (call.number < 3 * attempts)
        call.status = 500;
      else
        call.host = "a";
    };
  };
  REQUIRE(mesh.step(failing(5)).empty());
  REQUIRE_EQ(mesh.step(failing(1)).size(), 1U);
  EXPECT(names(mesh.problems[0], "mail-b"));
  for (int i = 0; i < 6; ++i) REQUIRE_EQ(mesh.step(failing(0)).size(), 1U);
  EXPECT(mesh.step().empty());
}

TEST_CASE("problems: one slow instance is named") {
  Mesh mesh;
  const model::Problem problem = mesh.incident([](Call& call) {
    if (call.destination == "mail" && call.host == "c") call.took = 0.3;
  });
  EXPECT_EQ(problem.rule, "instance");
  EXPECT(names(problem, "mail-c"));
}

TEST_CASE("problems: a slow instance that the load balancer avoids is named") {
  Mesh mesh;
  bool tried = true;
  const Fault avoided = [&tried](Call& call) {
    if (call.destination != "mail" || call.host != "b") return;
    if (tried && call.number == 1)
      call.took = 0.6;
    else
      call.host = "a";
  };
  for (int step = 0; step < 6; ++step) {
    tried = step % 3 == 0;
    REQUIRE(mesh.step(avoided).empty());
  }
  tried = true;
  REQUIRE_EQ(mesh.step(avoided).size(), 1U);
  EXPECT(names(mesh.problems[0], "mail-b"));
  EXPECT(mesh.step().empty());
}

TEST_CASE("problems: a change is blamed only if it fits the symptom") {
  Mesh mesh;
  SUBCASE("a splitter") {
    mesh.change("service-splitter", "mail", {"mail"});
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination != "mail") return;
      call.subset = call.number % 5 < 2 ? "v2" : "v1";
      if (call.subset == "v2") call.status = 500;
    });
    EXPECT_EQ(problem.rule, "change");
    EXPECT(names(problem, "subset v2"));
    EXPECT(names(problem, "service-splitter mail"));
    EXPECT(problem.actions.at(0).command.starts_with("meshctl history undo 41 --why "));
  }
  SUBCASE("an intention, whose undo is not the first action") {
    mesh.change("intention", "jobs -> mail", {"mail", "jobs"});
    const model::Problem problem = mesh.incident(fail_with("mail", "DENIED_BY_INTENTION"));
    EXPECT_EQ(problem.rule, "denied");
    EXPECT(names(problem, "jobs -> mail"));
    EXPECT_EQ(problem.actions.at(0).command, "meshctl intentions allow jobs mail");
    EXPECT_EQ(problem.actions.at(2).kind, "undo");
  }
  SUBCASE("a coincidence") {
    mesh.change("service-router", "web", {"web"});
    const model::Problem problem = mesh.incident([](Call& call) {
      if (call.destination == "mail") call.status = 500;
    });
    EXPECT_EQ(problem.rule, "unknown");
    EXPECT(problem.events.empty());
  }
}

TEST_CASE("problems: the start is that of the change, also if the traffic is known first") {
  Mesh mesh;
  mesh.change("service-router", "mail", {"mail"});
  const std::vector<model::ProblemEvent> history = std::exchange(mesh.events, {});
  const Fault fault = [](Call& call) {
    if (call.destination == "mail") call.status = 500;
  };
  EXPECT(mesh.incident(fault).since < history.at(0).time);
  mesh.events = history;
  mesh.step(fault);
  EXPECT(mesh.problems.at(0).since == history.at(0).time);
}

TEST_CASE("problems: a bad change right after an outage is blamed, although the errors never paused") {
  Mesh mesh;
  const Fault unrouted = [](Call& call) {
    if (call.destination != "mail") return;
    call.reason = "NO_HEALTHY_INSTANCE";
    call.host.clear();
  };
  for (const char* host : {"a", "b", "c"}) mesh.set_check(host, "mail", CheckStatus::Critical);
  for (int i = 0; i < 4; ++i) mesh.step(unrouted);
  for (const char* host : {"a", "b", "c"}) mesh.set_check(host, "mail", CheckStatus::Passing);
  mesh.wait(Duration{});
  mesh.change("service-router", "mail", {"mail"});
  for (int i = 0; i < 3; ++i) mesh.step(unrouted);
  REQUIRE(!mesh.problems.empty());
  EXPECT(names(mesh.problems[0], "just after service-router mail"));
}

TEST_CASE("problems: an unknown port is a fault of the definition, not a stopped application") {
  Mesh mesh;
  const model::Problem problem = mesh.incident(fail_with("mail", "PORT_UNKNOWN"));
  EXPECT_EQ(problem.rule, "unknown-port");
  EXPECT(advises(problem, "protocol: http"));
  EXPECT_FALSE(advises(problem, "Start the application"));
}

TEST_CASE("problems: the latest route to a service is blamed, but not its deletion") {
  Mesh mesh;
  mesh.change("http-route", "mail", {"mail"});
  mesh.step();
  mesh.change("http-route", "login", {"mail"});
  mesh.events.back().action = "created";
  mesh.change("http-route", "login", {"mail"});
  mesh.events.back().action = "deleted";
  const model::Problem problem = mesh.incident(fail_with("mail", "POLICY_UNAVAILABLE"));
  EXPECT(names(problem, "just after http-route login was created"));
}

TEST_CASE("problems: a check must fail for 20 s, and a dead agent covers its services") {
  Mesh mesh;
  mesh.set_check("b", "db", CheckStatus::Critical);
  EXPECT(mesh.wait(seconds(1)).empty());
  EXPECT(mesh.wait(seconds(19)).empty());
  REQUIRE_EQ(mesh.wait(seconds(1)).size(), 1U);
  EXPECT(names(mesh.problems[0], "db-b"));
  mesh.set_check("b", "", CheckStatus::Critical);
  mesh.wait(seconds(1));
  REQUIRE_EQ(mesh.wait(seconds(20)).size(), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "agent-down");
  EXPECT_EQ(mesh.problems[0].services.size(), 6U);
  mesh.set_check("b", "", CheckStatus::Passing);
  mesh.set_check("b", "db", CheckStatus::Passing);
  mesh.wait(seconds(1));
  EXPECT(mesh.wait(seconds(6)).empty());
  for (const char* host : {"b", "c"}) mesh.set_check(host, "", CheckStatus::Critical);
  mesh.wait(seconds(1));
  REQUIRE_EQ(mesh.wait(seconds(20)).size(), 1U);
  EXPECT(names(mesh.problems[0], "All agents in zone south"));
  mesh.set_check("b", "", CheckStatus::Passing);
  mesh.wait(seconds(1));
  REQUIRE_EQ(mesh.wait(seconds(6)).size(), 1U);
  EXPECT_EQ(mesh.problems[0].title, "Host c is down");
}

TEST_CASE("problems: a finding on several hosts is one problem, and it explains failing calls") {
  Mesh mesh;
  mesh.find("a", "clock");
  mesh.find("b", "clock");
  REQUIRE_EQ(mesh.step().size(), 1U);
  EXPECT(names(mesh.problems[0], "a and b"));
  const Fault untrusted = [](Call& call) {
    if (call.destination == "mail" && call.host == "b") call.reason = "PEER_UNTRUSTED";
  };
  mesh.step(untrusted);
  REQUIRE_EQ(mesh.step(untrusted).size(), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "finding");
  EXPECT_EQ(mesh.problems[0].service, "mail");
}

TEST_CASE("problems: an hour of restarts raises nothing, but a lasting 3% is a warning") {
  Mesh mesh;
  const Fault refused = fail_with("db", "CONNECT_REFUSED");
  const Fault spike = [](Call& call) { call.took = 1; };
  for (int i = 0; i < 9; ++i) mesh.step();
  for (int minute = 0; minute < 60; ++minute) {
    const std::string host(1, "abc"[minute % 3]);
    mesh.set_check(host, "db", CheckStatus::Critical);
    REQUIRE(mesh.step(refused, 26).empty());
    REQUIRE(mesh.step(refused, 0, 5).empty());
    mesh.set_check(host, "db", CheckStatus::Passing);
    REQUIRE(mesh.step(spike, 24).empty());
    REQUIRE(mesh.step(spike, 0, 6).empty());
    REQUIRE(mesh.step().empty());
    REQUIRE(mesh.step().empty());
  }
  const Fault rare = [](Call& call) {
    if (call.destination == "mail") call.status = 500;
  };
  for (int i = 0; i < 8; ++i) mesh.step(rare, i, i + 1);
  REQUIRE_EQ(mesh.problems.size(), 1U);
  EXPECT(mesh.problems[0].severity == ProblemSeverity::Warning);
}

TEST_CASE("problems: a gRPC status is named, and 5% errors are a warning after three steps") {
  Mesh mesh;
  const Fault internal = [](Call& call) {
    if (call.destination == "mail") call.grpc_status = 13;
  };
  REQUIRE(mesh.step(internal, 0, 3).empty());
  REQUIRE(mesh.step(internal, 4, 5).empty());
  REQUIRE_EQ(mesh.step(internal, 5, 7).size(), 1U);
  EXPECT(names(mesh.problems[0], "gRPC status 13 (INTERNAL)"));
  EXPECT(mesh.problems[0].severity == ProblemSeverity::Warning);
}

TEST_CASE("problems: errors that retries hide on all instances are a warning, unless restarts cause them") {
  Mesh mesh;
  std::string reason = "CONNECT_REFUSED";
  const Fault retried = [&reason](Call& call) {
    if (call.destination != "mail") return;
    call.retried_host = call.host;
    call.retried_reason = reason;
  };
  for (int i = 0; i < 20; ++i) REQUIRE(mesh.step(retried, 0, 5).empty());
  reason.clear();
  for (int i = 0; i < 2; ++i) REQUIRE(mesh.step(retried, 0, 5).empty());
  REQUIRE_EQ(mesh.step(retried, 0, 5).size(), 1U);
  EXPECT(names(mesh.problems[0], "mail returns errors that retries hide"));
  EXPECT(mesh.problems[0].services == std::vector<std::string>({"mail"}));
  mesh.step();
  EXPECT(mesh.step().empty());
}

TEST_CASE("problems: a missing imported service is explained by the state of its peer") {
  Mesh mesh;
  const model::Problem unknown = mesh.incident([](Call& call) {
    if (call.destination != "mail") return;
    call.destination = "peer/east/rates";
    call.host.clear();
    call.reason = "NO_HEALTHY_INSTANCE";
  });
  EXPECT(names(unknown, "there is no peer east"));
  mesh.set_peer(true);
  EXPECT(names(mesh.wait(seconds(1)).at(0), "Peer east does not export rates"));
  mesh.set_peer(false);
  EXPECT(names(mesh.wait(seconds(1)).at(0), "No mesh gateway has a link to peer east"));
  EXPECT_EQ(mesh.problems[0].actions.at(1).command, "meshctl peer show east");
}

TEST_CASE("problems: the intentions for an imported service are the peer's") {
  Mesh mesh;
  const model::Problem problem = mesh.incident([](Call& call) {
    if (call.destination != "mail") return;
    call.destination = "peer/east/rates";
    call.reason = "DENIED_BY_INTENTION";
  });
  EXPECT(problem.actions.at(0).text.starts_with("Ask the operators of peer east"));
}

TEST_CASE("problems: a blocked zone is one problem, even if no instance is outside it") {
  Mesh mesh;
  const model::Problem problem = mesh.incident([](Call& call) {
    call.caller_host = "a";
    call.host = call.number % 2 == 0 ? "a" : "d";
    if (call.destination != "mail") return;
    call.host = call.number % 2 == 0 ? "b" : "c";
    call.zone = "south";
    call.reason = "HOST_TIMEOUT";
  });
  EXPECT_EQ(problem.rule, "zone");
  EXPECT(names(problem, "zone south"));
}

TEST_CASE("problems: errors in one zone are compared with the calls that stay in another") {
  Mesh mesh;
  const model::Problem problem = mesh.incident([](Call& call) {
    if (call.destination != "mail" && call.destination != "db") return;
    const bool south = std::exchange(call.destination, "db") == "mail";
    call.host = !south ? "a" : call.number % 2 == 0 ? "b" : "c";
    call.zone = south ? "south" : "north";
    if (south) call.status = 500;
  });
  EXPECT(names(problem, "db returns 500, but only for zone south"));
}

TEST_CASE("problems: an unresponsive TCP service explains its callers' errors") {
  Mesh mesh;
  const model::Problem problem = mesh.incident([](Call& call) {
    if (call.destination == "db") call.reason = "ANSWER_TIMEOUT";
    if (call.destination == "api" || call.destination == "web") call.took = 2;
  });
  EXPECT(names(problem, "db does not respond"));
  EXPECT_EQ(problem.services.size(), 4U);
}

TEST_CASE("problems: a response that breaks off differs from a reset connection") {
  Mesh mesh;
  EXPECT(names(mesh.incident(fail_with("db", "RESET_BY_DESTINATION")), "accepts connections"));
  const Fault truncated = [](Call& call) {
    if (call.destination != "db") return;
    call.reason = "RESET_BY_DESTINATION";
    call.responded = true;
  };
  mesh.step(truncated);
  EXPECT(names(mesh.step(truncated).at(0), "db begins its responses"));
}

TEST_CASE("problems: missing JWT keys are one problem with the hosts' finding") {
  Mesh mesh;
  const Fault no_keys = fail_with("mail", "NO_TOKEN_KEYS");
  mesh.step(no_keys);
  EXPECT(names(mesh.step(no_keys).at(0), "JWT signing keys"));
  mesh.find("b", "tokens");
  mesh.find("c", "tokens");
  REQUIRE_EQ(mesh.step(no_keys).size(), 1U);
  EXPECT_EQ(mesh.problems[0].rule, "finding");
  EXPECT_EQ(mesh.problems[0].service, "mail");
}

TEST_CASE("problems: a token sees no name that it cannot read") {
  Mesh mesh;
  mesh.incident(fail_with("db", "CONNECT_REFUSED"));
  const auto reading = [](std::string service, bool prefix) {
    using model::AclResource;
    const auto read = model::AclAccess::Read;
    return model::Rights::of_rules({{AclResource::Service, read, std::move(service), prefix},
                                    {AclResource::Node, read, "", true},
                                    {AclResource::Operator, read, "", false}});
  };
  model::Rights all = reading("", true);
  EXPECT(visible_problems(mesh.problems, all) == mesh.problems);
  EXPECT_FALSE(all.filtered());

  model::Rights web = reading("web", false);
  const std::vector<model::Problem> reduced = visible_problems(mesh.problems, web);
  REQUIRE_EQ(reduced.size(), 1U);
  EXPECT(reduced[0].services == std::vector<std::string>({"web"}));
  EXPECT_FALSE(names(reduced[0], "db"));
  EXPECT(reduced[0].evidence.empty());
  EXPECT(web.filtered());
  EXPECT(reduced[0].id != mesh.problems[0].id);
  EXPECT(visible_problems({mesh.problems[0], mesh.problems[0]}, web) == reduced);

  model::Rights mail = reading("mail", false);
  EXPECT(visible_problems(mesh.problems, mail).empty());
}

TEST_CASE("problems: the probe runs on the host whose calls fail") {
  Mesh mesh;
  const model::Problem problem = mesh.incident([](Call& call) {
    if (call.caller_host == "b" && call.destination == "mail") call.reason = "HOST_TIMEOUT";
  });
  EXPECT(advises(problem, "meshctl explain --probe jobs mail --node b"));
}

TEST_CASE("problems: a canary that was rolled back needs no action, and its problem clears") {
  Mesh mesh;
  const Fault canary = [](Call& call) {
    if (call.destination != "mail") return;
    call.subset = call.host == "b" ? "v2" : "v1";
    if (call.host == "b") call.status = 500;
  };
  const Fault baseline = [](Call& call) {
    if (call.destination == "mail" && call.host == "b") call.host = "a";
  };
  mesh.change("service-splitter", "mail", {"mail"});
  mesh.step(canary);
  mesh.change("service-splitter", "mail", {"mail"});
  model::ConfigEntry splitter{.kind = model::ConfigKind::ServiceSplitter, .name = "mail"};
  splitter.canary_status = {.state = model::CanaryState::RolledBack,
                            .history = {{.at = mesh.events[1].time}}};
  splitter.modify_index = mesh.events[1].change;
  mesh.configure(splitter);
  REQUIRE_EQ(mesh.step([&](Call& call) { (call.number < 9 ? canary : baseline)(call); }).size(), 1U);
  EXPECT(names(mesh.problems[0], "the canary of mail started"));
  EXPECT(names(mesh.problems[0], "rolled back"));
  EXPECT(mesh.problems[0].actions.at(0).text.starts_with("No action is needed"));
  EXPECT(advises(mesh.problems[0], "history show 41"));
  EXPECT(mesh.problems[0].since == mesh.events[0].time);
  SUBCASE("the errors end") {
    mesh.step(baseline);
    EXPECT(mesh.step(baseline).empty());
  }
  SUBCASE("the errors continue") {
    mesh.step(canary);
    EXPECT_FALSE(advises(mesh.step(canary).at(0), "No action"));
  }
}

TEST_CASE("problems: a failing instance lists only its own events") {
  Mesh mesh;
  for (const char* host : {"a", "b"}) {
    mesh.change("check", "alive", {"mail"});
    mesh.events.back().node = host;
  }
  const model::Problem problem = mesh.incident([](Call& call) {
    if (call.destination == "mail" && call.host == "b") call.status = 500;
  });
  REQUIRE_EQ(problem.events.size(), 1U);
  EXPECT_EQ(problem.events[0].node, "b");
}

TEST_CASE("problems: a mistyped name is pointed out") {
  Mesh mesh;
  SUBCASE("in a route") {
    model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "mail"};
    resolver.redirect.service = "mial";
    mesh.configure(resolver);
    const model::Problem problem = mesh.incident(fail_with("mail", "NO_HEALTHY_INSTANCE"));
    EXPECT(names(problem, "routed to mial, which has no registered instance. Did you mean mail?"));
    EXPECT(advises(problem, "routes show mail"));
  }
  SUBCASE("in an intention") {
    std::string source = "jobs";
    std::string destination = "mail";
    SUBCASE("source") { source = "jbos"; }
    SUBCASE("destination") { destination = "mial"; }
    mesh.allow(source, destination);
    mesh.change("intention", "mistyped", {destination, source});
    const model::Problem problem = mesh.incident(fail_with("mail", "DENIED_BY_DEFAULT"));
    EXPECT(names(problem, fmt::format("{} -> {}; did you mean jobs -> mail?", source, destination)));
    EXPECT_EQ(problem.events.size(), 1U);
    EXPECT_FALSE(advises(problem, "history undo"));
  }
}

TEST_CASE("problems: the title does not follow a share of errors around 50%") {
  Mesh mesh;
  const Fault errors = [](Call& call) {
    if (call.destination == "mail") call.status = 500;
  };
  const std::string title = mesh.incident(errors).title;
  for (const int last : {14, 14, 16, 16}) EXPECT_EQ(mesh.step(errors, 0, last).at(0).title, title);
}

TEST_CASE("problems: an unknown cause names an instance only if no other one is slow") {
  Mesh mesh;
  const auto slow_mail = [&mesh](int calls_to_a) {
    return mesh.incident([calls_to_a](Call& call) {
      if (call.destination != "mail") return;
      call.host = call.number < 30 - calls_to_a ? "b" : "a";
      call.took = 0.8;
    });
  };
  SUBCASE("the busiest of several slow instances") {
    EXPECT_EQ(slow_mail(3).cause,
              "mail responds in 681 ms instead of 4 ms. A lack of resources at mail cannot be ruled out.");
  }
  SUBCASE("the only instance that gets calls") {
    EXPECT(names(slow_mail(0), "mail responds in 681 ms instead of 4 ms at instance mail-b on b."));
  }
}

TEST_CASE("problems: a name cannot become an option of a printed command") {
  EXPECT_EQ(command_action("", "traffic", "a b;", "--by path").command,
            R"(meshctl traffic a\ b\; --by path)");
  for (const std::string name : {"--addr=elsewhere:8500", "a\nb"}) {
    for (const model::ProblemAction& action :
         {command_action("", "traffic", name, "--by path"), doctor_action(name), probe_action(name, "db"),
          probe_action("api", name), probe_action("api", "db", name)}) {
      EXPECT_EQ(action.kind, "advice");
      EXPECT_EQ(action.command, "");
    }
  }
}

// Can read all traffic and every name except one.
model::Rights reader_without(model::AclResource resource, const std::string& name) {
  const auto read = model::AclAccess::Read;
  return model::Rights::of_rules({{model::AclResource::Service, read, "", true},
                                  {model::AclResource::Node, read, "", true},
                                  {model::AclResource::Operator, read, "", false},
                                  {resource, model::AclAccess::Deny, name, false}});
}

TEST_CASE("problems: a probe explains the calls that fail at its instance, but alone raises no problem") {
  Mesh mesh;
  mesh.findings.push_back(
      {"a",
       {model::FindingLevel::Warning, "traffic", "b/mail-b", "mail-b on b: it expects TLS", "set tls.name"},
       mesh.now});
  model::decode_subject(mesh.findings[0].finding);
  EXPECT(mesh.step().empty());
  SUBCASE("a wrong protocol") {
    const model::Problem problem = mesh.incident(fail_with("mail", "PROTOCOL_ERROR"));
    EXPECT_EQ(problem.rule, "finding");
    EXPECT(problem.cause.ends_with("A probe from a tested mail-b on b: it expects TLS."));
    EXPECT_EQ(problem.actions.at(0).text, "As seen from a: set tls.name");
    model::Rights rights = reader_without(model::AclResource::Agent, "a");
    EXPECT_EQ(visible_problems({problem}, rights).at(0).cause, problem.cause);
    for (int i = 0; i < 4; ++i) mesh.step();
    EXPECT(mesh.problems.empty());
  }
  SUBCASE("a result without a fix") {
    mesh.findings[0].finding.fix.clear();
    const model::Problem problem = mesh.incident(fail_with("mail", "PROTOCOL_ERROR"));
    EXPECT(names(problem, "expects TLS"));
    EXPECT_NE(problem.rule, "finding");
  }
  SUBCASE("another service") {
    EXPECT_FALSE(names(mesh.incident(fail_with("db", "PROTOCOL_ERROR")), "expects TLS"));
  }
  SUBCASE("another reason") {
    EXPECT_FALSE(names(mesh.incident(fail_with("mail", "RATE_LIMITED")), "expects TLS"));
  }
  SUBCASE("an instance of a service that the token cannot read") {
    mesh.findings[0].finding.where = "b/db-b";
    mesh.findings[0].finding.subject.instance = "db-b";
    mesh.adjust = [](model::TrafficStep& step) {
      for (model::TrafficSlice& slice : step.pairs[3].slices)
        if (slice.value == "b/mail-b") slice.value = "b/db-b";
    };
    REQUIRE(names(mesh.incident(fail_with("mail", "PROTOCOL_ERROR")), "expects TLS"));
    EXPECT_EQ(std::ranges::count(mesh.problems[0].named_services, "db"), 1);
  }
}

model::Problem stalled_problem() {
  Mesh mesh;
  mesh.pooled({.opened = 1}, 12);
  REQUIRE_EQ(mesh.pooled({.received = 0}, 3), 1U);
  return mesh.problems[0];
}

TEST_CASE("problems: a merged problem needs the permissions of all its parts") {
  model::Problem merged = stalled_problem();
  model::Problem part = merged;
  model::Rights rights = reader_without(model::AclResource::Node, "secret");
  REQUIRE_EQ(visible_problems({merged}, rights).at(0).rule, "stalled");
  SUBCASE("its host") { part.node = "secret"; }
  SUBCASE("the state of a peering") {
    part.named_kinds = {"peering"};
    rights = reader_without(model::AclResource::Service, "secret");
  }
  merge_problem(merged, part);
  EXPECT_EQ(visible_problems({merged}, rights).at(0).rule, "hidden");
}

TEST_CASE("problems: a host that has just failed does not reveal its other services") {
  Mesh mesh;
  const Fault lost = [](Call& call) {
    if (call.destination != "mail") return;
    call.host = "b";
    call.reason = "HOST_TIMEOUT";
  };
  mesh.step(lost);
  for (const char* host : {"a", "c"}) mesh.set_check(host, "db", CheckStatus::Critical);
  mesh.set_check("b", "", CheckStatus::Critical);
  REQUIRE_EQ(mesh.step(lost).size(), 1U);
  REQUIRE_EQ(std::ranges::count(mesh.problems[0].evidence, "db has no healthy instance."), 1);
  model::Rights rights = reader_without(model::AclResource::Service, "db");
  EXPECT(visible_problems(mesh.problems, rights).at(0).evidence.empty());
}

TEST_CASE("problems: a failing check does not hide an unresponsive service from the summary") {
  model::Problem merged{.kind = "check", .service = "db", .services = {"db"}};
  merge_problem(merged, stalled_problem());
  model::ProblemList list{.problems = {merged}};
  SUBCASE("complete") {}
  SUBCASE("reduced") {
    model::Rights rights = reader_without(model::AclResource::Service, "db");
    list.problems = visible_problems(list.problems, rights);
  }
  model::HealthSummary summary{.services = {{.name = "api", .status = CheckStatus::Passing}}};
  model::add_problems(summary, &list);
  EXPECT(summary.services[0].status == CheckStatus::Critical);
}

TEST_CASE("problems: the finder reports that it has reached a limit") {
  Mesh mesh;
  EXPECT_FALSE(mesh.finder.truncated());
  SUBCASE("of pairs") {
    auto step = std::make_shared<model::TrafficStep>();
    step->start = mesh.now;
    for (std::size_t i = 0; i < model::kTrafficPairsMax; ++i)
      step->pairs.push_back({.source = "jobs", .destination = std::to_string(i)});
    mesh.finder.add_step(step);
  }
  SUBCASE("of problems") {
    for (int i = 0; i <= 500; ++i) mesh.find("a", std::to_string(i));
  }
  mesh.wait(seconds(10));
  EXPECT(mesh.finder.truncated());
  mesh.findings.clear();
  mesh.step();
  EXPECT_FALSE(mesh.finder.truncated());
}

TEST_CASE("problems: a restart that one caller sees does not hide another caller's failures") {
  Mesh mesh;
  std::string failing_for_jobs = "c";
  const Fault refused = [&failing_for_jobs](Call& call) {
    if (call.source != "edge" && call.source != "jobs") return;
    call.destination = "mail";
    call.host = "a";
    if (call.source == "edge") call.retried_host = "b";
    if (call.source == "jobs" && call.number < 2) call.retried_host = failing_for_jobs;
  };
  SUBCASE("another instance fails") {
    mesh.step(refused);
    mesh.set_check("b", "mail", CheckStatus::Critical);
    REQUIRE_EQ(mesh.step(refused).size(), 1U);
    EXPECT(names(mesh.problems[0], "mail-c"));
    REQUIRE_EQ(mesh.problems[0].callers.size(), 1U);
    EXPECT_EQ(mesh.problems[0].callers[0].name, "jobs");
  }
  SUBCASE("both callers see the restart") {
    failing_for_jobs = "b";
    mesh.step(refused);
    mesh.set_check("b", "mail", CheckStatus::Critical);
    EXPECT(mesh.step(refused).empty());
  }
  SUBCASE("without a restart, the callers are diagnosed together") {
    mesh.step(refused);
    REQUIRE_EQ(mesh.step(refused).size(), 1U);
    const model::Problem& problem = mesh.problems[0];
    EXPECT_EQ(problem.callers.size(), 2U);
    EXPECT_EQ(problem.evidence.at(0), "Of 60 recent calls from edge and jobs to mail, 32 had to be retried.");
  }
}

TEST_CASE("problems: an instance's outage hides only the slowness that it causes") {
  Mesh mesh;
  bool all_slow = true;
  const Fault outage = [&all_slow](Call& call) {
    if (call.destination != "mail") return;
    if (call.host == "b") call.retried_host = std::exchange(call.host, "a");
    if (all_slow || !call.retried_host.empty()) call.took = 0.8;
  };
  SUBCASE("the other instances are slow") {
    mesh.step(outage);
    mesh.set_check("b", "mail", CheckStatus::Critical);
    REQUIRE_EQ(mesh.step(outage).size(), 1U);
    EXPECT_EQ(mesh.problems[0].title, "Calls to mail are slow");
  }
  SUBCASE("only the retried calls are slow") {
    all_slow = false;
    for (int i = 0; i < 4; ++i) mesh.step(outage);
    REQUIRE_EQ(mesh.problems.size(), 1U);
    EXPECT(names(mesh.problems[0], "mail-b"));
    EXPECT_EQ(mesh.problems[0].evidence.size(), 1U);
  }
}

TEST_CASE("problems: a failing check beyond the limit is reported as missing until there is room") {
  Mesh mesh;
  CheckWatch checks;
  for (int i = 0; i < 4096; ++i) mesh.set_check("a", std::to_string(i), CheckStatus::Warning);
  checks.update(mesh.catalog, mesh.now);
  EXPECT_FALSE(checks.truncated());
  mesh.set_check("b", "db", CheckStatus::Warning);
  checks.update(mesh.catalog, mesh.now);
  EXPECT(checks.truncated());
  mesh.set_check("a", "0", CheckStatus::Passing);
  checks.update(mesh.catalog, mesh.now);
  checks.update(mesh.catalog, mesh.now + seconds(2));
  EXPECT_FALSE(checks.truncated());
  EXPECT(checks.outage_of("db", "b") != nullptr);
}

TEST_CASE("problems: a finding about a port implicates only a service that runs on its host") {
  Mesh mesh;
  const auto implicated = [&mesh](const std::string& host, const model::FindingSubject& subject) {
    mesh.findings.clear();
    mesh.find(host, "ports");
    mesh.findings[0].finding.subject = subject;
    REQUIRE_EQ(mesh.wait(seconds(1)).size(), 1U);
    EXPECT_EQ(mesh.problems[0].services.empty(), mesh.problems[0].service.empty());
    return mesh.problems[0].service;
  };
  EXPECT_EQ(implicated("a", {.service = "edge"}), "edge");
  EXPECT_EQ(implicated("a", {.service = "web"}), "web");
  EXPECT_EQ(implicated("a", {.instance = "db-a"}), "db");
  EXPECT_EQ(implicated("a", {.instance = "db-b"}), "");
  EXPECT_EQ(implicated("a", {.service = "billing"}), "");
  EXPECT_EQ(implicated("d", {.service = "edge"}), "");
}

}  // namespace mesh::server::problem_finder_test
