#include "model/telemetry/traffic_history.h"

#include <algorithm>

#include "model/policy/authorize.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PairCounts, MESH_PAIR_COUNTS_FIELDS)
MESH_MESSAGE_TABLE(TrafficStep, MESH_TRAFFIC_STEP_FIELDS)
MESH_MESSAGE_TABLE(TrafficReport, MESH_TRAFFIC_REPORT_FIELDS)
MESH_MESSAGE_TABLE(TrafficReportResponse, MESH_TRAFFIC_REPORT_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(TrafficQuery, MESH_TRAFFIC_QUERY_FIELDS)
MESH_MESSAGE_TABLE(TrafficHistory, MESH_TRAFFIC_HISTORY_FIELDS)

namespace {

using EndpointPair = std::pair<std::string_view, std::string_view>;
using CountsByPair = std::map<EndpointPair, TrafficCounts>;

constexpr Duration kTrafficCoarseStep = minutes(1);

WallTime step_start(WallTime time, Duration step) { return time - time.time_since_epoch() % step; }

template <class Counts>
void add_counts(TrafficCounts& total, const Counts& more) {
  for (std::size_t i = 0; i < total.size(); ++i) total[i] += static_cast<double>(more[i]);
}

// The pair as the caller may see it. Filters apply to these names, so they cannot reveal a hidden one.
std::optional<EndpointPair> visible_pair(Rights& rights, EndpointPair pair) {
  bool visible = false;
  for (std::string_view* name : {&pair.first, &pair.second}) {
    if (!rights.shows(to_read_endpoint(*name)))
      *name = kHiddenEndpoint;
    else if (rights.allows(to_read(AclResource::Operator)))
      visible = true;
    else if (!is_node_source(*name))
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
    return std::pair(row.requests + row.connections, row.sent + row.received);
  });
  return rows;
}

}  // namespace

// The period of a query, with the totals of its steps. The first and last steps may be partial.
struct TrafficTable::Window {
  Duration step;
  WallTime from;
  WallTime to;
  std::map<WallTime, TrafficCounts> steps{};
};

void TrafficTable::add_to(Slots& slots, const PairCounts& pair, WallTime start, Duration retention) {
  if (slots.empty() || slots.back().start < start) {
    std::erase_if(slots, [&](const Slot& slot) { return slot.start < start - retention; });
    slots.push_back({start});
  }
  auto& counts = slots.back().counts;
  for (std::size_t i = 0; i < std::min(counts.size(), pair.counts.size()); ++i)
    counts[i] += static_cast<float>(pair.counts[i]);
}

void TrafficTable::add(const TrafficReport& report, WallTime now) {
  if (now - swept_ >= kTrafficCoarseStep) {
    swept_ = now;
    std::erase_if(
        pairs_, [now](const auto& pair) { return pair.second.fine.back().start < now - kTrafficPeriodMax; });
  }
  const WallTime start = step_start(std::max(now - kTrafficStep / 2, started_), kTrafficStep);
  for (const PairCounts& counts : report.pairs) {
    std::pair key(counts.source, counts.destination);
    if (pairs_.size() >= kTrafficPairsMax && !pairs_.contains(key)) {
      dropped_ = now;
      continue;
    }
    Pair& pair = pairs_[std::move(key)];
    add_to(pair.fine, counts, start, kTrafficFinePeriod);
    add_to(pair.coarse, counts, step_start(start, kTrafficCoarseStep),
           kTrafficPeriodMax + kTrafficCoarseStep);
  }
}

TrafficTable::Window TrafficTable::window(Duration since, WallTime now) const {
  since = std::clamp(since, kTrafficStep, kTrafficPeriodMax);
  const Duration step = since <= kTrafficFinePeriod ? kTrafficStep : kTrafficCoarseStep;
  const WallTime first = step_start(started_, kTrafficStep);
  const WallTime to = std::max(step_start(now - kTrafficReportWindow, kTrafficStep), first);
  Window period{step, std::max(step_start(to - since, step), first), to};
  for (WallTime start = step_start(period.from, step); std::max(start, period.from) < to; start += step)
    period.steps[start] = {};
  return period;
}

TrafficCounts TrafficTable::sum(const Pair& pair, Window& period) {
  TrafficCounts total{};
  const auto include = [&](const Slot& slot) {
    const auto step = period.steps.find(step_start(slot.start, period.step));
    if (step == period.steps.end()) return;
    add_counts(step->second, slot.counts);
    add_counts(total, slot.counts);
  };
  // The current minute comes from the fine slots, because its coarse slot includes an unfinished step.
  const WallTime fine_from = period.step == kTrafficStep ? WallTime() : step_start(period.to, period.step);
  for (const Slot& slot : pair.coarse)
    if (slot.start < fine_from) include(slot);
  for (const Slot& slot : pair.fine)
    if (slot.start >= fine_from && slot.start < period.to) include(slot);
  return total;
}

TrafficHistory TrafficTable::read(const TrafficQuery& query, Rights rights, WallTime now) const {
  Window period = window(query.since, now);
  CountsByPair pairs;
  CountsByPair services;
  TrafficCounts total{};
  for (const auto& [names, pair] : pairs_) {
    const auto shown = visible_pair(rights, names);
    if (!shown || !selects_pair(query, *shown)) continue;
    const TrafficCounts counts = sum(pair, period);
    if (counts == TrafficCounts{}) continue;
    add_counts(pairs[*shown], counts);
    add_counts(services[{{}, shown->second}], counts);
    add_counts(total, counts);
  }
  const Duration length = period.to - period.from;
  TrafficHistory history{.from = period.from,
                         .to = period.to,
                         .step_seconds = static_cast<std::uint32_t>(period.step / seconds(1)),
                         .filtered = rights.filtered(),
                         .truncated = dropped_ >= period.from,
                         .total = traffic_rates(total, length),
                         .pairs = busiest_first(pairs, length),
                         .services = busiest_first(services, length)};
  for (const auto& [start, counts] : period.steps) {
    const Duration covered = std::min(start + period.step, period.to) - std::max(start, period.from);
    history.series.emplace_back(traffic_rates(counts, covered)).time = start;
  }
  return history;
}

}  // namespace mesh::model
