#include "model/acl/visible_traffic.h"

#include "model/acl/viewer.h"
#include "model/peering/service_key.h"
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

}  // namespace

bool owns_service(const Rights& rights, std::string_view name) {
  if (name.empty() || name == kHiddenEndpoint || is_node_source(name) || is_peer_key(name)) return false;
  return rights.allows(by_rule(to_write(AclResource::Service, endpoint_owner(name))));
}

std::vector<Flow> visible_flows(const Rights& rights, bool broad, std::string_view service,
                                std::vector<Flow> flows) {
  std::map<FlowKey, Flow> merged;
  for (Flow& flow : flows) {
    if (!hide_unreadable_ends(rights, broad, flow.source, flow.destination)) continue;
    if (!service.empty() && !same_name(service, flow.source) && !same_name(service, flow.destination))
      continue;
    if (flow.destination == kHiddenEndpoint && !flow.path.empty()) flow.path = "*";
    const auto [row, added] = merged.try_emplace(key_of(flow), flow);
    if (!added) add_flow(row->second, flow);
  }
  flows.clear();
  for (auto& [key, flow] : merged) flows.push_back(std::move(flow));
  return flows;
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
