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

Nearness::Nearness(const MembersPtr& members, std::string_view near) {
  if (near.empty()) return;
  const Member* from = find_member(members, near);
  if (from == nullptr || !from->coordinate) return;
  for (const Member& member : *members) {
    if (&member == from) distances_[member.node_id] = Duration(0);
    else if (member.coordinate) distances_[member.node_id] = gossip::distance(*from->coordinate, *member.coordinate);
  }
}

Duration Nearness::distance_to(std::string_view node_id) const {
  const auto found = distances_.find(node_id);
  return found == distances_.end() ? Duration::max() : found->second;
}

}  // namespace mesh::agent
