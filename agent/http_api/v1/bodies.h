// Bodies of requests that are no product type: what Consul's clients send. Values; any thread.
#pragma once

#include <optional>
#include <string>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "model/service/check.h"
#include "model/policy/intention.h"
#include "model/service/node.h"
#include "model/rpc/protocol.h"
#include "model/service/service.h"
#include "model/kv/session.h"
#include "model/identity/token.h"

namespace mesh::agent {

#define MESH_CATALOG_REGISTRATION_FIELDS(F)                                                             \
  F(1, std::string, datacenter, "Datacenter", "default: the agent's")                                   \
  F(2, model::NodeId, id, "ID", "of the node; default: that of the node with this name, or a new one")  \
  F(3, std::string, node, "Node", "required")                                                           \
  F(4, std::string, address, "Address", "required unless SkipNodeUpdate")                               \
  F(5, MapOf<std::string>, tagged_addresses, "TaggedAddresses", "of the node")                          \
  F(6, MapOf<std::string>, node_meta, "NodeMeta|Meta", "of the node")                                   \
  F(7, std::optional<model::ServiceDefinition>, service, "Service", "an instance on the node")          \
  F(8, std::optional<model::Check>, check, "Check", "of the node or, with ServiceID, of an instance")   \
  F(9, ListOf<model::Check>, checks, "Checks", "further checks")                                        \
  F(10, bool, skip_node_update, "SkipNodeUpdate", "leave an existing node as it is")
struct CatalogRegistration {
  MESH_MESSAGE(CatalogRegistration, MESH_CATALOG_REGISTRATION_FIELDS)
};

#define MESH_CATALOG_DEREGISTRATION_FIELDS(F)                                  \
  F(1, std::string, datacenter, "Datacenter", "default: the agent's")          \
  F(2, std::string, node, "Node", "required; name or id")                      \
  F(3, std::string, service_id, "ServiceID", "only this instance")             \
  F(4, std::string, check_id, "CheckID", "only this check")
struct CatalogDeregistration {
  MESH_MESSAGE(CatalogDeregistration, MESH_CATALOG_DEREGISTRATION_FIELDS)
};

#define MESH_CHECK_STATUS_BODY_FIELDS(F)                                                  \
  F(1, std::optional<model::CheckStatus>, status, "Status", "required")                   \
  F(2, std::string, output, "Output", "cut at a limit")
struct CheckStatusBody {
  MESH_MESSAGE(CheckStatusBody, MESH_CHECK_STATUS_BODY_FIELDS)
};

// What is left out is as Consul has it: session_of() in sessions.cc.
#define MESH_SESSION_BODY_FIELDS(F)                                                                     \
  F(1, std::string, name, "Name", "for people")                                                         \
  F(2, std::string, node, "Node", "name; default: the agent's")                                         \
  F(3, std::optional<Duration>, lock_delay, "LockDelay", "default 15s; a number below 1000 is seconds") \
  F(4, model::SessionBehavior, behavior, "Behavior", "release or delete")                               \
  F(5, std::string, ttl, "TTL", "10s to 24h; default: none")                                            \
  F(6, std::optional<model::TextList>, checks, "Checks", "older name of NodeChecks")                    \
  F(7, std::optional<model::TextList>, node_checks, "NodeChecks", "default: serfHealth")                \
  F(8, ListOf<model::SessionCheck>, service_checks, "ServiceChecks", "")
struct SessionBody {
  MESH_MESSAGE(SessionBody, MESH_SESSION_BODY_FIELDS)
};
#define MESH_SESSION_ANSWER_FIELDS(F) F(1, std::string, id, "ID", "")
struct SessionAnswer {
  MESH_MESSAGE(SessionAnswer, MESH_SESSION_ANSWER_FIELDS)
};

// Consul's /v1/agent/connect/authorize.
#define MESH_AUTHORIZE_BODY_FIELDS(F)                                                                   \
  F(1, std::string, target, "Target", "required; the service that is called")                           \
  F(2, std::string, uri, "ClientCertURI", "required; of the caller's certificate")                      \
  F(3, std::string, serial, "ClientCertSerial", "")
struct AuthorizeBody {
  MESH_MESSAGE(AuthorizeBody, MESH_AUTHORIZE_BODY_FIELDS)
};
#define MESH_AUTHORIZE_ANSWER_FIELDS(F)                                                                 \
  F(1, bool, authorized, "Authorized", "")                                                              \
  F(2, std::string, reason, "Reason", "for people")
struct AuthorizeAnswer {
  MESH_MESSAGE(AuthorizeAnswer, MESH_AUTHORIZE_ANSWER_FIELDS)
};

#define MESH_GRANT_BODY_FIELDS(F)                                                                       \
  F(1, Duration, life, "For", "1s to 168h")                                                             \
  F(2, std::string, why, "Why", "required")
struct GrantBody {
  MESH_MESSAGE(GrantBody, MESH_GRANT_BODY_FIELDS)
};

#define MESH_JOIN_TOKEN_BODY_FIELDS(F)                                                                  \
  F(1, model::JoinKind, kind, "Kind", "agent or server")                                                \
  F(2, ListOf<std::string>, services, "Services", "name patterns that the host may run; none: all", kSecurity) \
  F(3, std::uint32_t, uses, "Uses", "how many hosts may join; default 1")                               \
  F(4, Duration, life, "Life", "default 24h")                                                           \
  F(5, std::string, description, "Description", "for people")                                           \
  F(6, bool, ephemeral, "Ephemeral", "remove the hosts permanently minutes after they go down")        \
  F(7, ListOf<std::string>, server_names, "ServerAddresses", "additional server addresses: NAME[:PORT]") \
  F(8, std::string, auth_method, "AuthMethod", "hosts must also present a JWT that it binds to their name", kSecurity)
struct JoinTokenBody {
  MESH_MESSAGE(JoinTokenBody, MESH_JOIN_TOKEN_BODY_FIELDS)
};

#define MESH_JOIN_TOKEN_ANSWER_FIELDS(F)                                                                \
  F(1, std::string, text, "Text", "the join token, shown only here")                                    \
  F(2, model::JoinToken, token, "Token", "what the servers keep of it")
struct JoinTokenAnswer {
  MESH_MESSAGE(JoinTokenAnswer, MESH_JOIN_TOKEN_ANSWER_FIELDS)
};

#define MESH_MEMBER_SERVICES_BODY_FIELDS(F)                        \
  F(1, ListOf<std::string>, services, "Services", "name patterns") \
  F(2, bool, force, "Force", "deregister instances that are no longer allowed")
struct MemberServicesBody {
  MESH_MESSAGE(MemberServicesBody, MESH_MEMBER_SERVICES_BODY_FIELDS)
};

#define MESH_CLUSTER_ANSWER_FIELDS(F)                                                                   \
  F(1, std::string, cluster_id, "ClusterID", "")                                                        \
  F(2, std::string, datacenter, "Datacenter", "")                                                       \
  F(3, std::string, domain, "Domain", "")                                                               \
  F(4, model::IntentionAction, default_action, "DefaultAction", "what no intention decides")            \
  F(5, std::string, leader, "Leader", "ADDRESS:PORT of its RPC; empty: none is known")                  \
  F(6, ListOf<std::string>, voters, "Voters", "ADDRESS:PORT each")                                      \
  F(7, std::uint64_t, term, "Term", "")                                                                 \
  F(8, std::uint64_t, commit_index, "CommitIndex", "")                                                  \
  F(9, std::uint64_t, applied_index, "AppliedIndex", "of the server that answered")                     \
  F(10, ListOf<model::ServerStatus>, servers, "Servers", "each server, as the leader sees it, else as the one that answered") \
  F(11, std::string, state_hash, "StateHash", "of all its rows; servers with the same AppliedIndex show the same") \
  F(12, std::uint64_t, kv_bytes, "KVBytes", "what the keys take in a server's memory")                 \
  F(13, std::uint64_t, kv_bytes_max, "KVBytesMax", "from which on new keys are refused")             \
  F(14, std::uint32_t, command_level, "CommandLevel", "of what the servers may use: raised when the last of them knows more") \
  F(15, bool, partial_catalog, "PartialCatalog", "this agent replicates only its subscriptions") \
  F(16, std::uint64_t, subscriptions, "Subscriptions", "of this agent; 0 with a complete catalog") \
  F(17, ListOf<std::string>, allowed_services, "AllowedServices", "name patterns that this host may run", kOmitEmpty)
struct ClusterAnswer {
  MESH_MESSAGE(ClusterAnswer, MESH_CLUSTER_ANSWER_FIELDS)
};

// Consul's answer of transfer-leader, and who led.
#define MESH_TRANSFER_ANSWER_FIELDS(F)                                                                  \
  F(1, bool, success, "Success", "")                                                                    \
  F(2, std::string, before, "Before", "name of the server that led")
struct TransferAnswer {
  MESH_MESSAGE(TransferAnswer, MESH_TRANSFER_ANSWER_FIELDS)
};

// Consul's /v1/operator/autopilot/health.
#define MESH_SERVER_HEALTH_FIELDS(F)                                                                    \
  F(1, std::string, id, "ID", "node id")                                                                \
  F(2, std::string, name, "Name", "")                                                                   \
  F(3, std::string, address, "Address", "ADDRESS:PORT of its RPC")                                      \
  F(4, std::string, serf_status, "SerfStatus", "alive or failed, by the leader's word")                 \
  F(5, bool, leader, "Leader", "")                                                                      \
  F(6, Duration, last_contact, "LastContact", "since the leader heard of it")                           \
  F(7, std::uint64_t, last_term, "LastTerm", "")                                                        \
  F(8, std::uint64_t, last_index, "LastIndex", "")                                                      \
  F(9, bool, healthy, "Healthy", "heard of lately, and close to the end of the log")                    \
  F(10, bool, voter, "Voter", "")                                                                       \
  F(11, std::string, version, "Version", "of its meshd")
struct ServerHealth {
  MESH_MESSAGE(ServerHealth, MESH_SERVER_HEALTH_FIELDS)
};
#define MESH_AUTOPILOT_HEALTH_FIELDS(F)                                                                 \
  F(1, bool, healthy, "Healthy", "all servers are")                                                     \
  F(2, std::uint64_t, failure_tolerance, "FailureTolerance", "voters that may fail before writes stop") \
  F(3, ListOf<ServerHealth>, servers, "Servers", "")
struct AutopilotHealth {
  MESH_MESSAGE(AutopilotHealth, MESH_AUTOPILOT_HEALTH_FIELDS)
};
// Consul's /v1/operator/autopilot/state.
#define MESH_AUTOPILOT_SERVER_FIELDS(F)                                                                 \
  F(1, std::string, id, "ID", "node id")                                                                \
  F(2, std::string, name, "Name", "")                                                                   \
  F(3, std::string, address, "Address", "ADDRESS:PORT of its RPC")                                      \
  F(4, std::string, node_status, "NodeStatus", "alive or failed")                                       \
  F(5, std::string, version, "Version", "of its meshd")                                                 \
  F(6, Duration, last_contact, "LastContact", "since the leader heard of it")                           \
  F(7, std::uint64_t, last_term, "LastTerm", "")                                                        \
  F(8, std::uint64_t, last_index, "LastIndex", "")                                                      \
  F(9, bool, healthy, "Healthy", "")                                                                    \
  F(10, std::string, status, "Status", "leader, voter or non-voter")                                    \
  F(11, std::string, node_type, "NodeType", "what it is to become: voter")
struct AutopilotServer {
  MESH_MESSAGE(AutopilotServer, MESH_AUTOPILOT_SERVER_FIELDS)
};
#define MESH_AUTOPILOT_STATE_FIELDS(F)                                                                  \
  F(1, bool, healthy, "Healthy", "all servers are")                                                     \
  F(2, std::uint64_t, failure_tolerance, "FailureTolerance", "voters that may fail before writes stop") \
  F(3, std::uint64_t, optimistic_tolerance, "OptimisticFailureTolerance", "the same: there are no zones of servers") \
  F(4, MapOf<AutopilotServer>, servers, "Servers", "by node id")                                        \
  F(5, std::string, leader, "Leader", "node id")                                                        \
  F(6, ListOf<std::string>, voters, "Voters", "node ids")
struct AutopilotState {
  MESH_MESSAGE(AutopilotState, MESH_AUTOPILOT_STATE_FIELDS)
};

// By what the leader tells, all but the versions. Pure.
[[nodiscard]] AutopilotHealth autopilot_health(const model::StatusResponse& status);
[[nodiscard]] AutopilotState autopilot_state(const model::StatusResponse& status);
// The default, if the leader is of a release that does not tell it.
[[nodiscard]] model::Autopilot autopilot_of(const model::StatusResponse& status);

// Consul's /v1/operator/raft/configuration.
#define MESH_RAFT_SERVER_FIELDS(F)                                                                      \
  F(1, std::string, id, "ID", "node id")                                                                \
  F(2, std::string, node, "Node", "its name")                                                           \
  F(3, std::string, address, "Address", "ADDRESS:PORT of its RPC")                                      \
  F(4, bool, leader, "Leader", "")                                                                      \
  F(5, std::string, protocol_version, "ProtocolVersion", "")                                            \
  F(6, bool, voter, "Voter", "")
struct RaftServer {
  MESH_MESSAGE(RaftServer, MESH_RAFT_SERVER_FIELDS)
};
#define MESH_RAFT_CONFIGURATION_FIELDS(F)                                                               \
  F(1, ListOf<RaftServer>, servers, "Servers", "")                                                      \
  F(2, std::uint64_t, index, "Index", "")
struct RaftConfiguration {
  MESH_MESSAGE(RaftConfiguration, MESH_RAFT_CONFIGURATION_FIELDS)
};

// Consul's /v1/operator/keyring.
#define MESH_KEYRING_BODY_FIELDS(F) F(1, std::string, key, "Key", "base64 of 16, 24 or 32 bytes")
struct KeyringBody {
  MESH_MESSAGE(KeyringBody, MESH_KEYRING_BODY_FIELDS)
};
#define MESH_KEYRING_ANSWER_FIELDS(F)                                                                   \
  F(1, bool, wan, "WAN", "false: there is one pool")                                                    \
  F(2, std::string, datacenter, "Datacenter", "")                                                       \
  F(3, std::string, segment, "Segment", "")                                                             \
  F(4, MapOf<std::string>, messages, "Messages", "by node: why its keys are not these")                 \
  F(5, MapOf<std::uint32_t>, keys, "Keys", "by key, base64: how many nodes hold it")                    \
  F(6, MapOf<std::uint32_t>, primary_keys, "PrimaryKeys", "by key: how many nodes use it")              \
  F(7, std::uint32_t, nodes, "NumNodes", "")                                                            \
  F(8, MapOf<std::string>, ids, "KeyIDs", "by key: its id, which tells nothing of it")                  \
  F(9, std::string, primary, "PrimaryKeyID", "of the one that all are to use")
struct KeyringAnswer {
  MESH_MESSAGE(KeyringAnswer, MESH_KEYRING_ANSWER_FIELDS)
};

// model::reconcile_main_port() for a write to the catalog. If the result depends on the stored instance, its topic is added to `read`.
void reconcile_catalog_port(const model::Catalog& catalog, std::string_view node, model::ServiceDefinition& service, model::TopicSet& read);

}  // namespace mesh::agent
