// Traces through the data plane: what programs are told, and which spans there are. tests/e2e/traces_test.py has the bytes read by
// OpenTelemetry's own decoder.
#include "agent/proxy/telemetry/span_box.h"
#include "base/telemetry/log.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::http_trace_test {

constexpr std::string_view kParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-";
constexpr std::string_view kTrace = "0af7651916cd43dd8448eb211c80319c";

struct Site : HttpSite {
  // ppm: share of requests without a decision.
  void trace(std::uint32_t ppm) {
    for (Host* host : {&two.a, &two.b}) {
      host->next.tracing = std::make_shared<const Tracing>(Tracing{ppm, host == &two.a ? spans_a : spans_b});
      host->publish();
    }
  }
  // "SERVICE SERVICE ...", once there are so many; of both hosts, the caller's first.
  std::string services(std::size_t count) {
    REQUIRE(two.until([&] {
      for (SpanBox* box : {spans_a.get(), spans_b.get()}) {
        std::vector<EndedSpan> more;
        box->drain(more);
        std::move(more.begin(), more.end(), std::back_inserter(box == spans_a.get() ? ended_a : ended_b));
      }
      return ended_a.size() + ended_b.size() >= count;
    }));
    std::string all;
    for (const auto* ended : {&ended_a, &ended_b})
      for (const EndedSpan& span : *ended) all += span.service + " ";
    return all;
  }
  std::string seen(std::string_view name) { return std::string(server.requests.back()->request.headers.get(name).value_or("none")); }

  std::shared_ptr<SpanBox> spans_a = std::make_shared<SpanBox>(Counter());
  std::shared_ptr<SpanBox> spans_b = std::make_shared<SpanBox>(Counter());
  std::vector<EndedSpan> ended_a;
  std::vector<EndedSpan> ended_b;
};

TEST_CASE("without tracing trace headers pass as they are") {
  Site site;
  site.answer(net::http_request("GET", "/", {{"traceparent", "what"}, {"tracestate", "?"}, {"b3", "x"}}));
  EXPECT_EQ(site.seen("traceparent") + site.seen("tracestate") + site.seen("b3"), "what?x");
  site.get("/");
  EXPECT_EQ(site.seen("traceparent"), "none");
}

TEST_CASE("a sampled request has a span of each agent, and the program is told the second one's") {
  Site site;
  site.trace(0);
  site.answer(net::http_request("GET", "/a", {{"traceparent", std::string(kParent) + "01"}, {"tracestate", "a=1"}, {"b3", "0"}}));
  EXPECT_EQ(site.services(2), "web db ");
  const std::string told = site.seen("traceparent");
  CAPTURE(told);
  EXPECT(told.starts_with(fmt::format("00-{}-", kTrace)));
  EXPECT(told.ends_with("-01"));
  EXPECT_EQ(site.seen("tracestate"), "a=1");
  EXPECT(site.seen("b3").starts_with(fmt::format("{}-{}-1-", kTrace, told.substr(36, 16))));
  const auto id = parse_traceparent(told)->span;
  Bytes bytes;
  append_be64(bytes, id);
  EXPECT_NE(site.ended_b[0].span.find(bytes), Bytes::npos);
}

TEST_CASE("a request that is not sampled has no span unless it fails") {
  Site site;
  site.trace(1'000'000);
  site.answer(net::http_request("GET", "/", {{"traceparent", std::string(kParent) + "00"}}));
  EXPECT(site.seen("traceparent").ends_with("-00"));
  site.server.handle = [](net::HttpRecord& one) {
    net::HttpResponse head;
    head.status = 503;
    one.stream->answer(std::move(head), true);
  };
  site.answer(net::http_request("GET", "/fails", {{"traceparent", std::string(kParent) + "00"}}));
  EXPECT_EQ(site.services(2), "web db ");
  EXPECT_NE(site.ended_a[0].span.find("/fails"), Bytes::npos);
}

TEST_CASE("a gRPC call has its method and status, and one that fails by the server's fault is recorded") {
  Site site;
  site.trace(0);
  std::string status = "5";  // NOT_FOUND: the caller's affair
  site.server.handle = [&](net::HttpRecord& one) {
    net::HttpResponse head;
    head.headers.add("grpc-status", status);
    one.stream->answer(std::move(head), true);
  };
  const net::HttpRequest call = net::http_request("POST", "/shop.Orders/Get", {{"content-type", "application/grpc"}});
  site.answer(call);
  status = "14";
  site.answer(call);
  EXPECT_EQ(site.services(2), "web db ");
  for (const auto* ended : {&site.ended_a, &site.ended_b})
    for (const char* part : {"shop.Orders/Get", "rpc.system.name", "rpc.response.status_code", "UNAVAILABLE"}) {
      CAPTURE(part);
      EXPECT_NE(ended->front().span.find(part), Bytes::npos);
    }
}

TEST_CASE("the log's lines have the trace's id, also of a trace that is not recorded here") {
  struct Lines final : LogSink {
    void write(LogLevel, std::string_view line) override { all += line; }
    std::string all;
  } lines;
  Site site;
  LogSink* const before = set_log_sink(&lines);
  set_log_events_ppm(1'000'000);
  const auto line_of = [&] {
    lines.all.clear();
    site.answer(net::http_request("GET", "/", {{"traceparent", std::string(kParent) + "01"}}));
    return lines.all;
  };
  const std::string alone = line_of();
  site.trace(0);
  const std::string traced = line_of();
  set_log_events_ppm(0);
  set_log_sink(before);
  EXPECT_NE(alone.find(fmt::format(" trace={} span=", kTrace)), std::string::npos);
  EXPECT_NE(traced.find(fmt::format(" trace={} span=", kTrace)), std::string::npos);
}

TEST_CASE("requests without a context begin a trace, and the share decides which are recorded") {
  Site site;
  site.trace(1'000'000);
  site.answer(net::http_request("GET", "/", {{"traceparent", "broken"}, {"tracestate", "a=1"}}));
  EXPECT(parse_traceparent(site.seen("traceparent")).has_value());
  EXPECT_EQ(site.seen("tracestate"), "none");
  EXPECT_EQ(site.services(2), "web db ");
  site.trace(0);
  site.get("/");
  EXPECT(site.seen("traceparent").ends_with("-02"));  // decided for all: no
}

TEST_CASE("a program of the same host has a span of its own below the caller's") {
  Site site;
  run_http(site.two.a, "db-0", site.program.where());
  site.two.a.endpoints_of("db", {site.two.a.endpoint("db-0")});
  speak_http(site.two.a, "db");
  site.two.a.allow_all();
  site.trace(1'000'000);
  EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_EQ(site.services(2), "web db ");
  EXPECT(site.ended_b.empty());
}

TEST_CASE("each program of the same host that was asked has a span of its own") {
  Site site;
  for (const char* id : {"db-8", "db-9"}) run_http(site.two.a, id, site.program.where());
  site.two.a.endpoints_of("db", {site.two.a.endpoint("db-8"), site.two.a.endpoint("db-9")});
  speak_http(site.two.a, "db");
  site.two.a.allow_all();
  site.declare({.retries = 1, .retry_on = {503}});
  site.trace(1'000'000);
  std::vector<Bytes> told;
  site.server.handle = [&](net::HttpRecord& one) {
    append_be64(told.emplace_back(), parse_traceparent(*one.request.headers.get("traceparent"))->span);
    net::HttpResponse head;
    head.status = told.size() == 1 ? 503 : 200;
    one.stream->answer(std::move(head), true);
  };
  EXPECT_EQ(site.get("/"), "200 ");
  EXPECT_EQ(site.services(3), "db web db ");
  EXPECT_NE(site.ended_a[0].span.find(told.at(0)), Bytes::npos);
  EXPECT_NE(site.ended_a[0].span.find("FAILURE_ANSWERED"), Bytes::npos);
  EXPECT_NE(site.ended_a[2].span.find(told.at(1)), Bytes::npos);
}

TEST_CASE("a request that the agent itself breaks off has its spans") {
  Site site;
  site.trace(0);
  site.server.handle = [](net::HttpRecord&) {};
  const auto one = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return !site.server.requests.empty(); }));
  site.two.a.proxy->drain(site.two.loop.now(), site.two.loop.ref(), [] {});
  site.services(1);
  EXPECT_NE(site.ended_a.at(0).span.find("DRAINING"), Bytes::npos);
}

TEST_CASE("who wants no trace has none: the headers pass as they are, and no failure is recorded") {
  Site site;
  site.trace(1'000'000);
  site.server.handle = [](net::HttpRecord& one) {
    net::HttpResponse head;
    head.status = 503;
    one.stream->answer(std::move(head), true);
  };
  site.answer(net::http_request("GET", "/", {{"b3", "0"}}));
  EXPECT_EQ(site.seen("b3") + " " + site.seen("traceparent"), "0 none");
  site.get("/recorded");
  EXPECT_EQ(site.services(2), "web db ");
  EXPECT_NE(site.ended_a[0].span.find("/recorded"), Bytes::npos);
}

TEST_CASE("a box that is full drops spans, and takes them again when it has been emptied") {
  SpanBox box{Counter()};
  const EndedSpan big{"web", Bytes(kSpanBytesWaitingMax / 2, 'x')};
  for (int n = 0; n < 3; ++n) box.put(big);
  std::vector<EndedSpan> all;
  EXPECT(box.drain(all));
  EXPECT_EQ(all.size(), 1u);  // with what a span itself takes two are too many
  box.put(big);
  EXPECT(box.drain(all));
  EXPECT_EQ(all.size(), 1u);
  EXPECT(box.has_room());
  box.put({"web", Bytes(kSpanBytesWaitingMax - kSpanBytesUsual, 'x')});
  EXPECT_FALSE(box.has_room());  // nothing is encoded in vain
}

TEST_CASE("text that is no UTF-8 or too long does not reach a collector as it is") {
  SpanWriter span({});
  span.add("path", "/\xff\xc3");
  span.add("long", std::string(5000, 'x'));
  EXPECT_LT(SpanWriter({.state = std::string(5000, ' ')}).take().size(), kSpanTextBytesMax);
  const Bytes bytes = span.take();
  EXPECT_NE(bytes.find("/??"), Bytes::npos);
  EXPECT_LT(bytes.size(), 2 * kSpanTextBytesMax);
}

}  // namespace mesh::proxy::http_trace_test
