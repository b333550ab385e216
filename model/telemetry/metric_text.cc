#include "model/telemetry/metric_text.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <optional>
#include <unordered_map>

#include "base/text/scan.h"

namespace mesh::model {

namespace {

// The value in quotes at the start of `text`, which is left behind them.
std::string take_quoted(std::string_view& text) {
  std::string value;
  std::size_t at = 1;
  for (; at < text.size() && text[at] != '"'; ++at) {
    const bool escaped = text[at] == '\\' && at + 1 < text.size();
    if (escaped) ++at;
    value += escaped && text[at] == 'n' ? '\n' : text[at];
  }
  text.remove_prefix(std::min(at + 1, text.size()));
  return value;
}

std::optional<MetricSeries> series_of(std::string_view line) {
  const std::size_t end = line.find_first_of("{ ");
  if (end == 0 || end == std::string_view::npos || line.starts_with('#')) return std::nullopt;
  MetricSeries series{.name = line.substr(0, end)};
  line.remove_prefix(end);
  while (line.starts_with('{') || line.starts_with(',')) {
    line.remove_prefix(1);
    const std::size_t equals = line.find('=');
    if (equals == std::string_view::npos) return std::nullopt;
    const std::string_view label = line.substr(0, equals);
    line.remove_prefix(equals + 1);
    series.labels.emplace(label, take_quoted(line));
  }
  if (line.starts_with('}')) line.remove_prefix(1);
  if (!line.starts_with(' ')) return std::nullopt;
  series.value = number_of(line.substr(1));
  return series;
}

template <class Take>
void for_each_line(std::string_view text, Take take) {
  while (!text.empty()) take(take_until(text, '\n'));
}

std::string_view without_value(std::string_view line) { return line.substr(0, line.rfind(' ')); }

}  // namespace

const std::string& MetricSeries::label(std::string_view key) const {
  static const std::string none;
  const auto found = labels.find(key);
  return found == labels.end() ? none : found->second;
}

double number_of(std::string_view text) {
  double value = 0;
  if (text == "+Inf") return std::numeric_limits<double>::infinity();
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

void for_each_growth(std::string_view before, std::string_view after, UniqueFunction<void(const MetricSeries&, double)> take) {
  std::unordered_map<std::string_view, double> old;
  for_each_line(before, [&](std::string_view line) {
    if (!line.starts_with('#')) old[without_value(line)] = number_of(line.substr(line.rfind(' ') + 1));
  });
  for_each_line(after, [&](std::string_view line) {
    const auto series = series_of(line);
    if (!series) return;
    const auto was = old.find(without_value(line));
    const bool goes_on = was != old.end() && was->second <= series->value;
    take(*series, series->value - (goes_on ? was->second : 0));
  });
}

double quantile(const std::map<double, double>& below, double share) {
  if (below.empty()) return 0;
  const double rank = share * below.rbegin()->second;
  double low = 0, before = 0;
  for (const auto& [bound, count] : below) {
    if (count >= rank && count > before) return std::isinf(bound) ? low : low + (bound - low) * (rank - before) / (count - before);
    low = bound;
    before = count;
  }
  return 0;
}

}  // namespace mesh::model
