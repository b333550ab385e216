#include "agent/membership/member_search.h"

#include <algorithm>
#include <set>

namespace mesh::daemon {

std::vector<net::Address> MemberSearch::next(const model::Catalog& catalog,
                                             const std::vector<agent::Member>& pool, std::uint16_t port) {
  if (catalog.cluster() == nullptr || catalog.cluster()->restored_index == 0) return {};
  std::set<std::string_view> alive;
  for (const agent::Member& member : pool)
    if (member.status == agent::MemberStatus::Alive) alive.insert(member.node_id);
  std::vector<net::Address> missing;
  for (const model::Node* node : catalog.nodes()) {
    // External nodes have no agent, and therefore no serfHealth check.
    if (alive.contains(node->id.text()) || catalog.check(node->id, model::kSerfHealth) == nullptr) continue;
    if (const auto ip = net::IpAddress::parse(node->address); ip.ok()) missing.push_back({*ip, port});
  }
  if (missing.size() <= kMemberSearchBatch) return missing;
  offset_ = (offset_ + kMemberSearchBatch) % missing.size();
  std::rotate(missing.begin(), missing.begin() + static_cast<std::ptrdiff_t>(offset_), missing.end());
  missing.resize(kMemberSearchBatch);
  return missing;
}

}  // namespace mesh::daemon
