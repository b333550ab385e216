#include "agent/reports/traffic_reports.h"

#include "agent/proxy/telemetry/metrics.h"
#include "tests/test.h"
#include "tests/unit/agent/rpc/fake_channel.h"

namespace mesh::agent::traffic_reports_test {

using model::TrafficColumn;

TEST_CASE("reports use the buckets of the latency metric") {
  const HistogramScale scale = HistogramScale::latency();
  REQUIRE_EQ(scale.bounds.size(), model::kTrafficLatencyBounds.size());
  for (std::size_t i = 0; i < scale.bounds.size(); ++i)
    EXPECT_EQ(static_cast<double>(scale.bounds[i]) / scale.raw_per_unit, model::kTrafficLatencyBounds[i]);
}

TEST_CASE("the sampler reports outbound growth once, also after a series expires") {
  MetricRegistry registry;
  const proxy::ProxyMetrics metrics(registry);
  TrafficSampler sampler;
  for (const std::uint64_t count : {5U, 2U}) {
    for (const char* direction : {"outbound", "inbound"})
      metrics.http_requests.with({direction, "web", "api", "503"}).add(count);
    metrics.http_requests.with({"outbound", "gw", "gw:8443", "200"}).add(count);  // not a service
    const model::TrafficReport report = sampler.sample(registry);
    REQUIRE_EQ(report.pairs.size(), 1);
    EXPECT_EQ(report.pairs[0].counts[TrafficColumn::Requests], count);
    EXPECT_EQ(report.pairs[0].counts[TrafficColumn::Failed], count);
    EXPECT(sampler.sample(registry).pairs.empty());
    registry.expire();
    registry.expire();
  }
}

model::PairCounts counted(std::string destination, std::uint64_t calls, std::uint64_t errors = 0) {
  model::PairCounts pair;
  pair.source = "web";
  pair.destination = std::move(destination);
  pair.counts.resize(TrafficColumn::End);
  pair.counts[TrafficColumn::Calls] = calls;
  pair.counts[TrafficColumn::Errors] = errors;
  return pair;
}

void add_path(model::PairCounts& pair, std::string path, std::uint64_t calls, std::uint64_t errors) {
  model::TrafficSlice& slice = pair.slices.emplace_back();
  slice.dimension = static_cast<std::uint32_t>(model::TrafficDimension::Path);
  slice.value = std::move(path);
  slice.calls = calls;
  slice.errors = errors;
}

TEST_CASE("a report is repeated with the same number until it is acknowledged or a minute old") {
  TrafficBacklog backlog(7);
  const MonoTime start(hours(1));
  const auto next = [&](int second) -> std::string {
    const model::TrafficReport* report = backlog.next(start + seconds(second));
    if (report == nullptr) return "none";
    return fmt::format("{}/{}: {} calls, {} s", report->sender, report->sequence,
                       report->pairs.at(0).counts[TrafficColumn::Calls], report->age / seconds(1));
  };
  backlog.add({counted("api", 1)}, start);
  EXPECT_EQ(next(0), "7/1: 1 calls, 0 s");
  backlog.add({counted("api", 10)}, start + seconds(10));
  EXPECT_EQ(next(10), "7/1: 1 calls, 10 s");
  EXPECT_EQ(next(61), "7/2: 10 calls, 51 s");
  backlog.add({counted("api", 100)}, start + seconds(62));
  backlog.acknowledge();
  EXPECT_EQ(next(62), "7/3: 100 calls, 0 s");
  backlog.acknowledge();
  EXPECT_EQ(next(63), "none");
}

TEST_CASE("a report with traffic announces the next, and an empty one ends the series") {
  TrafficBacklog backlog(7);
  const auto add = [&backlog](std::vector<model::PairCounts> parts, bool last = false) -> std::string {
    if (!backlog.add(std::move(parts), MonoTime(), last)) return "none";
    const bool continues = backlog.next(MonoTime())->continues;
    backlog.acknowledge();
    return continues ? "continues" : "ends";
  };
  EXPECT_EQ(add({}, true), "none");
  EXPECT_EQ(add({}), "ends");  // for a previous process
  EXPECT_EQ(add({}), "none");
  EXPECT_EQ(add({counted("api", 1)}), "continues");
  EXPECT_EQ(add({}), "ends");
  EXPECT_EQ(add({}), "none");
  EXPECT_EQ(add({counted("api", 1)}, true), "ends");
  EXPECT_EQ(add({}), "none");
}

struct Reporter {
  void flush() {
    flushed = false;
    reports.flush([this] { flushed = true; });
  }
  bool await_flush() {
    return loop.run_until([this] { return flushed; }, seconds(10));
  }
  [[nodiscard]] std::vector<std::shared_ptr<FakeChannel::Call>> calls() const {
    return servers.calls(model::kTrafficReportPath);
  }

  net::Loop loop{"agent"};
  FakeChannel servers;
  MetricRegistry metrics;
  TrafficReports reports{loop, servers, metrics, [this](TrafficReports::OnCalls done) {
                           ++collections;
                           done({counted("api", 5)});
                         }};
  int collections = 0;
  bool flushed = false;
};

TEST_CASE("a flush delivers the backlog and the latest counts in order") {
  Reporter agent;
  agent.reports.start();
  agent.flush();
  FakeChannel::answer(*agent.calls().at(0), error(Code::Timeout, "the response was lost"));
  REQUIRE(agent.await_flush());
  agent.flush();
  for (const std::size_t sequence : {1U, 2U}) {
    REQUIRE_EQ(agent.calls().size(), sequence + 1);
    EXPECT_EQ(decode<model::TrafficReport>(agent.calls().back()->request).value().sequence, sequence);
    FakeChannel::answer(*agent.calls().back(), encode(model::TrafficReportResponse{seconds(10)}));
  }
  EXPECT(agent.await_flush());
  EXPECT_EQ(agent.calls().size(), 3U);
}

TEST_CASE("counts are collected before the hold, and a flush does not wait for it") {
  Reporter agent;
  agent.reports.start();
  agent.flush();
  FakeChannel::answer(*agent.calls().at(0), encode(model::TrafficReportResponse{seconds(7), seconds(7)}));
  REQUIRE(agent.await_flush());
  REQUIRE(agent.loop.run_until([&agent] { return agent.collections == 2; }, seconds(30)));
  EXPECT_EQ(agent.calls().size(), 1U);
  agent.flush();
  REQUIRE_EQ(agent.calls().size(), 2U);
  EXPECT_EQ(decode<model::TrafficReport>(agent.calls()[1]->request).value().sequence, 2U);
}

TEST_CASE("a failed report is retried before the next step") {
  Reporter agent;
  agent.reports.start();
  agent.flush();
  FakeChannel::answer(*agent.calls().at(0), error(Code::Unavailable, "the server stopped"));
  REQUIRE(agent.loop.run_until([&agent] { return agent.calls().size() == 2; }, model::kTrafficStep / 2));
  EXPECT_EQ(decode<model::TrafficReport>(agent.calls().back()->request).value().sequence, 1U);
}

TEST_CASE("a flush sends nothing while reports are off, and gives up on a silent leader") {
  Reporter agent;
  agent.flush();
  REQUIRE(agent.await_flush());
  EXPECT(agent.calls().empty());
  agent.reports.start();
  agent.flush();
  EXPECT(agent.await_flush());
  EXPECT_EQ(agent.calls().size(), 1U);
}

TEST_CASE("a report keeps the failing and the busiest values, and sums the rest") {
  model::PairCounts first = counted("api", 0);
  add_path(first, "/busy", 500, 0);
  add_path(first, "/broken", 2, 2);
  model::PairCounts second = first;
  for (int i = 0; i < 100; ++i) add_path(second, fmt::format("/denied{}", i), 1, 1);
  const model::TrafficReport report = merge_traffic({first, second});
  REQUIRE_EQ(report.pairs.size(), 1);
  std::map<std::string, std::uint64_t> calls;
  for (const model::TrafficSlice& slice : report.pairs[0].slices) calls[slice.value] = slice.calls;
  EXPECT_EQ(calls.size(), kReportedValuesMax + 1);
  EXPECT_EQ(calls["/busy"], 1000U);
  EXPECT_EQ(calls["/broken"], 4U);
  EXPECT_EQ(calls["(other)"], 100 - (kReportedValuesMax - 2));
}

TEST_CASE("a report with every count in every slice fits the servers' limits") {
  std::vector<model::PairCounts> parts;
  for (std::size_t i = 0; i < model::kTrafficReportPairsMax; ++i) {
    model::PairCounts& pair = parts.emplace_back(counted(fmt::format("service-{:0>55}", i), 1000));
    std::ranges::fill(pair.counts, 100'000'000);
    for (int path = 0; path < 2; ++path) {
      add_path(pair, fmt::format("/{}", path), 1, 0);
      pair.slices.back().latencies.assign(model::kTrafficLatencyBounds.size() + 1, 1);
      pair.slices.back().extras.assign(static_cast<std::size_t>(model::SliceCount::End), 1);
    }
  }
  const DecodeLimits limits{.size_max = std::size_t{2} << 20, .memory_max = std::size_t{8} << 20};
  const auto decoded = decode<model::TrafficReport>(encode(merge_traffic(std::move(parts))), limits);
  REQUIRE(decoded.ok());
  EXPECT_EQ(decoded->pairs.back().slices.size(), 2U);
}

TEST_CASE("a full report fits the servers' limits and keeps the slices of a failing pair") {
  std::vector<model::PairCounts> parts;
  for (std::size_t i = 0; i <= model::kTrafficReportPairsMax; ++i) {
    model::PairCounts& pair = parts.emplace_back(counted(fmt::format("service-{:0>55}", i), 1000));
    for (int path = 0; path < 3; ++path) add_path(pair, fmt::format("/{:x>250}", path), 1, 0);
  }
  parts.back().counts[TrafficColumn::Errors] = 1;
  const std::string failing = parts.back().destination;
  const model::TrafficReport report = merge_traffic(std::move(parts));
  REQUIRE_EQ(report.pairs.size(), model::kTrafficReportPairsMax);
  EXPECT_EQ(report.pairs[0].destination, failing);
  EXPECT_EQ(report.pairs[0].slices.size(), 3U);
  const DecodeLimits limits{.size_max = std::size_t{2} << 20, .memory_max = std::size_t{8} << 20};
  EXPECT(decode<model::TrafficReport>(encode(report), limits).ok());
}

TEST_CASE("people share their metrics, and the sampler leaves them to the call tally") {
  MetricRegistry registry;
  const proxy::ProxyMetrics metrics(registry);
  for (const char* source : {"person/alice", "person/bob"})
    metrics.sent_bytes.with({"outbound", source, "db"}).add(2);
  const std::string text = registry.prometheus_text();
  EXPECT(text.find(R"(source="person/*",destination="db"} 4)") != std::string::npos);
  EXPECT_EQ(text.find("alice"), std::string::npos);
  EXPECT(TrafficSampler().sample(registry).pairs.empty());
}

}  // namespace mesh::agent::traffic_reports_test
