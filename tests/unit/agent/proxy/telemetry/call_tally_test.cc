#include "agent/proxy/telemetry/call_tally.h"

#include "agent/proxy/telemetry/taps.h"
#include "model/telemetry/traffic.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::call_tally_test {

using model::TrafficDimension;
using Slices = std::map<std::string, std::string>;  // "calls errors retried" by value

Slices slices_of(const std::vector<model::PairCounts>& pairs, TrafficDimension dimension) {
  Slices out;
  for (const model::PairCounts& pair : pairs)
    for (const model::TrafficSlice& slice : pair.slices)
      if (slice.dimension == static_cast<std::uint32_t>(dimension))
        out[slice.value] = fmt::format("{} {} {}", slice.calls, slice.errors, slice.retried);
  return out;
}

std::vector<model::PairCounts> taken_from(TwoHosts& two, Host& host) {
  std::optional<std::vector<model::PairCounts>> taken;
  host.proxy->take_calls(two.loop.ref(),
                         [&](std::vector<model::PairCounts> pairs) { taken = std::move(pairs); });
  REQUIRE(two.until([&] { return taken.has_value(); }));
  return *taken;
}

void count_request(CallTally& tally, std::string_view path, int status) {
  const model::CallEnd end{.http = true, .status = status, .responded = true};
  tally.count(
      {.source = "web", .destination = "api", .end = end, .result = model::classify_call(end), .path = path});
}

TEST_CASE("the caller's host tallies requests with the reason that the other agent returned") {
  HttpSite site;
  site.get("/before");
  site.two.a.proxy->enable_call_tally();
  site.two.b.proxy->enable_call_tally();
  EXPECT(taken_from(site.two, site.two.a).empty());
  for (const char* path : {"/users/1", "/users/2?q=1"}) site.get(path);
  site.two.b.rules({}, model::IntentionAction::Deny);
  site.two.b.publish();
  EXPECT(site.get("/admin").starts_with("403 "));
  const auto pairs = taken_from(site.two, site.two.a);
  REQUIRE_EQ(pairs.size(), 1U);
  EXPECT_EQ(pairs[0].counts[model::TrafficColumn::Calls], 3U);
  EXPECT_EQ(pairs[0].counts[model::TrafficColumn::Errors], 1U);
  EXPECT(slices_of(pairs, TrafficDimension::Path) == (Slices{{"/users/{}", "2 0 0"}, {"/admin", "1 1 0"}}));
  EXPECT(slices_of(pairs, TrafficDimension::Status) == (Slices{{"200", "2 0 0"}, {"403", "1 1 0"}}));
  EXPECT(slices_of(pairs, TrafficDimension::Reason) == (Slices{{"DENIED_BY_DEFAULT", "1 1 0"}}));
  EXPECT_EQ(slices_of(pairs, TrafficDimension::Instance).size(), 1U);
  EXPECT(taken_from(site.two, site.two.b).empty());
}

TEST_CASE("a request that its client gave up on has the status 'no response', and has failed") {
  CallTally tally;
  count_request(tally, "/", 200);
  count_request(tally, "/", 500);  // the metrics already count it as failed
  const model::CallEnd end{.reason = model::ReasonCode::ResetBySource, .http = true, .took = seconds(2)};
  tally.count({.source = "web", .destination = "api", .end = end, .result = model::classify_call(end)});
  const auto pairs = tally.take(ProxySnapshot());
  EXPECT_EQ(slices_of(pairs, TrafficDimension::Status)["no response"], "1 1 0");
  EXPECT_EQ(pairs.at(0).counts[model::TrafficColumn::Failed], 1U);
}

std::uint64_t extra(const std::vector<model::PairCounts>& pairs, TrafficDimension dimension,
                    model::SliceCount which) {
  std::uint64_t sum = 0;
  for (const model::PairCounts& pair : pairs)
    for (const model::TrafficSlice& slice : pair.slices)
      if (slice.dimension == static_cast<std::uint32_t>(dimension)) sum += slice_count(slice, which);
  return sum;
}

TEST_CASE("a client that closes while it waits has abandoned its call, although the response arrives") {
  HttpSite site;
  site.two.a.proxy->enable_call_tally();
  site.server.handle = [](net::HttpRecord&) {};
  for (const Duration patience : {Duration{}, Duration(seconds(1))}) {
    CallingProgram client(site.two.loop, site.two.a.mesh_address());
    const std::size_t before = site.server.requests.size();
    client.write("GET / HTTP/1.1\r\nHost: db\r\n\r\n");
    if (patience == Duration{})
      client.stream->shutdown_write();  // a half-close that still wants the response
    REQUIRE(site.two.until([&] { return site.server.requests.size() > before; }));
    net::HttpRecord& request = *site.server.requests.back();
    const MonoTime close_at = mono_now() + patience;
    REQUIRE(site.two.until([&] { return mono_now() >= close_at; }));
    if (patience != Duration{}) client.stream->shutdown_write();
    REQUIRE(site.two.until([&] { return mono_now() >= close_at + milliseconds(200); }));
    net::HttpServer::echo(request);
    REQUIRE(site.two.until([&] { return client.seen.ended; }));
    EXPECT(client.seen.received.starts_with("HTTP/1.1 200"));
    const auto pairs = taken_from(site.two, site.two.a);
    EXPECT_EQ(pairs.at(0).counts[model::TrafficColumn::Errors], patience == Duration{} ? 0U : 1U);
  }
  EXPECT_EQ(site.two.a.metric("meshd_proxy_calls_total", {"result=\"failed\""}), 1);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_requests_total", {"code=\"200\""}), 2);
}

TEST_CASE("an application's 4xx responses and the segments sent to its host are tallied") {
  HttpSite site;
  site.two.a.proxy->enable_call_tally();
  site.get("/");
  site.server.handle = [](net::HttpRecord& one) {
    one.stream->answer({.status = 404, .headers = {}, .body = {}}, true);
  };
  site.get("/");
  const auto pairs = taken_from(site.two, site.two.a);
  EXPECT_EQ(pairs.at(0).counts[model::TrafficColumn::Errors], 0U);
  for (const auto dimension :
       {TrafficDimension::Instance, TrafficDimension::Path, TrafficDimension::CallerHost})
    EXPECT_EQ(extra(pairs, dimension, model::SliceCount::ClientErrors), 1U);
  EXPECT(extra(pairs, TrafficDimension::Host, model::SliceCount::Segments) >= 2);
}

TEST_CASE("a pooled connection is stuck while its instance owes a response") {
  TwoHosts two;
  two.a.proxy->enable_call_tally();
  CallingProgram client(two.loop, two.a.mesh_address());
  const auto ask = [&](const std::string& all) {
    client.write("?");
    REQUIRE(two.until([&] { return two.program.received() == all; }));
  };
  const auto tallied = [&](model::SliceCount which) {
    return extra(taken_from(two, two.a), TrafficDimension::Instance, which);
  };
  ask("?");
  two.program.calls[0]->stream->write("yes");
  REQUIRE(two.until([&] { return client.seen.received == "yes"; }));
  EXPECT_EQ(tallied(model::SliceCount::Received), 3U);
  EXPECT_EQ(tallied(model::SliceCount::Stuck), 0U);  // idle
  ask("??");
  for (int step = 0; step < 2; ++step) EXPECT_EQ(tallied(model::SliceCount::Stuck), 1U);
  two.program.calls[0]->stream->write("no");
  REQUIRE(two.until([&] { return client.seen.received == "yesno"; }));
  EXPECT_EQ(tallied(model::SliceCount::Stuck), 0U);
}

TEST_CASE("a broken connection between agents is not the application's reset") {
  HttpSite site;
  site.server.handle = [](net::HttpRecord&) {};
  const auto call = site.ask(net::http_request("POST", "/"), "x");
  REQUIRE(site.two.until([&] { return !site.server.requests.empty(); }));
  site.two.b.proxy->drain(site.two.loop.now(), site.two.loop.ref(), [] {});
  REQUIRE(site.two.until([&] { return call->over(); }));
  EXPECT_EQ(call->answer.status, 502);
  EXPECT_EQ(call->answer.headers.get("x-meshd-reason").value_or(""), "HOST_LOST");
}

TEST_CASE("a link counts each socket's growth, also when its descriptor is reused") {
  const CallerName source("web");
  const ServiceName service("db");
  const TalliedLink link{source, service, "node"};
  LinkTally links;
  const auto report = [&](net::SentSegments counters) {
    links.add(link, 5, {counters});
    const net::SentSegments growth = links.take(link);
    links.end_report();
    return fmt::format("{} {}", growth.total, growth.retransmitted);
  };
  EXPECT_EQ(report({100, 2}), "100 2");
  EXPECT_EQ(report({150, 12}), "50 10");
  EXPECT_EQ(report({20, 0}), "20 0");
}

TEST_CASE("a rarely called path that has worked keeps its name when it begins to return 4xx") {
  CallTally tally;
  count_request(tally, "/checkout", 200);
  for (int step = 0; step < 5; ++step) {
    count_request(tally, "/", 200);
    (void)tally.take({});
  }
  for (const char* path : {"/checkout", "/wp-admin"}) count_request(tally, path, 404);
  EXPECT(slices_of(tally.take({}), TrafficDimension::Path) ==
         (Slices{{"/checkout", "1 0 0"}, {"(other)", "1 0 0"}}));
}

TEST_CASE("a path that has never worked loses its name when an outage ends") {
  CallTally tally;
  for (const int status : {503, 503, 404}) count_request(tally, "/wp-admin", status);
  EXPECT(slices_of(tally.take({}), TrafficDimension::Path) ==
         (Slices{{"/wp-admin", "2 2 0"}, {"(other)", "1 0 0"}}));
  const model::CallEnd canceled{.reason = model::ReasonCode::ResetBySource, .http = true};
  tally.count({.source = "web",
               .destination = "api",
               .end = canceled,
               .result = model::classify_call(canceled),
               .path = "/wp-admin"});
  for (int i = 0; i < 2; ++i) count_request(tally, "/wp-admin", 404);
  EXPECT(slices_of(tally.take({}), TrafficDimension::Path) == (Slices{{"(other)", "3 0 0"}}));
}

TEST_CASE("an idle pair is reported while it has an open connection") {
  CallTally tally;
  REQUIRE(tally.count_open("api", "redis"));
  for (int report = 0; report < 2; ++report) EXPECT_EQ(tally.take(ProxySnapshot()).size(), 1U);
  tally.count_closed("api", "redis");
  EXPECT(tally.take(ProxySnapshot()).empty());
}

TEST_CASE("a gateway's requests count for their backend, and never for its listener") {
  CallTally tally;
  const model::CallEnd end{.http = true, .status = 200, .responded = true};
  for (const ServiceName& destination : {ServiceName::parse("api"), ServiceName::parse("gw:8443")})
    tally.count({.source = "gw", .destination = destination, .end = end, .via_gateway = true, .sent = 5});
  const auto pairs = tally.take(ProxySnapshot());
  REQUIRE_EQ(pairs.size(), 1U);
  EXPECT_EQ(pairs[0].destination, "api");
  EXPECT_EQ(pairs[0].counts[model::TrafficColumn::Requests], 1U);
  EXPECT_EQ(pairs[0].counts[model::TrafficColumn::Sent], 5U);
}

TEST_CASE("a request that a gateway rejects counts for the backend of its route") {
  HttpSite site;
  model::ConfigEntry router;
  router.kind = model::ConfigKind::ServiceRouter;
  router.name = "db";
  router.routes.resize(1);
  router.routes[0].match.http.path_prefix = "/fault";
  router.routes[0].destination.fault.abort.emplace().http_status = 500;
  model::Catalog catalog;
  REQUIRE(
      catalog.change({model::kTableConfig, model::config_key(router.kind, "db"), encode(router)}, 1).ok());
  auto chain = model::RouteChain::compile(catalog, "db");
  REQUIRE(chain.ok());
  Host& gateway = site.two.a;
  gateway.next.chains = std::make_shared<const ChainTable>(ChainTable{{"gw:8443", std::move(*chain)}});
  gateway.next.routes =
      table_of<RouteTable>({{gateway.mesh_address().address(),
                             Route{ServiceName::parse("gw:8443"), "main", model::Protocol::Http}}});
  gateway.publish();
  gateway.proxy->enable_call_tally();
  auto by_backend = gateway.proxy->taps()->open({.destination = "db"});
  auto by_listener = gateway.proxy->taps()->open({.destination = "gw:8443"});
  REQUIRE((by_backend.ok() && by_listener.ok()));
  site.connect();
  EXPECT(site.get("/").starts_with("200 "));
  EXPECT(site.get("/fault").starts_with("500 "));
  const auto pairs = taken_from(site.two, gateway);
  REQUIRE_EQ(pairs.size(), 1U);
  EXPECT_EQ(pairs[0].destination, "db");
  EXPECT_EQ(pairs[0].counts[model::TrafficColumn::Calls], 2U);
  EXPECT_EQ(pairs[0].counts[model::TrafficColumn::Errors], 1U);
  for (Taps::Tap* tap : {by_backend->get(), by_listener->get()}) {
    std::vector<model::Tapped> events;
    REQUIRE(tap->take(events));
    EXPECT_EQ(events.size(), 2U);
    for (const model::Tapped& event : events)
      EXPECT_EQ(event.destination + " " + event.listener, "db gw:8443");
  }
  const model::Traffic top = model::traffic_between({}, gateway.registry.prometheus_text(), seconds(1));
  REQUIRE_EQ(top.pairs.size(), 1U);
  const model::PairTraffic& row = top.pairs[0];
  EXPECT_EQ(fmt::format("{} {} {}", row.destination, row.calls, row.errors), "db 2 0.5");
}

TEST_CASE("a retried attempt shows on its instance, host, zone and reason, but is not a call") {
  CallTally tally;
  MeshEndpoint endpoint;
  endpoint.node_id = model::NodeId("n1");
  endpoint.instance_id = "api-1";
  endpoint.zone = "east";
  const ServiceName api = "api";
  tally.count_retry("web", api, {api, &endpoint}, model::ReasonCode::ConnectRefused);
  const auto pairs = tally.take(ProxySnapshot());
  REQUIRE_EQ(pairs.size(), 1U);
  EXPECT_EQ(pairs[0].counts[model::TrafficColumn::Calls], 0U);
  EXPECT(slices_of(pairs, TrafficDimension::Instance) == (Slices{{"n1/api-1", "0 0 1"}}));
  EXPECT(slices_of(pairs, TrafficDimension::Host) == (Slices{{"n1", "0 0 1"}}));
  EXPECT(slices_of(pairs, TrafficDimension::Zone) == (Slices{{"east", "0 0 1"}}));
  EXPECT(slices_of(pairs, TrafficDimension::Reason) == (Slices{{"CONNECT_REFUSED", "0 0 1"}}));
  EXPECT(tally.take(ProxySnapshot()).empty());
}

TEST_CASE("a scan of random paths displaces neither known paths nor failing ones") {
  for (const int status : {404, 200}) {
    CallTally tally;
    for (int i = 0; i < 2; ++i) count_request(tally, "/orders", 200);
    EXPECT_EQ(tally.take(ProxySnapshot()).size(), 1U);
    for (int i = 0; i < 1000; ++i) count_request(tally, fmt::format("/scan{}", i), status);
    count_request(tally, "/orders", 200);
    count_request(tally, "/broken", 500);
    Slices paths = slices_of(tally.take(ProxySnapshot()), TrafficDimension::Path);
    EXPECT(paths.size() <= (status == 404 ? 3 : kTalliedValuesMax));
    EXPECT_EQ(paths["/orders"], "1 0 0");
    EXPECT_EQ(paths["/broken"], "1 1 0");
    EXPECT(paths.contains("(other)"));
  }
}

TEST_CASE("the tally counts a person's requests, denials and bytes, which the metrics do not name") {
  CallTally tally;
  const model::CallEnd end{.reason = model::ReasonCode::DeniedByIntention, .http = true, .status = 403};
  tally.count({.source = "person/alice",
               .destination = "api",
               .end = end,
               .result = model::classify_call(end),
               .sent = 5});
  const ServiceName api("api");
  const MeshEndpoint instance;
  tally.count_in_flight("person/alice", api, {api, &instance}, {.sent = 7});
  const auto counts = tally.take(ProxySnapshot()).at(0).counts;
  EXPECT_EQ(counts[model::TrafficColumn::Requests], 1U);
  EXPECT_EQ(counts[model::TrafficColumn::Denied], 1U);
  EXPECT_EQ(counts[model::TrafficColumn::Sent], 12U);
}

}  // namespace mesh::proxy::call_tally_test
