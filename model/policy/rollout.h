// Rollout: which nodes have the policy (intentions, grants, configuration entries, access control) as the leader has it. Agents tell the
// leader what they hold when that changes, and each new leader. Plain values and pure functions; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "model/catalog/catalog.h"

namespace mesh::model {

inline constexpr std::string_view kRolloutReportPath = "/mesh.Server/RolloutReport";  // RolloutReport -> RolloutReceipt
inline constexpr std::string_view kRolloutPath = "/mesh.Server/Rollout";              // RolloutReport (the Level needed, or 0) -> Rollout
inline constexpr std::string_view kRolloutRequestPath = "/mesh.Server/RolloutRequest";  // leader to server: RolloutReport (the Index) -> nothing

// With more members, agents report a change of tokens and ACL policies only when the leader requests it.
inline constexpr std::size_t kEagerRolloutMembersMax = 16;

#define MESH_ROLLOUT_REPORT_FIELDS(F)                           \
  F(1, std::uint64_t, index, "Index", "of the agent's catalog") \
  F(2, std::uint64_t, hash, "Hash", "policy_hash() of it")      \
  F(3, std::uint32_t, level, "Level", "kCommandLevel of the agent's release; 0: release 0.1") \
  F(4, bool, outdated_only, "OutdatedOnly", "of a read: the caller needs only Outdated, so no reports are requested")
struct RolloutReport {
  MESH_MESSAGE(RolloutReport, MESH_ROLLOUT_REPORT_FIELDS)
};

// Older leaders may send a CommandResult instead, so the field numbers of the two differ.
#define MESH_ROLLOUT_RECEIPT_FIELDS(F) F(1000, bool, on_request, "OnRequest", "this leader requests reports of ACL changes when it needs them")
struct RolloutReceipt {
  MESH_MESSAGE(RolloutReceipt, MESH_ROLLOUT_RECEIPT_FIELDS)
};

#define MESH_ROLLOUT_NODE_FIELDS(F)                                                                \
  F(1, std::string, name, "Name", "")                                                              \
  F(2, bool, alive, "Alive", "by gossip")                                                          \
  F(3, std::uint64_t, index, "Index", "of the policy that it has; 0: it has not told this leader") \
  F(4, std::optional<Duration>, age, "Age", "since it told that")
struct RolloutNode {
  MESH_MESSAGE(RolloutNode, MESH_ROLLOUT_NODE_FIELDS)
};

#define MESH_ROLLOUT_ENTRY_FIELDS(F)                                     \
  F(1, std::string, name, "Name", "KIND/NAME, or SOURCE -> DESTINATION") \
  F(2, std::uint64_t, index, "Index", "of its last change")              \
  F(3, std::uint32_t, applied, "Applied", "nodes that have it")
struct RolloutEntry {
  MESH_MESSAGE(RolloutEntry, MESH_ROLLOUT_ENTRY_FIELDS)
};

inline constexpr std::size_t kRolloutEntriesMax = 1024;
#define MESH_ROLLOUT_FIELDS(F)                                                \
  F(1, std::uint32_t, nodes, "Nodes", "members of the mesh")                  \
  F(2, std::uint32_t, applied, "Applied", "of these, with all of the policy") \
  F(3, ListOf<RolloutNode>, behind, "Behind", "the others, in order of name") \
  F(4, ListOf<RolloutEntry>, entries, "Entries", "intentions and configuration entries that some lack, the newest first") \
  F(5, ListOf<std::string>, outdated, "Outdated", "members that run an older release than the servers", kOmitEmpty) \
  F(6, std::uint64_t, index, "Index", "of the policy that the nodes were compared with; absent in a small cluster", kOmitEmpty)
struct Rollout {
  MESH_MESSAGE(Rollout, MESH_ROLLOUT_FIELDS)
};

[[nodiscard]] bool is_policy_table(TableId table);
// Equal for catalogs with the same policy.
[[nodiscard]] std::uint64_t policy_hash(const Catalog& catalog);
// Fills in `entries`, by `nodes` and `behind`.
void add_entries(const Catalog& catalog, Rollout& rollout);

}  // namespace mesh::model
