// Why a connection of the data plane was refused or ended: one stable list, shared by the status record between agents,
// logs, metrics and `meshctl explain`. docs/reference/reason-codes.md says what each means and what to try. Plain values; any thread.
//
// To add one: a line here and its row there. Numbers are on the wire and are never used again.
#pragma once

#include <cstdint>

#include "base/schema/message.h"

namespace mesh::model {

// What several reasons have in common.
enum class ReasonTrait : std::uint32_t {
  None = 0,
  Established = 1U << 0,  // a TCP connection had been established
  Reached = 1U << 1,      // the instance may have received the request
  Denial = 1U << 2,       // policy denies the caller
  NoInstance = 1U << 3,   // the call had no instance to go to
  Trust = 1U << 4,        // an identity is missing or not trusted
  TokenKeys = 1U << 5,    // a JWT provider's keys are missing
  Network = 1U << 6,      // the other host is unreachable
  Link = 1U << 7,         // a path that loses large packets can cause it
  Timeout = 1U << 8,      // the caller stopped waiting for the application
  Waited = 1U << 9,       // any wait expired, so the call also took long
  Garbled = 1U << 10,     // the application may speak another protocol
  Overload = 1U << 11,    // too many calls can cause it
  Occupied = 1U << 12,    // a few slow calls can fill this limit
  Shortage = 1U << 13,    // a host that lacks a resource can cause it
  Restart = 1U << 14,     // a restart causes it briefly
  Probed = 1U << 15,      // a probe can tell whether the cause persists
};
constexpr ReasonTrait operator|(ReasonTrait a, ReasonTrait b) {
  return static_cast<ReasonTrait>(static_cast<std::uint32_t>(a) | static_cast<std::uint32_t>(b));
}

// Columns: number, enumerator, text, the proxy's HTTP status (as in HAProxy and Envoy), traits.
#define MESH_REASON_CODE_VALUES(E)                                                                           \
  E(0, Connected, "CONNECTED", 503, Established)                                                             \
  E(1, ResetBySource, "RESET_BY_SOURCE", 503, Established | Link | Timeout | Waited | Shortage)              \
  E(2, ResetByDestination, "RESET_BY_DESTINATION", 502,                                                      \
    Established | Reached | Link | Garbled | Overload | Shortage | Restart | Probed)                         \
  E(3, IdleTimeout, "IDLE_TIMEOUT", 504, Established | Reached | Timeout | Waited | Shortage)                \
  E(4, Draining, "DRAINING", 503, Established | Restart)                                                     \
  E(5, HalfCloseTimeout, "HALF_CLOSE_TIMEOUT", 503, Established | Waited)                                    \
  E(6, HostLost, "HOST_LOST", 502, Established | Reached | Network | Link | Restart | Probed)                \
  E(10, NoRoute, "NO_ROUTE", 404, NoInstance | Restart)                                                      \
  E(11, NoHealthyInstance, "NO_HEALTHY_INSTANCE", 503, NoInstance | Restart | Probed)                        \
  E(12, InstanceUnknown, "INSTANCE_UNKNOWN", 503, Restart | Probed)                                          \
  E(13, PortUnknown, "PORT_UNKNOWN", 503, Probed)                                                            \
  E(14, ServiceNotLoaded, "SERVICE_NOT_LOADED", 503, Probed)                                                 \
  E(20, DeniedByIntention, "DENIED_BY_INTENTION", 403, Denial)                                               \
  E(21, DeniedByDefault, "DENIED_BY_DEFAULT", 403, Denial)                                                   \
  E(22, CallerNotAllowed, "CALLER_NOT_ALLOWED", 403, Denial)                                                 \
  E(23, NoIdentity, "NO_IDENTITY", 503, Trust | Restart | Probed)                                            \
  E(24, NoLongerAllowed, "NO_LONGER_ALLOWED", 403, Established | Denial)                                     \
  E(25, PeerNoLongerTrusted, "PEER_NO_LONGER_TRUSTED", 503, Established | Trust | Probed)                    \
  E(26, InstanceReplaced, "INSTANCE_REPLACED", 503, Established | Restart)                                   \
  E(27, CallerAmbiguous, "CALLER_AMBIGUOUS", 503, Denial)                                                    \
  E(28, TokenRequired, "TOKEN_REQUIRED", 401, Denial)                                                        \
  E(29, ClaimsNotAllowed, "CLAIMS_NOT_ALLOWED", 403, Denial)                                                 \
  E(30, ConnectRefused, "CONNECT_REFUSED", 503, Restart | Probed)                                            \
  E(31, ConnectTimeout, "CONNECT_TIMEOUT", 504, Waited | Overload | Probed)                                  \
  E(32, HostUnreachable, "HOST_UNREACHABLE", 503, Network | Restart | Probed)                                \
  E(33, HostTimeout, "HOST_TIMEOUT", 504, Network | Link | Waited | Probed)                                  \
  E(34, AnswerTimeout, "ANSWER_TIMEOUT", 504, Reached | Link | Timeout | Waited | Shortage)                  \
  E(35, FailureAnswered, "FAILURE_ANSWERED", 503, Reached)                                                   \
  E(40, HandshakeFailed, "HANDSHAKE_FAILED", 503, Trust | Probed)                                            \
  E(41, PeerUntrusted, "PEER_UNTRUSTED", 503, Trust | Probed)                                                \
  E(42, ProtocolError, "PROTOCOL_ERROR", 502, Reached | Garbled | Restart | Probed)                          \
  E(43, PrefaceTimeout, "PREFACE_TIMEOUT", 503, Waited)                                                      \
  E(44, NoTokenKeys, "NO_TOKEN_KEYS", 503, TokenKeys)                                                        \
  E(45, DeniedByAuthorizer, "DENIED_BY_AUTHORIZER", 403, Denial)                                             \
  E(46, NoAuthorizer, "NO_AUTHORIZER", 403, None)                                                            \
  E(50, Overloaded, "OVERLOADED", 503, Overload | Shortage)                                                  \
  E(51, RateLimited, "RATE_LIMITED", 429, Overload)                                                          \
  E(52, MessageTooLarge, "MESSAGE_TOO_LARGE", 413, None)                                                     \
  E(53, ConnectionLimit, "CONNECTION_LIMIT", 503, Overload | Occupied)                                       \
  E(55, UpstreamLimit, "UPSTREAM_LIMIT", 503, Overload | Occupied)                                           \
  E(60, Internal, "INTERNAL", 503, Shortage)                                                                 \
  E(70, FaultInjected, "FAULT_INJECTED", 503, None)                                                          \
  E(80, LoginRequired, "LOGIN_REQUIRED", 401, None)                                                          \
  E(81, LoginFailed, "LOGIN_FAILED", 401, None)                                                              \
  E(82, InvalidRequest, "INVALID_REQUEST", 400, None)                                                        \
  E(83, QuotaExceeded, "QUOTA_EXCEEDED", 429, None)                                                          \
  E(84, PolicyUnavailable, "POLICY_UNAVAILABLE", 503, None)
MESH_ENUM(ReasonCode, std::uint8_t, MESH_REASON_CODE_VALUES)

// A number from a peer; one that this release does not know is Internal.
[[nodiscard]] ReasonCode reason_code_of(std::uint32_t number);

// Whether the reason has at least one of the traits.
[[nodiscard]] bool has_trait(ReasonCode reason, ReasonTrait traits);
// The status with which the proxy responds to a request that fails for this reason.
[[nodiscard]] int http_status_of(ReasonCode reason);

}  // namespace mesh::model
