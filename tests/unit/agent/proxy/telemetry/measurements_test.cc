// Response times, error replies and round trips, as the proxy reports them.
#include "agent/proxy/listeners/handed_connection.h"
#include "agent/proxy/telemetry/call_tally.h"
#include "agent/proxy/telemetry/link_probes.h"
#include "agent/proxy/telemetry/turn_clock.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::measurements_test {

using model::SliceCount;
using model::TrafficColumn;
using model::TrafficDimension;

constexpr ByteView kGet = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";

model::PairCounts reported(TwoHosts& two, Host& host) {
  std::optional<std::vector<model::PairCounts>> taken;
  host.proxy->take_calls(two.loop.ref(),
                         [&](std::vector<model::PairCounts> pairs) { taken = std::move(pairs); });
  REQUIRE(two.until([&] { return taken.has_value(); }));
  REQUIRE_EQ(taken->size(), 1U);
  return taken->front();
}

std::uint64_t sliced(const model::PairCounts& pair, TrafficDimension dimension, SliceCount which) {
  std::uint64_t sum = 0;
  for (const model::TrafficSlice& slice : pair.slices)
    if (slice.dimension == static_cast<std::uint32_t>(dimension)) sum += slice_count(slice, which);
  return sum;
}

void let_pass(TwoHosts& two, Duration time) {
  const MonoTime end = mono_now() + time;
  while (mono_now() < end) (void)two.loop.run_until([] { return false; }, end - mono_now());
}

// The tally must be on before a connection selects its instance.
net::Endpoint tallied_address(TwoHosts& two) {
  two.a.proxy->enable_call_tally();
  net::settle(two.loop, 5);
  return two.a.mesh_address();
}

struct Conversation {
  void ask(ByteView request) {
    client.write(Bytes(request));
    asked += request;
    REQUIRE(two.until([&] { return two.program.received() == asked; }));
  }
  void reply(ByteView response) {
    two.program.calls[0]->stream->write(response);
    replied += response;
    REQUIRE(two.until([&] { return client.seen.received == replied; }));
  }

  TwoHosts two;
  CallingProgram client{two.loop, tallied_address(two)};
  Bytes asked;
  Bytes replied;
};

TEST_CASE("a pooled connection reports its turns and error replies, also by instance and host") {
  Conversation redis;
  redis.ask(kGet);
  redis.reply("$-1\r\n");
  (void)reported(redis.two, redis.two.a);
  for (const ByteView response : {"+OK\r\n", "-READONLY\r\n"}) {
    redis.ask(kGet);
    let_pass(redis.two, milliseconds(10));
    redis.reply(response);
  }
  const model::PairCounts pair = reported(redis.two, redis.two.a);
  EXPECT_EQ(pair.counts[TrafficColumn::Timed], 2U);
  EXPECT_EQ(pair.counts[TrafficColumn::Turns], 2U);
  EXPECT(pair.counts[TrafficColumn::Micros] >= 20'000);
  EXPECT_EQ(pair.counts[TrafficColumn::Replies], 2U);
  EXPECT_EQ(pair.counts[TrafficColumn::ErrorReplies], 1U);
  EXPECT_EQ(pair.counts[TrafficColumn::Errors], 0U);
  for (const auto dimension :
       {TrafficDimension::Instance, TrafficDimension::Host, TrafficDimension::CallerHost})
    EXPECT_EQ(sliced(pair, dimension, SliceCount::Micros), pair.counts[TrafficColumn::Micros]);
  EXPECT_EQ(sliced(pair, TrafficDimension::Instance, SliceCount::ErrorReplies), 1U);
  for (Host* host : {&redis.two.a, &redis.two.b}) {
    EXPECT_EQ(host->metric("meshd_proxy_turn_seconds_count"), 3);
    EXPECT_EQ(host->metric("meshd_proxy_replies_total", {"result=\"ok\""}), 2);
    EXPECT_EQ(host->metric("meshd_proxy_replies_total", {"result=\"error\""}), 1);
  }
}

TEST_CASE("an unknown protocol has turns but no replies, and a closed connection is reported") {
  Conversation other;
  other.ask("hello");
  other.reply("-ERR\r\n");
  other.client.stream->reset();
  REQUIRE(other.two.until([&] { return other.two.a.metric("meshd_proxy_closed_total") == 1; }));
  const model::PairCounts pair = reported(other.two, other.two.a);
  EXPECT_EQ(pair.counts[TrafficColumn::Turns], 1U);
  EXPECT_EQ(pair.counts[TrafficColumn::Replies], 0U);
}

TEST_CASE("a hot restart keeps the open turn, the position in a reply and the instance") {
  Conversation redis;
  TwoHosts& two = redis.two;
  redis.ask(kGet);
  redis.reply("$9\r\nabc");
  redis.ask(kGet);
  let_pass(two, kTurnPauseMin);
  std::optional<std::vector<HandedConnection>> handed;
  two.a.proxy->hand_over(two.loop.now() + seconds(1), two.loop.ref(),
                         [&](std::vector<HandedConnection> all) { handed = std::move(all); });
  REQUIRE(two.until([&] { return handed.has_value(); }));
  REQUIRE_EQ(handed->size(), 1U);
  ConnectionState& state = handed->front().state;
  state = decode<ConnectionState>(encode(state)).value();
  Host successor(two.loop, two.pool, two.authority, 31);
  successor.proxy->enable_call_tally();
  successor.proxy->take_over(std::move(*handed));
  successor.next = two.a.next;
  successor.ids = two.a.ids;
  successor.publish();
  redis.reply("-ERR\r\n\r\n-ERR\r\n");
  const model::PairCounts pair = reported(two, successor);
  EXPECT_EQ(pair.counts[TrafficColumn::Turns], 1U);
  EXPECT_EQ(sliced(pair, TrafficDimension::Instance, SliceCount::Replies), 2U);
  EXPECT_EQ(sliced(pair, TrafficDimension::Instance, SliceCount::Sent), 0U);  // not the predecessor's bytes
  EXPECT_EQ(sliced(pair, TrafficDimension::Instance, SliceCount::ErrorReplies), 1U);
}

TEST_CASE("a waiting HTTP request reports its time so far, and the rest when it ends") {
  HttpSite site;
  site.two.a.proxy->enable_call_tally();
  site.server.handle = [](net::HttpRecord&) {};
  const auto call = site.ask(net::http_request("POST", "/"), "x");
  REQUIRE(site.two.until([&] { return !site.server.requests.empty(); }));
  let_pass(site.two, milliseconds(20));
  const model::PairCounts waiting = reported(site.two, site.two.a);
  EXPECT_EQ(waiting.counts[TrafficColumn::Timed], 0U);
  EXPECT(waiting.counts[TrafficColumn::Micros] >= 19'000);
  net::HttpServer::echo(*site.server.requests.back());
  REQUIRE(site.two.until([&] { return call->over(); }));
  const model::PairCounts ended = reported(site.two, site.two.a);
  EXPECT_EQ(ended.counts[TrafficColumn::Timed], 1U);
  EXPECT_EQ(ended.counts[TrafficColumn::Turns], 0U);
  EXPECT_EQ(waiting.counts[TrafficColumn::Micros] + ended.counts[TrafficColumn::Micros],
            sliced(ended, TrafficDimension::Path, SliceCount::Micros));
}

TEST_CASE("a link's sockets show the round trip only while their average confirms the shortest") {
  const CallerName source("web");
  const ServiceName service("db");
  LinkTally links;
  std::uint32_t segments = 0;
  const auto report = [&](int average, std::uint32_t sent = 10) {
    segments += sent;
    links.add({source, service, "node"}, 5, {{segments, 0}, milliseconds(average), milliseconds(20)});
    const std::optional<Duration> round_trip = links.round_trip({"node", "b", {}});
    links.end_report();
    return fmt::format("{}{}", to_millis(round_trip.value_or(Duration{})),
                       links.called().at(0).needs_probe ? " probe" : "");
  };
  EXPECT_EQ(report(22), "20");
  EXPECT_EQ(report(22, 0), "0 probe");  // an idle socket knows only the past
  EXPECT_EQ(report(60), "0 probe");     // a slow server, or a slow network
  links.add_handshake("node", milliseconds(21));
  EXPECT_EQ(report(60), "21 probe");
  EXPECT_EQ(report(60), "0 probe");  // the next handshake was lost
}

TEST_CASE("a handshake measures the round trip to a listening port, and nothing for a closed one") {
  TwoHosts two;
  LinkTally links;
  HandshakeTable table;
  LinkProbes probes(two.loop, links, table, Duration{});
  const CalledHost open{"open", "b", two.b.proxy->inbound_address().address()};
  const CalledHost closed{"closed", "c", {open.address.ip, 1}};
  for (const CalledHost& host : {open, closed}) EXPECT(!links.round_trip(host));
  links.end_report();
  probes.schedule();
  EXPECT(!table.claim("open", two.loop.now()));  // as another worker would
  REQUIRE(two.until([&] { return table.recent("open", two.loop.now()).has_value(); }));
  probes.collect();
  EXPECT(links.round_trip(open).has_value());
  EXPECT(!table.recent("open", two.loop.now() + 2 * model::kTrafficStep));
  EXPECT(!links.round_trip(closed));
}

}  // namespace mesh::proxy::measurements_test
