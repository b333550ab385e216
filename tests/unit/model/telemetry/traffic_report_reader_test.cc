#include "model/telemetry/traffic_report_reader.h"

#include "base/rng.h"
#include "tests/test.h"

namespace mesh::model::traffic_report_reader_test {

std::vector<std::uint64_t> numbers(Rng& rng) {
  std::vector<std::uint64_t> list(rng.below(6));
  for (std::uint64_t& number : list) number = rng.next() >> rng.below(64);
  return list;
}

std::string name(Rng& rng) { return std::string(rng.below(3) * 12, static_cast<char>('a' + rng.below(26))); }

TrafficReport random_report(Rng& rng) {
  TrafficReport report{.sender = rng.below(2), .sequence = rng.below(3), .continues = rng.chance(1, 2)};
  report.pairs.resize(rng.below(4));
  for (PairCounts& pair : report.pairs) {
    pair = {name(rng), name(rng), numbers(rng), ListOf<TrafficSlice>(rng.below(4))};
    for (TrafficSlice& slice : pair.slices)
      slice = {.value = name(rng), .calls = rng.below(2), .latencies = numbers(rng), .extras = numbers(rng)};
  }
  return report;
}

TEST_CASE("traffic report reader: it agrees with decode(), whatever it has read before") {
  Rng rng(1);
  TrafficReportReader reader;
  int rejected = 0;
  for (int round = 0; round < 5000; ++round) {
    Bytes bytes = encode(random_report(rng));
    if (!bytes.empty() && rng.chance(1, 2)) bytes[rng.below(bytes.size())] = static_cast<char>(rng.next());
    if (rng.chance(1, 8)) bytes.resize(rng.below(bytes.size() + 1));
    const auto expected = decode<TrafficReport>(bytes);
    const TrafficReport* report = reader.read(bytes);
    REQUIRE_EQ(report != nullptr, expected.ok());
    if (report != nullptr) REQUIRE(*report == *expected);
    rejected += report == nullptr ? 1 : 0;
  }
  EXPECT(rejected > 500);
}

TEST_CASE("traffic report reader: the next report takes over the memory of the previous one") {
  const Bytes bytes = encode(TrafficReport{.pairs = {{"web", "db", {1}, {{.latencies = {1, 2}}}}}});
  TrafficReportReader reader;
  reader.read(bytes)->pairs[0].slices[0].latencies.reserve(1000);
  EXPECT_EQ(reader.read(bytes)->pairs[0].slices[0].latencies.capacity(), 1000U);
  for (std::size_t i = 0; i < kReportReusesMax; ++i) REQUIRE(reader.read(bytes) != nullptr);
  EXPECT_EQ(reader.read(bytes)->pairs[0].slices[0].latencies.capacity(), 2U);
}

TEST_CASE("traffic report reader: it leaves large reports to decode()") {
  TrafficReportReader reader;
  TrafficReport report{.pairs = {{.slices = ListOf<TrafficSlice>(kReusedReportElementsMax - 1)}}};
  EXPECT(reader.read(encode(report)) != nullptr);
  report.pairs.emplace_back();
  EXPECT(reader.read(encode(report)) == nullptr);
  report.pairs = {{.source = std::string(kReusedReportBytesMax, 'x')}};
  EXPECT(reader.read(encode(report)) == nullptr);
}

}  // namespace mesh::model::traffic_report_reader_test
