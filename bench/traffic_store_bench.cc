// Measures the peak memory and CPU time of a leader's traffic history and problem finder with 2,000 services.
#include <sys/resource.h>

#include "base/os/file.h"
#include "bench/cpu_time.h"
#include "server/problems/problem_finder.h"
#include "server/traffic/fair_traffic_table.h"
#include "server/traffic/traffic_store.h"

namespace mesh {
namespace {

constexpr std::size_t kServices = 2000;
constexpr int kSteps = 130;

long peak_mebibytes() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return usage.ru_maxrss / 1024;
}

// A service calls three others, each with three instances and three paths.
model::TrafficReport report_of(std::size_t service) {
  model::TrafficReport report;
  for (std::size_t callee = service + 1; callee <= service + 3; ++callee) {
    model::PairCounts& pair = report.pairs.emplace_back(
        model::PairCounts{fmt::format("service-{}", service), fmt::format("service-{}", callee % kServices),
                          std::vector<std::uint64_t>(model::TrafficColumn::End)});
    for (const std::size_t column : {model::TrafficColumn::Requests, model::TrafficColumn::Sent,
                                     model::TrafficColumn::Received, model::TrafficColumn::Calls})
      pair.counts[column] = 300;
    pair.counts[model::TrafficColumn::Timed] = 300;
    pair.counts[model::TrafficColumn::Micros] = 240'000;
    for (std::size_t i = 0; i < 6; ++i) pair.counts[model::TrafficColumn::Latency + 3 + i] = 50;
    const auto add = [&pair](model::TrafficDimension dimension, const std::string& value) {
      pair.slices.push_back({static_cast<std::uint32_t>(dimension), value, 100, 0, 0, {0, 0, 0, 20, 50, 30}});
      add_slice_count(pair.slices.back(), model::SliceCount::Timed, 100);
      add_slice_count(pair.slices.back(), model::SliceCount::Micros, 80'000);
    };
    for (std::size_t i = 0; i < 3; ++i) {
      const std::string host = fmt::format("host-{}", (callee + i) % 500);
      add(model::TrafficDimension::Instance, host + "/" + pair.destination);
      add(model::TrafficDimension::Host, host);
      add(model::TrafficDimension::Path, fmt::format("/v1/resource-{}", i));
    }
    add(model::TrafficDimension::Status, "200");
    add(model::TrafficDimension::CallerHost, fmt::format("host-{}", service % 500));
  }
  return report;
}

void measure(const std::string& folder) {
  const long baseline = peak_mebibytes();
  server::FairTrafficTable table;
  server::TrafficStore store(folder);
  server::ProblemFinder finder;
  WallTime now(hours(500'000));
  double started = cpu_milliseconds();
  for (int round = 0; round < kSteps; ++round, now += model::kTrafficStep) {
    // The next step is already full while this one is stored, as after a slow write.
    const auto step = std::make_shared<const model::TrafficStep>(table.close(now));
    for (std::size_t i = 0; i < kServices; ++i) table.add(fmt::format("host-{}", i % 500), report_of(i));
    store.record(*step);
    finder.add_step(step);
  }
  fmt::print("one step: {:.0f} ms\n", (cpu_milliseconds() - started) / kSteps);
  for (const char* by : {"", "instance"}) {
    started = cpu_milliseconds();
    const std::size_t pairs = store.query({.since = minutes(5), .by = by}, {}, now).pairs.size();
    fmt::print("5-minute query of {} pairs, by={}: {:.0f} ms\n", pairs, by, cpu_milliseconds() - started);
  }
  fmt::print("peak memory: {} MiB\n", peak_mebibytes() - baseline);
}

}  // namespace
}  // namespace mesh

int main() {
  const mesh::TempDir folder = mesh::TempDir::make().value();
  mesh::measure(folder.path());
}
