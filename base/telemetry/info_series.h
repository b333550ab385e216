// A family of gauges whose information is in their labels. A series is 1 while it is part of the published
// set, and then 0 until it expires. One thread.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "base/telemetry/metrics.h"

namespace mesh {

class InfoSeries {
 public:
  InfoSeries() = default;  // exports nothing
  // A set may have up to half of options.series_max series, which leaves room for those that have ended.
  InfoSeries(MetricRegistry& registry, MetricOptions options) : size_max_(options.series_max / 2) {
    options.expires = true;
    family_ = registry.gauges(std::move(options));
  }

  // Adds a series to the next set, unless that is full.
  void add(std::initializer_list<std::string_view> values) {
    std::string key;
    for (const std::string_view value : values) key.append(value).push_back('\0');
    if (next_.size() < size_max_) next_.try_emplace(std::move(key), family_.with(values));
  }

  // Replaces the published set with the series that were added since the last call.
  void publish() {
    for (const auto& [key, gauge] : published_)
      if (!next_.contains(key)) gauge.set(0);
    for (const auto& [key, gauge] : next_) gauge.set(1);
    published_ = std::exchange(next_, {});
  }

 private:
  std::size_t size_max_ = 0;
  GaugeFamily family_;
  std::map<std::string, Gauge> published_;
  std::map<std::string, Gauge> next_;
};

}  // namespace mesh
