#include "agent/reports/traffic_backlog.h"

#include <algorithm>
#include <map>
#include <span>

#include "model/peering/service_key.h"

namespace mesh::agent {

using model::PairCounts;
using model::TrafficSlice;

namespace {

void add_columns(ListOf<std::uint64_t>& sum, const ListOf<std::uint64_t>& part) {
  if (sum.size() < part.size()) sum.resize(part.size());
  for (std::size_t i = 0; i < part.size(); ++i) sum[i] += part[i];
}

std::uint64_t slice_harm(const TrafficSlice& slice) {
  return slice.errors + slice.retried + slice_count(slice, model::SliceCount::ClientErrors) +
         slice_count(slice, model::SliceCount::Stuck) + slice_count(slice, model::SliceCount::ErrorReplies);
}

// A pooled connection has turns but no calls.
std::uint64_t slice_load(const TrafficSlice& slice) {
  return std::max(slice.calls, slice_count(slice, model::SliceCount::Timed));
}

// Keeps half of the limit for the values with the most errors, and the rest for the busiest ones.
void append_limited(std::vector<TrafficSlice> values, TrafficSlice other, ListOf<TrafficSlice>& out) {
  const bool locates = other.dimension == static_cast<std::uint32_t>(model::TrafficDimension::Instance) ||
                       other.dimension == static_cast<std::uint32_t>(model::TrafficDimension::Host);
  const std::size_t limit = locates ? kReportedInstancesMax : kReportedValuesMax;
  if (values.size() > limit) {
    std::ranges::sort(values, [](const TrafficSlice& a, const TrafficSlice& b) {
      return std::pair(slice_harm(a), slice_load(a)) > std::pair(slice_harm(b), slice_load(b));
    });
    std::ranges::sort(std::span(values).subspan(limit / 2), [](const TrafficSlice& a, const TrafficSlice& b) {
      return slice_load(a) > slice_load(b);
    });
    for (const TrafficSlice& rest : std::span(values).subspan(limit)) add_slice(other, rest);
    values.resize(limit);
  }
  for (TrafficSlice& value : values) out.push_back(std::move(value));
  if (other.calls + other.retried != 0 || !other.extras.empty()) out.push_back(std::move(other));
}

ListOf<TrafficSlice> merged_slices(const ListOf<TrafficSlice>& parts) {
  std::map<std::uint32_t, std::map<std::string, TrafficSlice>> dimensions;
  for (const TrafficSlice& part : parts) add_slice(dimensions[part.dimension][part.value], part);
  ListOf<TrafficSlice> out;
  for (auto& [dimension, by_value] : dimensions) {
    by_value.try_emplace(std::string(model::kOtherSlices));
    TrafficSlice other;
    std::vector<TrafficSlice> values;
    for (auto& [value, slice] : by_value) {
      slice.dimension = dimension;
      slice.value = value;
      (value == model::kOtherSlices ? other : values.emplace_back()) = std::move(slice);
    }
    append_limited(std::move(values), std::move(other), out);
  }
  return out;
}

std::vector<PairCounts> merged_pairs(std::vector<PairCounts> parts) {
  std::vector<PairCounts> pairs;
  std::map<std::pair<std::string, std::string>, std::size_t> positions;
  for (PairCounts& part : parts) {
    const auto [at, added] = positions.try_emplace({part.source, part.destination}, pairs.size());
    if (added) {
      pairs.emplace_back(std::move(part)).counts.resize(model::TrafficColumn::End);
      continue;
    }
    PairCounts& pair = pairs[at->second];
    add_columns(pair.counts, part.counts);
    for (TrafficSlice& slice : part.slices) pair.slices.push_back(std::move(slice));
  }
  return pairs;
}

}  // namespace

model::TrafficReport merge_traffic(std::vector<PairCounts> parts) {
  std::vector<PairCounts> pairs = merged_pairs(std::move(parts));
  // Another site chooses its callers' names, so they come last.
  const auto rank = [](const PairCounts& pair) {
    return std::tuple(!model::is_peer_key(pair.source), pair.counts[model::TrafficColumn::Errors],
                      pair.counts[model::TrafficColumn::Calls] + pair.counts[model::TrafficColumn::Turns]);
  };
  std::ranges::sort(pairs, [&rank](const PairCounts& a, const PairCounts& b) { return rank(a) > rank(b); });
  model::TrafficReport report;
  std::size_t remote = 0;
  std::size_t slices = 0;
  std::size_t slice_bytes = 0;
  for (PairCounts& pair : pairs) {
    if (report.pairs.size() == model::kTrafficReportPairsMax) break;
    if (model::is_peer_key(pair.source) && ++remote > model::kTrafficReportPairsMax / 2) break;
    pair.slices = merged_slices(pair.slices);
    std::size_t bytes = 0;
    for (const TrafficSlice& slice : pair.slices) bytes += encode(slice).size();
    if (slices + pair.slices.size() > kReportedSlicesMax || slice_bytes + bytes > kReportedSliceBytesMax) {
      pair.slices = ListOf<TrafficSlice>();
    } else {
      slices += pair.slices.size();
      slice_bytes += bytes;
    }
    report.pairs.push_back(std::move(pair));
  }
  return report;
}

bool TrafficBacklog::add(std::vector<PairCounts> parts, MonoTime now, bool last) {
  if (parts.empty() && !announced_ && (sequence_ != 0 || last)) return false;
  announced_ = !parts.empty() && !last;
  model::TrafficReport report = merge_traffic(std::move(parts));
  report.continues = announced_;
  report.sender = sender_;
  report.sequence = ++sequence_;
  batches_.push_back({now, std::move(report)});
  return true;
}

const model::TrafficReport* TrafficBacklog::next(MonoTime now) {
  while (!batches_.empty() && now - batches_.front().added > kTrafficBacklogTime) batches_.pop_front();
  if (batches_.empty()) return nullptr;
  Batch& oldest = batches_.front();
  oldest.traffic.age = now - oldest.added;
  return &oldest.traffic;
}

}  // namespace mesh::agent
