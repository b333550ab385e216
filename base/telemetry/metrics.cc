#include "base/telemetry/metrics.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <iterator>
#include <map>
#include <mutex>
#include <utility>

#include "base/check.h"
#include "base/telemetry/metric_cells.h"
#include "base/text/utf8.h"

namespace mesh {
namespace metric_detail {
namespace {

using LabelValues = std::vector<std::string>;

constexpr std::string_view kOther = "other";
constexpr std::string_view kTotal = "_total";

using Kind = MetricKind;

std::string_view kind_name(Kind kind) {
  switch (kind) {
    case Kind::Counter: return "counter";
    case Kind::Gauge: return "gauge";
    case Kind::Histogram: return "histogram";
  }
  return "untyped";
}

// [a-zA-Z_:][a-zA-Z0-9_:]*, labels without the colon (Prometheus data model).
bool is_metric_word(std::string_view word, bool colon_allowed) {
  const auto fits = [colon_allowed](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (colon_allowed && c == ':');
  };
  if (word.empty() || !fits(word.front())) return false;
  return std::all_of(word.begin(), word.end(), [&](char c) { return fits(c) || (c >= '0' && c <= '9'); });
}

void check_options(const MetricOptions& options, Kind kind) {
  CHECK(is_metric_word(options.name, true), "metric name \"{}\"", options.name);
  CHECK(options.name.ends_with(kTotal) == (kind == Kind::Counter), "{}: counters, and they alone, end in _total",
        options.name);
  for (const std::string& label : options.labels)
    CHECK(is_metric_word(label, false) && label != "le", "{}: label \"{}\"", options.name, label);
}

// At most kLabelValueBytesMax bytes of valid UTF-8.
std::string clean_label_value(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const std::size_t length = utf8_length(text);
    const std::string_view next = length == 0 ? std::string_view("\xef\xbf\xbd") : text.substr(0, length);
    if (out.size() + next.size() > kLabelValueBytesMax) break;
    out += next;
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return out;
}

void append_escaped(std::string& out, std::string_view text, bool quotes) {
  for (char c : text) {
    if (c == '\\') out += "\\\\";
    else if (c == '\n') out += "\\n";
    else if (c == '"' && quotes) out += "\\\"";
    else out.push_back(c);
  }
}

void append_number(std::string& out, double value) {
  if (std::isnan(value)) out += "NaN";
  else if (std::isinf(value)) out += value > 0 ? "+Inf" : "-Inf";
  else fmt::format_to(std::back_inserter(out), "{}", value);
}

std::uint64_t raw_of(Duration d) { return static_cast<std::uint64_t>(std::max<Duration::rep>(d.count(), 0)); }

enum class Format : std::uint8_t { Prometheus, OpenMetrics };

struct Exemplar {
  std::string trace_id;  // empty: none
  std::uint64_t raw = 0;
  WallTime when;
};

}  // namespace

// Shared by its family and its handles. Not on the cache line of their count, which copies of handles write.
struct alignas(64) Series {
  void add(std::uint32_t offset, std::uint64_t n) const { cells->add(first_cell + offset, n); }
  [[nodiscard]] std::uint64_t value(std::uint32_t offset) const {
    return cells->sum(first_cell + offset) - (baseline.empty() ? 0 : baseline[offset]);
  }
  [[nodiscard]] std::uint32_t buckets() const { return static_cast<std::uint32_t>(scale->bounds.size()) + 1; }
  [[nodiscard]] std::uint32_t bucket_of(std::uint64_t raw) const {
    return static_cast<std::uint32_t>(std::lower_bound(scale->bounds.begin(), scale->bounds.end(), raw) - scale->bounds.begin());
  }

  Cells* cells = nullptr;
  const HistogramScale* scale = nullptr;
  std::uint32_t first_cell = 0;         // a histogram has one for each bucket, then the sum
  bool unused = false;                  // at the last expire(), and since; guarded by the family's mutex
  std::vector<std::uint64_t> baseline;  // what the cells held when a removed series' place was taken over; empty: zeros
  std::atomic<double> gauge{0};
  mutable std::mutex mutex;
  std::vector<Exemplar> exemplars;  // by bucket, or none at all; guarded by mutex
};

class Family {
 public:
  Family(Kind kind, MetricOptions options, HistogramScale scale, std::shared_ptr<Cells> cells)
      : kind_(kind), options_(std::move(options)), scale_(std::move(scale)), cells_(std::move(cells)) {
    check_options(options_, kind);
    CHECK(std::is_sorted(scale_.bounds.begin(), scale_.bounds.end()));
  }

  [[nodiscard]] bool same_as(Kind kind, const MetricOptions& options) const {
    return kind_ == kind && options_.labels == options.labels;
  }
  void count_overflow_in(Counter counter) { overflow_ = counter; }
  void read_from(std::function<double()> read) { read_ = std::move(read); }

  template <class Handle>
  [[nodiscard]] Handle with(std::initializer_list<std::string_view> values);
  bool remove(std::initializer_list<std::string_view> values);
  void expire();

  void write_to(std::string& out, Format format) const;
  void show(const std::function<void(const MetricSample&)>& see) const;

 private:
  [[nodiscard]] LabelValues key_of(std::initializer_list<std::string_view> values) const;
  const std::shared_ptr<Series>& find_or_make(std::initializer_list<std::string_view> values);
  [[nodiscard]] std::shared_ptr<Series> make_series();
  [[nodiscard]] bool is_untrusted(const LabelValues& key) const {
    return options_.is_untrusted && options_.is_untrusted(key);
  }
  [[nodiscard]] std::uint32_t cells_per_series() const;

  void append_name(std::string& out, std::string_view suffix, const LabelValues& values, std::string_view le) const;
  void read_series(const Series& series, MetricSample& sample) const;
  void write_series(std::string& out, const LabelValues& values, const Series& series) const;
  void write_histogram(std::string& out, const LabelValues& values, const Series& series, Format format) const;
  void append_exemplar(std::string& out, const Series& series, std::uint32_t bucket) const;

  const Kind kind_;
  const MetricOptions options_;
  const HistogramScale scale_;
  const std::shared_ptr<Cells> cells_;
  Counter overflow_;
  std::function<double()> read_;

  mutable std::mutex mutex_;
  std::map<LabelValues, std::shared_ptr<Series>> series_;  // guarded by mutex_
  std::vector<std::uint32_t> free_cells_;                  // the first of each removed series; guarded by mutex_
  std::size_t untrusted_series_ = 0;                       // guarded by mutex_
};

template <class Handle>
Handle Family::with(std::initializer_list<std::string_view> values) {
  const std::lock_guard lock(mutex_);
  Handle handle;
  handle.series_ = find_or_make(values);
  handle.series_->unused = false;
  return handle;
}

bool Family::remove(std::initializer_list<std::string_view> values) {
  const std::lock_guard lock(mutex_);
  const auto found = series_.find(key_of(values));
  if (found == series_.end()) return false;
  free_cells_.push_back(found->second->first_cell);
  if (is_untrusted(found->first)) --untrusted_series_;
  series_.erase(found);
  return true;
}

// Only with() makes a first handle, and that waits for the lock.
void Family::expire() {
  if (!options_.expires) return;
  const std::lock_guard lock(mutex_);
  std::erase_if(series_, [this](const auto& entry) {
    Series& series = *entry.second;
    if (!std::exchange(series.unused, entry.second.use_count() == 1)) return false;
    free_cells_.push_back(series.first_cell);
    if (is_untrusted(entry.first)) --untrusted_series_;
    return true;
  });
}

LabelValues Family::key_of(std::initializer_list<std::string_view> values) const {
  CHECK(values.size() == options_.labels.size(), "{}: {} label values given", options_.name, values.size());
  LabelValues key;
  for (std::string_view value : values) key.push_back(clean_label_value(value));
  if (options_.relabel) options_.relabel(key);
  return key;
}

const std::shared_ptr<Series>& Family::find_or_make(std::initializer_list<std::string_view> values) {
  LabelValues key = key_of(values);
  if (const auto found = series_.find(key); found != series_.end()) return found->second;
  const bool over_share = is_untrusted(key) && untrusted_series_ >= options_.series_max / 2;
  if ((series_.size() >= options_.series_max || over_share) && !key.empty()) {
    overflow_.add();
    key.assign(key.size(), std::string(kOther));
    if (const auto found = series_.find(key); found != series_.end()) return found->second;
  }
  if (is_untrusted(key)) ++untrusted_series_;
  return series_.emplace(std::move(key), make_series()).first->second;
}

std::shared_ptr<Series> Family::make_series() {
  auto series = std::make_shared<Series>();
  series->cells = cells_.get();
  series->scale = &scale_;
  if (free_cells_.empty()) {
    series->first_cell = cells_->reserve(cells_per_series());
    return series;
  }
  series->first_cell = free_cells_.back();
  free_cells_.pop_back();
  for (std::uint32_t i = 0; i < cells_per_series(); ++i) series->baseline.push_back(cells_->sum(series->first_cell + i));
  return series;
}

std::uint32_t Family::cells_per_series() const {
  switch (kind_) {
    case Kind::Counter: return 1;
    case Kind::Gauge: return 0;
    case Kind::Histogram: return static_cast<std::uint32_t>(scale_.bounds.size()) + 2;
  }
  return 0;
}

// OpenMetrics names a family of counters without "_total", and escapes quotes in its help.
void Family::write_to(std::string& out, Format format) const {
  const std::lock_guard lock(mutex_);
  std::string_view name = options_.name;
  if (format == Format::OpenMetrics && kind_ == Kind::Counter) name.remove_suffix(kTotal.size());
  fmt::format_to(std::back_inserter(out), "# HELP {} ", name);
  append_escaped(out, options_.help, format == Format::OpenMetrics);
  fmt::format_to(std::back_inserter(out), "\n# TYPE {} {}\n", name, kind_name(kind_));
  if (read_) {
    append_name(out, "", {}, "");
    append_number(out, read_());
    out.push_back('\n');
    return;
  }
  for (const auto& [values, series] : series_) {
    if (kind_ == Kind::Histogram) write_histogram(out, values, *series, format);
    else write_series(out, values, *series);
  }
}

void Family::show(const std::function<void(const MetricSample&)>& see) const {
  const std::lock_guard lock(mutex_);
  MetricSample sample{.name = options_.name, .kind = kind_, .labels = {}};
  if (read_) {
    sample.value = read_();
    return see(sample);
  }
  for (const auto& [values, series] : series_) {
    sample.labels.clear();
    for (std::size_t i = 0; i < values.size(); ++i) sample.labels.emplace_back(options_.labels[i], values[i]);
    read_series(*series, sample);
    see(sample);
  }
}

void Family::read_series(const Series& series, MetricSample& sample) const {
  if (kind_ == Kind::Counter) sample.value = static_cast<double>(series.value(0));
  if (kind_ == Kind::Gauge) sample.value = series.gauge.load(std::memory_order_relaxed);
  if (kind_ != Kind::Histogram) return;
  sample.count = 0;
  sample.buckets.clear();
  for (std::uint32_t i = 0; i < series.buckets(); ++i) sample.count += sample.buckets.emplace_back(series.value(i));
  sample.value = static_cast<double>(series.value(series.buckets())) / scale_.raw_per_unit;
}

// "name_suffix{label="value",le="bound"} ".
void Family::append_name(std::string& out, std::string_view suffix, const LabelValues& values,
                         std::string_view le) const {
  out += options_.name;
  out += suffix;
  char before = '{';
  const auto append_label = [&](std::string_view label, std::string_view value) {
    out.push_back(std::exchange(before, ','));
    out += label;
    out += "=\"";
    append_escaped(out, value, true);
    out.push_back('"');
  };
  for (std::size_t i = 0; i < values.size(); ++i) append_label(options_.labels[i], values[i]);
  if (!le.empty()) append_label("le", le);
  out += before == '{' ? " " : "} ";
}

void Family::write_series(std::string& out, const LabelValues& values, const Series& series) const {
  append_name(out, "", values, "");
  if (kind_ == Kind::Counter) fmt::format_to(std::back_inserter(out), "{}", series.value(0));
  else append_number(out, series.gauge.load(std::memory_order_relaxed));
  out.push_back('\n');
}

void Family::write_histogram(std::string& out, const LabelValues& values, const Series& series, Format format) const {
  std::uint64_t count = 0;
  for (std::uint32_t i = 0; i < series.buckets(); ++i) {
    count += series.value(i);
    std::string le = "+Inf";
    if (i < scale_.bounds.size()) {
      le.clear();
      append_number(le, static_cast<double>(scale_.bounds[i]) / scale_.raw_per_unit);
    }
    append_name(out, "_bucket", values, le);
    fmt::format_to(std::back_inserter(out), "{}", count);
    if (format == Format::OpenMetrics) append_exemplar(out, series, i);
    out.push_back('\n');
  }
  append_name(out, "_sum", values, "");
  append_number(out, static_cast<double>(series.value(series.buckets())) / scale_.raw_per_unit);
  out.push_back('\n');
  append_name(out, "_count", values, "");
  fmt::format_to(std::back_inserter(out), "{}\n", count);
}

// " # {trace_id="ID"} value seconds-since-1970".
void Family::append_exemplar(std::string& out, const Series& series, std::uint32_t bucket) const {
  const std::lock_guard lock(series.mutex);
  if (series.exemplars.empty() || series.exemplars[bucket].trace_id.empty()) return;
  const Exemplar& exemplar = series.exemplars[bucket];
  out += " # {trace_id=\"";
  append_escaped(out, exemplar.trace_id, true);
  fmt::format_to(std::back_inserter(out), "\"}} {} {:.3f}", static_cast<double>(exemplar.raw) / scale_.raw_per_unit,
                 std::chrono::duration<double>(exemplar.when.time_since_epoch()).count());
}

}  // namespace metric_detail

using metric_detail::Family;
using metric_detail::Format;
using metric_detail::Kind;

HistogramScale HistogramScale::latency() {
  HistogramScale scale{.bounds = {}, .raw_per_unit = 1e9};
  for (std::uint64_t us : {50, 100, 250, 500, 1'000, 2'500, 5'000, 10'000, 25'000, 50'000, 100'000, 250'000, 500'000,
                           1'000'000, 2'500'000, 5'000'000, 10'000'000})
    scale.bounds.push_back(us * 1'000);
  return scale;
}

void Counter::add(std::uint64_t n) const {
  if (series_ != nullptr) series_->add(0, n);
}

void Gauge::set(double value) const {
  if (series_ != nullptr) series_->gauge.store(value, std::memory_order_relaxed);
}

void Gauge::add(double delta) const {
  if (series_ != nullptr) series_->gauge.fetch_add(delta, std::memory_order_relaxed);
}

void Histogram::observe(std::uint64_t raw) const {
  if (series_ == nullptr) return;
  series_->add(series_->bucket_of(raw), 1);
  series_->add(series_->buckets(), raw);
}

void Histogram::observe(Duration d) const { observe(metric_detail::raw_of(d)); }

void Histogram::observe(Duration d, std::string trace_id, WallTime when) const {
  if (series_ == nullptr) return;
  const std::uint64_t raw = metric_detail::raw_of(d);
  observe(raw);
  const std::lock_guard lock(series_->mutex);
  series_->exemplars.resize(series_->buckets());
  series_->exemplars[series_->bucket_of(raw)] = {std::move(trace_id), raw, when};
}

template <class Handle>
Handle MetricFamily<Handle>::with(std::initializer_list<std::string_view> values) const {
  return family_ == nullptr ? Handle() : family_->template with<Handle>(values);
}

template <class Handle>
bool MetricFamily<Handle>::remove(std::initializer_list<std::string_view> values) const {
  return family_ != nullptr && family_->remove(values);
}

template class MetricFamily<Counter>;
template class MetricFamily<Gauge>;
template class MetricFamily<Histogram>;

struct MetricRegistry::State {
  std::shared_ptr<metric_detail::Cells> cells = std::make_shared<metric_detail::Cells>();
  mutable std::mutex mutex;
  std::map<std::string, std::unique_ptr<Family>> families;  // guarded by mutex; entries live as long as the registry
  CounterFamily overflows;

  Family& find_or_make(Kind kind, MetricOptions options, HistogramScale scale) {
    const std::lock_guard lock(mutex);
    auto& family = families[options.name];
    if (family != nullptr) {
      CHECK(family->same_as(kind, options), "metric {} has two meanings", options.name);
      return *family;
    }
    const std::string name = options.name;
    family = std::make_unique<Family>(kind, std::move(options), std::move(scale), cells);
    family->count_overflow_in(overflows.with({name}));
    return *family;
  }

  [[nodiscard]] std::string text(Format format) const {
    const std::lock_guard lock(mutex);
    std::string out;
    for (const auto& [name, family] : families) family->write_to(out, format);
    return out;
  }
};

MetricRegistry::MetricRegistry() : state_(std::make_unique<State>()) {
  // Its own series are as many as there are names in the code, so it needs no bound from outside.
  state_->overflows = counters({.name = "meshd_metric_series_overflow_total",
                                .help = "Series dropped because their metric reached its label cardinality limit.",
                                .labels = {"metric"},
                                .series_max = kMetricCellsMax});
}

MetricRegistry::~MetricRegistry() = default;

CounterFamily MetricRegistry::counters(MetricOptions options) {
  return CounterFamily(&state_->find_or_make(Kind::Counter, std::move(options), {}));
}

GaugeFamily MetricRegistry::gauges(MetricOptions options) {
  return GaugeFamily(&state_->find_or_make(Kind::Gauge, std::move(options), {}));
}

HistogramFamily MetricRegistry::histograms(MetricOptions options, HistogramScale scale) {
  return HistogramFamily(&state_->find_or_make(Kind::Histogram, std::move(options), std::move(scale)));
}

Counter MetricRegistry::counter(MetricOptions options) { return counters(std::move(options)).with({}); }
Gauge MetricRegistry::gauge(MetricOptions options) { return gauges(std::move(options)).with({}); }
Histogram MetricRegistry::histogram(MetricOptions options, HistogramScale scale) {
  return histograms(std::move(options), std::move(scale)).with({});
}

void MetricRegistry::counter_function(MetricOptions options, std::function<double()> read) {
  state_->find_or_make(Kind::Counter, std::move(options), {}).read_from(std::move(read));
}

void MetricRegistry::gauge_function(MetricOptions options, std::function<double()> read) {
  state_->find_or_make(Kind::Gauge, std::move(options), {}).read_from(std::move(read));
}

void MetricRegistry::expire() {
  const std::lock_guard lock(state_->mutex);
  for (const auto& [name, family] : state_->families) family->expire();
}

std::string MetricRegistry::prometheus_text() const { return state_->text(Format::Prometheus); }

std::string MetricRegistry::openmetrics_text() const { return state_->text(Format::OpenMetrics) + "# EOF\n"; }

void MetricRegistry::each(const std::function<void(const MetricSample&)>& see) const {
  const std::lock_guard lock(state_->mutex);
  for (const auto& [name, family] : state_->families) family->show(see);
}

void MetricRegistry::each_of(const std::string& name, const std::function<void(const MetricSample&)>& see) const {
  const std::lock_guard lock(state_->mutex);
  if (const auto found = state_->families.find(name); found != state_->families.end()) found->second->show(see);
}

}  // namespace mesh
