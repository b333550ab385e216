// Metrics: counters, gauges and histograms of one process part, read as Prometheus text.
//
//   MetricRegistry registry;                                     // one per daemon, owned by daemon/; no global one
//   Counter accepted = registry.counter({.name = "meshd_proxy_accepted_total", .help = "Connections accepted."});
//   CounterFamily errors = registry.counters({.name = "meshd_proxy_errors_total", .help = "...", .labels = {"service"}});
//   Counter web_errors = errors.with({"web"});                   // once, at set-up; keep the handle
//   accepted.add();                                              // on the hot path: about two loads and a store
//
// How it counts: each thread has cells of its own, so that counting takes no lock and no atomic read-modify-write, and no
// cache line is shared between writers. Reading adds up the cells of all threads without stopping them; a reading is
// therefore not one instant over all metrics, but no counter ever goes backwards. Cells of an ended thread keep their counts
// and pass to the next new thread. Sketch: 8 bytes per counter and thread that uses it, in blocks of 4 KiB.
//
// Threads: everything from any thread. Making metrics, with(), remove() and exemplars lock; counting does not. Ownership: handles
// and families are small copyable references; the registry outlives their use. A default-made handle counts nowhere, for tests and
// tools that have no registry.
//
// Labels are bounded: a family holds at most series_max series; values beyond it count in one series whose labels are all
// "other", and meshd_metric_series_overflow_total{metric=NAME} tells how often. Label values are cut at kLabelValueBytesMax
// and made valid UTF-8. No label value comes from an unauthenticated peer. Series of names that come and go expire: see expire().
//
// To add a metric: name it by Prometheus' conventions (meshd_ prefix, base unit last, _total for counters); grammar errors
// and one name with two meanings are CHECK failures.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/time.h"

namespace mesh {

inline constexpr std::size_t kSeriesMaxDefault = 500;         // per family, "other" apart
inline constexpr std::size_t kLabelValueBytesMax = 128;
inline constexpr std::size_t kMetricCellsMax = 512 * 1024;    // per registry; a counter takes 1, a histogram bounds + 2

struct MetricOptions {
  std::string name;
  std::string help;
  std::vector<std::string> labels = {};
  std::size_t series_max = kSeriesMaxDefault;
  bool expires = false;  // see MetricRegistry::expire()
  // Series whose label values an outside party chooses. Together they get at most half of series_max.
  std::function<bool(const std::vector<std::string>& values)> is_untrusted = {};
  // Rewrites the label values of a series. Those that become equal share one series.
  std::function<void(std::vector<std::string>& values)> relabel = {};
};

// Upper bounds (inclusive, ascending) of a histogram in raw integers, and how many raw units make an exported one.
struct HistogramScale {
  std::vector<std::uint64_t> bounds;
  double raw_per_unit = 1.0;

  [[nodiscard]] static HistogramScale latency();  // raw nanoseconds, exported seconds, 50 us to 10 s
};

namespace metric_detail {
class Family;
struct Series;
}  // namespace metric_detail

// A number that only grows.
class Counter {
 public:
  Counter() = default;
  void add(std::uint64_t n = 1) const;

 private:
  friend class metric_detail::Family;
  std::shared_ptr<metric_detail::Series> series_;
};

// A number that is set. One atomic for all threads: for levels that change seldom, not for the hot path.
class Gauge {
 public:
  Gauge() = default;
  void set(double value) const;
  void add(double delta) const;

 private:
  friend class metric_detail::Family;
  std::shared_ptr<metric_detail::Series> series_;
};

// How often values fell between bounds.
class Histogram {
 public:
  Histogram() = default;
  void observe(std::uint64_t raw) const;
  void observe(Duration d) const;  // REQUIRES a scale in nanoseconds; negative counts as 0
  // The same, and this becomes the exemplar of its bucket: OpenMetrics then leads from there to the trace.
  void observe(Duration d, std::string trace_id, WallTime when) const;

 private:
  friend class metric_detail::Family;
  std::shared_ptr<metric_detail::Series> series_;
};

// The series of one name, told apart by label values.
template <class Handle>
class MetricFamily {
 public:
  MetricFamily() = default;  // its handles count nowhere

  // One value per label, in the order of MetricOptions::labels.
  [[nodiscard]] Handle with(std::initializer_list<std::string_view> values) const;
  // Forgets a series, so that its place can be used again; false if there is none. REQUIRES its handles no longer used.
  bool remove(std::initializer_list<std::string_view> values) const;

 private:
  friend class MetricRegistry;
  explicit MetricFamily(metric_detail::Family* family) : family_(family) {}
  metric_detail::Family* family_ = nullptr;
};
using CounterFamily = MetricFamily<Counter>;
using GaugeFamily = MetricFamily<Gauge>;
using HistogramFamily = MetricFamily<Histogram>;

enum class MetricKind : std::uint8_t { Counter, Gauge, Histogram };

// One series as it is at a reading; borrowed until the call that shows it returns.
struct MetricSample {
  std::string_view name;
  MetricKind kind = MetricKind::Counter;
  std::vector<std::pair<std::string_view, std::string_view>> labels;
  double value = 0;         // of a histogram: the sum of what was observed
  std::uint64_t count = 0;  // of a histogram: how often
  std::vector<std::uint64_t> buckets{};  // a histogram's count per bucket; the last has no upper bound
};

class MetricRegistry {
 public:
  MetricRegistry();
  MetricRegistry(const MetricRegistry&) = delete;
  MetricRegistry& operator=(const MetricRegistry&) = delete;
  ~MetricRegistry();

  // The same name with the same kind and labels gives the same metric again.
  [[nodiscard]] Counter counter(MetricOptions options);
  [[nodiscard]] Gauge gauge(MetricOptions options);
  [[nodiscard]] Histogram histogram(MetricOptions options, HistogramScale scale);
  [[nodiscard]] CounterFamily counters(MetricOptions options);
  [[nodiscard]] GaugeFamily gauges(MetricOptions options);
  [[nodiscard]] HistogramFamily histograms(MetricOptions options, HistogramScale scale);

  // A value that exists elsewhere and is asked for at each reading, on the reading thread. read must not use this registry,
  // and what it uses must outlive the registry or be removed before by set-up order.
  void counter_function(MetricOptions options, std::function<double()> read);
  void gauge_function(MetricOptions options, std::function<double()> read);

  // To be called at intervals. Of families that expire, removes the series to which nobody has had a handle since the call before.
  // One that is asked for again starts at zero, which Prometheus takes for a reset.
  void expire();

  // Everything in the Prometheus text exposition format 0.0.4 (content type text/plain; version=0.0.4), sorted by name and
  // label values. Costs about a microsecond per series: on the API loop, never on a data loop.
  [[nodiscard]] std::string prometheus_text() const;
  // The same in OpenMetrics 1.0 (application/openmetrics-text; version=1.0.0), with exemplars.
  [[nodiscard]] std::string openmetrics_text() const;
  // The same series one by one, in the same order and at the same cost. `see` must not use this registry.
  void each(const std::function<void(const MetricSample&)>& see) const;
  // Like each(), for one family.
  void each_of(const std::string& name, const std::function<void(const MetricSample&)>& see) const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace mesh
