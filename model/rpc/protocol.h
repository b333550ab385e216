// The messages between agents and servers: what an agent's RPC channel carries and what the servers answer.
// docs/internals/formats/watch.md specifies the watch stream. Values; any thread.
//
// To add a call: its path and messages here, its handler in a service (server/README.md), its caller in agent/rpc/server_client.cc.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/identity/authority.h"
#include "model/rpc/command.h"
#include "model/kv/kv.h"
#include "model/kv/session.h"
#include "model/catalog/tables.h"
#include "model/catalog/topic.h"
#include "model/identity/token.h"

namespace mesh::model {

// Paths of the methods, as gRPC spells them.
inline constexpr std::string_view kApplyPath = "/mesh.Server/Apply";      // ApplyRequest -> CommandResult
inline constexpr std::string_view kBarrierPath = "/mesh.Server/Barrier";  // BarrierRequest -> BarrierResponse
inline constexpr std::string_view kKvReadPath = "/mesh.Server/KvRead";    // KvReadRequest -> KvReadResponse
inline constexpr std::string_view kSessionRenewPath = "/mesh.Server/SessionRenew";  // SessionRenewRequest -> SessionRenewResponse
inline constexpr std::string_view kStatusPath = "/mesh.Server/Status";    // StatusRequest -> StatusResponse
inline constexpr std::string_view kLeaderStatusPath = "/mesh.Server/LeaderStatus";  // the same, answered by the leader
inline constexpr std::string_view kWatchPath = "/mesh.Server/Watch";      // WatchRequest -> stream of WatchMessage
inline constexpr std::string_view kJoinPath = "/mesh.Server/Join";        // JoinRequest -> JoinResponse
inline constexpr std::string_view kSignPath = "/mesh.Server/Sign";        // SignRequest -> SignResponse
inline constexpr std::string_view kTokenCheckPath = "/mesh.Server/TokenCheck";            // TokenCheckRequest -> TokenCheckResponse
inline constexpr std::string_view kJoinTokenCreatePath = "/mesh.Server/JoinTokenCreate";  // JoinTokenCreateRequest -> JoinTokenCreateResponse
inline constexpr std::string_view kJoinTokenListPath = "/mesh.Server/JoinTokenList";      // JoinTokenListRequest -> JoinTokenListResponse
inline constexpr std::string_view kGossipKeysPath = "/mesh.Server/GossipKeys";  // GossipKeysRequest -> GossipKeysResponse
inline constexpr std::string_view kCaPath = "/mesh.Server/Ca";                  // CaRequest -> CaResponse
inline constexpr std::string_view kKeyringPath = "/mesh.Server/Keyring";        // KeyringRequest -> KeyringResponse
inline constexpr std::string_view kCanaryReportPath = "/mesh.Server/CanaryReport";  // CanaryReport (canary.h) -> nothing
inline constexpr std::string_view kRateReportPath = "/mesh.Server/RateReport";  // RateReport -> RateGrants (rate_share.h)
inline constexpr std::string_view kSavePath = "/mesh.Server/Save";          // SaveRequest -> stream: SaveOpening, then the bytes of a saved state
inline constexpr std::string_view kTransferPath = "/mesh.Server/Transfer";  // TransferRequest -> TransferResponse
inline constexpr std::string_view kForwardPath = "/mesh.Server/Forward";  // ForwardRequest -> what the inner call answers

// How fresh an answer must be. Default: of a leader under a valid lease; Consistent: of a leader that a quorum has just
// confirmed; Stale: of any server, with its age.
#define MESH_READ_MODE_VALUES(E) E(0, Default, "default") E(1, Consistent, "consistent") E(2, Stale, "stale")
MESH_ENUM(ReadMode, std::uint8_t, MESH_READ_MODE_VALUES)

// The servers fill in time and random. `token`, here and below: the secret of the token of whoever asked the agent,
// kAnonymousSecret if that one has none; empty: the agent itself asks, or somebody whom its kernel vouches for (server/rpc/authorize.h).
#define MESH_APPLY_REQUEST_FIELDS(F)                                                              \
  F(1, Command, command, "Command", "what to do")                                                 \
  F(2, std::string, token, "Token", "see above", kHidden)                                                        \
  F(3, Duration, tried_for, "TriedFor", "since it was sent first; 0: this is the first time")
struct ApplyRequest {
  MESH_MESSAGE(ApplyRequest, MESH_APPLY_REQUEST_FIELDS)
};

#define MESH_BARRIER_REQUEST_FIELDS(F) F(1, ReadMode, mode, "Mode", "Default or Consistent")
struct BarrierRequest {
  MESH_MESSAGE(BarrierRequest, MESH_BARRIER_REQUEST_FIELDS)
};
#define MESH_BARRIER_RESPONSE_FIELDS(F) F(1, std::uint64_t, index, "Index", "an answer from this index on is fresh enough")
struct BarrierResponse {
  MESH_MESSAGE(BarrierResponse, MESH_BARRIER_RESPONSE_FIELDS)
};

// What a read is about: keys, sessions, or what a transaction gets that writes nothing.
#define MESH_KV_SUBJECT_VALUES(E) \
  E(0, Keys, "keys") E(1, Sessions, "sessions") E(2, NodeSessions, "node-sessions") E(3, Session, "session") E(4, Txn, "txn")
MESH_ENUM(KvSubject, std::uint8_t, MESH_KV_SUBJECT_VALUES)

// Blocks, if min_index is not 0, until what was asked for changes beyond it, or `wait` is over.
#define MESH_KV_READ_REQUEST_FIELDS(F)                                                            \
  F(1, ReadMode, mode, "Mode", "how fresh")                                                       \
  F(2, std::string, key, "Key", "the key, or with recurse or keys_only a prefix; name or id of the node; id of the session", kBytes) \
  F(3, bool, recurse, "Recurse", "every entry with the prefix")                                   \
  F(4, bool, keys_only, "KeysOnly", "keys instead of entries")                                    \
  F(5, std::string, separator, "Separator", "with keys_only: cut keys behind its first occurrence after the prefix", kBytes) \
  F(6, std::uint64_t, min_index, "MinIndex", "what the caller has seen")                          \
  F(7, Duration, wait, "Wait", "at most")                                                         \
  F(8, std::string, token, "Token", "see ApplyRequest", kHidden)                                  \
  F(9, KvSubject, subject, "Subject", "")                                                         \
  F(10, TxnCommand, txn, "Txn", "") \
  F(11, std::string, peering_id, "PeeringID", "set by the server if a sibling sent the request", kHidden)
struct KvReadRequest {
  MESH_MESSAGE(KvReadRequest, MESH_KV_READ_REQUEST_FIELDS)
};
#define MESH_KV_READ_RESPONSE_FIELDS(F)                                                           \
  F(1, std::uint64_t, index, "Index", "for the next blocking call; never 0")                      \
  F(2, ListOf<KvEntry>, entries, "Entries", "in order of key")                                    \
  F(3, ListOf<std::string>, keys, "Keys", "in order", kBytes)                                     \
  F(4, bool, known_leader, "KnownLeader", "")                                                     \
  F(5, Duration, last_contact, "LastContact", "age of the answer; 0 unless stale")                \
  F(6, ListOf<Session>, sessions, "Sessions", "in order of id")                                   \
  F(7, bool, filtered, "Filtered", "something was left out that the token may not read")          \
  F(8, TxnOutcome, txn, "Txn", "")
struct KvReadResponse {
  MESH_MESSAGE(KvReadResponse, MESH_KV_READ_RESPONSE_FIELDS)
};

// The session lives for its TTL at least from now on. NotFound: it has ended.
#define MESH_SESSION_RENEW_REQUEST_FIELDS(F)                                                      \
  F(1, std::string, id, "ID", "")                                                                 \
  F(2, std::string, token, "Token", "see ApplyRequest", kHidden)
struct SessionRenewRequest {
  MESH_MESSAGE(SessionRenewRequest, MESH_SESSION_RENEW_REQUEST_FIELDS)
};
#define MESH_SESSION_RENEW_RESPONSE_FIELDS(F) F(1, Session, session, "Session", "")
struct SessionRenewResponse {
  MESH_MESSAGE(SessionRenewResponse, MESH_SESSION_RENEW_RESPONSE_FIELDS)
};

#define MESH_STATUS_REQUEST_FIELDS(F) F(1, std::string, node_id, "NodeID", "who asks, for logs")
struct StatusRequest {
  MESH_MESSAGE(StatusRequest, MESH_STATUS_REQUEST_FIELDS)
};
// One server, as the one that answers knows it.
#define MESH_SERVER_ROLE_VALUES(E) E(0, None, "none") E(1, Learner, "learner") E(2, Voter, "voter") E(3, Leader, "leader")
MESH_ENUM(ServerRole, std::uint8_t, MESH_SERVER_ROLE_VALUES)
#define MESH_SERVER_STATUS_FIELDS(F)                                                              \
  F(1, std::uint64_t, server_id, "ID", "")                                                        \
  F(2, std::string, node_id, "NodeID", "empty: it has left the cluster, but not Raft yet")        \
  F(3, std::string, name, "Name", "")                                                             \
  F(4, std::string, address, "Address", "ADDRESS:PORT of its RPC")                                \
  F(5, ServerRole, role, "Role", "none: it is about to be added")                                 \
  F(6, std::optional<Duration>, last_contact, "LastContact", "since the leader heard of it; absent: not known") \
  F(7, std::uint64_t, lag, "Lag", "entries of the leader's log that it is not known to have")     \
  F(8, std::string, trouble, "Trouble", "why it should not lead, or what of it is being mended; empty: nothing that the leader knows of") \
  F(9, std::optional<Duration>, clock_ahead, "ClockAhead", "of the servers' agreed time; absent: close to it, or not known", kOmitEmpty) \
  F(10, std::optional<Duration>, stalled_for, "StalledFor", "how long it has failed to apply committed entries; absent: it keeps up", kOmitEmpty)
struct ServerStatus {
  MESH_MESSAGE(ServerStatus, MESH_SERVER_STATUS_FIELDS)
};

#define MESH_STATUS_RESPONSE_FIELDS(F)                                                            \
  F(1, std::string, leader, "Leader", "ADDRESS:PORT of its RPC; empty: none is known")            \
  F(2, ListOf<std::string>, peers, "Peers", "ADDRESS:PORT of each voter")                         \
  F(3, std::string, cluster_id, "ClusterID", "")                                                  \
  F(4, std::uint64_t, term, "Term", "")                                                           \
  F(5, std::uint64_t, commit_index, "CommitIndex", "")                                            \
  F(6, std::uint64_t, applied_index, "AppliedIndex", "")                                          \
  F(7, ListOf<ServerStatus>, servers, "Servers", "in order of id; contact and lag only from the leader") \
  F(8, std::string, state_hash, "StateHash", "hex; equal on servers that applied the same")       \
  F(9, WallTime, time, "Time", "that the servers agree on; before 0.3.0, this server's clock")    \
  F(10, bool, removed, "Removed", "the node that asks was taken out of the cluster, for good; nothing else is told") \
  F(11, std::uint64_t, kv_bytes, "KVBytes", "what the keys take in memory")                       \
  F(12, std::uint64_t, kv_bytes_max, "KVBytesMax", "from which on this server, if it leads, refuses new ones") \
  F(13, std::optional<Autopilot>, autopilot, "Autopilot", "in force, if this server leads; absent: an older release") \
  F(14, std::optional<WallTime>, clock, "Clock", "this server's own; absent: an older release")   \
  F(15, WallTime, cluster_time, "ClusterTime", "the highest command time; 0: an older release") \
  F(16, ListOf<std::string>, allowed_services, "AllowedServices", "of the member that asks; none: not known", kOmitEmpty)
// A server's clock, or the cluster's time, that differs from the servers' agreed time by more is wrong.
inline constexpr Duration kClockErrorMin = seconds(30);
struct StatusResponse {
  MESH_MESSAGE(StatusResponse, MESH_STATUS_RESPONSE_FIELDS)
};
// Of the keys: somebody should act before new ones are refused. Not if the limit is not known (0).
[[nodiscard]] constexpr bool is_nearly_full(std::uint64_t bytes, std::uint64_t bytes_max) {
  return bytes_max != 0 && bytes >= bytes_max / 5 * 4;
}

// The whole state as a file (docs/internals/formats/snapshot.md), as of an index that the mode allows.
#define MESH_SAVE_REQUEST_FIELDS(F)                                                               \
  F(1, ReadMode, mode, "Mode", "how fresh")                                                       \
  F(2, std::string, token, "Token", "see ApplyRequest", kHidden)
struct SaveRequest {
  MESH_MESSAGE(SaveRequest, MESH_SAVE_REQUEST_FIELDS)
};
#define MESH_SAVE_OPENING_FIELDS(F)                                                               \
  F(1, std::uint64_t, index, "Index", "of the state")                                             \
  F(2, bool, known_leader, "KnownLeader", "")                                                     \
  F(3, Duration, last_contact, "LastContact", "age of the state; 0 unless stale")
struct SaveOpening {
  MESH_MESSAGE(SaveOpening, MESH_SAVE_OPENING_FIELDS)
};

// Hands leadership over. Errors: NotFound (no such server), Precondition (it is no voter, or too far behind), Timeout.
#define MESH_TRANSFER_REQUEST_FIELDS(F)                                                           \
  F(1, std::string, server, "Server", "node id, name or number; empty: whoever lacks least")      \
  F(2, std::string, token, "Token", "see ApplyRequest", kHidden)
struct TransferRequest {
  MESH_MESSAGE(TransferRequest, MESH_TRANSFER_REQUEST_FIELDS)
};
#define MESH_TRANSFER_RESPONSE_FIELDS(F) F(1, std::string, before, "Before", "name of the server that led")
struct TransferResponse {
  MESH_MESSAGE(TransferResponse, MESH_TRANSFER_RESPONSE_FIELDS)
};

#define MESH_WATCH_REQUEST_FIELDS(F)                                                              \
  F(1, std::uint32_t, version, "Version", "1")                                                    \
  F(2, std::string, node_id, "NodeID", "of the subscriber, for logs")                             \
  F(3, std::uint64_t, known_index, "KnownIndex", "what the replica holds; 0: nothing")            \
  F(5, ListOf<TableHash>, known_hashes, "KnownHashes", "of every table that the replica holds") \
  F(6, ListOf<Topic>, topics, "Topics", "what the agent needs; empty: the complete catalog")      \
  F(7, ListOf<TopicHash>, known_topics, "KnownTopics", "of a partial replica")                    \
  F(8, bool, shares_catalog, "SharesCatalog", "the agent is in the server's process and needs only heartbeats") \
  F(20, bool, reads_notices, "ReadsNotices", "the agent accepts the heartbeat interval of a ServerNotice")
struct WatchRequest {
  MESH_MESSAGE(WatchRequest, MESH_WATCH_REQUEST_FIELDS)
};

// From the agent, on the stream of a partial replica.
#define MESH_WATCH_UPDATE_FIELDS(F)                                                               \
  F(1, ListOf<Topic>, topics, "Topics", "replaces the subscriptions, unless empty")               \
  F(2, std::uint64_t, index, "Index", "send a message as soon as this index is applied")
struct WatchUpdate {
  MESH_MESSAGE(WatchUpdate, MESH_WATCH_UPDATE_FIELDS)
};

#define MESH_WATCH_KIND_VALUES(E) \
  E(0, Heartbeat, "heartbeat")    \
  E(1, SnapshotBegin, "snapshot-begin") E(2, SnapshotRows, "snapshot-rows") E(3, SnapshotEnd, "snapshot-end") \
  E(4, Delta, "delta")
MESH_ENUM(WatchKind, std::uint8_t, MESH_WATCH_KIND_VALUES)

// What an agent would otherwise have to poll for.
#define MESH_SERVER_NOTICE_FIELDS(F)                                                               \
  F(1, std::string, leader, "Leader", "ADDRESS:PORT of its RPC; empty: none is known")             \
  F(2, std::uint64_t, term, "Term", "")                                                            \
  F(3, Duration, heartbeat_interval, "HeartbeatInterval", "the next heartbeat follows within this") \
  F(4, std::uint64_t, rollout_index, "RolloutIndex", "the leader wants a RolloutReport that covers this index")
struct ServerNotice {
  MESH_MESSAGE(ServerNotice, MESH_SERVER_NOTICE_FIELDS)
};
inline constexpr Duration kWatchHeartbeatMin = seconds(1);
inline constexpr Duration kWatchHeartbeatMax = seconds(5);  // on a server with many streams

#define MESH_WATCH_MESSAGE_FIELDS(F)                                                              \
  F(1, WatchKind, kind, "Kind", "")                                                               \
  F(2, std::uint64_t, index, "Index", "the catalog is that of this index after the message")      \
  F(3, ListOf<RowChange>, rows, "Rows", "of SnapshotRows and Delta")                              \
  F(5, Duration, leader_contact, "LeaderContact", "how old the server's knowledge of the leader's commit is") \
  F(6, ListOf<TableHash>, hashes, "Hashes", "of the server's tables after the message; not of SnapshotBegin and SnapshotRows") \
  F(7, ListOf<TopicHash>, topic_hashes, "TopicHashes", "of the topics that a Delta affects; SnapshotEnd has all") \
  F(8, ListOf<TableHash>, kept_tables, "KeptTables", "of SnapshotBegin: tables that the snapshot does not replace") \
  F(20, std::optional<ServerNotice>, notice, "Notice", "of Heartbeat and SnapshotEnd; absent: an older release") \
  F(21, bool, member_changed, "MemberChanged", "of Heartbeat: the subscriber's own member row has changed")
struct WatchMessage {
  MESH_MESSAGE(WatchMessage, MESH_WATCH_MESSAGE_FIELDS)
};
inline constexpr std::uint32_t kWatchVersion = 1;

// ---- identity

// Lets a host in, or renews a node certificate that can no longer be used to ask Sign. The one call that is open to a
// host without certificate (RpcPeer::Kind::Joining; the caller knows the server by the pinned hash of the root's key).
//   first time   token id and secret of the join token; node id: a fresh UUID of the caller; csr: of the node's key
//   renewal      no token; node id and a csr of the recorded key
// A repeated call with the same node id, key and token takes no further use. Errors: Denied ("unknown, used up or expired
// join token", or a member that was revoked; it comes late on purpose), Conflict (the node id has another key, or the name
// belongs to another member), Invalid, Unsupported (version; a future server of a release that is too old), Precondition (another
// cluster or datacenter), Overloaded, Unavailable.
inline constexpr std::uint32_t kJoinVersion = 1;
#define MESH_JOIN_REQUEST_FIELDS(F)                                                               \
  F(1, std::uint32_t, version, "Version", "1")                                                    \
  F(2, std::string, cluster_id, "ClusterID", "of the join token, or of the node's files")         \
  F(3, std::string, datacenter, "Datacenter", "likewise")                                         \
  F(4, std::string, token_id, "TokenID", "empty: renewal")                                        \
  F(5, Bytes, secret, "Secret", "of the join token", kBytes | kHidden)                            \
  F(6, NodeId, node_id, "NodeID", "UUID")                                                         \
  F(7, std::string, node_name, "NodeName", "")                                                    \
  F(8, JoinKind, kind, "Kind", "what the host wants to be; the token must be for it")             \
  F(9, Bytes, csr, "CSR", "PKCS#10, DER, signed by the node's key", kBytes)                       \
  F(10, std::string, server_address, "ServerAddress", "of a future server: ADDRESS:PORT of its RPC")  \
  F(11, std::uint32_t, command_level, "CommandLevel", "that the host's release applies; 0: 1") \
  F(12, std::string, bearer, "BearerToken", "a JWT, if the join token names an auth method", kBytes | kHidden)
struct JoinRequest {
  MESH_MESSAGE(JoinRequest, MESH_JOIN_REQUEST_FIELDS)
};
#define MESH_JOIN_RESPONSE_FIELDS(F)                                                              \
  F(1, Cluster, cluster, "Cluster", "id, datacenter, domain, default action")                     \
  F(2, std::string, certificate, "Certificate", "PEM chain of the node: leaf, for a server also the root") \
  F(3, ListOf<CaRoot>, roots, "Roots", "all that are trusted")                                    \
  F(4, ListOf<std::string>, servers, "Servers", "ADDRESS:PORT of their RPC")                      \
  F(5, ListOf<std::string>, services, "Services", "name patterns that the node may run")          \
  F(6, Bytes, ca_key, "CaKey", "for a server, the first time: content of ca.key, to be kept with mode 0600", kBytes | kHidden) \
  F(7, std::uint64_t, server_id, "ServerID", "of a server: its number in the cluster")           \
  F(8, Bytes, gossip_keys, "GossipKeys", "the first time: the pool's keys (model/cluster/gossip_keys.h), to be kept with mode 0600", kBytes | kHidden)
struct JoinResponse {
  MESH_MESSAGE(JoinResponse, MESH_JOIN_RESPONSE_FIELDS)
};

// A certificate for a service that runs on the caller's node, or the node's next own one. Errors: Denied (not allowed by
// the node's join token; revoked; for the node's own: another key than the recorded one), NotFound (the catalog has no
// such service on the node: register first), Invalid (csr, a name that is no mesh name), Overloaded, Unavailable.
#define MESH_SIGN_REQUEST_FIELDS(F)                                                               \
  F(1, std::string, service, "Service", "empty: the node's own certificate")                      \
  F(2, Bytes, csr, "CSR", "PKCS#10, DER; its names are ignored, only the key counts", kBytes)     \
  F(3, NodeId, node_id, "NodeID", "asked for by a caller in the server's own process; others are known by their certificate") \
  F(4, std::string, node_name, "NodeName", "with the node's own: its name, which must be the one it joined with; may be empty") \
  F(20, bool, on_demand, "OnDemand", "for an API client with service:write; the service need not be registered")
struct SignRequest {
  MESH_MESSAGE(SignRequest, MESH_SIGN_REQUEST_FIELDS)
};
#define MESH_SIGN_RESPONSE_FIELDS(F)                                                              \
  F(1, std::string, certificate, "Certificate", "PEM chain")                                      \
  F(2, ListOf<CaRoot>, roots, "Roots", "all that are trusted")                                    \
  F(3, ListOf<std::string>, servers, "Servers", "ADDRESS:PORT of their RPC")
struct SignResponse {
  MESH_MESSAGE(SignResponse, MESH_SIGN_RESPONSE_FIELDS)
};

// What a token lets its holder do, for an agent that has to decide for itself. Denied for an unknown one.
#define MESH_TOKEN_CHECK_REQUEST_FIELDS(F) F(1, std::string, token, "Token", "the secret", kHidden)
struct TokenCheckRequest {
  MESH_MESSAGE(TokenCheckRequest, MESH_TOKEN_CHECK_REQUEST_FIELDS)
};
#define MESH_TOKEN_CHECK_RESPONSE_FIELDS(F)                                                       \
  F(1, std::string, accessor_id, "AccessorID", "public id")                                       \
  F(2, bool, management, "Management", "it is of command level 1: not in the catalog, and may do everything")                                       \
  F(3, std::uint64_t, index, "Index", "of one that is in the catalog: from which on")
struct TokenCheckResponse {
  MESH_MESSAGE(TokenCheckResponse, MESH_TOKEN_CHECK_RESPONSE_FIELDS)
};

// Makes a join token. Needs acl:write, or a caller in the server's own process. To delete one: Apply.
inline constexpr std::uint32_t kJoinTokenUsesMax = 10'000;
inline constexpr Duration kJoinTokenLifeDefault = hours(24);
inline constexpr Duration kJoinTokenLifeMax = hours(365 * 24);
inline constexpr std::size_t kJoinTokenServicesMax = 64;
// A token that is bound to an auth method admits no host without a JWT, so it can serve a scheduler for years.
inline constexpr std::uint32_t kBoundJoinTokenUsesMax = 100'000'000;
inline constexpr Duration kBoundJoinTokenLifeMax = hours(3650 * 24);
#define MESH_JOIN_TOKEN_CREATE_REQUEST_FIELDS(F)                                                  \
  F(1, std::string, token, "Token", "see ApplyRequest", kHidden)                                  \
  F(2, JoinKind, kind, "Kind", "")                                                                \
  F(3, ListOf<std::string>, services, "Services", "name patterns; none: every service (*)")       \
  F(4, std::uint32_t, uses, "Uses", "how many hosts may join; 0: one")                            \
  F(5, Duration, life, "Life", "0: a day")                                                        \
  F(6, std::string, description, "Description", "for people")                                     \
  F(7, bool, ephemeral, "Ephemeral", "see JoinToken") \
  F(8, std::string, auth_method, "AuthMethod", "see JoinToken")
struct JoinTokenCreateRequest {
  MESH_MESSAGE(JoinTokenCreateRequest, MESH_JOIN_TOKEN_CREATE_REQUEST_FIELDS)
};
#define MESH_JOIN_TOKEN_CREATE_RESPONSE_FIELDS(F)                                                 \
  F(1, std::string, text, "Text", "what the host needs (model/identity/join_ticket.h); told only here")    \
  F(2, JoinToken, token, "Token", "as recorded; no secret")
struct JoinTokenCreateResponse {
  MESH_MESSAGE(JoinTokenCreateResponse, MESH_JOIN_TOKEN_CREATE_RESPONSE_FIELDS)
};

#define MESH_JOIN_TOKEN_LIST_REQUEST_FIELDS(F) F(1, std::string, token, "Token", "see ApplyRequest", kHidden)
struct JoinTokenListRequest {
  MESH_MESSAGE(JoinTokenListRequest, MESH_JOIN_TOKEN_LIST_REQUEST_FIELDS)
};
#define MESH_JOIN_TOKEN_HOST_FIELDS(F)      \
  F(1, std::string, name, "Node", "node name") \
  F(2, std::string, token_id, "TokenID", "the join token that admitted it")
struct JoinTokenHost {
  MESH_MESSAGE(JoinTokenHost, MESH_JOIN_TOKEN_HOST_FIELDS)
};
#define MESH_ALLOWED_SERVICES_FIELDS(F)        \
  F(1, std::string, name, "Node", "node name") \
  F(2, ListOf<std::string>, services, "Services", "name patterns that the node may run")
struct AllowedServices {
  MESH_MESSAGE(AllowedServices, MESH_ALLOWED_SERVICES_FIELDS)
};
#define MESH_JOIN_TOKEN_LIST_RESPONSE_FIELDS(F) \
  F(1, ListOf<JoinToken>, tokens, "Tokens", "in order of id, used up and expired ones too; no secrets and no hashes") \
  F(2, ListOf<JoinTokenHost>, hosts, "Hosts", "current members, including those of revoked tokens") \
  F(3, ListOf<AllowedServices>, members, "Members", "current members, including the first server", kOmitEmpty)
struct JoinTokenListResponse {
  MESH_MESSAGE(JoinTokenListResponse, MESH_JOIN_TOKEN_LIST_RESPONSE_FIELDS)
};

// ---- the keys of gossip. Their ids: docs/internals/formats/gossip.md

// The keys that a member's host is to have. The leader remembers what the host says that it holds, for the Keyring call.
// Precondition: the cluster has none.
#define MESH_GOSSIP_KEYS_REQUEST_FIELDS(F)                                                        \
  F(1, NodeId, node_id, "NodeID", "of a caller in the server's own process; others are known by their certificate") \
  F(2, ListOf<std::uint32_t>, held, "Held", "ids of its keys, first the one that it seals with")
struct GossipKeysRequest {
  MESH_MESSAGE(GossipKeysRequest, MESH_GOSSIP_KEYS_REQUEST_FIELDS)
};
#define MESH_GOSSIP_KEYS_RESPONSE_FIELDS(F) F(1, Bytes, keys, "Keys", "as in model/cluster/gossip_keys.h", kBytes | kHidden)
struct GossipKeysResponse {
  MESH_MESSAGE(GossipKeysResponse, MESH_GOSSIP_KEYS_RESPONSE_FIELDS)
};

// Looks at or changes the pool's keys; needs a rule for the keyring, or a caller in the server's own process. Answered when every
// host that lives has done its part, or some seconds later. Use and Remove are refused (Precondition) while a host that lives
// would be cut off by them: one without the key that is to be used, one that still seals with the key that is to go.
// Other errors: Invalid (no key), NotFound (not installed), Overloaded (no room), Conflict (changed by somebody else).
#define MESH_KEYRING_OP_VALUES(E) E(0, List, "list") E(1, Install, "install") E(2, Use, "use") E(3, Remove, "remove")
MESH_ENUM(KeyringOp, std::uint8_t, MESH_KEYRING_OP_VALUES)
#define MESH_KEYRING_REQUEST_FIELDS(F)                                                            \
  F(1, KeyringOp, op, "Op", "")                                                                   \
  F(2, std::string, key, "Key", "base64 of 32 bytes; for Use and Remove also its id", kHidden)    \
  F(3, std::string, token, "Token", "see ApplyRequest", kHidden)                                  \
  F(4, bool, force, "Force", "Use and Remove: also if a host that lives is cut off by it until it reaches a server")
struct KeyringRequest {
  MESH_MESSAGE(KeyringRequest, MESH_KEYRING_REQUEST_FIELDS)
};
#define MESH_KEYRING_KEY_FIELDS(F)                                                                \
  F(1, std::string, id, "ID", "8 hex digits")                                                     \
  F(2, std::string, key, "Key", "base64", kHidden)                                                \
  F(3, std::uint32_t, nodes, "Nodes", "that hold it")                                             \
  F(4, std::uint32_t, users, "Users", "that seal with it")
struct KeyringKey {
  MESH_MESSAGE(KeyringKey, MESH_KEYRING_KEY_FIELDS)
};
#define MESH_KEYRING_NODE_FIELDS(F)                                                               \
  F(1, std::string, name, "Name", "")                                                             \
  F(2, NodeId, id, "ID", "")                                                                      \
  F(3, std::string, fault, "Fault", "why its keys are not these; empty: they are")
struct KeyringNode {
  MESH_MESSAGE(KeyringNode, MESH_KEYRING_NODE_FIELDS)
};
#define MESH_KEYRING_RESPONSE_FIELDS(F)                                                           \
  F(1, ListOf<KeyringKey>, keys, "Keys", "the one in use first")                                  \
  F(2, ListOf<KeyringNode>, nodes, "Nodes", "every member, in order of name")
struct KeyringResponse {
  MESH_MESSAGE(KeyringResponse, MESH_KEYRING_RESPONSE_FIELDS)
};

// ---- the certificate authority

// Looks at roots, or replaces or revokes them, which needs acl:write or a caller in the server's own process. Rotate: a new
// root signs from now on. Drill: the same in a trust domain of its own, which changes nothing. Revoke: one that was replaced is trusted no longer; refused (Precondition) while hosts live by it. Other errors: NotFound,
// Invalid (a beginning of several ids), Conflict (changed by somebody else), Unsupported (servers of an older release), Overloaded.
// Request: a new key, sealed, and a certificate request for it; changes nothing. Adopt: Rotate, to a given certificate and key.
#define MESH_CA_OP_VALUES(E)                                                                      \
  E(0, Status, "status") E(1, Rotate, "rotate") E(2, Revoke, "revoke") E(3, Drill, "drill") E(4, Request, "request") E(5, Adopt, "adopt")
MESH_ENUM(CaOp, std::uint8_t, MESH_CA_OP_VALUES)
#define MESH_CA_REQUEST_FIELDS(F)                                                                 \
  F(1, CaOp, op, "Op", "")                                                                        \
  F(2, std::string, root, "Root", "Revoke: its id, or how only this one begins")                  \
  F(3, std::string, token, "Token", "see ApplyRequest", kHidden)                                  \
  F(4, bool, force, "Force", "Revoke: also if hosts that still live by it are cut off")           \
  F(5, std::string, certificate, "Certificate", "Adopt: of a CA, PEM")                            \
  F(6, std::string, key, "Key", "Adopt: its key, PEM or as Request sealed it")
struct CaRequest {
  MESH_MESSAGE(CaRequest, MESH_CA_REQUEST_FIELDS)
};
#define MESH_ROOT_STATE_VALUES(E) E(0, Signing, "signing") E(1, Retiring, "retiring")
MESH_ENUM(RootState, std::uint8_t, MESH_ROOT_STATE_VALUES)
#define MESH_ROOT_USE_FIELDS(F)                                                                   \
  F(1, std::string, id, "ID", "SHA-256 of the certificate, hex")                                  \
  F(2, std::string, subject, "Subject", "")                                                       \
  F(3, std::string, key_hash, "KeyHash", "SHA-256 of its key, hex")                               \
  F(4, RootState, state, "State", "retiring: trusted, and signs nothing any more")                \
  F(5, WallTime, not_before, "NotBefore", "")                                                     \
  F(6, WallTime, not_after, "NotAfter", "")                                                       \
  F(7, std::optional<WallTime>, trusted_until, "TrustedUntil", "of one that retires: then it goes by itself") \
  F(8, std::uint32_t, nodes, "Nodes", "whose own certificate is of it")                           \
  F(9, std::uint32_t, services, "Services", "certificates of services that are of it")            \
  F(10, std::string, issuer, "Issuer", "of the certificate that an operator gave; empty: made by the mesh", kOmitEmpty)
struct RootUse {
  MESH_MESSAGE(RootUse, MESH_ROOT_USE_FIELDS)
};
#define MESH_ROOT_LAGGARD_FIELDS(F)                                                               \
  F(1, std::string, name, "Name", "")                                                             \
  F(2, NodeId, id, "ID", "")                                                                      \
  F(3, std::uint32_t, certificates, "Certificates", "its own and its services', of a root that retires") \
  F(4, WallTime, until, "Until", "the last of them runs out")
struct RootLaggard {
  MESH_MESSAGE(RootLaggard, MESH_ROOT_LAGGARD_FIELDS)
};
#define MESH_ROOT_RISK_FIELDS(F)                                                                  \
  F(1, std::string, name, "Name", "")                                                             \
  F(2, NodeId, id, "ID", "")                                                                      \
  F(3, std::string, why, "Why", "")
struct RootRisk {
  MESH_MESSAGE(RootRisk, MESH_ROOT_RISK_FIELDS)
};
#define MESH_CA_RESPONSE_FIELDS(F)                                                                \
  F(1, ListOf<RootUse>, roots, "Roots", "the one that signs first")                               \
  F(2, ListOf<RootLaggard>, behind, "Behind", "hosts that have not taken up the root that signs, in order of name") \
  F(3, ListOf<RootRisk>, risks, "Risks", "Drill: hosts that would not follow if the root were replaced now, in order of name") \
  F(4, std::string, csr, "CSR", "Request: PEM", kOmitEmpty)                                       \
  F(5, std::string, sealed_key, "SealedKey", "Request: its key, which only this cluster's servers can open", kOmitEmpty)
struct CaResponse {
  MESH_MESSAGE(CaResponse, MESH_CA_RESPONSE_FIELDS)
};

// A unary call that one server passes on to another (the leader) for somebody else. From servers only. The receiver
// decides by the original caller; only what it was told by its own transport would a server say of itself.
#define MESH_FORWARD_KIND_VALUES(E) E(0, Local, "local") E(1, Joining, "joining") E(2, Agent, "agent") E(3, Server, "server") \
  E(4, Sibling, "sibling")
MESH_ENUM(ForwardKind, std::uint8_t, MESH_FORWARD_KIND_VALUES)
#define MESH_FORWARD_REQUEST_FIELDS(F)                                                            \
  F(1, std::string, path, "Path", "of the inner call")                                            \
  F(2, Bytes, body, "Body", "its request", kBytes | kHidden)                                      \
  F(3, ForwardKind, caller_kind, "CallerKind", "as the forwarding server's transport proved it")  \
  F(4, std::string, caller_id, "CallerID", "node id of an agent or server")                       \
  F(5, Bytes, caller_key, "CallerKey", "SHA-256 of the key that it has proven", kBytes)
struct ForwardRequest {
  MESH_MESSAGE(ForwardRequest, MESH_FORWARD_REQUEST_FIELDS)
};

// In a request to an agent's HTTP API: how long its caller waits ("2s", "500ms").
inline constexpr std::string_view kPatienceHeader = "X-Mesh-Timeout";
// Likewise: the name by which its user logged in, for the record of who changes a policy.
inline constexpr std::string_view kLoginHeader = "X-Mesh-Login";

// Rejects a node that is no longer a member. `node` is "node NAME" or "this node".
[[nodiscard]] Error node_removed(std::string_view node);
// Rejects a server that missed a recovery (server/bootstrap/recover.h). It stops only if `rejection` is node_removed().
[[nodiscard]] Error server_left_behind(const Error& rejection);

}  // namespace mesh::model
