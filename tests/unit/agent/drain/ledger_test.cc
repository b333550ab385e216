#include "agent/drain/ledger.h"

#include "tests/test.h"

namespace mesh::agent::drain_ledger_test {

using model::CallerActivity;
using model::CallKind;

struct Watched {
  model::DrainEvidence after(Duration time, std::vector<CallerActivity> callers = {}) {
    now += time;
    workers.front().watched = now - watched_since;
    workers.front().callers = std::move(callers);
    return ledger.observe(scope, workers, direct, now);
  }
  DrainedInstance& instance() { return scope.instances.front(); }

  DrainScope scope{.target = "wiki-1", .epoch = 7, .instances = {{.id = "wiki-1", .service = "wiki"}}};
  std::vector<model::CallActivity> workers = std::vector<model::CallActivity>(1);
  DirectCallers direct{};
  MonoTime watched_since = MonoTime{} + hours(1);
  MonoTime now = watched_since + minutes(5);
  DrainLedger ledger{};
};

CallerActivity began(Duration ago, std::string caller = "front", CallKind kind = CallKind::Request) {
  return {.target = "WIKI-1", .kind = kind, .caller = std::move(caller), .node = "host-a", .idle = ago};
}

CallerActivity still_open(std::string caller, CallKind kind) {
  return {.target = "wiki-1", .kind = kind, .caller = std::move(caller), .open = 1};
}

TEST_CASE("drain ledger: the quiet period begins when the drain is published") {
  Watched drain;
  drain.scope.epoch.reset();
  EXPECT_FALSE(drain.after({}).finished);
  EXPECT_FALSE(drain.after(seconds(30)).finished);
  drain.scope.epoch = 7;
  EXPECT_FALSE(drain.after(seconds(1)).finished);
  EXPECT_FALSE(drain.after(milliseconds(1900)).finished);
  EXPECT(drain.after(milliseconds(100)).finished);
  drain.scope.epoch = 9;  // restored and drained again between two requests
  EXPECT_FALSE(drain.after(seconds(1)).finished);
}

TEST_CASE("drain ledger: a call that no poll saw open delays the drain") {
  Watched drain;
  drain.after({});
  const auto evidence = drain.after(seconds(2), {began(seconds(1))});
  EXPECT_FALSE(evidence.finished);
  REQUIRE_EQ(evidence.callers.size(), 1U);
  EXPECT_EQ(evidence.callers[0].name, "front");
  EXPECT(evidence.callers[0].active);
  EXPECT(drain.after(seconds(1), {began(seconds(2))}).finished);
}

TEST_CASE("drain ledger: callers that can stay must pause for longer") {
  Watched drain;
  drain.after({});
  SUBCASE("a call arrived late") { drain.after(seconds(3), {began({})}); }
  SUBCASE("captured callers are pinned") { drain.instance().dialed_directly = true; }
  model::DrainEvidence evidence = drain.after(seconds(9));
  EXPECT_FALSE(evidence.finished);
  model::judge_drain(evidence, seconds(5));
  EXPECT(evidence.finished);
  EXPECT(drain.after(seconds(1)).finished);
}

TEST_CASE("drain ledger: time that was not observed is not quiet") {
  Watched drain;
  drain.after({});
  SUBCASE("a worker has just begun to record") { drain.watched_since = drain.now + seconds(4); }
  SUBCASE("a replaced process does not describe its calls") { drain.workers.push_back({.unattributed = 1}); }
  SUBCASE("no client has polled") { drain.now += model::kDrainWatchTime; }
  EXPECT_FALSE(drain.after(seconds(5)).finished);
}

TEST_CASE("drain ledger: only the drained instance's calls count") {
  Watched drain;
  drain.after({});
  const CallerActivity other{.target = "db-1", .caller = "front", .open = 1};
  const CallerActivity outside{.target = "wiki", .outside = true, .open = 1};
  EXPECT(drain.after(seconds(2), {other, outside}).finished);
  SUBCASE("a gateway's clients") { drain.instance().awaits_outside_clients = true; }
  SUBCASE("an instance behind a terminating gateway") { drain.instance().forwarded = {"db-1"}; }
  EXPECT_FALSE(drain.after(seconds(2), {other, outside}).finished);
}

TEST_CASE("drain ledger: members are listed, and not awaited") {
  Watched drain;
  drain.after({});
  const auto evidence = drain.after(seconds(2), {still_open("wiki", CallKind::Connection)});
  EXPECT(evidence.finished);
  EXPECT(evidence.callers.at(0).member);
  EXPECT_FALSE(drain.after(seconds(2), {still_open("wiki", CallKind::Request)}).finished);
  EXPECT_FALSE(drain.after(seconds(2), {still_open("peer/west/wiki", CallKind::Connection)}).finished);
  drain.instance().has_ingress = true;
  EXPECT_FALSE(drain.after(seconds(2), {still_open("wiki", CallKind::Connection)}).finished);
}

TEST_CASE("drain ledger: a UDP caller is open only just after a datagram") {
  Watched drain;
  drain.after({});
  EXPECT_EQ(drain.after(seconds(1), {began({}, "front", CallKind::Datagram)}).callers.at(0).connections, 1U);
  const auto evidence = drain.after(seconds(2), {began(seconds(2), "front", CallKind::Datagram)});
  EXPECT_EQ(evidence.callers.at(0).connections, 0U);
  EXPECT(evidence.finished);
}

TEST_CASE("drain ledger: a direct caller is remembered after its connection has vanished") {
  Watched drain;
  drain.direct.callers = {{.instance = "wiki-1", .name = "10.0.0.9", .direct = true, .connections = 1}};
  drain.after({});
  drain.direct = {};
  const auto evidence = drain.after(seconds(3));
  EXPECT(evidence.finished);
  REQUIRE_EQ(evidence.callers.size(), 1U);
  EXPECT_EQ(evidence.callers[0].connections, 0U);
  EXPECT(evidence.callers[0].active);
  EXPECT_FALSE(drain.after(seconds(10)).callers.at(0).active);
  EXPECT(drain.after(seconds(50)).callers.empty());
}

net::Address at(std::string_view text) { return *net::Address::parse(text); }

TEST_CASE("drain ledger: sockets are attributed to direct callers, and the agent's own are not") {
  constexpr std::uint32_t kAgent = 990;
  const net::Address own = at("10.0.0.1:80");
  const net::Address loopback = at("127.0.0.1:80");
  const std::vector<TcpConnection> sockets{
      {.local = own, .remote = at("10.0.0.9:40000"), .stage = TcpStage::Closed, .closed_ago = seconds(4)},
      {.local = own, .remote = at("10.0.0.9:40001"), .stage = TcpStage::Closed, .closed_ago = seconds(3)},
      {.local = own, .remote = at("10.0.0.2:40000")},                 // a member
      {.local = at("10.0.0.1:81"), .remote = at("10.0.0.8:40000")},   // another port
      {.local = at("10.0.0.50:80"), .remote = at("10.0.0.8:40000")},  // another application
      {.local = own, .remote = at("247.0.0.1:40000")},                // preserve_client_ip
      {.local = loopback, .remote = at("127.0.0.1:40000"), .uid = 33},
      {.local = at("127.0.0.1:40000"), .remote = loopback, .uid = kAgent},
      {.local = loopback, .remote = at("127.0.0.1:40001"), .uid = 33},
      {.local = at("127.0.0.1:40001"), .remote = loopback, .uid = 1000}};
  DrainScope scope{.instances = {{.id = "wiki-1",
                                  .ports = {80},
                                  .foreign = {at("10.0.0.50:80")},
                                  .member_addresses = {at("10.0.0.2:1").ip}}}};
  const OwnAddresses addresses({own.ip});
  const DirectCallers found = attribute_direct_callers(scope, sockets, addresses, kAgent);
  const std::vector<model::DrainCaller> expected{
      {.instance = "wiki-1", .name = "10.0.0.2", .direct = true, .member = true, .connections = 1},
      {.instance = "wiki-1", .name = "10.0.0.9", .direct = true, .idle = seconds(3)},
      {.instance = "wiki-1", .name = "127.0.0.1", .direct = true, .connections = 1}};
  EXPECT(found.callers == expected);
  EXPECT(found.unchecked.empty());

  scope.instances[0].address = at("10.0.0.77:1").ip;
  EXPECT_EQ(attribute_direct_callers(scope, sockets, addresses, kAgent).unchecked.size(), 1U);
}

}  // namespace mesh::agent::drain_ledger_test
