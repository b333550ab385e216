// The specific reason for an error or a finding, where some caller acts on it. Plain values; any thread.
//
// The names travel in RPC trailers, HTTP headers and JSON, and must not change. The numbers are local.
#pragma once

#include <cstdint>

namespace mesh {

#define MESH_ERROR_CAUSES(E)                             \
  E(None, "none")                                        \
  E(NodeRemoved, "node-removed")                         \
  E(ServerLeftBehind, "server-left-behind")              \
  E(UndecodableRequest, "undecodable-request")           \
  E(UnknownToken, "unknown-token")                       \
  E(TokenGone, "token-gone")                             \
  E(MissingPermission, "missing-permission")             \
  E(NotLoginToken, "not-login-token")                    \
  E(InvalidDuration, "invalid-duration")                 \
  E(MissingSession, "missing-session")                   \
  E(GossipKeyPending, "gossip-key-pending")              \
  E(PeerUnreachable, "peer-unreachable")                 \
  E(UnknownPeering, "unknown-peering")                   \
  E(UntrustedIssuer, "untrusted-issuer")                 \
  E(CertificateExpired, "certificate-expired")           \
  E(CertificateNotYetValid, "certificate-not-yet-valid") \
  E(CertificateRejected, "certificate-rejected")         \
  E(OwnCaRejected, "own-ca-rejected")                    \
  E(UnexpectedProxyHeader, "unexpected-proxy-header")    \
  E(DescriptorLimit, "descriptor-limit")                 \
  E(TaskLimit, "task-limit")                             \
  E(ResourceShortage, "resource-shortage")               \
  E(NoInstances, "no-instances")                         \
  E(NoSourceCertificate, "no-source-certificate")        \
  E(MissingEntry, "missing-entry")                       \
  E(NoAtomicWrite, "no-atomic-write")                    \
  E(JsonSyntax, "json-syntax")                           \
  E(UnknownField, "unknown-field")                       \
  E(DuplicateKey, "duplicate-key")                       \
  E(UnusablePath, "unusable-path")

#define MESH_ERROR_CAUSE_MEMBER(member, name) member,
enum class ErrorCause : std::uint8_t { MESH_ERROR_CAUSES(MESH_ERROR_CAUSE_MEMBER) };

// Whether a permission check failed. TokenGone: the token was accepted, but is not in the checked catalog.
[[nodiscard]] constexpr bool is_permission_denial(ErrorCause cause) {
  return cause == ErrorCause::MissingPermission || cause == ErrorCause::TokenGone;
}

}  // namespace mesh
