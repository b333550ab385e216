#include "agent/membership/nearness.h"

#include "model/names.h"

namespace mesh::agent {
namespace {

const Member* find_member(const MembersPtr& members, std::string_view near) {
  if (members == nullptr || members->empty()) return nullptr;
  if (near == "_agent" || near == "_ip") return &members->front();
  for (const Member& member : *members) {
    if (member.node_id == near || model::same_name(member.name, near)) return &member;
  }
  return nullptr;
}

}  // namespace

std::optional<gossip::Coordinate> external_coordinate(const model::Node& node) {
  if (node.coordinate.empty()) return std::nullopt;
  auto coordinate = decode<gossip::Coordinate>(node.coordinate);
  return coordinate.ok() && is_sane(*coordinate) ? std::optional(std::move(*coordinate)) : std::nullopt;
}

std::optional<model::Topic> near_topic(const MembersPtr& members, std::string_view near,
                                       const model::Catalog& catalog, const model::Rights& rights) {
  const std::string_view id = near.empty() ? near : catalog.node_id_of(near);
  if (id.empty() || find_member(members, near) != nullptr) return std::nullopt;
  if (!rights.allows(to_read(model::AclResource::Node, catalog.node_name_of(id)))) return std::nullopt;
  return model::Topic::node(id);
}

Nearness::Nearness(const MembersPtr& members, std::string_view near, const model::Catalog& catalog) {
  if (near.empty()) return;
  const Member* from = find_member(members, near);
  const model::Node* external = catalog.find_node(near);
  if (from == nullptr && external == nullptr) return;
  const auto origin = from != nullptr ? from->coordinate : external_coordinate(*external);
  if (!origin) return;
  for (const model::Node* node : catalog.nodes())
    if (const auto coordinate = external_coordinate(*node)) distances_[node->id.text()] = gossip::distance(*origin, *coordinate);
  if (members != nullptr)
    for (const Member& member : *members)
      if (member.coordinate) distances_[member.node_id] = gossip::distance(*origin, *member.coordinate);
  distances_[from != nullptr ? from->node_id : external->id.text()] = Duration(0);
}

Duration Nearness::distance_to(std::string_view node_id) const {
  const auto found = distances_.find(node_id);
  return found == distances_.end() ? Duration::max() : found->second;
}

}  // namespace mesh::agent
