// Handlers of /v1/coordinate/: where gossip places the members.
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "model/names.h"

namespace mesh::agent {
namespace {

const std::vector<Member>& members_of(const Reading& reading) {
  static const std::vector<Member> none;
  return reading.view().members == nullptr ? none : *reading.view().members;
}

bool is_placed(Reading& reading, const Member& member) {
  return member.status == MemberStatus::Alive && member.coordinate && reading.shows(model::AclResource::Node, member.name);
}

void write_place(JsonWriter& out, const Member& member, const std::string& name) {
  out.begin_object();
  write_text(out, "Node", name);
  write_text(out, "Segment", "");
  out.key("Coord");
  write_json(out, *member.coordinate);
  out.end_object();
}

}  // namespace

// They move all the time: who waits is woken by nodes that come and go, else when the wait is over.
Status handlers::coordinate_nodes(Reading& reading) {
  if (!reading.newer(reading.catalog().nodes_index())) return {};
  JsonWriter& out = reading.json();
  out.begin_list();
  for (const Member& member : members_of(reading)) {
    if (is_placed(reading, member)) write_place(out, member, member.name);
  }
  out.end_list();
  return {};
}

Status handlers::coordinate_node(Reading& reading) {
  if (!reading.newer(reading.catalog().nodes_index())) return {};
  for (const Member& member : members_of(reading)) {
    if (!is_placed(reading, member) || !model::same_name(member.name, reading.argument(0))) continue;
    reading.json().begin_list();
    write_place(reading.json(), member, member.name);
    reading.json().end_list();
    return {};
  }
  return error(Code::NotFound, "no network coordinate for node {}", reading.argument(0));
}

// Of the servers, as Consul has it for its pool of all datacenters.
Status handlers::coordinate_datacenters(Reading& reading) {
  const std::string& datacenter = reading.view().datacenter;
  JsonWriter& out = reading.json();
  out.begin_list();
  out.begin_object();
  write_text(out, "Datacenter", datacenter);
  write_text(out, "AreaID", "wan");
  out.key("Coordinates");
  out.begin_list();
  for (const Member& member : members_of(reading)) {
    if (member.server && is_placed(reading, member)) write_place(out, member, member.name + "." + datacenter);
  }
  out.end_list();
  out.end_object();
  out.end_list();
  return {};
}

}  // namespace mesh::agent
