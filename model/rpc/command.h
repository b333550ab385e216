// Commands: the payload of a Raft entry that changes the replicated state. docs/internals/formats/state.md is the specification.
//
// A command is deterministic: whatever is not in the state comes with it (time and random bytes from the leader). The
// state machine is the only interpreter. Values; any thread.
//
// To add a command: a body and its row in MESH_COMMAND_BODIES, its apply() and validate_body() in server/, its case in
// model/acl/permit.cc, and a row in tests/unit/model/rpc/command_test.cc and in
// docs/internals/formats/state.md. What servers of the release before do not know, or do otherwise, is of a new level: add a row to
// model/releases.h, and let level_of() say where it is used. It is proposed only when every server knows it (server/state/levels.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"
#include "base/schema/one_of.h"
#include "base/result.h"
#include "base/time.h"
#include "model/acl/acl.h"
#include "model/acl/token_secrets.h"
#include "model/identity/authority.h"
#include "model/identity/ca_config.h"
#include "model/releases.h"
#include "model/service/check.h"
#include "model/routing/config_entry.h"
#include "model/policy/grant.h"
#include "model/policy/intention.h"
#include "model/policy/principal.h"
#include "model/problems/silence.h"
#include "model/kv/kv.h"
#include "model/cluster/member.h"
#include "model/service/node.h"
#include "model/service/prepared_query.h"
#include "model/cluster/server.h"
#include "model/service/service.h"
#include "model/kv/session.h"
#include "model/catalog/settings.h"
#include "model/catalog/tables.h"
#include "model/identity/token.h"
#include "model/usage/quota.h"
#include "model/peering/commands.h"

namespace mesh::model {

inline constexpr std::uint8_t kCommandVersion = 1;  // first byte of a payload
inline constexpr std::size_t kRequestIdBytes = 16;
inline constexpr std::size_t kCommandRandomBytes = 32;

// A node with any number of its instances and checks, in one step (Consul's catalog/register). An empty node id: the
// node is found by name, else it gets a new id. The node id inside instances and checks is filled in here.
#define MESH_REGISTER_FIELDS(F)                                                                       \
  F(1, Node, node, "Node", "the node; its id may be empty")                                    \
  F(2, std::vector<ServiceInstance>, services, "Services", "instances to add or replace")      \
  F(3, std::vector<Check>, checks, "Checks", "checks to add or replace")                       \
  F(4, bool, skip_node_update, "SkipNodeUpdate", "leave an existing node row as it is")
struct RegisterCommand {
  MESH_MESSAGE(RegisterCommand, MESH_REGISTER_FIELDS)
};

// Without service and check ids the node goes with all that is on it. What is not there is no error.
#define MESH_DEREGISTER_FIELDS(F)                                           \
  F(1, std::string, node, "Node", "id or name of the node")                 \
  F(2, std::string, service_id, "ServiceID", "this instance and its checks") \
  F(3, std::string, check_id, "CheckID", "this check")                      \
  F(4, bool, withdraw, "Withdraw", "its agent is to give the instance up; else: it has, if it is its own")
struct DeregisterCommand {
  MESH_MESSAGE(DeregisterCommand, MESH_DEREGISTER_FIELDS)
};

#define MESH_CHECK_UPDATE_FIELDS(F)                                \
  F(1, std::string, node, "Node", "id or name of the node")        \
  F(2, std::string, check_id, "CheckID", "the check")              \
  F(3, CheckStatus, status, "Status", "its new status")     \
  F(4, std::string, output, "Output", "its new output")
struct CheckUpdateCommand {
  MESH_MESSAGE(CheckUpdateCommand, MESH_CHECK_UPDATE_FIELDS)
};

#define MESH_KV_OP_VALUES(E)             \
  E(0, Set, "set")                       \
  E(1, Cas, "cas")                       \
  E(2, Delete, "delete")                 \
  E(3, DeleteTree, "delete-tree")        \
  E(4, DeleteCas, "delete-cas")          \
  E(5, Lock, "lock")                     \
  E(6, Unlock, "unlock")
MESH_ENUM(KvOp, std::uint8_t, MESH_KV_OP_VALUES)

// Cas and DeleteCas are applied if the entry's modify index is `index`; Cas with 0: if there is no entry. Lock is applied if no
// other session holds the key and no delay is on it, Unlock if `session` holds it; both set value and flags as well. DeleteTree
// with an `index` deletes so many keys at most, in their order, and is applied if none is left.
#define MESH_KV_COMMAND_FIELDS(F)                                                \
  F(1, KvOp, op, "Op", "what to do")                                             \
  F(2, std::string, key, "Key", "the key; for DeleteTree a prefix", kBytes)      \
  F(3, std::string, value, "Value", "new value", kBytes)                         \
  F(4, std::uint64_t, flags, "Flags", "opaque number of the client")             \
  F(5, std::uint64_t, index, "Index", "expected modify index; of DeleteTree see above")    \
  F(6, std::string, session, "Session", "of Lock and Unlock")
struct KvCommand {
  MESH_MESSAGE(KvCommand, MESH_KV_COMMAND_FIELDS)
};

#define MESH_TXN_VERB_VALUES(E)                                                                              \
  E(0, Get, "get") E(1, Set, "set") E(2, Cas, "cas") E(3, Delete, "delete") E(4, DeleteCas, "delete-cas")    \
  E(5, DeleteTree, "delete-tree") E(6, Lock, "lock") E(7, Unlock, "unlock") E(8, GetOrEmpty, "get-or-empty") \
  E(9, GetTree, "get-tree") E(10, CheckIndex, "check-index") E(11, CheckSession, "check-session")            \
  E(12, CheckNotExists, "check-not-exists")
MESH_ENUM(TxnVerb, std::uint8_t, MESH_TXN_VERB_VALUES)

// What an operation of a transaction is about, and what it answers with: a key, or a node with at most one instance or check of it.
#define MESH_TXN_ROW_FIELDS(F)                                                           \
  F(1, std::optional<KvEntry>, kv, "KV", "")                                             \
  F(2, std::optional<Node>, node, "Node", "beside an instance or check: its name alone") \
  F(3, std::optional<ServiceInstance>, service, "Service", "")                           \
  F(4, std::optional<Check>, check, "Check", "")
struct TxnRow {
  MESH_MESSAGE(TxnRow, MESH_TXN_ROW_FIELDS)
};

#define MESH_TXN_OP_FIELDS(F)                                        \
  F(1, TxnVerb, verb, "Verb", "those behind DeleteCas are for keys") \
  F(2, TxnRow, row, "Row", "")                                       \
  F(3, std::uint64_t, index, "Index", "expected modify index; of Cas 0: there is none")
struct TxnOp {
  MESH_MESSAGE(TxnOp, MESH_TXN_OP_FIELDS)
};

// All operations in order, each seeing those before it, or none (txn.h).
#define MESH_TXN_FIELDS(F) F(1, ListOf<TxnOp>, ops, "Ops", "")
struct TxnCommand {
  MESH_MESSAGE(TxnCommand, MESH_TXN_FIELDS)
};

#define MESH_TXN_ERROR_FIELDS(F)                     \
  F(1, std::uint32_t, op_index, "OpIndex", "from 0") \
  F(2, std::string, what, "What", "")
struct TxnError {
  MESH_MESSAGE(TxnError, MESH_TXN_ERROR_FIELDS)
};

#define MESH_TXN_OUTCOME_FIELDS(F)                                                                 \
  F(1, ListOf<TxnRow>, rows, "Rows", "read or written; a key has its value only where it was got") \
  F(2, ListOf<TxnError>, errors, "Errors", "if any, nothing has changed")
struct TxnOutcome {
  MESH_MESSAGE(TxnOutcome, MESH_TXN_OUTCOME_FIELDS)
};

// With an id: that intention is replaced. Without: the one with the same source and destination, else a new one.
// by, here and in whatever changes a policy: who asks for it. The caller's agent puts the user that its kernel names; the leader adds
// what it knows, and keeps it in the row.
#define MESH_INTENTION_UPSERT_FIELDS(F)                                         \
  F(1, Intention, intention, "Intention", "the new value")                      \
  F(2, std::string, by, "By", "see above")                                      \
  F(3, bool, only_new, "OnlyNew", "refused if the pair has one", kOmitEmpty) \
  F(35, std::optional<std::uint64_t>, cas, "CAS", "required ModifyIndex; 0: must not exist", kOmitEmpty)
struct IntentionUpsertCommand {
  MESH_MESSAGE(IntentionUpsertCommand, MESH_INTENTION_UPSERT_FIELDS)
};

#define MESH_INTENTION_DELETE_FIELDS(F)                                         \
  F(1, std::string, id, "ID", "by id; or empty and by the two names")           \
  F(2, std::string, source, "Source", "source service")                         \
  F(3, std::string, destination, "Destination", "destination service")          \
  F(4, std::string, by, "By", "as above") \
  F(35, std::optional<std::uint64_t>, cas, "CAS", "required ModifyIndex; 0: must not exist", kOmitEmpty)
struct IntentionDeleteCommand {
  MESH_MESSAGE(IntentionDeleteCommand, MESH_INTENTION_DELETE_FIELDS)
};

// Changes the intentions of one destination, all or none (intention_batch.h). Rules are matched by source, and deletions follow the
// writes. Every `cas` refers to the state before the command. As in Consul, a command that changes nothing succeeds regardless.
#define MESH_INTENTION_BATCH_FIELDS(F)                                                                       \
  F(1, std::string, destination, "Destination", "")                                                          \
  F(2, ListOf<IntentionUpsertCommand>, writes, "Writes", "")                                                 \
  F(3, ListOf<IntentionDeleteCommand>, deletions, "Deletions", "a missing rule is no error")                 \
  F(4, bool, replace, "Replace", "delete all other rules, and list these in this order")                     \
  F(5, std::optional<std::uint64_t>, cas, "CAS", "required entry_index()", kOmitEmpty)                       \
  F(6, std::string, by, "By", "as above")
struct IntentionBatchCommand {
  MESH_MESSAGE(IntentionBatchCommand, MESH_INTENTION_BATCH_FIELDS)
};

// Sets the action for traffic that no intention matches. The ACL mode stays as it is.
#define MESH_INTENTION_DEFAULT_FIELDS(F) \
  F(1, std::optional<IntentionAction>, action, "DefaultAction", "required: allow or deny")
struct IntentionDefaultCommand {
  MESH_MESSAGE(IntentionDefaultCommand, MESH_INTENTION_DEFAULT_FIELDS)
};

// Adds a service certificate to the revocation list. Errors: NotFound, Invalid (a node certificate),
// Unsupported (an agent could not enforce it), Precondition (the list is full).
#define MESH_CERTIFICATE_REVOKE_FIELDS(F)                                   \
  F(1, std::string, serial, "SerialNumber", "as parse_serial() returns it") \
  F(2, std::string, reason, "Reason", "free text")
struct CertificateRevokeCommand {
  MESH_MESSAGE(CertificateRevokeCommand, MESH_CERTIFICATE_REVOKE_FIELDS)
};

// Records the level that a member's agent has reported (server/state/agent_levels.h).
#define MESH_AGENT_LEVEL_FIELDS(F)    \
  F(1, NodeId, node_id, "NodeID", "") \
  F(2, std::uint32_t, level, "Level", "")
struct AgentLevelCommand {
  MESH_MESSAGE(AgentLevelCommand, MESH_AGENT_LEVEL_FIELDS)
};

// Lets the source call the destination for a time. The leader fills in when that begins and ends. Overloaded: kGrantsMax are in force.
#define MESH_GRANT_PUT_FIELDS(F)                                                                             \
  F(1, Grant, grant, "Grant", "its id is drawn here")                                                        \
  F(2, Duration, life, "Life", "how long, for the leader")                                                   \
  F(3, std::string, by, "By", "as above")
struct GrantPutCommand {
  MESH_MESSAGE(GrantPutCommand, MESH_GRANT_PUT_FIELDS)
};

// Ends every grant of this pair that is in force. NotFound: there is none.
#define MESH_GRANT_END_FIELDS(F)                                                                             \
  F(1, std::string, source, "Source", "")                                                                    \
  F(2, std::string, destination, "Destination", "")                                                          \
  F(3, std::string, by, "By", "as above")                                                                    \
  F(4, WallTime, at, "At", "by the leader's clock")
struct GrantEndCommand {
  MESH_MESSAGE(GrantEndCommand, MESH_GRANT_END_FIELDS)
};

// Makes the cluster what it is for life; refused with Conflict when it has been done. Rows of a class that is absent are
// not made (a cluster without root signs nothing).
#define MESH_INIT_FIELDS(F)                                                                                  \
  F(1, std::string, cluster_id, "ClusterID", "UUID; the trust domain")                                       \
  F(2, std::string, datacenter, "Datacenter", "name of this datacenter")                                     \
  F(3, bool, default_allow, "DefaultAllow", "what no intention decides is allowed")                          \
  F(4, std::string, domain, "Domain", "last part of the trust domain and of DNS names")                      \
  F(5, std::optional<CaRoot>, root, "Root", "certificate of the first root")                                 \
  F(6, std::optional<SealedKey>, sealed_key, "SealedKey", "its key, sealed")                                 \
  F(7, std::optional<ManagementToken>, management_token, "ManagementToken", "the first one: id and hash")    \
  F(8, std::optional<Member>, member, "Member", "the first server")                                          \
  F(9, std::optional<Leaf>, leaf, "Leaf", "the first server's certificate")                                  \
  F(10, std::optional<Server>, server, "Server", "the first server's row")                                   \
  F(11, std::optional<SealedKey>, gossip_key, "GossipKey", "the pool's, sealed; its root id is \"gossip\"")  \
  F(12, std::uint32_t, level, "Level", "of the commands that this cluster uses; 0: 1")                       \
  F(13, bool, bootstrap_open, "BootstrapOpen", "anybody may have the first token; see Cluster") \
  F(14, Replication, replication, "Replication", "needs level 3, unless it is full")
struct InitCommand {
  MESH_MESSAGE(InitCommand, MESH_INIT_FIELDS)
};

// Makes or replaces a token for joining. The secret itself never stands in a command.
#define MESH_JOIN_TOKEN_PUT_FIELDS(F) F(1, JoinToken, token, "Token", "its id is chosen by the leader")
struct JoinTokenPutCommand {
  MESH_MESSAGE(JoinTokenPutCommand, MESH_JOIN_TOKEN_PUT_FIELDS)
};
#define MESH_JOIN_TOKEN_DELETE_FIELDS(F) F(1, std::string, id, "ID", "of the token")
struct JoinTokenDeleteCommand {
  MESH_MESSAGE(JoinTokenDeleteCommand, MESH_JOIN_TOKEN_DELETE_FIELDS)
};

// Lets a host in: takes a use of the join token, records the member and its first certificate; a server gets its number and
// its row. A host that is a member with the same key and by the same token takes no further use and keeps its number: it
// repeats a Join whose answer was lost.
#define MESH_ADMIT_FIELDS(F)                                                                                 \
  F(1, std::string, token_id, "TokenID", "of the join token")                                                \
  F(2, Bytes, secret_hash, "SecretHash", "SHA-256 of the secret that was presented", kBytes | kHidden)       \
  F(3, Member, member, "Member", "node id, kind, name, key hash; the rest is filled in here")                \
  F(4, Leaf, leaf, "Leaf", "the node's certificate")                                                         \
  F(5, std::string, server_address, "ServerAddress", "of a server: ADDRESS:PORT of its RPC")                 \
  F(6, std::uint32_t, command_level, "CommandLevel", "of a server: the highest that its release applies; 0: 1")
struct AdmitCommand {
  MESH_MESSAGE(AdmitCommand, MESH_ADMIT_FIELDS)
};

// Records a certificate that is about to be signed. Refused unless the node is a member that is not revoked and, for the
// node's own: the key is the recorded one; for a service: the node may run it and the catalog places it there.
#define MESH_LEAF_ISSUED_FIELDS(F)                                                                           \
  F(1, Leaf, leaf, "Leaf", "what is to be signed")                                                           \
  F(2, Bytes, key_hash, "KeyHash", "SHA-256 of the public key in it", kBytes)                                \
  F(3, std::string, node_name, "NodeName", "with the node's own: its name from now on; empty: as it is") \
  F(20, bool, on_demand, "OnDemand", "the service need not be registered on the node")
struct LeafIssuedCommand {
  MESH_MESSAGE(LeafIssuedCommand, MESH_LEAF_ISSUED_FIELDS)
};

// The host is no member any more: it gets no certificate and no answer, and its node leaves the catalog with all that is on
// it; so does a server's row. NotFound without such a member; Precondition for the last server.
#define MESH_MEMBER_REVOKE_FIELDS(F)  \
  F(1, NodeId, node_id, "NodeID", "") \
  F(2, std::string, name, "Name", "of a reaped host; the leader replaces it with the ID before proposing")
struct MemberRevokeCommand {
  MESH_MESSAGE(MemberRevokeCommand, MESH_MEMBER_REVOKE_FIELDS)
};

// Replaces the services that a member may run. Those that are no longer allowed lose their instances and certificates on that
// host. Not applied if the patterns are the same. Errors: NotFound; Precondition (there are such instances, but no `force`; the
// revocation list is full); Unsupported (an agent is too old).
#define MESH_MEMBER_SERVICES_FIELDS(F)                                    \
  F(1, std::string, node, "Node", "id or name of the member")             \
  F(2, ListOf<std::string>, services, "Services", "name patterns")        \
  F(3, bool, force, "Force", "deregister instances that are not allowed")
struct MemberServicesCommand {
  MESH_MESSAGE(MemberServicesCommand, MESH_MEMBER_SERVICES_FIELDS)
};

// Binds a name to an issuer and a subject. Conflict: the name, or a person's subject, is bound otherwise.
#define MESH_PRINCIPAL_PUT_FIELDS(F) F(1, Principal, principal, "Principal", "its name, issuer and subject")
struct PrincipalPutCommand {
  MESH_MESSAGE(PrincipalPutCommand, MESH_PRINCIPAL_PUT_FIELDS)
};

// Frees the name. NotFound; Conflict: an intention or a grant in force names it.
#define MESH_PRINCIPAL_DELETE_FIELDS(F) F(1, std::string, name, "Name", "")
struct PrincipalDeleteCommand {
  MESH_MESSAGE(PrincipalDeleteCommand, MESH_PRINCIPAL_DELETE_FIELDS)
};

// Lets a host forward people's connections, or ends that. NotFound; Unsupported: it runs an older release.
#define MESH_FORWARDER_PUT_FIELDS(F)                          \
  F(1, std::string, node, "Node", "id or name of the member") \
  F(2, bool, enabled, "Enabled", "")
struct ForwarderPutCommand {
  MESH_MESSAGE(ForwarderPutCommand, MESH_FORWARDER_PUT_FIELDS)
};

// A server tells where its RPC port is. NotFound without that server on that node.
#define MESH_SERVER_UPDATE_FIELDS(F)                                                                         \
  F(1, std::uint64_t, server_id, "ServerID", "")                                                             \
  F(2, NodeId, node_id, "NodeID", "of the server; only itself may say this")                                 \
  F(3, std::string, address, "Address", "ADDRESS:PORT")
struct ServerUpdateCommand {
  MESH_MESSAGE(ServerUpdateCommand, MESH_SERVER_UPDATE_FIELDS)
};

// What the leader makes of gossip (server/membership/node_health.h): the check serfHealth of nodes whose host is a member that is not
// revoked. A node that is not (or no longer) so is left out, and so is a check that says the same already.
#define MESH_NODE_VERDICT_FIELDS(F)                                          \
  F(1, NodeId, node_id, "NodeID", "")                                        \
  F(2, CheckStatus, status, "Status", "")                                    \
  F(3, std::string, output, "Output", "")
struct NodeVerdict {
  MESH_MESSAGE(NodeVerdict, MESH_NODE_VERDICT_FIELDS)
};
#define MESH_NODE_HEALTH_FIELDS(F) F(1, ListOf<NodeVerdict>, verdicts, "Verdicts", "at most one for a node")
struct NodeHealthCommand {
  MESH_MESSAGE(NodeHealthCommand, MESH_NODE_HEALTH_FIELDS)
};

// Removes vanished agents from the catalog, and revokes those that are ephemeral. Skips any that has recovered.
#define MESH_REAP_FIELDS(F)                       \
  F(1, ListOf<NodeId>, node_ids, "NodeIDs", "") \
  F(2, ListOf<NodeId>, pruned, "Pruned", "reaped agents to revoke, and revoked ones to delete", kOmitEmpty)
struct ReapCommand {
  MESH_MESSAGE(ReapCommand, MESH_REAP_FIELDS)
};

// A saved state comes back (docs/internals/formats/snapshot.md): Rows are staged one after the other, Commit exchanges the state for them
// in one step, Abort drops them. A restore that begins drops what another one has staged.
#define MESH_RESTORE_OP_VALUES(E) E(0, Rows, "rows") E(1, Commit, "commit") E(2, Abort, "abort")
MESH_ENUM(RestoreOp, std::uint8_t, MESH_RESTORE_OP_VALUES)
#define MESH_RESTORE_FIELDS(F)                                                                               \
  F(1, RestoreOp, op, "Op", "")                                                                              \
  F(2, Bytes, restore_id, "RestoreID", "16 random bytes, the same in all its commands", kBytes)              \
  F(3, std::uint64_t, sequence, "Sequence", "Rows: from 0; Commit: how many there were")                     \
  F(4, Bytes, rows, "Rows", "Rows: the payload of a record of the file", kBytes)                             \
  F(5, std::string, cluster_id, "ClusterID", "of the saved state")                                           \
  F(6, ListOf<TableHash>, hashes, "Hashes", "Commit: of the saved tables")
struct RestoreCommand {
  MESH_MESSAGE(RestoreCommand, MESH_RESTORE_FIELDS)
};

// The cluster goes on with one server alone: every other one is removed from the mesh. It is applied offline, by that server
// (server/bootstrap/recover.h), and stands in no log.
#define MESH_RECOVER_FIELDS(F)                                                                               \
  F(1, std::uint64_t, server_id, "ServerID", "the one that stays")                                           \
  F(2, NodeId, node_id, "NodeID", "its node")
struct RecoverCommand {
  MESH_MESSAGE(RecoverCommand, MESH_RECOVER_FIELDS)
};

// The gossip pool gets other keys. Conflict, unless the sealed row is still the one that the new keys were made from; Precondition
// in a cluster without such a row.
#define MESH_GOSSIP_KEYS_FIELDS(F)                                                                           \
  F(1, SealedKey, sealed, "Sealed", "all keys of the pool (model/cluster/gossip_keys.h), sealed as \"gossip\"")      \
  F(2, std::uint64_t, made_from, "MadeFrom", "modify index of the row before")
struct GossipKeysCommand {
  MESH_MESSAGE(GossipKeysCommand, MESH_GOSSIP_KEYS_FIELDS)
};

// Makes a session. Precondition without the node or a check, or if the check is critical; Overloaded at a limit.
#define MESH_SESSION_CREATE_FIELDS(F) F(1, Session, session, "Session", "node by name or id; its own id is drawn here")
struct SessionCreateCommand {
  MESH_MESSAGE(SessionCreateCommand, MESH_SESSION_CREATE_FIELDS)
};

// Ends sessions, and what the leader has counted down: delays on keys. What is not there (any more) is no error.
#define MESH_DELAY_OVER_FIELDS(F)                                                                            \
  F(1, std::string, key, "Key", "", kBytes)                                                                  \
  F(2, std::uint64_t, index, "Index", "create index of the delay")
struct DelayOver {
  MESH_MESSAGE(DelayOver, MESH_DELAY_OVER_FIELDS)
};
#define MESH_SESSION_END_FIELDS(F)                                                                           \
  F(1, ListOf<std::string>, ids, "IDs", "of sessions")                                                       \
  F(2, ListOf<DelayOver>, delays, "Delays", "from the leader alone")
struct SessionEndCommand {
  MESH_MESSAGE(SessionEndCommand, MESH_SESSION_END_FIELDS)
};

// From here on commands up to this level are proposed: every server applies them. A lower level than that in force changes nothing.
// Conflict: a server joined while it was decided.
#define MESH_LEVEL_RAISE_FIELDS(F)                                                                           \
  F(1, std::uint32_t, level, "Level", "")                                                                    \
  F(2, std::uint64_t, last_server_id, "LastServerID", "of the cluster when every server was asked")
struct LevelRaiseCommand {
  MESH_MESSAGE(LevelRaiseCommand, MESH_LEVEL_RAISE_FIELDS)
};

// Another root signs from here on. The one before stays trusted until its last leaf has run out; its key goes at once. Conflict: it
// does not sign (any more); Precondition: one from before that is still trusted.
#define MESH_ROOT_REPLACE_FIELDS(F)                                                                          \
  F(1, CaRoot, root, "Root", "the new one, also signed by the one before")                                   \
  F(2, SealedKey, sealed_key, "SealedKey", "its key, sealed")                                                \
  F(3, std::string, replaces, "Replaces", "id of the root that signs now")
struct RootReplaceCommand {
  MESH_MESSAGE(RootReplaceCommand, MESH_ROOT_REPLACE_FIELDS)
};

// A root that was replaced is trusted no longer. NotFound; Precondition: it signs.
#define MESH_ROOT_REVOKE_FIELDS(F) F(1, std::string, root_id, "RootID", "")
struct RootRevokeCommand {
  MESH_MESSAGE(RootRevokeCommand, MESH_ROOT_REVOKE_FIELDS)
};

// Writes or deletes a configuration entry. With `cas` only if its modify index is `index`; 0: if there is none. An entry that is there
// already, or is not there to be deleted, is no error, whatever the index. Refused if a chain of the catalog would lead nowhere or in a
// circle after it (check_chains in model/routing/route_chain.h): Invalid, or Conflict of a deletion. Overloaded: there are kConfigEntriesMax.
#define MESH_CONFIG_PUT_FIELDS(F)                                                                            \
  F(1, ConfigEntry, entry, "Entry", "the new value")                                                         \
  F(2, bool, cas, "Cas", "compare the index")                                                                \
  F(3, std::uint64_t, index, "Index", "expected modify index")                                               \
  F(4, std::string, by, "By", "as of an intention") \
  F(5, bool, force, "Force", "set by the leader: other entries may break", kOmitEmpty)
struct ConfigPutCommand {
  MESH_MESSAGE(ConfigPutCommand, MESH_CONFIG_PUT_FIELDS)
};

#define MESH_CONFIG_DELETE_FIELDS(F)                                                                         \
  F(1, ConfigKind, kind, "Kind", "")                                                                         \
  F(2, std::string, name, "Name", "")                                                                        \
  F(3, bool, cas, "Cas", "compare the index")                                                                \
  F(4, std::uint64_t, index, "Index", "expected modify index")                                               \
  F(5, std::string, by, "By", "as of an intention") \
  F(6, bool, force, "Force", "set by the leader: other entries may break", kOmitEmpty)
struct ConfigDeleteCommand {
  MESH_MESSAGE(ConfigDeleteCommand, MESH_CONFIG_DELETE_FIELDS)
};

// Makes a token, policy or role, with the id that it has or a new one; or replaces one, of which a token keeps secret and expiry. Tokens
// that have expired go. NotFound; Conflict: id, name or secret are taken; Invalid: a link leads nowhere, or it is built in; Overloaded.
#define MESH_ACL_PUT_FIELDS(F)                                          \
  F(1, AclObject, object, "Object", "the leader fills in its rules")    \
  F(2, bool, replace, "Replace", "one that is there")                   \
  F(3, Duration, life, "Life", "of a new token, instead of its expiry") \
  F(4, bool, bootstrap, "Bootstrap", "needs no rights; Denied unless it is the first token ever") \
  F(35, std::optional<std::uint64_t>, cas, "CAS", "required ModifyIndex; 0: must not exist", kOmitEmpty) \
  MESH_COMMAND_SECRET_FIELDS(F)                                         \
  F(39, std::optional<Principal>, person, "Person", "whose login a new token is; a login's name is only a proposal", kOmitEmpty)
struct AclPutCommand {
  MESH_MESSAGE(AclPutCommand, MESH_ACL_PUT_FIELDS)
};

// What is not there is no error; links to it lead nowhere from now on. Invalid: it is built in.
#define MESH_ACL_DELETE_FIELDS(F) \
  F(1, AclKind, kind, "Kind", "") \
  F(2, std::string, id, "ID", "") \
  F(35, std::optional<std::uint64_t>, cas, "CAS", "required ModifyIndex; 0: must not exist", kOmitEmpty)
struct AclDeleteCommand {
  MESH_MESSAGE(AclDeleteCommand, MESH_ACL_DELETE_FIELDS)
};

#define MESH_ACL_MODE_FIELDS(F) F(1, AclMode, mode, "Mode", "of the API from now on")
struct AclModeCommand {
  MESH_MESSAGE(AclModeCommand, MESH_ACL_MODE_FIELDS)
};

// Sets how token secrets are stored. Hashed erases all stored secrets.
#define MESH_ACL_SECRETS_FIELDS(F) F(1, std::optional<SecretStorage>, secrets, "Secrets", "required: hashed or readable")
struct AclSecretsCommand {
  MESH_MESSAGE(AclSecretsCommand, MESH_ACL_SECRETS_FIELDS)
};

// With an id it replaces that one: NotFound. Conflict: the name is taken; Precondition: there is no such session; Overloaded.
#define MESH_QUERY_PUT_FIELDS(F)          \
  F(1, PreparedQuery, query, "Query", "") \
  MESH_COMMAND_SECRET_FIELDS(F)           \
  F(38, std::optional<std::uint64_t>, cas, "CAS", "required ModifyIndex", kOmitEmpty)
struct QueryPutCommand {
  MESH_MESSAGE(QueryPutCommand, MESH_QUERY_PUT_FIELDS)
};
#define MESH_QUERY_DELETE_FIELDS(F) F(1, std::string, id, "ID", "NotFound")
struct QueryDeleteCommand {
  MESH_MESSAGE(QueryDeleteCommand, MESH_QUERY_DELETE_FIELDS)
};

#define MESH_AUTOPILOT_PUT_FIELDS(F)                                    \
  F(1, Autopilot, autopilot, "Autopilot", "of the cluster from now on") \
  F(2, bool, cas, "Cas", "compare the index")                           \
  F(3, std::uint64_t, index, "Index", "expected modify index; 0: it was never set") \
  F(4, std::optional<AutopilotExtras>, extras, "Extras", "needs kReadBackLevel")
struct AutopilotPutCommand {
  MESH_MESSAGE(AutopilotPutCommand, MESH_AUTOPILOT_PUT_FIELDS)
};

// One object of Consul's.
#define MESH_MIGRATION_ITEM_FIELDS(F)                              \
  F(1, bool, remove, "Remove", "delete it instead of storing it")  \
  F(2, std::optional<AclObject>, acl, "ACL", "")                   \
  F(3, std::optional<Intention>, intention, "Intention", "")       \
  F(4, std::optional<ConfigEntry>, entry, "Entry", "")             \
  F(5, std::optional<PreparedQuery>, query, "Query", "")           \
  F(6, std::optional<RegisterCommand>, node, "Node", "with all its instances and checks") \
  MESH_COMMAND_SECRET_FIELDS(F)
struct MigrationItem {
  MESH_MESSAGE(MigrationItem, MESH_MIGRATION_ITEM_FIELDS)
};

// An atomic batch of a migration from Consul. The first batch begins the migration, and a report with the
// phase Complete ends it. Precondition: it has ended, or the mesh had keys before it began.
#define MESH_MIGRATE_FIELDS(F)                                                                        \
  F(1, ListOf<MigrationItem>, items, "Items", "")                                                     \
  F(2, ListOf<KvEntry>, keys, "Keys", "stored with the indexes that they have")                       \
  F(3, ListOf<std::string>, removed_keys, "RemovedKeys", "")                                          \
  F(4, std::optional<std::uint64_t>, keys_hash, "KeysHash", "Conflict unless the table has this hash") \
  F(5, std::optional<Migration>, report, "Report", "the state machine sets its times")
struct MigrateCommand {
  MESH_MESSAGE(MigrateCommand, MESH_MIGRATE_FIELDS)
};

// Sets how much of the catalog agents hold.
#define MESH_REPLICATION_PUT_FIELDS(F) \
  F(1, std::optional<Replication>, mode, "Replication", "required: full, auto or subscriptions")
struct ReplicationPutCommand {
  MESH_MESSAGE(ReplicationPutCommand, MESH_REPLICATION_PUT_FIELDS)
};

// Lowers command time, after removing the tokens and grants that have expired. Not applied unless command time
// is later than `to`. A provisional reset only makes lifetimes count from `to`; the highest time stays on record.
#define MESH_TIME_RESET_FIELDS(F)                 \
  F(1, WallTime, to, "To", "set by the leader") \
  F(2, bool, provisional, "Provisional", "the servers' clocks have not been confirmed")
struct TimeResetCommand {
  MESH_MESSAGE(TimeResetCommand, MESH_TIME_RESET_FIELDS)
};

// Replaces the CA configuration. While an agent is too old for the settings row, it is Unsupported with a
// lifetime and not applied without one.
#define MESH_CA_CONFIG_PUT_FIELDS(F)                                                 \
  F(1, Duration, leaf_ttl, "LeafCertTTL", "of service certificates; 0: the default") \
  F(2, std::string, config, "Config", "JSON that reads return; empty: the default")
struct CaConfigPutCommand {
  MESH_MESSAGE(CaConfigPutCommand, MESH_CA_CONFIG_PUT_FIELDS)
};

// One row per kind: its value, enumerator and text, the field number, accessor and field list of its body, and its
// lowest level. The body of Kind has the type KindCommand and the JSON name "Kind". X is passed on to B.
#define MESH_COMMAND_BODIES(B, X)                                                                            \
  B(X, 1, Register, "register", 16, registration, MESH_REGISTER_FIELDS, 1)                                   \
  B(X, 2, Deregister, "deregister", 17, deregistration, MESH_DEREGISTER_FIELDS, 1)                           \
  B(X, 3, CheckUpdate, "check-update", 18, check_update, MESH_CHECK_UPDATE_FIELDS, 1)                        \
  B(X, 4, Kv, "kv", 19, kv, MESH_KV_COMMAND_FIELDS, 1)                                                       \
  B(X, 5, IntentionUpsert, "intention-upsert", 20, intention_upsert, MESH_INTENTION_UPSERT_FIELDS, 1)        \
  B(X, 6, IntentionDelete, "intention-delete", 21, intention_delete, MESH_INTENTION_DELETE_FIELDS, 1)        \
  B(X, 7, Init, "init", 22, init, MESH_INIT_FIELDS, 1)                                                       \
  B(X, 8, JoinTokenPut, "join-token-put", 23, join_token_put, MESH_JOIN_TOKEN_PUT_FIELDS, 1)                 \
  B(X, 9, JoinTokenDelete, "join-token-delete", 24, join_token_delete, MESH_JOIN_TOKEN_DELETE_FIELDS, 1)     \
  B(X, 10, Admit, "admit", 25, admit, MESH_ADMIT_FIELDS, 1)                                                  \
  B(X, 11, LeafIssued, "leaf-issued", 26, leaf_issued, MESH_LEAF_ISSUED_FIELDS, 1)                           \
  B(X, 12, MemberRevoke, "member-revoke", 27, member_revoke, MESH_MEMBER_REVOKE_FIELDS, 1)                   \
  B(X, 13, ServerUpdate, "server-update", 28, server_update, MESH_SERVER_UPDATE_FIELDS, 1)                   \
  B(X, 14, NodeHealth, "node-health", 29, node_health, MESH_NODE_HEALTH_FIELDS, 1)                           \
  B(X, 15, Restore, "restore", 30, restore, MESH_RESTORE_FIELDS, 1)                                          \
  B(X, 16, Recover, "recover", 31, recover, MESH_RECOVER_FIELDS, 1)                                          \
  B(X, 17, GossipKeys, "gossip-keys", 32, gossip_keys, MESH_GOSSIP_KEYS_FIELDS, 1)                           \
  B(X, 18, SessionCreate, "session-create", 33, session_create, MESH_SESSION_CREATE_FIELDS, 2)               \
  B(X, 19, SessionEnd, "session-end", 34, session_end, MESH_SESSION_END_FIELDS, 2)                           \
  B(X, 20, LevelRaise, "level-raise", 35, level_raise, MESH_LEVEL_RAISE_FIELDS, 1)                           \
  B(X, 21, GrantPut, "grant-put", 36, grant_put, MESH_GRANT_PUT_FIELDS, 2)                                   \
  B(X, 22, GrantEnd, "grant-end", 37, grant_end, MESH_GRANT_END_FIELDS, 2)                                   \
  B(X, 23, RootReplace, "root-replace", 38, root_replace, MESH_ROOT_REPLACE_FIELDS, 2)                       \
  B(X, 24, RootRevoke, "root-revoke", 39, root_revoke, MESH_ROOT_REVOKE_FIELDS, 2)                           \
  B(X, 25, ConfigPut, "config-put", 40, config_put, MESH_CONFIG_PUT_FIELDS, 2)                               \
  B(X, 26, ConfigDelete, "config-delete", 41, config_delete, MESH_CONFIG_DELETE_FIELDS, 2)                   \
  B(X, 27, AclPut, "acl-put", 42, acl_put, MESH_ACL_PUT_FIELDS, 2)                                           \
  B(X, 28, AclDelete, "acl-delete", 43, acl_delete, MESH_ACL_DELETE_FIELDS, 2)                               \
  B(X, 29, AclMode, "acl-mode", 44, acl_mode, MESH_ACL_MODE_FIELDS, 2)                                       \
  B(X, 30, Txn, "txn", 45, txn, MESH_TXN_FIELDS, 2)                                                          \
  B(X, 31, QueryPut, "query-put", 46, query_put, MESH_QUERY_PUT_FIELDS, 2)                                   \
  B(X, 32, QueryDelete, "query-delete", 47, query_delete, MESH_QUERY_DELETE_FIELDS, 2)                       \
  B(X, 33, AutopilotPut, "autopilot-put", 48, autopilot_put, MESH_AUTOPILOT_PUT_FIELDS, 2)                   \
  B(X, 70, IntentionDefault, "intention-default", 70, intention_default, MESH_INTENTION_DEFAULT_FIELDS, 3)   \
  B(X, 71, CertificateRevoke, "certificate-revoke", 71, certificate_revoke, MESH_CERTIFICATE_REVOKE_FIELDS, 3) \
  B(X, 72, AgentLevel, "agent-level", 72, agent_level, MESH_AGENT_LEVEL_FIELDS, 3)                           \
  B(X, 82, Reap, "reap", 82, reap, MESH_REAP_FIELDS, kReapLevel)                                             \
  B(X, 90, Migrate, "migrate", 90, migrate, MESH_MIGRATE_FIELDS, kMigrationLevel)                            \
  B(X, 91, ReplicationPut, "replication-put", 91, replication_put, MESH_REPLICATION_PUT_FIELDS, 3)           \
  B(X, 92, TimeReset, "time-reset", 92, time_reset, MESH_TIME_RESET_FIELDS, kTimeResetLevel)                 \
  B(X, 93, AclSecrets, "acl-secrets", 93, acl_secrets, MESH_ACL_SECRETS_FIELDS, kTokenSecretsLevel)          \
  B(X, 96, QuotaAdd, "quota-add", 96, quota_add, MESH_QUOTA_ADD_FIELDS, kQuotaLevel)                         \
  B(X, 100, PeeringPut, "peering-put", 100, peering_put, MESH_PEERING_PUT_FIELDS, kPeeringLevel)             \
  B(X, 101, PeeringEstablish, "peering-establish", 101, peering_establish, MESH_PEERING_ESTABLISH_FIELDS, kPeeringLevel) \
  B(X, 102, PeeringUpdate, "peering-update", 102, peering_update, MESH_PEERING_UPDATE_FIELDS, kPeeringLevel) \
  B(X, 103, PeeringDelete, "peering-delete", 103, peering_delete, MESH_PEERING_DELETE_FIELDS, kPeeringLevel) \
  B(X, 104, PeerImport, "peer-import", 104, peer_import, MESH_PEER_IMPORT_FIELDS, kPeeringLevel)             \
  B(X, 105, MeshGatewayPut, "mesh-gateway-put", 105, mesh_gateway_put, MESH_MESH_GATEWAY_PUT_FIELDS, kPeeringLevel) \
  B(X, 110, CaConfigPut, "ca-config-put", 110, ca_config_put, MESH_CA_CONFIG_PUT_FIELDS, kCaConfigLevel) \
  B(X, 120, SilencePut, "silence-put", 120, silence_put, MESH_SILENCE_PUT_FIELDS, kSilenceLevel)             \
  B(X, 121, SilenceDelete, "silence-delete", 121, silence_delete, MESH_SILENCE_DELETE_FIELDS, kSilenceLevel) \
  B(X, 130, MemberServices, "member-services", 130, member_services, MESH_MEMBER_SERVICES_FIELDS, kAllowedServicesLevel) \
  B(X, 140, IntentionBatch, "intention-batch", 140, intention_batch, MESH_INTENTION_BATCH_FIELDS, kAtomicWritesLevel) \
  B(X, 150, PrincipalPut, "principal-put", 150, principal_put, MESH_PRINCIPAL_PUT_FIELDS, kPeopleLevel)      \
  B(X, 151, PrincipalDelete, "principal-delete", 151, principal_delete, MESH_PRINCIPAL_DELETE_FIELDS, kPeopleLevel) \
  B(X, 152, ForwarderPut, "forwarder-put", 152, forwarder_put, MESH_FORWARDER_PUT_FIELDS, kPeopleLevel)

#define MESH_BODY_KIND(E, value, Kind, text, ...) E(value, Kind, text)
#define MESH_COMMAND_KIND_VALUES(E) E(0, None, "none") MESH_COMMAND_BODIES(MESH_BODY_KIND, E)
MESH_ENUM(CommandKind, std::uint8_t, MESH_COMMAND_KIND_VALUES)

#define MESH_BODY_FIELD(F, value, Kind, text, number, member, ...) F(number, Kind##Command, member, #Kind, "body")
#define MESH_COMMAND_ALTERNATIVES(F) MESH_COMMAND_BODIES(MESH_BODY_FIELD, F)
#define MESH_COMMAND_FIELDS(F)                                                                              \
  F(1, std::uint32_t, level, "Level", "level_of() it; a server that knows only lower ones stops")           \
  F(2, CommandKind, kind, "Kind", "which body is set")                                                      \
  F(3, std::string, request_id, "RequestID", "16 bytes, the same in each retry; or none", kBytes)           \
  F(4, WallTime, time, "Time", "wall clock of the leader")                                                  \
  F(5, std::string, random, "Random", "32 bytes drawn by the leader", kBytes)                               \
  F(6, std::string, by, "By", "for the history: as `by` of a body; empty: the servers themselves")
struct Command {
  MESH_ONEOF_MESSAGE(Command, MESH_COMMAND_FIELDS, MESH_COMMAND_ALTERNATIVES)
};
static_assert(sizeof(Command) < 512, "every write constructs and moves several commands");

// Of all its instances and checks.
void set_owner(RegisterCommand& body, Owner owner);

// What a command came to; replicated with its request id.
#define MESH_COMMAND_RESULT_FIELDS(F)                                                              \
  F(1, std::uint32_t, code, "Code", "0: done; else a mesh::Code")                                  \
  F(2, std::string, message, "Message", "why not")                                                 \
  F(3, std::uint64_t, index, "Index", "Raft index of the command")                                 \
  F(4, bool, applied, "Applied", "false: refused, or a compare-and-set lost")                      \
  F(5, std::string, id, "ID", "id of the node, intention, token or session that it was about; KIND/NAME of an entry") \
  F(6, std::optional<TxnOutcome>, txn, "Txn", "of a transaction; a large one is not kept for a retry")
struct CommandResult {
  MESH_MESSAGE(CommandResult, MESH_COMMAND_RESULT_FIELDS)
};

// What a command came to: ok, or the error that it was refused with. A code of a later release counts as Internal.
[[nodiscard]] Status status_of(const CommandResult& result);

// The lowest level at which all servers do the same with it.
[[nodiscard]] std::uint32_t level_of(const Command& command);
// Whether it reads, writes or restores a key that needs kLongKeysLevel.
[[nodiscard]] bool has_long_key(const Command& command);

// It has the body of its kind and no other.
[[nodiscard]] bool is_whole(const Command& command);

[[nodiscard]] Bytes encode_command(const Command& command);
// Errors: Unsupported (version byte, level or kind that this release does not know), Corrupt (does not decode, or the
// bodies do not agree with the kind). Either stops a server that meets it in its log.
[[nodiscard]] Result<Command> decode_command(ByteView payload);

// The command with this body, its level and kind set; request id, time and random are still empty.
#define MESH_DECLARE_MAKE(number, Body, ...) [[nodiscard]] Command make_command(Body body);
MESH_COMMAND_ALTERNATIVES(MESH_DECLARE_MAKE)
#undef MESH_DECLARE_MAKE

// visit(body), whatever its type. REQUIRES is_whole().
template <class Visitor>
auto visit_body(const Command& command, Visitor visit) {
  switch (command.kind) {
#define MESH_VISIT_BODY(X, value, Kind, text, number, member, ...) \
  case CommandKind::Kind: return visit(*command.member());
    MESH_COMMAND_BODIES(MESH_VISIT_BODY, )
#undef MESH_VISIT_BODY
    case CommandKind::None: break;
  }
  CHECK(false, "a command of kind {}", static_cast<int>(command.kind));
  __builtin_unreachable();  // for GCC without optimisation
}

}  // namespace mesh::model
