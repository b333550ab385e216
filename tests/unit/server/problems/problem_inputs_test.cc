#include "model/problems/problem_names.h"
#include "server/problems/cluster_problems.h"
#include "server/problems/problem_events.h"
#include "server/problems/problem_finder.h"
#include "tests/unit/server/peering_maker.h"

namespace mesh::server::problem_inputs_test {

struct Site : Applier {
  explicit Site(std::uint32_t level) {
    model::InitCommand init = first_init();
    init.level = level;
    run(init);
  }
  std::vector<model::ProblemEvent> events() {
    return recent_changes(state().catalog(), state().history(), WallTime());
  }
};

TEST_CASE("only the latest change of an intention is an undoable event") {
  Site site(2);
  for (const auto action : {model::IntentionAction::Allow, model::IntentionAction::Deny})
    site.run(model::IntentionUpsertCommand{{.source = "web", .destination = "db", .action = action}});
  const State& state = site.state();
  const auto events = site.events();
  REQUIRE_EQ(events.size(), 2u);
  EXPECT_EQ(events[0].summary, "The intention web -> db (allow) was created.");
  EXPECT_EQ(events[1].summary, "The intention web -> db (deny) was changed.");
  EXPECT_EQ(events[0].source, "web");
  EXPECT_EQ(events[0].destination, "db");
  EXPECT(!events[0].undoable);
  EXPECT(events[1].undoable);
  EXPECT_EQ(events[1].change, site.index);
  EXPECT(recent_changes(state.catalog(), state.history(), state.time() + seconds(1)).empty());
}

TEST_CASE("a gateway route's event concerns its old and new backends, not a service with its name") {
  Site site(model::kCommandLevel);
  site.run(model::ConfigPutCommand{
      .entry = {.kind = model::ConfigKind::ApiGateway,
                .name = "edge",
                .listeners = {{.name = "http", .port = 80, .protocol = model::Protocol::Http}}}});
  for (const char* backend : {"web", "shop"}) {
    site.run(model::ConfigPutCommand{.entry = {.kind = model::ConfigKind::HttpRoute,
                                               .name = "db",
                                               .parents = {{.name = "edge"}},
                                               .rules = {{.services = {{.name = backend}}}}}});
  }
  auto events = site.events();
  std::erase_if(events, [](const model::ProblemEvent& event) { return event.kind != "http-route"; });
  REQUIRE_EQ(events.size(), 2U);
  EXPECT(events[0].services == std::vector<std::string>{"web"});
  EXPECT(events[1].services == std::vector<std::string>{"shop", "web"});
}

TEST_CASE("a change of a check's status is an event") {
  Site site(2);
  model::RegisterCommand body = registration("n");
  body.checks = {{.check_id = "c"}};
  site.run(body);
  site.run(model::CheckUpdateCommand{"n", "c", model::CheckStatus::Passing, "fine"});
  const auto events = site.events();
  REQUIRE_EQ(std::ranges::count(events, model::EventKind("check"), &model::ProblemEvent::kind), 1);
  EXPECT_EQ(events.back().summary, "Check c on n changed from critical to passing.");
  EXPECT(events.back().passing);
}

TEST_CASE("a node's new address is an event, and its other changes are not") {
  Site site(2);
  model::RegisterCommand body = registration("n");
  int version = 0;
  for (const char* address : {"10.0.0.1", "10.0.0.2", "10.0.0.2"}) {
    body.node.address = address;
    body.node.meta["version"] = std::to_string(++version);
    site.run(body);
  }
  const auto events = site.events();
  REQUIRE_EQ(std::ranges::count(events, model::EventKind("node"), &model::ProblemEvent::kind), 1);
  EXPECT_EQ(events.back().summary, "Host n changed its address from 10.0.0.1 to 10.0.0.2.");
  EXPECT_EQ(events.back().node, "n");
}

TEST_CASE("a new timeout of a check is a change of its instance") {
  Site site(2);
  model::RegisterCommand body = registration("n");
  body.services = {{.id = "web", .name = "web"}};
  for (const int timeout : {2000, 200}) {
    body.checks = {{.check_id = "c", .service_id = "web", .timeout = milliseconds(timeout)}};
    site.run(body);
  }
  const auto events = site.events();
  REQUIRE(!events.empty());
  EXPECT_EQ(events.back().summary, "The timeout or interval of check c on n was changed.");
  EXPECT_EQ(events.back().name, "n/web");
  EXPECT(events.back().services == std::vector<std::string>{"web"});
}

TEST_CASE("closing an instance's ports is no event, but moving them is") {
  Site site(2);
  model::RegisterCommand body = registration("n");
  body.services = {{.id = "web", .name = "web", .port = 80}};
  const auto changes_after_registering = [&] {
    REQUIRE_EQ(site.run(body).code, 0);
    const auto events = site.events();
    return std::ranges::count_if(
        events, [](const auto& event) { return event.kind == "service" && event.action == "changed"; });
  };
  EXPECT_EQ(changes_after_registering(), 0);
  body.services[0].exposure = model::Exposure::Mesh;
  body.services[0].exposure_except = {"192.0.2.1"};
  EXPECT_EQ(changes_after_registering(), 0);
  body.services[0].port = 81;
  EXPECT_EQ(changes_after_registering(), 1);
}

TEST_CASE("a server that is down is a problem, and critical without failure tolerance") {
  std::vector<model::ServerStatus> servers;
  for (const char* name : {"a", "b", "c", "d", "e"})
    servers.push_back({.name = name, .role = model::ServerRole::Voter});
  const auto problems_with = [&servers](std::vector<model::Problem> problems) {
    add_cluster_problems(problems, servers, WallTime() + hours(1));
    return problems;
  };
  servers[1].last_contact = seconds(5);
  EXPECT(problems_with({}).empty());
  servers[1].last_contact = minutes(1);
  REQUIRE_EQ(problems_with({}).size(), 1u);
  EXPECT(problems_with({})[0].severity == model::ProblemSeverity::Warning);

  servers.resize(3);
  EXPECT_EQ(problems_with({{.kind = "host", .rule = "finding", .node = "b"}}).size(), 2u);
  const auto merged = problems_with(
      {{.id = "slow", .kind = "slow"}, {.id = "host", .kind = "host", .rule = "agent-down", .node = "b"}});
  REQUIRE_EQ(merged.size(), 2u);
  EXPECT(merged[1].id == "host");  // the caller tells the finder's problems by their positions
  EXPECT(merged[1].severity == model::ProblemSeverity::Critical);
  EXPECT_EQ(problems_with({{.rule = "zone", .node = "a", .named_nodes = {"a", "b"}}}).size(), 1u);
}

TEST_CASE("a server that responds but is behind is a problem, and adds no failure tolerance") {
  std::vector<model::ServerStatus> servers;
  for (const char* name : {"a", "b", "c"})
    servers.push_back({.name = name, .role = model::ServerRole::Voter});
  servers[1].trouble = "older release";
  servers[2].trouble = "not catching up";
  servers[2].stalled_for = minutes(1);
  servers.push_back({.name = "joining", .role = model::ServerRole::Learner});
  servers[3].trouble = "not catching up";
  std::vector<model::Problem> problems;
  add_cluster_problems(problems, servers, WallTime() + hours(1));
  REQUIRE_EQ(problems.size(), 1u);
  EXPECT_EQ(problems[0].rule, "server-behind");
  EXPECT_EQ(problems[0].node, "c");
  EXPECT(problems[0].severity == model::ProblemSeverity::Critical);
  EXPECT(problems[0].since == WallTime() + minutes(59));
}

TEST_CASE("gateway certificates that are unusable or not renewed are problems") {
  using enum model::GatewayCertificateState;
  const WallTime start = WallTime() + hours(1);
  std::vector<model::GatewayCertificate> all{{.name = "new.test", .state = Pending, .gateways = {"edge"}},
                                             {.name = "good.test", .state = Valid, .gateways = {"edge"}},
                                             {.name = "unused", .state = Expired}};
  ProblemStarts starts;
  const auto problems_at = [&](WallTime now) {
    std::vector<model::Problem> problems;
    add_certificate_problems(problems, all, now);
    keep_starts(problems, starts);
    return problems;
  };
  EXPECT(problems_at(start).empty());

  all[0].error = "no DNS hook";
  EXPECT_EQ(problems_at(start).at(0).cause, "The certificate new.test cannot be obtained: no DNS hook.");
  all.push_back({.name = "old", .state = Expired, .gateways = {"admin"}, .not_after = start});
  all.push_back({.name = "soon.test", .state = Failing, .gateways = {"edge"}, .not_after = start + hours(9)});
  const auto problems = problems_at(start + minutes(1));
  REQUIRE_EQ(problems.size(), 2U);
  EXPECT_EQ(problems[0].title, "No usable gateway certificate for new.test and old");
  EXPECT(problems[0].severity == model::ProblemSeverity::Critical);
  EXPECT(problems[0].since == start);
  EXPECT(problems[0].services == std::vector<std::string>{"admin", "edge"});
  EXPECT(problems[0].evidence.at(0).starts_with("The certificate old expired on "));
  EXPECT(problems[1].severity == model::ProblemSeverity::Warning);

  model::Rights rights = model::Rights::of_rules({});
  EXPECT(visible_problems(problems, rights).empty());
  all.clear();
  EXPECT(problems_at(start + minutes(2)).empty());
}

}  // namespace mesh::server::problem_inputs_test
