// Requests that a cluster forwards to a sibling (docs/internals/formats/forwarding.md).
#pragma once

#include "model/acl/acl.h"
#include "model/rpc/protocol.h"

namespace mesh::model {

// Both take a SiblingRequest and return the response of the inner method.
inline constexpr std::string_view kSiblingPath = "/mesh.Server/Sibling";    // agent to server
inline constexpr std::string_view kPeerForwardPath = "/mesh.Peer/Forward";  // server to sibling
// PolicyReadRequest -> PolicyReadResponse
inline constexpr std::string_view kPolicyReadPath = "/mesh.Server/PolicyRead";
// FireEventRequest -> gossip::UserEvent
inline constexpr std::string_view kFireEventPath = "/mesh.Server/FireEvent";

inline constexpr std::size_t kSiblingRequestBytesMax = std::size_t{2} << 20;
inline constexpr std::size_t kDelegatedRulesMax = 512;
inline constexpr Duration kSiblingRequestTimeMax = minutes(12);  // exceeds the longest blocking query
inline constexpr DecodeLimits kSiblingDecodeLimits{kSiblingRequestBytesMax, 4 * kSiblingRequestBytesMax};

#define MESH_SIBLING_REQUEST_FIELDS(F)                                          \
  F(1, std::string, peer, "Peer", "the target's alias; empty between clusters") \
  F(2, std::string, path, "Path", "of the inner method")                        \
  F(3, Bytes, body, "Body", "the inner request", kBytes | kHidden)
struct SiblingRequest {
  MESH_MESSAGE(SiblingRequest, MESH_SIBLING_REQUEST_FIELDS)
};

// Replaces the secret in the inner request's token field, in base64. It can only narrow the peering's role.
#define MESH_DELEGATION_FIELDS(F)                                              \
  F(1, bool, authenticated, "Authenticated", "false: the caller has no token") \
  F(2, bool, unrestricted, "Unrestricted", "the caller may do everything")     \
  F(3, ListOf<AclRule>, rules, "Rules", "the token's rules for the target")
struct Delegation {
  MESH_MESSAGE(Delegation, MESH_DELEGATION_FIELDS)
};

#define MESH_POLICY_SUBJECT_VALUES(E) \
  E(0, Config, "config") E(1, Intentions, "intentions") E(2, Queries, "queries") E(3, Default, "default")
MESH_ENUM(PolicySubject, std::uint8_t, MESH_POLICY_SUBJECT_VALUES)

#define MESH_POLICY_READ_REQUEST_FIELDS(F)                                                   \
  F(1, std::string, token, "Token", "see ApplyRequest", kHidden)                             \
  F(2, PolicySubject, subject, "Subject", "")                                                \
  F(3, ConfigKind, kind, "Kind", "of config entries")                                        \
  F(4, std::string, name, "Name", "entry name, destination or query ID; empty: all", kBytes) \
  F(5, ReadMode, mode, "Mode", "")                                                           \
  F(6, std::uint64_t, min_index, "MinIndex", "blocks until the index exceeds this")          \
  F(7, Duration, wait, "Wait", "")
struct PolicyReadRequest {
  MESH_MESSAGE(PolicyReadRequest, MESH_POLICY_READ_REQUEST_FIELDS)
};

#define MESH_POLICY_READ_RESPONSE_FIELDS(F)                      \
  F(1, ChangeSet, rows, "Rows", "with the subject's index")      \
  F(2, bool, filtered, "Filtered", "ACLs have hidden some rows") \
  F(3, bool, known_leader, "KnownLeader", "")                    \
  F(4, Duration, last_contact, "LastContact", "")
struct PolicyReadResponse {
  MESH_MESSAGE(PolicyReadResponse, MESH_POLICY_READ_RESPONSE_FIELDS)
};

#define MESH_FIRE_EVENT_REQUEST_FIELDS(F)                          \
  F(1, std::string, token, "Token", "see ApplyRequest", kHidden)   \
  F(2, std::string, name, "Name", "overrides the name in `event`") \
  F(3, Bytes, event, "Event", "a gossip::UserEvent", kBytes)
struct FireEventRequest {
  MESH_MESSAGE(FireEventRequest, MESH_FIRE_EVENT_REQUEST_FIELDS)
};

// Denied unless the command may be sent to a sibling, or accepted from one.
[[nodiscard]] Status check_forwardable(const Command& command);
// Fails unless the peering, which may be null, is a trusted sibling.
[[nodiscard]] Status check_sibling(const Peering* peering, std::string_view alias);

}  // namespace mesh::model
