// An agent that stops accepts its applications' connections for as long as it carries their old ones.
#include "agent/proxy/listeners/connection_table.h"
#include "net/loop/timer.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::stop_test {

// The two calls of the daemon.
struct Stop {
  Stop(Host& stopping, Duration patience) : host(stopping) {
    host.proxy->stop_serving(host.loop.now() + patience, host.loop.ref(), [this] { may_close = true; });
    net::settle(host.loop);
  }
  void close_listeners() {
    REQUIRE(net::wait_for(host.loop, [this] { return may_close; }));
    host.proxy->drain(host.loop.now() + hours(1), host.loop.ref(), [this] { drained = true; });
  }

  Host& host;
  bool may_close = false;
  bool drained = false;
};

std::unique_ptr<CallingProgram> open_call(TwoHosts& two) {
  const std::size_t before = two.program.calls.size();
  auto caller = std::make_unique<CallingProgram>(two.loop, two.a.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() > before; }));
  return caller;
}

void close_call(TwoHosts& two, CallingProgram& caller, std::size_t number) {
  const double before = two.a.closed("outbound", "CONNECTED");
  caller.stream->shutdown_write();
  two.program.calls[number]->stream->shutdown_write();
  REQUIRE(two.until([&] { return two.a.closed("outbound", "CONNECTED") > before; }));
}

TEST_CASE("stop: new connections work while an old one is open, and do not prolong the stop") {
  TwoHosts two;
  const net::Endpoint address = two.a.mesh_address();
  const auto queue = open_call(two);
  Stop stop(two.a, hours(1));
  for (std::size_t job = 1; job <= 3; ++job) close_call(two, *open_call(two), job);
  const auto young = open_call(two);
  EXPECT_FALSE(stop.may_close);
  close_call(two, *queue, 0);
  REQUIRE(two.until([&] { return stop.may_close; }));
  const auto last = open_call(two);
  EXPECT_EQ(two.a.closed("outbound", "DRAINING"), 0);

  stop.close_listeners();
  EXPECT(two.is_reset(*young));
  EXPECT(CallingProgram(two.loop, address).stream == nullptr);
  REQUIRE(two.until([&] { return stop.drained; }));
  EXPECT(two.is_reset(*last));
  EXPECT_EQ(two.a.closed("outbound", "DRAINING"), 2);
  EXPECT(two.a.conserved());
}

TEST_CASE("stop: a connection that opens while an inbound one finishes gets the rest of the drain") {
  TwoHosts two;
  Host& host = two.b;
  host.route_to("db");
  host.endpoints_of("db", {host.endpoint("db-1")});
  host.next.processes = std::make_shared<const ProcessRules>(std::vector<ProcessRule>{{"web", 1000}});
  host.ids.services["web"] = two.authority.service("web", host.node_id);
  host.proof.facts = CallerFacts{.uid = 1000};
  host.publish();
  const auto inbound = open_call(two);
  Stop stop(host, hours(1));
  CallingProgram query(two.loop, host.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() == 2; }));
  close_call(two, *inbound, 0);

  bool waited = false;
  net::Timer timer(two.loop, [&] { waited = true; });
  timer.start_after(kYoungDrainMax + milliseconds(300));
  REQUIRE(two.until([&] { return waited; }));
  EXPECT_FALSE(stop.may_close);
  query.stream->shutdown_write();
  two.program.calls[1]->stream->shutdown_write();
  stop.close_listeners();
  REQUIRE(two.until([&] { return stop.drained; }));
  EXPECT_EQ(host.closed("outbound", "DRAINING"), 0);
}

TEST_CASE("stop: past the deadline, an old connection is reset only when it cannot be reopened") {
  TwoHosts two;
  const net::Endpoint address = two.a.mesh_address();
  const auto queue = open_call(two);
  Stop stop(two.a, {});
  REQUIRE(two.until([&] { return stop.may_close; }));
  queue->write("next job");
  REQUIRE(two.until([&] { return two.program.received() == "next job"; }));
  stop.close_listeners();
  EXPECT(two.is_reset(*queue));
  EXPECT(CallingProgram(two.loop, address).stream == nullptr);
  REQUIRE(two.until([&] { return stop.drained; }));
}

TEST_CASE("stop: an HTTP client that is told to close can reconnect, and is told again at the end") {
  for (const int version : {1, 2}) {
    CAPTURE(version);
    HttpSite site;
    site.connect(version);
    EXPECT_EQ(site.get("/old"), "200 GET /old ");
    Program cache(site.two.loop);
    Host& host = site.two.a;
    host.route_to("cache");
    host.endpoints_of("cache", {host.endpoint("cache-1")});
    host.run_instance("cache-1", "cache", cache.where());
    host.allow_all();
    host.publish();
    CallingProgram queue(site.two.loop, host.mesh_address());
    REQUIRE(site.two.until([&] { return cache.calls.size() == 1; }));
    host.route_to("db");
    host.publish();

    Stop stop(host, hours(1));
    REQUIRE(site.two.until([&] { return site.client.closed; }));
    site.client.closed = false;
    site.connect(version);
    for (int n = 0; n < 2; ++n) EXPECT_EQ(site.get("/new"), "200 GET /new ");
    EXPECT_FALSE(site.client.closed);
    queue.stream->shutdown_write();
    cache.calls[0]->stream->shutdown_write();
    REQUIRE(site.two.until([&] { return site.client.closed; }));
    stop.close_listeners();
    REQUIRE(site.two.until([&] { return stop.drained; }));
  }
}

}  // namespace mesh::proxy::stop_test
