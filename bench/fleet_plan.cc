#include "bench/fleet_plan.h"

#include <array>
#include <fstream>

#include "base/schema/message_json.h"
#include "base/text/json.h"

namespace mesh::bench {
namespace {

// These two are as in fleet_app.py.
constexpr std::array kPaths = {"/orders", "/orders/search", "/status"};
constexpr std::uint64_t kCallsPerStep = 24;  // to each upstream

constexpr std::size_t kTypicalLatencyBucket = 4;  // up to 1 ms
constexpr std::uint64_t kBytesPerCall = 100;
constexpr std::uint64_t kMicrosPerCall = 800;
constexpr std::uint64_t kRoundTripMicros = 200;

Result<HostPlan> parse_host(std::string_view line) {
  MESH_TRY(json, parse_json(line));
  MESH_TRY(address, net::IpAddress::parse(json.view_at("address")));
  HostPlan host{json.string_at("name"), address, {}};
  for (const JsonValue& service : json.at("services").items()) {
    MESH_TRY(definition, from_json<model::ServiceDefinition>(service));
    host.services.push_back(std::move(definition));
  }
  return host;
}

model::TrafficSlice slice_of(model::TrafficDimension dimension, std::string value, std::uint64_t calls) {
  model::TrafficSlice slice;
  slice.dimension = static_cast<std::uint32_t>(dimension);
  slice.value = std::move(value);
  slice.calls = calls;
  slice.latencies.resize(kTypicalLatencyBucket + 2);
  slice.latencies[kTypicalLatencyBucket] = calls - 1;
  slice.latencies.back() = 1;
  if (dimension == model::TrafficDimension::Status) return slice;
  add_slice_count(slice, model::SliceCount::Timed, calls);
  add_slice_count(slice, model::SliceCount::Micros, calls * kMicrosPerCall);
  if (dimension == model::TrafficDimension::Instance || dimension == model::TrafficDimension::Path)
    return slice;
  add_slice_count(slice, model::SliceCount::RoundTrips, 1);
  add_slice_count(slice, model::SliceCount::RoundTripMicros, kRoundTripMicros);
  return slice;
}

}  // namespace

Result<FleetPlan> FleetPlan::read(const std::string& path) {
  FleetPlan plan;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    MESH_TRY(host, parse_host(line).context("in line {} of {}", plan.hosts_.size() + 1, path));
    for (const model::ServiceDefinition& service : host.services) {
      plan.services_[service.name].hosts.push_back(host.name);
      for (const model::Upstream& upstream : service.upstreams)
        plan.services_[upstream.name].callers.insert(service.name);
    }
    plan.hosts_.push_back(std::move(host));
  }
  if (plan.hosts_.empty()) return error(Code::Invalid, "cannot read any host from {}", path);
  return plan;
}

std::vector<model::PairCounts> FleetPlan::calls_from(const HostPlan& host) const {
  using enum model::TrafficDimension;
  std::vector<model::PairCounts> pairs;
  for (const model::ServiceDefinition& service : host.services) {
    for (const model::Upstream& upstream : service.upstreams) {
      model::PairCounts& pair = pairs.emplace_back(model::PairCounts{service.name, upstream.name});
      pair.counts.resize(model::TrafficColumn::End);
      pair.counts[model::TrafficColumn::Calls] = pair.counts[model::TrafficColumn::Requests] = kCallsPerStep;
      pair.counts[model::TrafficColumn::Latency + kTypicalLatencyBucket] = kCallsPerStep;
      pair.counts[model::TrafficColumn::Received] = kCallsPerStep * kBytesPerCall;
      pair.counts[model::TrafficColumn::Timed] = kCallsPerStep;
      pair.counts[model::TrafficColumn::Micros] = kCallsPerStep * kMicrosPerCall;
      const std::vector<std::string>& targets = services_.at(upstream.name).hosts;
      for (const std::string& target : targets) {
        const std::uint64_t calls = std::max<std::uint64_t>(kCallsPerStep / targets.size(), 1);
        pair.slices.push_back(slice_of(Instance, fmt::format("{}/{}", target, upstream.name), calls));
        pair.slices.push_back(slice_of(Host, target, calls));
        model::add_slice_count(pair.slices.back(), model::SliceCount::Segments, calls);
      }
      for (const char* path : kPaths)
        pair.slices.push_back(slice_of(Path, path, kCallsPerStep / kPaths.size()));
      pair.slices.push_back(slice_of(Status, "200", kCallsPerStep));
      pair.slices.push_back(slice_of(CallerHost, host.name, kCallsPerStep));
    }
  }
  return pairs;
}

std::vector<model::Flow> FleetPlan::flows_to(const HostPlan& host, WallTime now) const {
  model::Flow flow;
  flow.protocol = model::Protocol::Http;
  flow.method = "GET";
  flow.first_seen = flow.last_seen = now;
  flow.count = kCallsPerStep;
  std::vector<model::Flow> flows;
  for (const model::ServiceDefinition& service : host.services) {
    flow.destination = service.name;
    for (const std::string& caller : services_.at(service.name).callers) {
      flow.source = caller;
      for (const char* path : kPaths) flows.emplace_back(flow).path = path;
    }
  }
  return flows;
}

}  // namespace mesh::bench
