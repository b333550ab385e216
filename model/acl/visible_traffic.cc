#include "model/acl/visible_traffic.h"

#include <algorithm>

#include "model/acl/viewer.h"
#include "model/peering/service_key.h"
#include "model/plan/record_notes.h"
#include "model/policy/authorize.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::model {
namespace {

// A destination can be GATEWAY:PORT.
std::string_view endpoint_owner(std::string_view name) { return name.substr(0, name.find(':')); }

// False if the caller may not see the call at all. An empty name is an unknown end.
bool hide_unreadable_ends(const Rights& rights, bool broad, std::string& source, std::string& destination) {
  bool visible = broad && source.empty() && destination.empty();
  for (std::string* name : {&source, &destination}) {
    if (name->empty() || *name == kHiddenEndpoint) continue;
    if (rights.allows(to_read_endpoint(endpoint_owner(*name))))
      visible = visible || broad || owns_service(rights, *name);
    else
      *name = kHiddenEndpoint;
  }
  return visible;
}

// Those that match the request's filter, with one row for those that hiding has made equal.
std::vector<Flow> merged_flows(std::string_view service, std::vector<Flow> flows) {
  std::map<FlowKey, Flow> merged;
  for (const Flow& flow : flows) {
    if (!service.empty() && !same_name(service, flow.source) && !same_name(service, flow.destination))
      continue;
    const auto [row, added] = merged.try_emplace(key_of(flow), flow);
    if (!added) add_flow(row->second, flow);
  }
  flows.clear();
  for (auto& [key, flow] : merged) flows.push_back(std::move(flow));
  return flows;
}

bool can_read_node(const Rights& rights, const std::string& node) {
  return node.empty() || rights.allows(to_read(AclResource::Node, node));
}

bool sees_callers_of(const Rights& rights, bool broad, std::string_view service) {
  return rights.allows(to_read_endpoint(service)) && (broad || owns_service(rights, service));
}

// A unit's name tells what the caller is, and an address which host it is.
std::vector<DirectFlow> visible_direct_flows(const Rights& rights, bool broad, std::string_view service,
                                             std::vector<DirectFlow> flows) {
  std::vector<DirectFlow> visible;
  for (DirectFlow& flow : flows) {
    if (!hide_unreadable_ends(rights, broad, flow.source, flow.destination)) continue;
    if (!service.empty() && !same_name(service, flow.source) && !same_name(service, flow.destination))
      continue;
    if (flow.source == kHiddenEndpoint || !can_read_node(rights, flow.node)) {
      flow.node = kHiddenEndpoint;
      flow.address = flow.unit = {};
    }
    visible.push_back(std::move(flow));
  }
  return visible;
}

void restrict_coverage(const Rights& rights, bool broad, RecordCoverage& coverage) {
  std::erase_if(coverage.uncounted,
                [&](const std::string& service) { return !sees_callers_of(rights, broad, service); });
  bool paths_only = true;
  const auto hidden = std::erase_if(coverage.gaps, [&](const RecordGap& gap) {
    if (can_read_node(rights, gap.node) &&
        (gap.service.empty() || sees_callers_of(rights, broad, gap.service)))
      return false;
    paths_only = paths_only && gap.paths_only;
    return true;
  });
  if (hidden != 0)
    coverage.gaps.push_back({.text = "a host or service that ACLs hide has a gap", .paths_only = paths_only});
}

}  // namespace

bool owns_service(const Rights& rights, std::string_view name) {
  if (name.empty() || name == kHiddenEndpoint || !is_service_source(name) || is_peer_key(name)) return false;
  return rights.allows(by_rule(to_write(AclResource::Service, endpoint_owner(name))));
}

void hide_people(const Rights& rights, std::string_view service, std::vector<Flow>& flows) {
  bool hides = false;
  for (Flow& flow : flows) {
    if (shown_source(rights, flow.source, flow.destination) != kAnyPerson) continue;
    flow.source = kAnyPerson;
    hides = true;
  }
  if (hides) flows = merged_flows(service, std::move(flows));
}

void hide_people(const Rights& rights, std::string_view source, LiveConnections& found) {
  for (LiveConnection& one : found.connections) {
    if (shown_source(rights, one.source, one.destination) != kAnyPerson) continue;
    one.source = kAnyPerson;
    one.from.clear();
    if (!one.rule.empty()) one.rule = kHiddenEndpoint;
  }
  if (!source.empty())
    found.total -= std::erase_if(found.connections, [](const auto& one) { return one.source == kAnyPerson; });
}

std::vector<Flow> visible_flows(const Rights& rights, bool broad, std::string_view service,
                                std::vector<Flow> flows) {
  std::vector<Flow> visible;
  for (Flow& flow : flows) {
    if (!hide_unreadable_ends(rights, broad, flow.source, flow.destination)) continue;
    if (flow.destination == kHiddenEndpoint && !flow.path.empty()) flow.path = "*";
    visible.push_back(std::move(flow));
  }
  return merged_flows(service, std::move(visible));
}

bool restrict_record(const Rights& rights, bool broad, std::string_view service, FlowsResponse& record) {
  const auto is_hidden_caller = [&](const auto& row) {
    if (!service.empty() && !same_name(service, row.destination)) return false;
    std::string source = row.source, destination = row.destination;
    return !hide_unreadable_ends(rights, broad, source, destination) || source != row.source ||
           destination != row.destination;
  };
  // For such a service, the presence of a gap must not reveal whether it has callers or hosts.
  const bool is_foreign = !service.empty() && !sees_callers_of(rights, broad, service);
  const bool hides_callers = is_foreign || std::ranges::any_of(record.flows, is_hidden_caller) ||
                             std::ranges::any_of(record.direct, is_hidden_caller);
  const auto flows = std::exchange(record.flows, visible_flows(rights, broad, service, record.flows));
  const auto direct =
      std::exchange(record.direct, visible_direct_flows(rights, broad, service, record.direct));
  const auto hidden_ports = std::erase_if(record.ports, [&](const HostPorts& row) {
    return !sees_callers_of(rights, broad, row.service) || !can_read_node(rights, row.node);
  });
  if (record.coverage && is_foreign)
    record.coverage = RecordCoverage{.since = record.coverage->since, .until = record.coverage->until};
  if (record.coverage) restrict_coverage(rights, broad, *record.coverage);
  if (hides_callers) note_hidden_callers(record);
  return hidden_ports != 0 || flows != record.flows || direct != record.direct;
}

void note_hidden_callers(FlowsResponse& record) {
  const RecordGap gap{.text = "ACLs hide some callers from this token"};
  RecordCoverage coverage = coverage_of(record);
  if (std::ranges::find(coverage.gaps, gap) == coverage.gaps.end()) coverage.gaps.push_back(gap);
  record.coverage = std::move(coverage);
}

void drop_hidden_rows(FlowsResponse& record) {
  const auto is_hidden = [](const auto& row) {
    return row.source == kHiddenEndpoint || row.destination == kHiddenEndpoint;
  };
  std::erase_if(record.flows, is_hidden);
  std::erase_if(record.direct, is_hidden);
}

bool redact_event(const Rights& rights, bool broad, const TapFilter& filter, Tapped& event) {
  if (!hide_unreadable_ends(rights, broad, event.source, event.destination)) return false;
  const bool hides_source = event.source == kHiddenEndpoint,
             hides_destination = event.destination == kHiddenEndpoint;
  if (hides_source) event.listener.clear();
  if (hides_destination) event.path = event.endpoint = event.instance = {};
  // The destination's host adds headers that the source never sees.
  const bool shows_headers =
      !hides_source && !hides_destination && (broad || event.side == ConnectionSide::Source);
  if (!shows_headers && !owns_service(rights, event.destination))
    event.request_headers = event.answer_headers = {};
  return (!hides_source && !hides_destination) ||
         filter.matches({event.event, event.source, event.destination, event.method, event.path, event.status,
                         event.listener});
}

}  // namespace mesh::model
