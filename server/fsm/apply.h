// What each kind of command does, as functions of the state (through the transaction) and the body.
// Deterministic: no clock, no randomness, no order of hashing. Raft loop.
//
// An error is the command's result; the transaction is dropped then, so a refused command changes nothing.
// Values come checked by the leader (server/rpc/validate.h); here only what depends on the state is decided.
#pragma once

#include <string>

#include "base/result.h"
#include "model/rpc/command.h"
#include "model/catalog/snapshot_file.h"
#include "server/state/transaction.h"

namespace mesh::server {

struct Applied {
  bool applied = true;  // false: a compare-and-set lost
  std::string id;       // of the node, intention, grant, token or session that it was about; KIND/NAME of an entry
  std::optional<model::TxnOutcome> txn{};
};

#define MESH_DECLARE_APPLY(number, Body, ...) [[nodiscard]] Result<Applied> apply(Transaction& tx, const model::Body& body);
MESH_COMMAND_ALTERNATIVES(MESH_DECLARE_APPLY)
#undef MESH_DECLARE_APPLY

// change(model::Cluster&) makes of the cluster's row the next one. Precondition: there is none yet.
template <class Change>
[[nodiscard]] Status change_cluster(Transaction& tx, Change change) {
  if (tx.catalog().cluster() == nullptr) return error(Code::Precondition, "there is no cluster yet");
  const model::Cluster before = *tx.catalog().cluster();
  model::Cluster cluster = before;
  change(cluster);
  tx.upsert(model::kTableCluster, {}, std::move(cluster), &before);
  return {};
}

// From command level 2 on they are tokens of the catalog like others, with the policy global-management.
void move_management_tokens(Transaction& tx);

// By name or ID. NotFound also if it was removed.
[[nodiscard]] Result<model::Member> current_member(const State& state, const std::string& node);

// Invalid if the source of a rule is a person or group that is not bound to a subject, and cannot be bound now.
[[nodiscard]] Status bind_rule_source(Transaction& tx, const std::string& source);
// Makes the token a login of the person with this issuer and subject, who gets a name at the first one.
[[nodiscard]] Status add_person_login(Transaction& tx, model::Principal person, const std::string& accessor);

// Grants outlast a restore, which may bind their source to another subject.
void end_grants_of_replaced_principals(Transaction& tx, const model::Catalog& before);

// Does nothing for an empty ciphertext, or unless secrets are readable.
void store_token_secret(Transaction& tx, const TokenSecret& secret);
// Erases the secrets whose owners this command has deleted or changed, or all of them unless secrets are readable.
void drop_unused_token_secrets(Transaction& tx);

// From kAtomicWritesLevel: makes sure that model::entry_index() has risen for each destination whose intentions the command has changed.
void raise_entry_indexes(Transaction& tx, const State& before, const model::Command& command);

// Stores the command's time.
void advance_time(Transaction& tx);
// Whether command time has recently leapt so far that a wrong clock is the likely cause.
[[nodiscard]] bool is_time_doubtful(const Transaction& tx);

// Roots that were replaced and whose last leaf has run out by command time.
void drop_ended_roots(Transaction& tx);
// Removes the revocations of certificates that no agent would accept any more.
void drop_expired_revocations(Transaction& tx);
// Adds a service certificate to the revocation list. Errors: as of CertificateRevokeCommand.
[[nodiscard]] Status revoke_leaf(Transaction& tx, const model::Leaf& leaf, const std::string& reason);

// Stores the level of a member's agent (server/state/agent_levels.h). Does nothing below kAgentLevelsSince.
void set_agent_level(Transaction& tx, const model::NodeId& node_id, std::uint32_t level);

// Ends the sessions whose node or check went, or whose check turned critical other than by silence, by what this command has changed so far.
void end_broken_sessions(Transaction& tx);
// One command ends all sessions of a node and writes each row that they hold once more, with its value: both are bounded.
inline constexpr std::size_t kSessionsMax = 64 * 1024;
inline constexpr std::size_t kSessionsOnNodeMax = 1024;
inline constexpr std::size_t kSessionLocksMax = 64;

// What a restore has staged and not finished for kRestoreKept of command time goes.
void drop_stale_restore(Transaction& tx);
inline constexpr Duration kRestoreKept = hours(1);
inline constexpr std::uint64_t kRestoreBytesMax = model::kSnapshotBytesMax;  // staged

// The host is no member of the mesh any more, nor a server, and its node leaves the catalog with all that is on it.
void revoke_member(Transaction& tx, const model::NodeId& node_id);

// Records when a host went down, or that it is up. No effect below kReapLevel. REQUIRES such a member.
void set_down_since(Transaction& tx, const model::NodeId& node_id, std::optional<WallTime> since);

// A node goes from the catalog with all that is on it. REQUIRES such a node, or nothing happens.
void erase_node(Transaction& tx, const model::NodeId& node_id);

// When a host that has moved from Consul registers, its node replaces the copy of the same name.
void erase_copy_of_member(Transaction& tx, const model::Node& node);

// Errors: NotFound, also if the alias belongs to another peering by now.
[[nodiscard]] Result<const model::Peering*> peering_to_change(const Transaction& tx, std::string_view name, std::string_view id);
// Removes up to one batch of a peer's rows. Returns whether none are left.
[[nodiscard]] bool erase_import_batch(Transaction& tx, std::string_view alias);
// Brings the gateway rows in line with the members, their health and the peerings.
void update_mesh_gateways(Transaction& tx);

[[nodiscard]] std::vector<model::NamePort> mesh_ports_of(const std::vector<model::InstanceView>& instances);
// Brings the mesh name of a service in line with its instances: gives it an address, updates its ports, or
// releases it. Mesh addresses are the lowest free of kMeshAddressFirst .. kMeshAddressLast; a released one
// stays with its name for kQuarantine of command time. When none is free the service has no mesh name.
void update_mesh_name(Transaction& tx, std::string_view service);
// Whether that would change nothing if this instance came as well; it spares a walk over all the others.
[[nodiscard]] bool fits_mesh_name(const model::Catalog& catalog, const model::ServiceInstance& instance);
// Gives each name that has no local instance the ports of the imported services that it routes to.
void update_names_routed_to_peers(Transaction& tx);

inline constexpr std::uint32_t kMeshAddressFirst = 0x7f800005;  // 127.128.0.5
inline constexpr std::uint32_t kMeshAddressLast = 0x7fbffffe;   // 127.191.255.254
inline constexpr std::uint32_t kMeshAddressDns = 0x7f800035;    // 127.128.0.53: answers DNS, never allocated
// Far above the local names, so that a restore of those does not collide with the imported names that it keeps.
inline constexpr std::uint32_t kImportedAddressFirst = 0x7fa00001;  // 127.160.0.1
inline constexpr Duration kQuarantine = hours(30 * 24);

// From kKvTombstonesLevel: stores a tombstone for each key that the transaction has deleted, or drops all at their limit.
void record_tombstones(Transaction& tx);
// Likewise: replaces the tombstones with one that stands for every deletion so far.
void drop_tombstones(Transaction& tx);

}  // namespace mesh::server
