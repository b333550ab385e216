#include "agent/proxy/balancing/outliers.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

namespace mesh::proxy {

namespace {

constexpr double kDeviations = 3;
constexpr double kNormal = 1.4826;  // makes the median absolute deviation of a normal distribution its standard deviation
constexpr double kStandardErrors = 4;
constexpr double kFailuresMore = 0.1;
constexpr double kTimesSlower = 3;
constexpr double kSlowerNs = 5e6;
constexpr double kMs = 1e6;

double median_of(std::vector<double> values) {
  const auto middle = values.begin() + static_cast<std::ptrdiff_t>(values.size() / 2);
  std::nth_element(values.begin(), middle, values.end());
  if (values.size() % 2 != 0) return *middle;
  return (*middle + *std::max_element(values.begin(), middle)) / 2;
}

struct Compared {
  std::size_t at;
  double value;
};

struct Peers {
  explicit Peers(const std::vector<Compared>& all) {
    std::vector<double> values;
    for (const Compared& one : all) values.push_back(one.value);
    median = median_of(values);
    for (double& value : values) value = std::abs(value - median);
    deviation = kNormal * median_of(std::move(values));
  }
  double median = 0;
  double deviation = 0;
};

void add_failing(std::span<const RequestSample> samples, const std::vector<Compared>& all, std::vector<Outlier>& out) {
  const Peers peers(all);
  for (const Compared& one : all) {
    const double requests = samples[one.at].requests();
    const double expected = (peers.median * requests + 1) / (requests + 2);  // never 0: nobody is judged by one request
    const double chance = kStandardErrors * std::sqrt(expected * (1 - expected) / requests);
    if (one.value - peers.median <= std::max({kFailuresMore, chance, kDeviations * peers.deviation})) continue;
    out.push_back({one.at, {}, fmt::format("error rate {:.0f}%, compared with {:.0f}% for other instances", one.value * 100, peers.median * 100)});
  }
}

void add_slow(const std::vector<Compared>& all, std::vector<Outlier>& out) {
  const Peers peers(all);
  const double usual = std::exp(peers.median);
  const double limit = std::max(usual * std::max(kTimesSlower, std::exp(kDeviations * peers.deviation)), usual + kSlowerNs);
  for (const Compared& one : all) {
    const bool known = std::any_of(out.begin(), out.end(), [&one](const Outlier& other) { return other.at == one.at; });
    if (known || std::exp(one.value) <= limit) continue;
    out.push_back({one.at, Duration(static_cast<std::int64_t>(limit)),
                   fmt::format("latency {:.1f} ms, compared with {:.1f} ms for other instances", std::exp(one.value) / kMs, usual / kMs)});
  }
}

}  // namespace

void RequestSample::answered(Duration took) {
  ++requests_;
  log_times_ += std::log(static_cast<double>(std::max<std::int64_t>(took.count(), 1)));
}

std::vector<Outlier> find_outliers(std::span<const RequestSample> samples) {
  std::vector<Compared> failures;
  std::vector<Compared> times;
  for (std::size_t at = 0; at < samples.size(); ++at) {
    if (samples[at].requests() < kComparedRequestsMin) continue;
    failures.push_back({at, samples[at].failures()});
    if (samples[at].has_times()) times.push_back({at, samples[at].log_time()});
  }
  std::vector<Outlier> out;
  if (failures.size() >= kComparedMin) add_failing(samples, failures, out);
  if (times.size() >= kComparedMin) add_slow(times, out);
  return out;
}

}  // namespace mesh::proxy
