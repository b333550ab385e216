// Handlers of user events: /v1/event/. They travel by gossip, so no server is asked.
#include <vector>

#include "agent/http_api/call.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/membership/user_events.h"
#include "model/peering/forwarding.h"
#include "net/crypto/random_uuid.h"

namespace mesh::agent {
namespace {

Result<gossip::UserEvent> event_of(Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  gossip::UserEvent event;
  event.id = net::random_uuid();
  event.name = call.argument(0);
  event.payload = call.take_body();
  event.version = 1;
  const auto take = [&](std::string_view parameter, std::string& to) -> Status {
    to = std::string(call.target().query.get(parameter).value_or(""));
    return check_event_filter(to).context("{}", parameter);
  };
  MESH_TRY_STATUS(take("node", event.node_filter));
  MESH_TRY_STATUS(take("service", event.service_filter));
  MESH_TRY_STATUS(take("tag", event.tag_filter));
  if (!event.tag_filter.empty() && event.service_filter.empty()) return error(Code::Invalid, "tag: needs service, too");
  MESH_TRY_STATUS(gossip::check_event(event));
  return event;
}

void fire_in_sibling(std::unique_ptr<Call> call, const gossip::UserEvent& event) {
  const model::FireEventRequest request{call->caller().token, event.name, encode(event)};
  ask_servers<gossip::UserEvent>(std::move(call), model::kFireEventPath, encode(request), kWriteTime);
}

}  // namespace

void handlers::event_fire(std::unique_ptr<Call> call) {
  if (!call->permits(to_write(model::AclResource::Event, call->argument(0)))) return;
  Result<gossip::UserEvent> event = event_of(*call);
  if (!event.ok()) return call->fail(event.error());
  if (call->is_forwarded()) return fire_in_sibling(std::move(call), *event);
  FireEvent& fire = call->parts().host.fire;
  if (!fire) return call->fail(error(Code::Unsupported, "this agent cannot fire events"));
  fire(std::move(*event), answer_with_message(std::move(call)));
}

Status handlers::event_list(Reading& reading) {
  const auto asked = [&](std::string_view name) { return std::string(reading.target().query.get(name).value_or("")); };
  const std::string name = asked("name");
  std::vector<const gossip::UserEvent*> events;
  if (reading.view().user_events != nullptr) {
    for (const gossip::UserEvent& event : *reading.view().user_events) {
      if ((name.empty() || event.name == name) && reading.shows(model::AclResource::Event, event.name)) events.push_back(&event);
    }
  }
  if (!reading.other(events.empty() ? 0 : event_index(*events.back()))) return {};
  reading.json().begin_list();
  for (const gossip::UserEvent* event : events) write_json(reading.json(), *event);
  reading.json().end_list();
  return {};
}

}  // namespace mesh::agent
