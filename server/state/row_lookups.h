// RowLookups: secondary indexes that spare commands a scan of all certificates, members, nodes or intentions.
// Derived from the rows. Copies are versions, with the costs and thread rules of PersistentSet. Results are
// valid as long as their version.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/persistent_map.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "model/catalog/row_index.h"
#include "model/cluster/member.h"
#include "model/identity/authority.h"

namespace mesh::server {

// NOLINTBEGIN(modernize-use-nullptr): it mistakes the implicit comparison with 0 for a pointer
struct LeafSerialOrder {
  std::string_view serial;
  std::uint64_t not_after = 0;  // as in leaf_key()

  static LeafSerialOrder of(const model::Leaf& row) {
    return {row.serial, static_cast<std::uint64_t>(row.not_after.time_since_epoch().count())};
  }
  friend std::weak_ordering operator<=>(const LeafSerialOrder&, const LeafSerialOrder&) = default;
};

struct LeafNodeOrder {
  std::string_view node_id;
  std::uint64_t not_after = 0;  // as in leaf_key()
  std::string_view serial{};

  static LeafNodeOrder of(const model::Leaf& row) {
    return {row.node_id, static_cast<std::uint64_t>(row.not_after.time_since_epoch().count()), row.serial};
  }
  friend std::weak_ordering operator<=>(const LeafNodeOrder&, const LeafNodeOrder&) = default;
};

struct MemberLevelOrder {
  bool is_server = false;
  std::uint32_t level = 0;
  std::string_view name{};
  std::string_view id{};

  static MemberLevelOrder of(const model::Member& row) {
    return {row.kind == model::JoinKind::Server, row.agent_level, row.name, row.node_id};
  }
  friend std::weak_ordering operator<=>(const MemberLevelOrder&, const MemberLevelOrder&) = default;
};
// NOLINTEND(modernize-use-nullptr)

class RowLookups {
 public:
  template <class T>
  using Row = std::shared_ptr<const T>;

  // Either row may be null.
  void replace(const Row<model::Leaf>& before, const Row<model::Leaf>& after);
  void replace(const Row<model::Member>& before, const Row<model::Member>& after);
  void replace(const Row<model::Intention>& before, const Row<model::Intention>& after);
  void replace(const Row<model::Node>& before, const Row<model::Node>& after);
  void replace(const Row<model::ServiceInstance>& before, const Row<model::ServiceInstance>& after);

  // The first in the order of State::leaves(), or null.
  [[nodiscard]] const model::Leaf* leaf_with_serial(std::string_view serial) const;
  // In the order of State::leaves().
  [[nodiscard]] std::vector<const model::Leaf*> leaves_of(std::string_view node_id) const;

  // These two omit revoked members. Agents are in order of name.
  [[nodiscard]] std::vector<const model::Member*> first_agents_at(std::uint32_t level,
                                                                  std::size_t count_max) const;
  [[nodiscard]] std::vector<const model::Member*> server_members() const;

  // The sorted IDs of the nodes that have the address, or an instance with it. None for an empty address.
  [[nodiscard]] std::vector<std::string_view> nodes_at(const std::string& address) const;

  // Whether an intention for the source node/NAME does anything other than allow all traffic.
  [[nodiscard]] bool restricts_node(std::string_view name) const;
  // Whether a node has a coordinate or an instance has a Proxy object.
  [[nodiscard]] bool has_extended_rows() const { return extended_rows_ != 0; }

 private:
  model::RowIndex<model::Leaf, LeafSerialOrder> leaves_by_serial_;
  model::RowIndex<model::Leaf, LeafNodeOrder> leaves_by_node_;
  model::RowIndex<model::Member, MemberLevelOrder> members_by_level_;
  PersistentMap<std::string, int> restrictions_;                       // by folded source
  PersistentMap<std::pair<std::string, std::string>, int> addresses_;  // rows by address and node ID
  std::size_t extended_rows_ = 0;
};

}  // namespace mesh::server
