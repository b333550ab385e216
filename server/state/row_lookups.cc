#include "server/state/row_lookups.h"

#include "model/names.h"
#include "model/policy/authorize.h"

namespace mesh::server {
namespace {

// A key whose count reaches zero is erased.
template <class Key>
void add_to_count(PersistentMap<Key, int>& counts, Key key, int step) {
  const int* before = counts.find(key);
  const int count = (before == nullptr ? 0 : *before) + step;
  if (count == 0) {
    counts.erase(key);
  } else {
    counts.set(std::move(key), count);
  }
}

template <class T>
void move_address(PersistentMap<std::pair<std::string, std::string>, int>& addresses, const T* before,
                  const T* after, model::NodeId T::* node_id) {
  if (before != nullptr && after != nullptr && before->address == after->address) return;
  const auto count = [&](const T* row, int step) {
    if (row != nullptr && !row->address.empty())
      add_to_count(addresses, {row->address, (row->*node_id).text()}, step);
  };
  count(before, -1);
  count(after, 1);
}

void count_restriction(PersistentMap<std::string, int>& restrictions, const model::Intention* rule,
                       int step) {
  if (rule == nullptr) return;
  if (rule->action == model::IntentionAction::Allow && rule->permissions.empty() && !rule->jwt) return;
  std::string source = model::fold_name(rule->source);
  if (model::is_node_source(source)) add_to_count(restrictions, std::move(source), step);
}

template <class Iterator>
std::vector<const model::Member*> members_while(Iterator it, const Iterator& end, std::size_t count_max,
                                                const auto& belongs) {
  std::vector<const model::Member*> members;
  for (; it != end && members.size() < count_max && belongs(it->key()); ++it)
    members.push_back(it->row.get());
  return members;
}

}  // namespace

void RowLookups::replace(const Row<model::Leaf>& before, const Row<model::Leaf>& after) {
  leaves_by_serial_.replace(before, after);
  leaves_by_node_.replace(before, after);
}

void RowLookups::replace(const Row<model::Member>& before, const Row<model::Member>& after) {
  const auto unless_revoked = [](const Row<model::Member>& row) {
    return row && !row->revoked_at ? row : nullptr;
  };
  members_by_level_.replace(unless_revoked(before), unless_revoked(after));
}

void RowLookups::replace(const Row<model::Intention>& before, const Row<model::Intention>& after) {
  count_restriction(restrictions_, before.get(), -1);
  count_restriction(restrictions_, after.get(), 1);
}

void RowLookups::replace(const Row<model::Node>& before, const Row<model::Node>& after) {
  move_address(addresses_, before.get(), after.get(), &model::Node::id);
  if (before && !before->coordinate.empty()) --extended_rows_;
  if (after && !after->coordinate.empty()) ++extended_rows_;
}

void RowLookups::replace(const Row<model::ServiceInstance>& before,
                         const Row<model::ServiceInstance>& after) {
  move_address(addresses_, before.get(), after.get(), &model::ServiceInstance::node_id);
  if (before && !before->proxy->json.empty()) --extended_rows_;
  if (after && !after->proxy->json.empty()) ++extended_rows_;
}

const model::Leaf* RowLookups::leaf_with_serial(std::string_view serial) const {
  const auto it = leaves_by_serial_.lower_bound({serial});
  return it != leaves_by_serial_.end() && it->row->serial == serial ? it->row.get() : nullptr;
}

std::vector<const model::Leaf*> RowLookups::leaves_of(std::string_view node_id) const {
  std::vector<const model::Leaf*> leaves;
  for (auto it = leaves_by_node_.lower_bound({node_id});
       it != leaves_by_node_.end() && it->key().node_id == node_id; ++it)
    leaves.push_back(it->row.get());
  return leaves;
}

std::vector<const model::Member*> RowLookups::first_agents_at(std::uint32_t level,
                                                              std::size_t count_max) const {
  return members_while(members_by_level_.lower_bound({.level = level}), members_by_level_.end(), count_max,
                       [level](const MemberLevelOrder& key) { return !key.is_server && key.level == level; });
}

std::vector<const model::Member*> RowLookups::server_members() const {
  return members_while(members_by_level_.lower_bound({.is_server = true}), members_by_level_.end(), SIZE_MAX,
                       [](const MemberLevelOrder& key) { return key.is_server; });
}

std::vector<std::string_view> RowLookups::nodes_at(const std::string& address) const {
  std::vector<std::string_view> ids;
  for (auto it = addresses_.lower_bound(std::pair(address, std::string()));
       it != addresses_.end() && it->first.first == address; ++it)
    ids.emplace_back(it->first.second);
  return ids;
}

bool RowLookups::restricts_node(std::string_view name) const {
  return restrictions_.contains(model::fold_name(model::node_source(name)));
}

}  // namespace mesh::server
