// A collector over a real socket. That its bytes are right is judged by tests/e2e/traces_test.py.
#include "agent/reports/trace_exporter.h"

#include "base/telemetry/log.h"
#include "net/http/server.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::trace_exporter_test {

struct Collector final : net::HttpHandler {
  void handle(net::HttpRequest request, const net::HttpPeer&, std::unique_ptr<net::HttpExchange> exchange) override {
    last = std::move(request);
    ++requests;
    if (status == 0) return kept.push_back(std::move(exchange));
    net::HttpResponse response = net::text_response(status, body);
    exchange->reply(std::move(response));
  }
  int status = 200;
  std::string body;
  int requests = 0;
  net::HttpRequest last;
  std::vector<std::unique_ptr<net::HttpExchange>> kept;
};

struct Lines final : LogSink {
  Lines() : before(set_log_sink(this)) {}
  ~Lines() override { set_log_sink(before); }
  void write(LogLevel, std::string_view line) override {
    if (line.find("trace export ") != line.npos) all.emplace_back(line);
  }
  std::vector<std::string> all;
  LogSink* before;
};

struct Fixture {
  Fixture() {
    REQUIRE(server.listen(net::any_loopback_port()).ok());
    REQUIRE(exporter.configure({fmt::format("http://{}/base/", server.endpoints()[0].to_string()), 0.5}).ok());
  }
  void put(int count) {
    for (int n = 0; n < count; ++n) exporter.tracing()->spans->put({"web", proxy::SpanWriter({}).take()});
  }
  [[nodiscard]] bool counts(std::string_view line) const { return metrics.prometheus_text().find(line) != std::string::npos; }
  bool until(auto condition) { return net::wait_for(loop, condition); }

  Lines lines;
  net::Loop loop{"test"};
  MetricRegistry metrics;
  Collector collector;
  net::HttpOriginServer server{loop, collector};
  TraceExporter exporter{loop, metrics, "host-a", Rng(1)};
};

TEST_CASE("spans go to the collector as one request, and are counted") {
  Fixture f;
  EXPECT_EQ(f.exporter.tracing()->share_ppm, 500'000u);
  f.put(3);
  REQUIRE(f.until([&] { return f.counts("meshd_spans_delivered_total 3"); }));
  EXPECT_EQ(f.collector.requests, 1);
  EXPECT_EQ(f.collector.last.target, "/base/v1/traces");
  EXPECT_EQ(f.collector.last.headers.get("content-type"), "application/x-protobuf");
  EXPECT_NE(f.collector.last.body.find("host-a"), Bytes::npos);
  EXPECT(f.lines.all.empty());
}

TEST_CASE("a collector that wants spans later gets them then; the log says so once, and once that it is back") {
  Fixture f;
  f.collector.status = 503;
  f.put(2);
  REQUIRE(f.until([&] { return f.collector.requests >= 2; }));
  EXPECT_EQ(f.lines.all.size(), 1u);
  EXPECT_NE(f.exporter.fault().find("503"), std::string::npos);
  f.collector.status = 200;
  REQUIRE(f.until([&] { return f.counts("meshd_spans_delivered_total 2"); }));
  EXPECT_EQ(f.lines.all.size(), 2u);
  EXPECT(f.exporter.fault().empty());
}

TEST_CASE("what a collector refuses is dropped and counted") {
  Fixture f;
  f.collector.status = 400;
  f.put(2);
  REQUIRE(f.until([&] { return f.counts("meshd_spans_dropped_total{reason=\"refused\"} 2"); }));
  EXPECT_EQ(f.collector.requests, 1);
}

TEST_CASE("a collector that takes some spans and rejects others says why") {
  Fixture f;
  f.collector.body = std::string("\x0a\x05\x08\x02\x12\x01!", 7);  // ExportTracePartialSuccess{2, "!"}
  f.put(3);
  REQUIRE(f.until([&] { return f.counts("meshd_spans_delivered_total 1"); }));
  EXPECT_EQ(f.exporter.fault(), "the collector rejected 2 of 3 spans: !");
}

TEST_CASE("who no longer wants traces does not ask a collector that is away again and again") {
  Fixture f;
  f.collector.status = 503;
  f.put(2);
  REQUIRE(f.until([&] { return f.collector.requests == 1; }));
  REQUIRE(f.exporter.configure({"", 1}).ok());
  REQUIRE(f.until([&] { return f.counts("meshd_spans_dropped_total{reason=\"refused\"} 2"); }));
  EXPECT_LE(f.collector.requests, 2);
}

TEST_CASE("an end that comes between two tries makes one more, not two") {
  Fixture f;
  f.collector.status = 503;
  f.put(2);
  REQUIRE(f.until([&] { return !f.exporter.fault().empty(); }));
  f.collector.status = 0;
  bool done = false;
  f.exporter.finish(f.loop.now() + seconds(60), [] {});
  REQUIRE(f.until([&] { return f.collector.requests == 2; }));
  f.exporter.finish(f.loop.now() + milliseconds(100), [&] { done = true; });
  REQUIRE(f.until([&] { return done; }));
  EXPECT_EQ(f.collector.requests, 2);
}

TEST_CASE("the end waits for the last spans, but not for a collector that does not answer") {
  for (const int status : {200, 503, 0}) {
    CAPTURE(status);
    Fixture f;
    f.collector.status = status;
    f.put(1);
    bool done = false;
    const MonoTime began = f.loop.now();
    f.exporter.finish(began + milliseconds(300), [&] { done = true; });
    REQUIRE(f.until([&] { return done; }));
    EXPECT_EQ(f.collector.requests, 1);
    EXPECT_EQ(f.counts("meshd_spans_delivered_total 1"), status == 200);
    if (status == 0) EXPECT_GE(f.loop.now(), began + milliseconds(300));
  }
}

TEST_CASE("an address that is none is refused, and what was in force stays") {
  Fixture f;
  const auto before = f.exporter.tracing();
  for (const char* to : {"127.0.0.1:4318", "grpc://collector", "http://collector:x", "http://collector/?a=1"}) EXPECT_FALSE(f.exporter.configure({to, 1}).ok());
  EXPECT_EQ(f.exporter.tracing(), before);
  REQUIRE(f.exporter.configure({"", 1}).ok());
  EXPECT_EQ(f.exporter.tracing(), nullptr);
}

}  // namespace mesh::agent::trace_exporter_test
