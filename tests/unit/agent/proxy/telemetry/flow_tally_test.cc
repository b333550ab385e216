#include "agent/proxy/telemetry/flow_tally.h"

#include "agent/proxy/telemetry/open_flow_table.h"
#include "tests/unit/agent/proxy/http/http_site.h"
#include "tests/unit/agent/proxy/auth/two_names.h"

namespace mesh::proxy::flow_tally_test {

// "source destination method path count refused audited", sorted.
std::vector<std::string> seen_by(auto& two, Host& host) {
  std::vector<std::string> rows;
  bool taken = false;
  host.proxy->take_flows(two.loop.ref(), [&](const FlowTally::Taken& all) {
    taken = true;
    for (const model::Flow& one : all.flows)
      rows.push_back(fmt::format("{} {} {} {} {} {} {}", one.source, one.destination, one.method, one.path, one.count, one.refused, one.audited));
  });
  REQUIRE(net::wait_for(two.loop, [&] { return taken; }));
  std::sort(rows.begin(), rows.end());
  return rows;
}

TEST_CASE("the called host knows who asked for what, and what policy made of it") {
  HttpSite site;
  for (const char* path : {"/users/1", "/users/2?q=1", "/"}) site.get(path);
  EXPECT_EQ(seen_by(site.two, site.two.b), (std::vector<std::string>{"web db GET / 1 0 0", "web db GET /users/{} 2 0 0"}));
  model::Intention audit = intention("rule-1", "web", "db", model::IntentionAction::Allow);
  audit.audit = true;
  site.two.b.rules({audit}, model::IntentionAction::Deny);
  site.two.b.publish();
  site.get("/users/3");
  site.two.b.rules({}, model::IntentionAction::Deny);
  site.two.b.publish();
  EXPECT(site.answer(net::http_request("POST", "/users/4"), "x").starts_with("403 "));
  EXPECT_EQ(seen_by(site.two, site.two.b), (std::vector<std::string>{"web db GET /users/{} 1 0 1", "web db POST /users/{} 1 1 0"}));
  for (const char* method : {"PROPFIND", "PURGE"}) {
    site.client.closed = false;
    site.connect();  // a refusal that comes before the request's end is the last answer of its connection
    site.answer(net::http_request(method, "/"), "");
  }
  EXPECT_EQ(seen_by(site.two, site.two.b), std::vector<std::string>{"web db other / 2 2 0"});
  site.two.a.proxy->take_flows(site.two.loop.ref(), [](const FlowTally::Taken&) { FAIL("nobody was called here"); });
  net::settle(site.two.loop);
}

TEST_CASE("a request in flight is seen again, and an idle HTTP connection is not visited") {
  HttpSite site;
  site.connect(2);
  net::HttpRecord upload;
  upload.stream = site.caller->request(net::http_request("POST", "/users/1"), false, upload);
  EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_EQ(seen_by(site.two, site.two.b).size(), 3U);
  EXPECT_EQ(seen_by(site.two, site.two.b), std::vector<std::string>{"web db POST /users/{} 0 0 0"});
  upload.stream->end({});
  REQUIRE(site.two.until([&] { return upload.over(); }));
  site.get("/");
  EXPECT_EQ(seen_by(site.two, site.two.b), std::vector<std::string>{"web db GET / 1 0 0"});
  site.two.b.proxy->take_flows(site.two.loop.ref(), [](const FlowTally::Taken&) { FAIL("nothing is open"); });
  net::settle(site.two.loop);
}

TEST_CASE("an idle TCP connection is seen until it closes") {
  OneHost one;
  one.program.greeting = "ready";
  CallingProgram caller(one.loop, one.host.mesh_address());
  REQUIRE(net::wait_for(one.loop, [&] { return caller.seen.received == "ready"; }));
  const std::vector<std::string> open{"node/host-21 db   0 0 0"};
  EXPECT_EQ(seen_by(one, one.host).size(), 2U);
  EXPECT_EQ(seen_by(one, one.host), open);
  one.host.rules({}, model::IntentionAction::Allow);
  one.host.publish();
  EXPECT_EQ(seen_by(one, one.host), open);
  caller.stream->reset();
  REQUIRE(net::wait_for(one.loop, [&] { return one.host.proxy->open_connections() == 0; }));
  one.host.proxy->take_flows(one.loop.ref(), [](const FlowTally::Taken&) { FAIL("nothing is open"); });
  net::settle(one.loop);
}

std::vector<std::string> listed(OpenFlowTable& table) {
  FlowTally::Taken taken;
  table.list().append_to(taken, {});
  std::vector<std::string> rows;
  for (const model::Flow& flow : taken.flows) rows.push_back(fmt::format("{} {} {}", flow.source, flow.method, flow.granted));
  return rows;
}

TEST_CASE("idle connections are counted by flow, and only a new or closed flow changes the list") {
  OpenFlowTable table;
  OpenFlowTable::Hold first, second;
  first.set(table, "web", "db", false);
  EXPECT(table.may_have_changed());
  EXPECT_EQ(listed(table), std::vector<std::string>{"web  0"});
  second.set(table, "web", "db", false);
  first.reset();
  second.set(table, "web", "db", false);
  EXPECT_FALSE(table.may_have_changed());
  second.set(table, "web", "db", true, {"PURGE", "/"});
  EXPECT(table.may_have_changed());
  EXPECT_EQ(listed(table), std::vector<std::string>{"web other 1"});
  second.reset();
  EXPECT(table.may_have_changed());
  EXPECT(listed(table).empty());
}

TEST_CASE("only connections with requests are visited, until a list has been taken without them") {
  struct Busy final : OpenFlowTable::Requests {
    explicit Busy(const char* name) : source(CallerName::of_service(name)) {}
    void add_open_flows(OpenFlows& flows) const override { flows.add(source, "db", false, {"GET", "/"}); }
    CallerName source;
  };
  OpenFlowTable table;
  Busy job("job"), web("web");
  for (Busy* one : {&job, &web, &job}) one->join_flow_table(table);
  job.leave_flow_table();
  EXPECT_EQ(listed(table), std::vector<std::string>{"web GET 0"});
  web.leave_flow_table();
  EXPECT(table.may_have_changed());
  EXPECT(listed(table).empty());
  EXPECT_FALSE(table.may_have_changed());
}

TEST_CASE("a connection has neither method nor path; what there is no room for is left out") {
  FlowTally tally;
  tally.count("web", "db", model::Decision{true, model::ReasonCode::Connected, {}});
  tally.count("web", "db", model::Decision{false, model::ReasonCode::DeniedByDefault, {}});
  tally.count("job", "db", model::Decision{true, model::ReasonCode::DeniedByDefault, "1"});
  EXPECT(tally.has_more());
  auto taken = tally.take(WallTime(seconds(7)));
  std::sort(taken.flows.begin(), taken.flows.end(), [](const auto& a, const auto& b) { return a.source < b.source; });
  REQUIRE_EQ(taken.flows.size(), 3u);
  EXPECT_EQ(taken.flows[0].audited, 1u);
  EXPECT_EQ(taken.flows[1].count, 1u);
  EXPECT_EQ(taken.flows[1].refused + taken.flows[2].refused, 1u);  // a row for each verdict
  EXPECT(taken.flows[1].protocol == model::Protocol::Tcp);
  EXPECT(taken.flows[1].last_seen == WallTime(seconds(7)));
  EXPECT_FALSE(tally.has_more());
  EXPECT(tally.take({}).flows.empty());

  const model::Decision allowed{true, model::ReasonCode::Connected, {}};
  for (std::size_t n = 0; n < 2 * kFlowsTalliedMax; ++n) tally.count(CallerName::of_service("web" + std::to_string(n)), "db", allowed);
  taken = tally.take({});
  EXPECT_EQ(taken.flows.size(), kFlowsTalliedMax - 3);  // the three from before stay for a while
  EXPECT_EQ(taken.left_out, kFlowsTalliedMax + 3);
}

}  // namespace mesh::proxy::flow_tally_test
