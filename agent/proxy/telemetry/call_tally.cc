#include "agent/proxy/telemetry/call_tally.h"

#include <algorithm>

#include "base/hash.h"
#include "model/names.h"
#include "model/telemetry/path_template.h"

namespace mesh::proxy {

using model::ReasonCode;
using model::SliceCount;
using model::TrafficDimension;

namespace {

constexpr std::uint64_t kGrpcStatusKey = std::uint64_t{1} << 32;  // plus the gRPC status
constexpr std::uint8_t kWorkingPathReports = 30;

std::size_t traffic_latency_bucket(Duration took) {
  const double time = std::chrono::duration<double>(took).count();
  const auto& bounds = model::kTrafficLatencyBounds;
  return static_cast<std::size_t>(std::lower_bound(bounds.begin(), bounds.end(), time) - bounds.begin());
}

std::uint64_t status_key(const model::CallEnd& end) {
  return end.grpc_status != 0 ? kGrpcStatusKey + static_cast<std::uint32_t>(end.grpc_status)
                              : static_cast<std::uint32_t>(end.status);
}

// Whether the metrics record the request as canceled (499) or with a status that is not a server error.
bool lacks_error_status(const model::CallEnd& end) {
  if (!end.http) return false;
  if (end.status == 0) return end.reason == ReasonCode::ResetBySource;
  return end.status < 500 && !model::is_grpc_server_error(end.grpc_status);
}

// An application's own error has a status instead.
bool has_reason_slice(ReasonCode reason) {
  return reason != ReasonCode::Connected && reason != ReasonCode::FailureAnswered;
}

std::string slice_value(TrafficDimension dimension, std::uint64_t key, std::string text) {
  if (dimension == TrafficDimension::Reason) return std::string(enum_text(static_cast<ReasonCode>(key)));
  if (dimension == TrafficDimension::Status && key == 0) return "no response";
  if (dimension == TrafficDimension::Status)
    return key >= kGrpcStatusKey ? fmt::format("grpc-{}", key - kGrpcStatusKey) : std::to_string(key);
  // Clients choose paths, which end up in JSON and on terminals.
  for (char& c : text)
    if (static_cast<unsigned char>(c) < ' ' || static_cast<unsigned char>(c) > '~') c = '?';
  return text;
}

std::uint64_t tallied_micros(Duration time) {
  return static_cast<std::uint64_t>(std::chrono::round<microseconds>(time).count());
}

void add_slice_times(model::TrafficSlice& slice, const TalliedTimes& times) {
  const auto dimension = static_cast<TrafficDimension>(slice.dimension);
  if (dimension == TrafficDimension::Zone) return;
  add_slice_count(slice, SliceCount::Timed, times.timed);
  add_slice_count(slice, SliceCount::Micros, tallied_micros(times.time));
  if (dimension == TrafficDimension::CallerHost) return;
  add_slice_count(slice, SliceCount::Replies, times.replies);
  add_slice_count(slice, SliceCount::ErrorReplies, times.error_replies);
}

void add_round_trip(model::TrafficSlice& slice, Duration round_trip) {
  add_slice_count(slice, SliceCount::RoundTrips, 1);
  add_slice_count(slice, SliceCount::RoundTripMicros, tallied_micros(round_trip));
}

}  // namespace

void TalliedTimes::add(const TalliedTimes& more) {
  timed += more.timed;
  time += more.time;
  replies += more.replies;
  error_replies += more.error_replies;
}

TalliedInstance::TalliedInstance(const ServiceName& name, const MeshEndpoint* endpoint) : service(&name) {
  if (endpoint == nullptr) return;
  node_id = endpoint->node_id.text();
  id = endpoint->instance_id;
  zone = endpoint->zone;
  if (!endpoint->local && endpoint->native_address.port == 0 && !name.is_remote()) agent = &endpoint->mesh;
}

void CallTally::Counts::add(bool error, std::size_t bucket) {
  ++calls;
  errors += error ? 1U : 0U;
  if (bucket < kBuckets) ++latencies[bucket];
}

model::TrafficSlice CallTally::Counts::slice(TrafficDimension dimension, std::string value) const {
  model::TrafficSlice out;
  out.dimension = static_cast<std::uint32_t>(dimension);
  out.value = std::move(value);
  out.calls = calls;
  out.errors = errors;
  out.retried = retried;
  out.latencies.assign(latencies.begin(), latencies.end());
  while (!out.latencies.empty() && out.latencies.back() == 0) out.latencies.pop_back();
  add_slice_count(out, SliceCount::ClientErrors, client_errors);
  add_slice_times(out, times);
  return out;
}

void CallTally::count(const TalliedCall& call) {
  Pair* pair = find_pair(call.source, call.destination);
  if (pair == nullptr) return;
  const model::CallEnd& end = call.end;
  const bool error = call.result != model::CallResult::Succeeded;
  const std::size_t bucket = end.http ? traffic_latency_bucket(end.took) : kBuckets;
  const auto add = [&](Counts& counts, Duration tallied) {
    counts.add(error, bucket);
    if (!call.waited || *call.waited > kTimedRequestMax) return;
    ++counts.times.timed;
    counts.times.time += std::max(*call.waited - tallied, Duration{});
  };
  add(pair->total, call.tallied);
  pair->has_direct_calls = pair->has_direct_calls || call.direct;
  if (call.via_gateway || (end.http && (call.direct || call.source.is_person()))) {
    ++pair->extra.requests;
    if (end.reason == ReasonCode::DeniedByIntention || end.reason == ReasonCode::DeniedByDefault)
      pair->extra.denied += call.source.is_person() ? 1U : 0U;
    pair->extra.failed += call.result == model::CallResult::Failed ? 1U : 0U;
    pair->extra.rejected += call.result == model::CallResult::Rejected ? 1U : 0U;
    pair->extra.sent += call.sent;
    pair->extra.received += call.received;
  } else if (call.result == model::CallResult::Failed && lacks_error_status(end)) {
    ++pair->extra.failed;
  }
  if (!call.instance.id.empty()) add(instance_row(*pair, call.instance, error).counts, call.tallied);
  if (!call.subset.empty())
    row(pair->subsets, xxh3_64(call.subset), error, call.subset).counts.add(error, bucket);
  if (!call.path.empty()) add(path_row(*pair, call, error).counts, {});
  if (end.http) row(pair->statuses, status_key(end), error).counts.add(error, bucket);
  if (has_reason_slice(end.reason))
    row(pair->reasons, static_cast<std::uint64_t>(end.reason), error).counts.add(error, bucket);
  if ((end.status >= 400 || end.grpc_status != 0) && !error) [[unlikely]]
    count_client_error(*pair, call);
}

// Repeats the lookups of count(), so that other calls pay nothing for this.
void CallTally::count_client_error(Pair& pair, const TalliedCall& call) {
  ++pair.total.client_errors;
  if (!call.instance.id.empty()) ++instance_row(pair, call.instance, false).counts.client_errors;
  if (!call.subset.empty())
    ++row(pair.subsets, xxh3_64(call.subset), false, call.subset).counts.client_errors;
  if (!call.path.empty()) ++path_row(pair, call, false).counts.client_errors;
  ++row(pair.statuses, status_key(call.end), false).counts.client_errors;
  if (has_reason_slice(call.end.reason))
    ++row(pair.reasons, static_cast<std::uint64_t>(call.end.reason), false).counts.client_errors;
}

void CallTally::count_in_flight(const CallerName& source, const ServiceName& destination,
                                const TalliedInstance& instance, const TalliedFlight& flight,
                                Duration waited) {
  Pair* pair = find_pair(source, destination);
  if (pair == nullptr) return;
  Row& found = instance_row(*pair, instance, flight.stuck != 0);
  pair->total.times.time += waited;
  found.counts.times.time += waited;
  if (source.is_person()) {
    pair->extra.sent += flight.sent;
    pair->extra.received += flight.received;
  }
  if (!found.location) return;  // beyond the limit
  pair->has_flights = true;
  found.location->flight.stuck += flight.stuck;
  found.location->flight.sent += flight.sent;
  found.location->flight.received += flight.received;
}

void CallTally::count_turns(const CallerName& source, const ServiceName& destination,
                            const TalliedInstance& instance, const TalliedTimes& times, bool direct) {
  Pair* pair = find_pair(source, destination);
  if (pair == nullptr) return;
  pair->has_direct_calls = pair->has_direct_calls || direct;
  pair->total.times.add(times);
  pair->turns += times.timed;
  if (!instance.id.empty()) instance_row(*pair, instance, times.error_replies != 0).counts.times.add(times);
}

bool CallTally::has_calls() const {
  return std::ranges::any_of(
      pairs_, [](const auto& entry) { return !entry.second.total.empty() || entry.second.has_flights; });
}

void CallTally::count_retry(const CallerName& source, const ServiceName& destination,
                            const TalliedInstance& instance, ReasonCode reason) {
  Pair* pair = find_pair(source, destination);
  if (pair == nullptr) return;
  ++pair->total.retried;
  if (!instance.id.empty()) ++instance_row(*pair, instance, true).counts.retried;
  if (has_reason_slice(reason)) ++row(pair->reasons, static_cast<std::uint64_t>(reason), true).counts.retried;
}

bool CallTally::count_open(const CallerName& source, const ServiceName& destination) {
  Pair* pair = find_pair(source, destination);
  if (pair != nullptr) ++pair->open;
  return pair != nullptr;
}

void CallTally::count_closed(const CallerName& source, const ServiceName& destination) {
  if (Pair* pair = find_pair(source, destination)) --pair->open;
}

void CallTally::count_direct(const CallerName& source, const ServiceName& destination,
                             const TalliedConnection& ended) {
  Pair* pair = find_pair(source, destination);
  if (pair == nullptr) return;
  model::TrafficCounts counts{};
  model::count_traffic(counts, "meshd_proxy_closed_total", enum_text(ended.reason), 1);
  ++pair->extra.connections;
  pair->extra.not_connected += counts[model::TrafficColumn::NotConnected] > 0 ? 1U : 0U;
  pair->extra.denied += counts[model::TrafficColumn::Denied] > 0 ? 1U : 0U;
  pair->extra.sent += ended.sent;
  pair->extra.received += ended.received;
}

CallTally::Pair* CallTally::find_pair(const CallerName& source, const ServiceName& destination) {
  const std::uint64_t key = xxh3_64(destination.text(), xxh3_64(source.text()));
  if (const auto found = pairs_.find(key); found != pairs_.end()) return &found->second;
  if (model::is_gateway_listener(destination.text())) return nullptr;  // the call had no backend
  // Another site can create any number of callers, which must leave room for local ones.
  if (pairs_.size() >= model::kTrafficReportPairsMax / (source.is_remote() ? 2 : 1)) return nullptr;
  Pair& pair = pairs_[key];
  pair.source = source;
  pair.destination = destination;
  return &pair;
}

CallTally::Row& CallTally::row(Dimension& dimension, std::uint64_t key, bool error, std::string_view text,
                               std::size_t limit) {
  if (const auto found = dimension.rows.find(key); found != dimension.rows.end()) return found->second;
  const std::size_t quarters = error ? 4 : 3;
  if (dimension.rows.size() >= limit / 4 * quarters || rows_ >= kTalliedRowsMax / 4 * quarters)
    return dimension.other;
  ++rows_;
  Row& added = dimension.rows[key];
  added.text = text;
  return added;
}

CallTally::Row& CallTally::instance_row(Pair& pair, const TalliedInstance& instance, bool error) {
  const std::uint64_t key = xxh3_64(instance.id, xxh3_64(instance.node_id));
  Row& found = row(pair.instances, key, error, instance.id, kTalliedInstancesMax);
  if (!found.counts.empty() || &found == &pair.instances.other) return found;
  if (!found.location) found.location = std::make_unique<Location>();
  found.location->service = *instance.service;  // once per report, since a host may change its zone
  found.location->node_id = instance.node_id;
  found.location->zone = instance.zone;
  found.location->agent = instance.agent != nullptr ? *instance.agent : net::Address{};
  return found;
}

CallTally::Row& CallTally::path_row(Pair& pair, const TalliedCall& call, bool error) {
  auto& rows = pair.paths.rows;
  const bool may_be_scan = !error && (call.end.status >= 300 || call.end.status == 0);  // 0: canceled
  auto found = rows.find(xxh3_64(call.path));  // a path without IDs is its own template
  if (found == rows.end()) {
    path_.clear();
    model::append_path_template(path_, call.path);
    if (!may_be_scan) return row(pair.paths, xxh3_64(path_), error, path_);
    found = rows.find(xxh3_64(path_));
  }
  // An outage gives every path a row, even a scanner's.
  const bool is_stray =
      may_be_scan && (found == rows.end() || !(found->second.has_worked || found->second.works()));
  return is_stray ? pair.paths.other : found->second;
}

std::vector<model::PairCounts> CallTally::take(const ProxySnapshot& snapshot) {
  std::vector<model::PairCounts> taken;
  for (auto at = pairs_.begin(); at != pairs_.end();) {
    Pair& pair = at->second;
    const bool idle =
        pair.total.empty() && pair.open == 0 && pair.extra.connections == 0 && !pair.has_flights;
    if (!idle) taken.push_back(list(pair, snapshot));
    pair.total = {};
    pair.extra = {};
    pair.turns = 0;
    pair.has_direct_calls = false;
    pair.has_flights = false;
    // A path's first 4xx needs a row that exists, or it looks like a scan. Half of the rows may wait for one.
    std::size_t room = kTalliedValuesMax / 2;
    for (auto& [key, path] : pair.paths.rows)
      if (path.reports_kept != 0 && --path.reports_kept != 0) --room;
    for (auto& [key, path] : pair.paths.rows) {
      path.has_worked = path.has_worked || path.works();
      if (path.reports_kept == 0 ? !path.works() || room == 0 : path.counts.calls == 0) continue;
      if (std::exchange(path.reports_kept, kWorkingPathReports) == 0) --room;
    }
    for (Dimension* dimension : {&pair.instances, &pair.subsets, &pair.paths, &pair.statuses, &pair.reasons})
      reset(*dimension);
    if (idle) rows_ -= pair.paths.rows.size();
    at = idle ? pairs_.erase(at) : std::next(at);
  }
  links_.end_report();
  return taken;
}

// A value that was seen more than once keeps its row, so a scan of random paths cannot displace it.
void CallTally::reset(Dimension& dimension) {
  rows_ -= std::erase_if(dimension.rows, [](const auto& entry) {
    return entry.second.counts.calls + entry.second.counts.retried < 2 && entry.second.reports_kept == 0;
  });
  for (auto& [key, kept] : dimension.rows) kept.counts = {};
  dimension.other.counts = {};
}

model::PairCounts CallTally::list(const Pair& pair, const ProxySnapshot& snapshot) {
  model::PairCounts out;
  out.source = pair.source.text();
  out.destination = pair.destination.text();
  out.counts.resize(model::TrafficColumn::End);
  out.counts[model::TrafficColumn::Calls] = pair.total.calls;
  out.counts[model::TrafficColumn::Errors] = pair.total.errors;
  out.counts[model::TrafficColumn::Requests] = pair.extra.requests;
  out.counts[model::TrafficColumn::Failed] = pair.extra.failed;
  out.counts[model::TrafficColumn::Rejected] = pair.extra.rejected;
  out.counts[model::TrafficColumn::Sent] = pair.extra.sent;
  out.counts[model::TrafficColumn::Received] = pair.extra.received;
  out.counts[model::TrafficColumn::Connections] = pair.extra.connections;
  out.counts[model::TrafficColumn::NotConnected] = pair.extra.not_connected;
  out.counts[model::TrafficColumn::Denied] = pair.extra.denied;
  std::ranges::copy(pair.total.latencies, &out.counts[model::TrafficColumn::Latency]);
  const TalliedTimes& times = pair.total.times;
  out.counts[model::TrafficColumn::Timed] = times.timed;
  out.counts[model::TrafficColumn::Micros] = tallied_micros(times.time);
  out.counts[model::TrafficColumn::Replies] = times.replies;
  out.counts[model::TrafficColumn::ErrorReplies] = times.error_replies;
  out.counts[model::TrafficColumn::Turns] = pair.turns;
  model::TrafficSlice caller = pair.total.slice(TrafficDimension::CallerHost, snapshot.node_name);
  caller.retried = 0;
  list_instances(pair, snapshot, out, caller);
  list_values(pair.subsets, TrafficDimension::Subset, out);
  list_values(pair.paths, TrafficDimension::Path, out);
  list_values(pair.statuses, TrafficDimension::Status, out);
  list_values(pair.reasons, TrafficDimension::Reason, out);
  if (!pair.source.is_remote() && !pair.has_direct_calls && (caller.calls != 0 || !times.empty()))
    out.slices.push_back(std::move(caller));
  return out;
}

void CallTally::list_instances(const Pair& pair, const ProxySnapshot& snapshot, model::PairCounts& out,
                               model::TrafficSlice& caller) {
  bool has_zones = false;
  for (const auto& [key, instance] : pair.instances.rows) {
    const Counts& counts = instance.counts;
    Location& location = *instance.location;
    const TalliedFlight flight = std::exchange(location.flight, {});
    if (counts.empty() && flight.empty()) continue;
    const std::string host = host_name(snapshot, location.service, location.node_id);
    model::TrafficSlice slice =
        counts.slice(TrafficDimension::Instance, fmt::format("{}/{}", host, instance.text));
    add_slice_count(slice, SliceCount::Stuck, flight.stuck);
    add_slice_count(slice, SliceCount::Sent, flight.sent);
    add_slice_count(slice, SliceCount::Received, flight.received);
    out.slices.push_back(slice);
    slice.dimension = static_cast<std::uint32_t>(TrafficDimension::Host);
    slice.value = host;
    const net::SentSegments link = links_.take({pair.source, location.service, location.node_id});
    add_slice_count(slice, SliceCount::Segments, link.total);
    add_slice_count(slice, SliceCount::Retransmits, link.retransmitted);
    const auto round_trip =
        location.agent.port == 0 ? std::nullopt : links_.round_trip({location.node_id, host, location.agent});
    if (round_trip) {
      add_round_trip(slice, *round_trip);
      add_round_trip(caller, *round_trip);
    }
    out.slices.push_back(std::move(slice));
    if (location.zone.empty() || !counts.has_calls()) continue;
    out.slices.push_back(counts.slice(TrafficDimension::Zone, location.zone));
    has_zones = true;
  }
  const Counts& other = pair.instances.other.counts;
  if (other.empty()) return;
  const std::string value(model::kOtherSlices);
  out.slices.push_back(other.slice(TrafficDimension::Instance, value));
  out.slices.push_back(other.slice(TrafficDimension::Host, value));
  if (has_zones && other.has_calls()) out.slices.push_back(other.slice(TrafficDimension::Zone, value));
}

void CallTally::list_values(const Dimension& values, TrafficDimension dimension, model::PairCounts& out) {
  for (const auto& [key, value] : values.rows)
    if (!value.counts.empty())
      out.slices.push_back(value.counts.slice(dimension, slice_value(dimension, key, value.text)));
  if (!values.other.counts.empty())
    out.slices.push_back(values.other.counts.slice(dimension, std::string(model::kOtherSlices)));
}

}  // namespace mesh::proxy
