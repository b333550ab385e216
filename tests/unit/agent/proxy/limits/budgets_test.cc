#include "agent/proxy/limits/budgets.h"

#include <poll.h>

#include <list>

#include "agent/proxy/limits/refusals.h"
#include "agent/proxy/limits/retry_budget.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy::budgets_test {

std::size_t take_all(Places& places, const std::string& holder, std::size_t all) {
  std::size_t count = 0;
  while (places.take(holder, all)) ++count;
  return count;
}

TEST_CASE("the last eighth of the places is for those that have few") {
  Places places;
  EXPECT_EQ(take_all(places, "greedy", 80), 70u);
  EXPECT_EQ(take_all(places, "second", 80), 5u);
  EXPECT_EQ(take_all(places, "third", 80), 3u);
  EXPECT(places.take("modest", 80));
  EXPECT_EQ(places.of("greedy"), 70u);
  for (int n = 0; n < 10; ++n) places.leave("greedy");
  EXPECT_EQ(places.taken(), 69u);
  EXPECT(places.take("greedy", 80));
  Places one;
  EXPECT(one.take("a", 1));
  EXPECT_FALSE(one.take("b", 1));
}

TEST_CASE("callers of a service and services share what there is, and who gets none is told why") {
  ConnectionBudget budget(100);
  const Party batch{"batch", "db"};
  std::size_t count = 0;
  while (budget.take(batch, 16).ok()) ++count;
  EXPECT_EQ(count, 14u);
  EXPECT(budget.take({"web", "db"}, 16).ok());
  const Status refused = budget.take(batch, 16);
  EXPECT_EQ(refused.error().code, Code::Overloaded);
  EXPECT_EQ(refused.error().message, "15 of the 16 connections that this host allows to db are open, 14 of them from batch; open fewer, or "
                                     "raise limits.max_connections of db");
  while (budget.take({"batch", "logs"}, 1'000).ok()) ++count;
  EXPECT_EQ(count, 14u + 64u);  // 12 of 100 are left for other services, and 9 for other callers
  EXPECT(budget.take({"batch", "cache"}, 16).ok());
  for (int n = 0; n < 14; ++n) budget.leave(batch);
  EXPECT(budget.take(batch, 16).ok());
}

TEST_CASE("room_for() predicts take()") {
  for (std::size_t all = 0; all < 70; ++all) {
    Places places;
    for (const char* holder : {"a", "b", "a", "c", "d"}) {
      const std::size_t predicted = places.room_for(holder, all);
      EXPECT_EQ(take_all(places, holder, all), predicted);
      if (places.of(holder) != 0) places.leave(holder);
    }
  }
}

TEST_CASE("other callers have a reserve when the host's limit is below the service's") {
  for (const std::size_t host_max : {1'536, 7'952}) {  // 4,096 and 20,000 descriptors
    ConnectionBudget budget(host_max);
    std::size_t count = 0;
    while (budget.take({"batch", "db"}, kConnectionsPerServiceMax).ok()) ++count;
    EXPECT_GT(count, host_max * 3 / 4);
    for (int n = 0; n < 50; ++n) {
      EXPECT(budget.take({"web", "db"}, kConnectionsPerServiceMax).ok());
      EXPECT(budget.take({"web", "cache"}, kConnectionsPerServiceMax).ok());
    }
    EXPECT_FALSE(budget.take({"batch", "db"}, kConnectionsPerServiceMax).ok());
  }
}

TEST_CASE("silent connections to the mesh port leave room for local callers") {
  OneHost one({.connections_max = 16, .silence_timeout = hours(1)});
  std::list<CallingProgram> silent;
  while (silent.size() < 20) silent.emplace_back(one.loop, one.host.proxy->inbound_address());
  REQUIRE(net::wait_for(one.loop, [&] { return one.host.closed("inbound", "OVERLOADED") == 6; }));
  const CallingProgram quiet(one.loop, one.host.mesh_address());
  EXPECT(net::wait_for(one.loop, [&] { return one.program.calls.size() == 1; }));
}

TEST_CASE("the number of connections to a service is what its definition says") {
  OneHost one;
  ServiceEndpoints endpoints{.service = "db", .ports = {{"main", {one.host.endpoint("db-1")}}}, .connections_max = 2};
  endpoints.ports["main"][0].local = true;
  one.host.next.endpoints = table_of<EndpointTable>({{"db", std::make_shared<const ServiceEndpoints>(endpoints)}});
  one.host.publish();
  CallingProgram first(one.loop, one.host.mesh_address()), second(one.loop, one.host.mesh_address());
  REQUIRE(net::wait_for(one.loop, [&] { return one.program.calls.size() == 2; }));
  CallingProgram third(one.loop, one.host.mesh_address());
  EXPECT(third.is_reset(one.loop));
  EXPECT_EQ(one.host.closed("outbound", "OVERLOADED"), 1);
}

TEST_CASE("refusals leave one by one; the first, and those without room, at once; and all when the worker ends") {
  net::Loop loop("test");
  auto refusals = std::make_unique<Refusals>(loop, 3);
  std::list<net::StreamPair> pairs;
  while (pairs.size() < 5) pairs.emplace_back(loop).a->resume_reading();
  for (net::StreamPair& pair : pairs) refusals->add(std::move(pair.b));
  std::string told;  // without a turn of the loop
  for (const net::StreamPair& pair : pairs) {
    pollfd socket{.fd = pair.a->descriptor(), .events = 0, .revents = 0};
    const bool at_once = &pair == &pairs.front() || &pair == &pairs.back();
    told += poll(&socket, 1, at_once ? 10'000 : 0) == 1 ? 'r' : '-';
  }
  EXPECT_EQ(told, "r---r");
  SUBCASE("in time") {}
  SUBCASE("at the end") { refusals.reset(); }
  for (net::StreamPair& pair : pairs) {
    REQUIRE(net::wait_for(loop, [&] { return pair.at_a.failure.has_value(); }));
    EXPECT(pair.a->reset_by_peer());
  }
}

TEST_CASE("a caller whose connections are all being set up leaves room for others") {
  TwoHosts two({.outbound_pending_max = 8});
  Program frozen(two.loop, "127.0.0.34:0");  // accepts and says nothing
  MeshEndpoint stuck = two.b.endpoint("logs-1");
  stuck.mesh = frozen.where().address();
  two.a.endpoints_of("logs", {stuck});
  two.a.route_to("logs");
  two.a.publish();
  std::vector<std::unique_ptr<CallingProgram>> greedy;
  for (int n = 0; n < 12; ++n) greedy.push_back(std::make_unique<CallingProgram>(two.loop, two.a.mesh_address()));
  REQUIRE(two.until([&] { return two.a.closed("outbound", "OVERLOADED") == 5; }));
  two.a.route_to("db");
  two.a.publish();
  CallingProgram modest(two.loop, two.a.mesh_address());
  modest.write("x");
  REQUIRE(two.until([&] { return two.program.received() == "x"; }));
  greedy.clear();
  EXPECT(two.a.conserved());
}

TEST_CASE("who reads nothing holds a bounded number of bytes, whatever the number of connections, and loses none") {
  OneHost one({.queued_bytes_max = 256 * 1024});
  constexpr std::size_t kCallers = 6, kBytes = 8 << 20;
  std::vector<std::unique_ptr<CallingProgram>> callers;
  for (std::size_t n = 0; n < kCallers; ++n) {
    callers.push_back(std::make_unique<CallingProgram>(one.loop, one.host.mesh_address()));
    callers.back()->stream->pause_reading();
  }
  REQUIRE(net::wait_for(one.loop, [&] { return one.program.calls.size() == kCallers; }));
  for (const auto& call : one.program.calls) call->stream->write_owned(Bytes(kBytes, 'x'));
  double most = 0;
  for (int n = 0; n < 300; ++n) {
    net::settle(one.loop, 1);
    most = std::max(most, one.host.metric("meshd_proxy_queued_bytes"));
  }
  EXPECT_GT(most, 100'000);
  EXPECT_LE(most, 256 * 1024 + 64 * 1024 + kCallers * net::StreamShare::kSmallReadBytes);
  for (const auto& caller : callers) caller->stream->resume_reading();
  for (const auto& caller : callers) REQUIRE(net::wait_for(one.loop, [&] { return caller->seen.received.size() == kBytes; }));
  EXPECT_EQ(one.host.metric("meshd_proxy_queued_bytes"), 0);
}

TEST_CASE("retries are a fifth of the requests, and a few beside") {
  RetryBudget budget;
  MonoTime now = MonoTime{} + seconds(1);
  const auto take_all = [&] {
    int taken = 0;
    while (budget.take(now)) ++taken;
    return taken;
  };
  EXPECT_EQ(take_all(), 10);
  for (int n = 0; n < 101; ++n) budget.request();
  EXPECT_EQ(take_all(), 20);
  now += milliseconds(5'100);
  EXPECT_EQ(take_all(), 5);
  for (int n = 0; n < 10'000; ++n) budget.request();
  EXPECT_EQ(take_all(), 100);
}

}  // namespace mesh::proxy::budgets_test
