#include "model/telemetry/traffic.h"

#include "tests/test.h"

namespace mesh::model::traffic_test {

// What an agent says of one pair after so many calls, a tenth of which failed and took a second.
std::string reading(int calls) {
  const std::string pair = R"(direction="outbound",source="web",destination="api")";
  const int failed = calls / 10;
  return fmt::format("# HELP meshd_proxy_closed_total Connections ended.\n"
                     "meshd_proxy_closed_total{{{0},reason=\"CONNECTED\"}} {1}\n"
                     "meshd_proxy_closed_total{{{0},reason=\"CONNECT_REFUSED\"}} {2}\n"
                     "meshd_proxy_http_requests_total{{{0},code=\"200\"}} {1}\n"
                     "meshd_proxy_http_requests_total{{{0},code=\"503\"}} {2}\n"
                     "meshd_proxy_http_request_seconds_bucket{{{0},le=\"0.001\"}} 0\n"
                     "meshd_proxy_http_request_seconds_bucket{{{0},le=\"0.002\"}} {1}\n"
                     "meshd_proxy_http_request_seconds_bucket{{{0},le=\"+Inf\"}} {3}\n"
                     "meshd_proxy_sent_bytes_total{{{0}}} {4}\n"
                     "meshd_proxy_accepted_total{{direction=\"outbound\"}} 5\n"
                     "meshd_proxy_sent_bytes_total{{direction=\"inbound\",source=\"a\\\"b\",destination=\"db\"}} {5}\n"
                     "meshd_raft_term 3\n",
                     pair, calls - failed, failed, calls, 100 * calls, calls / 100);
}

TEST_CASE("two readings give rates, shares and times of each pair, the busiest first") {
  const Traffic seen = traffic_between(reading(1000), reading(1200), seconds(2));
  REQUIRE_EQ(seen.pairs.size(), 2u);
  const PairTraffic& api = seen.pairs[0];
  EXPECT_EQ(fmt::format("{} {} {}", api.direction, api.source, api.destination), "outbound web api");
  EXPECT_EQ(fmt::format("{} {:.2f} {} {:.2f}", api.connections, api.refused, api.requests, api.failed), "100 0.10 100 0.10");
  EXPECT_EQ(fmt::format("{:.5f} {:.5f} {} {}", api.median, api.p99, api.sent, api.received), "0.00156 0.00200 10000 0");
  EXPECT((api.calls > 0 && api.errors > 0));  // derived, since the calls metric is missing
  EXPECT_EQ(seen.pairs[1].source, "a\"b");
}

TEST_CASE("calls and errors come from the calls metric") {
  std::string after;
  for (const char* result : {"succeeded", "failed", "rejected"})
    after += fmt::format("meshd_proxy_calls_total{{direction=\"outbound\",source=\"web\",destination=\"db\",result=\"{}\"}} 4\n", result);
  const Traffic seen = traffic_between({}, after, seconds(2));
  REQUIRE_EQ(seen.pairs.size(), 1u);
  EXPECT_EQ(fmt::format("{} {:.2f}", seen.pairs[0].calls, seen.pairs[0].errors), "6 0.67");
}

TEST_CASE("a pooled database connection has a response time and error replies; without their metrics it has neither") {
  const char* pair = R"(direction="outbound",source="web",destination="db")";
  std::string after = fmt::format("meshd_proxy_sent_bytes_total{{{}}} 900\n", pair);
  const PairTraffic unmeasured = traffic_between({}, after, seconds(2)).pairs.at(0);
  EXPECT((!unmeasured.mean && !unmeasured.error_replies));
  after += fmt::format("meshd_proxy_turn_seconds_sum{{{0}}} 0.08\nmeshd_proxy_turn_seconds_count{{{0}}} 20\n"
                       "meshd_proxy_replies_total{{{0},result=\"ok\"}} 15\nmeshd_proxy_replies_total{{{0},result=\"error\"}} 5\n", pair);
  const PairTraffic db = traffic_between({}, after, seconds(2)).pairs.at(0);
  EXPECT_EQ(fmt::format("{:.4f} {} {} {}", db.mean.value_or(0), db.turns, db.error_replies.value_or(0), db.errors), "0.0040 10 0.25 0");
}

TEST_CASE("a request that its client gave up on has failed, but an early cancellation has not") {
  const std::string after = fmt::format("meshd_proxy_http_requests_total{{{0},code=\"200\"}} 4\n"
                                        "meshd_proxy_http_requests_total{{{0},code=\"499\"}} 6\n"
                                        "meshd_proxy_calls_total{{{0},result=\"succeeded\"}} 5\n"
                                        "meshd_proxy_calls_total{{{0},result=\"failed\"}} 5\n",
                                        R"(direction="outbound",source="web",destination="api")");
  EXPECT_EQ(traffic_between({}, after, seconds(1)).pairs.at(0).failed, 0.5);
}

TEST_CASE("a gateway's requests belong to their backends, and its rejected connections to the listener") {
  const std::string listener = R"(direction="outbound",source="gw",destination="gw:8443")";
  std::string after = fmt::format("meshd_proxy_calls_total{{{0},result=\"succeeded\"}} 6\n"
                                  "meshd_proxy_http_requests_total{{{0},code=\"200\"}} 6\n"
                                  "meshd_proxy_closed_total{{{0},reason=\"CONNECTED\"}} 2\n", listener);
  EXPECT_EQ(traffic_between({}, after, seconds(1)).pairs.at(0).destination, "gw:8443");  // all that a released agent knows
  after += R"(meshd_gateway_requests_total{source="gw",destination="api",result="succeeded"} 6
meshd_gateway_requests_total{source="gw",destination="api",result="failed"} 2
meshd_gateway_sent_bytes_total{source="gw",destination="api"} 80
)";
  const Traffic seen = traffic_between({}, after, seconds(1));
  REQUIRE_EQ(seen.pairs.size(), 1u);
  const PairTraffic& api = seen.pairs[0];
  EXPECT_EQ(fmt::format("{} {} {} {} {}", api.destination, api.requests, api.failed, api.errors, api.sent), "api 8 0.25 0.25 80");
  after += fmt::format("meshd_proxy_closed_total{{{},reason=\"OVERLOADED\"}} 1\n", listener);
  EXPECT_EQ(traffic_between({}, after, seconds(1)).pairs.at(1).destination, "gw:8443");
}

TEST_CASE("an agent that began anew between them has counted from nothing") {
  const Traffic seen = traffic_between(reading(1000), reading(10), seconds(1));
  REQUIRE_EQ(seen.pairs.size(), 1u);
  EXPECT_EQ(fmt::format("{} {} {:.1f}", seen.pairs[0].connections, seen.pairs[0].requests, seen.pairs[0].failed), "10 10 0.1");
}

TEST_CASE("who was silent is left out, and so is what is no metric") {
  EXPECT(traffic_between(reading(1000), reading(1000), seconds(1)).pairs.empty());
  for (const char* text : {"meshd_proxy_x{", "meshd_proxy_x{source=\"", "meshd_proxy_x{source=\"a\\", "meshd_proxy_x{source=\"a\"}", "{}{}{}", "\n\n"})
    EXPECT(traffic_between({}, text, seconds(1)).pairs.empty());
}

TEST_CASE("a pair whose calls all hang comes first, with its longest wait") {
  Traffic traffic = traffic_between(reading(0), reading(10), seconds(2));
  const auto waits = [](const char* source, const char* destination, Duration time) {
    return LiveConnection{.source = source, .destination = destination, .waiting = time};
  };
  add_waiting_calls(traffic, {4, {waits("web", "db", seconds(7)), waits("web", "db", seconds(3)), waits("web", "api", seconds(2)), waits("web", "cache", milliseconds(5))}});
  std::string text;
  for (const PairTraffic& row : traffic.pairs) text += fmt::format("{} {} {:.0f};", row.direction, row.destination, row.waiting);
  EXPECT_EQ(text, "outbound db 7;outbound api 2;");
}

}  // namespace mesh::model::traffic_test
