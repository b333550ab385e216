#include "model/telemetry/traffic_history.h"

#include <algorithm>
#include <tuple>

#include "model/policy/authorize.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PairCounts, MESH_PAIR_COUNTS_FIELDS)
MESH_MESSAGE_TABLE(TrafficStep, MESH_TRAFFIC_STEP_FIELDS)
MESH_MESSAGE_TABLE(TrafficReport, MESH_TRAFFIC_REPORT_FIELDS)
MESH_MESSAGE_TABLE(TrafficReportResponse, MESH_TRAFFIC_REPORT_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(TrafficQuery, MESH_TRAFFIC_QUERY_FIELDS)
MESH_MESSAGE_TABLE(TrafficGroup, MESH_TRAFFIC_GROUP_FIELDS)
MESH_MESSAGE_TABLE(TrafficGap, MESH_TRAFFIC_GAP_FIELDS)
MESH_MESSAGE_TABLE(TrafficHistory, MESH_TRAFFIC_HISTORY_FIELDS)

namespace {

using EndpointPair = std::pair<std::string_view, std::string_view>;
using CountsByPair = std::map<EndpointPair, TrafficCounts>;

template <class Counts>
void add_counts(TrafficCounts& total, const Counts& more) {
  for (std::size_t i = 0; i < std::min(total.size(), more.size()); ++i)
    total[i] += static_cast<double>(more[i]);
}

// The pair as the caller may see it. Filters apply to these names, so they cannot reveal a hidden one.
std::optional<EndpointPair> visible_pair(Rights& rights, EndpointPair pair) {
  bool visible = false;
  pair.first = shown_source(rights, pair.first, pair.second);
  for (std::string_view* name : {&pair.first, &pair.second}) {
    if (!rights.shows(to_read_endpoint(*name)))
      *name = kHiddenEndpoint;
    else if (rights.allows(to_read(AclResource::Operator)))
      visible = true;
    else if (is_service_source(*name))
      visible = visible || rights.shows(intentions_to(*name, AclAccess::Read));
  }
  return visible ? std::optional(pair) : std::nullopt;
}

bool selects_pair(const TrafficQuery& query, EndpointPair pair) {
  return (query.service.empty() || query.service == pair.first || query.service == pair.second) &&
         (query.source.empty() || query.source == pair.first) &&
         (query.destination.empty() || query.destination == pair.second);
}

std::vector<TrafficRates> busiest_first(const CountsByPair& totals, Duration period) {
  std::vector<TrafficRates> rows;
  for (const auto& [pair, counts] : totals) {
    TrafficRates& row = rows.emplace_back(traffic_rates(counts, period));
    std::tie(row.source, row.destination) = pair;
  }
  std::ranges::stable_sort(rows, std::greater(), [](const TrafficRates& row) {
    return std::pair(row.requests + row.connections + row.turns, row.sent + row.received);
  });
  return rows;
}

}  // namespace

WallTime traffic_step_start(WallTime time, Duration step) { return time - time.time_since_epoch() % step; }

Result<TrafficDimension> parse_traffic_dimension(std::string_view text) {
  if (const auto dimension = enum_from_text<TrafficDimension>(text)) return *dimension;
  return error(Code::Invalid,
               "by: \"{}\" is not instance, host, zone, subset, path, status, reason or caller-host", text);
}

TrafficAggregator::TrafficAggregator(TrafficQuery query, Rights rights, TrafficWindow window)
    : query_(std::move(query)),
      by_(enum_from_text<TrafficDimension>(query_.by)),
      rights_(std::move(rights)),
      window_(window),
      covered_(window.from) {}

// Returns end() if there are too many pairs.
TrafficAggregator::Rows::iterator TrafficAggregator::find_row(const PairCounts& pair, Rows::iterator hint) {
  if (hint != rows_.end() && hint->first.first == pair.source && hint->first.second == pair.destination)
    return hint;
  Names names(pair.source, pair.destination);
  const auto known = rows_.find(names);
  if (known != rows_.end() || rows_.size() >= 2 * kTrafficPairsMax) return known;
  Row row;
  if (const auto shown = visible_pair(rights_, names); shown && selects_pair(query_, *shown)) {
    row.shown = Names(shown->first, shown->second);
    row.selected = true;
  }
  return rows_.emplace(std::move(names), std::move(row)).first;
}

void TrafficAggregator::add(const TrafficStep& step) {
  Point& point = points_[traffic_step_start(step.start, window_.step)];
  WallTime start = step.start;
  for (std::uint64_t bits = step.recorded; bits != 0; bits >>= 1, start += kTrafficStep) {
    if ((bits & 1) == 0) continue;
    if (start > covered_) gaps_.push_back({covered_, start});
    covered_ = start + kTrafficStep;
    point.recorded += kTrafficStep;
  }
  truncated_ = truncated_ || step.truncated;
  missing_reports_ += step.missing_reports;
  auto next = rows_.begin();  // steps are sorted like the rows, which saves most lookups
  for (const PairCounts& pair : step.pairs) {
    next = find_row(pair, next);
    if (next == rows_.end()) {
      truncated_ = true;
      continue;
    }
    Row& row = (next++)->second;
    if (!row.selected) continue;
    add_counts(row.counts, pair.counts);
    add_counts(point.counts, pair.counts);
    if (by_) add_slices(pair, row.shown);
  }
}

bool TrafficAggregator::shows(const TrafficSlice& slice, const Names& shown) {
  using By = TrafficDimension;
  if (by_ == By::Status || by_ == By::Reason) return true;
  if ((by_ == By::CallerHost ? shown.first : shown.second) == kHiddenEndpoint) return false;
  if (by_ == By::Zone || by_ == By::Subset || by_ == By::Path || slice.value == kOtherSlices) return true;
  const std::string_view value = slice.value;
  return rights_.shows(to_read(AclResource::Node, value.substr(0, value.find('/'))));
}

void TrafficAggregator::add_slices(const PairCounts& pair, const Names& shown) {
  if (pair.slices.empty() && pair.counts.size() > TrafficColumn::Calls &&
      pair.counts[TrafficColumn::Calls] != 0)
    truncated_ = true;
  for (const TrafficSlice& slice : pair.slices) {
    if (slice.dimension != static_cast<std::uint32_t>(*by_)) continue;
    const auto count = [&slice](SliceCount which) { return static_cast<double>(slice_count(slice, which)); };
    const bool is_timed = count(SliceCount::Timed) + count(SliceCount::Micros) > 0;
    if (slice.calls + slice.retried == 0 && !slice.extras.empty() && !is_timed)
      continue;  // only open connections
    std::string name = shows(slice, shown) ? slice.value : std::string(kHiddenEndpoint);
    if (groups_.size() >= kTrafficGroupsMax * (slice.errors == 0 ? 1U : 2U) && !groups_.contains(name))
      name = kOtherSlices;
    Group& group = groups_[name];
    group.retried += static_cast<double>(slice.retried);
    group.client_errors += count(SliceCount::ClientErrors);
    group.round_trips += count(SliceCount::RoundTrips);
    group.round_trip_micros += count(SliceCount::RoundTripMicros);
    group.counts[TrafficColumn::Timed] += count(SliceCount::Timed);
    group.counts[TrafficColumn::Micros] += count(SliceCount::Micros);
    group.counts[TrafficColumn::Replies] += count(SliceCount::Replies);
    group.counts[TrafficColumn::ErrorReplies] += count(SliceCount::ErrorReplies);
    group.counts[TrafficColumn::Calls] += static_cast<double>(slice.calls);
    group.counts[TrafficColumn::Errors] += static_cast<double>(slice.errors);
    for (std::size_t i = 0; i < std::min(slice.latencies.size(), kTrafficLatencyBounds.size() + 1); ++i)
      group.counts[TrafficColumn::Latency + i] += static_cast<double>(slice.latencies[i]);
  }
}

std::vector<TrafficGroup> TrafficAggregator::groups(Duration period) const {
  std::vector<TrafficGroup> rows;
  const double time = std::chrono::duration<double>(std::max(period, kTrafficStep)).count();
  for (const auto& [name, group] : groups_) {
    const TrafficRates rates = traffic_rates(group.counts, period);
    const double calls = group.counts[TrafficColumn::Calls];
    std::optional<double> round_trip;
    if (group.round_trips > 0) round_trip = group.round_trip_micros / group.round_trips / 1e6;
    rows.push_back({name, rates.calls, rates.errors, group.retried / time, rates.median, rates.p99,
                    calls > 0 ? std::min(group.client_errors / calls, 1.0) : 0, rates.mean, round_trip,
                    rates.error_replies});
  }
  std::ranges::stable_sort(rows, std::greater(), [](const TrafficGroup& row) {
    return std::tuple(row.errors * row.calls, row.retried, row.error_replies.value_or(0),
                      row.client_errors * row.calls, row.calls, row.mean);
  });
  return rows;
}

TrafficHistory TrafficAggregator::finish() const {
  CountsByPair pairs;
  CountsByPair services;
  for (const auto& [names, row] : rows_) {
    if (!row.selected) continue;
    add_counts(pairs[row.shown], row.counts);
    add_counts(services[{{}, row.shown.second}], row.counts);
  }
  TrafficHistory history{.from = window_.from,
                         .to = window_.to,
                         .step_seconds = static_cast<std::uint32_t>(window_.step / seconds(1)),
                         .filtered = rights_.filtered(),
                         .truncated = truncated_,
                         .gaps = gaps_,
                         .extended = true,
                         .missing_reports = missing_reports_};
  if (covered_ < window_.to) history.gaps.push_back({covered_, window_.to});
  Point all;
  for (const auto& [start, point] : points_) {
    history.series.emplace_back(traffic_rates(point.counts, point.recorded)).time = start;
    add_counts(all.counts, point.counts);
    all.recorded += point.recorded;
  }
  history.total = traffic_rates(all.counts, all.recorded);
  history.pairs = busiest_first(pairs, all.recorded);
  history.services = busiest_first(services, all.recorded);
  history.groups = groups(all.recorded);
  return history;
}

}  // namespace mesh::model
