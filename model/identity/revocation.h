// Revocation of single service certificates: the row that every agent replicates, and the messages that list
// issued certificates. Plain values and pure functions; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/schema/message.h"
#include "model/ids.h"
#include "model/row.h"

namespace mesh::model {

inline constexpr std::size_t kRevocationsMax = 4096;
inline constexpr std::size_t kRevocationReasonBytesMax = 256;
inline constexpr std::size_t kCertificatesListedMax = 4096;  // in one response

#define MESH_REVOCATION_FIELDS(F)                                                           \
  F(1, std::string, serial, "SerialNumber", "key of the row, as parse_serial() returns it") \
  F(2, NodeId, node_id, "NodeID", "the host that the certificate was issued to")            \
  F(3, std::string, service, "Service", "")                                                 \
  F(4, WallTime, not_after, "ValidBefore", "expiry of the certificate")                     \
  F(5, WallTime, revoked_at, "RevokedAt", "command time")                                   \
  F(6, std::string, reason, "Reason", "free text", kOmitEmpty)                              \
  MESH_ROW_FIELDS(F)
struct Revocation {
  MESH_MESSAGE(Revocation, MESH_REVOCATION_FIELDS)
};

// CertificatesRequest -> CertificatesResponse
inline constexpr std::string_view kCertificatesPath = "/mesh.Server/Certificates";

#define MESH_CERTIFICATES_REQUEST_FIELDS(F)                \
  F(1, std::string, service, "Service", "empty: any")      \
  F(2, std::string, node, "Node", "node name; empty: any") \
  F(3, bool, revoked_only, "RevokedOnly", "")
struct CertificatesRequest {
  MESH_MESSAGE(CertificatesRequest, MESH_CERTIFICATES_REQUEST_FIELDS)
};

#define MESH_LISTED_CERTIFICATE_FIELDS(F)                                                   \
  F(1, std::string, serial, "SerialNumber", "hexadecimal")                                  \
  F(2, std::string, node, "Node", "node name")                                              \
  F(3, std::string, service, "Service", "empty: a node certificate")                        \
  F(4, WallTime, not_after, "ValidBefore", "")                                              \
  F(5, std::optional<WallTime>, revoked_at, "RevokedAt", "absent: not revoked", kOmitEmpty) \
  F(6, std::string, reason, "Reason", "of the revocation", kOmitEmpty)
struct ListedCertificate {
  MESH_MESSAGE(ListedCertificate, MESH_LISTED_CERTIFICATE_FIELDS)
};

#define MESH_CERTIFICATES_RESPONSE_FIELDS(F)                                                   \
  F(1, ListOf<ListedCertificate>, certificates, "Certificates", "by node, service and expiry") \
  F(2, std::uint64_t, omitted, "Omitted", "matches that did not fit into the response")
struct CertificatesResponse {
  MESH_MESSAGE(CertificatesResponse, MESH_CERTIFICATES_RESPONSE_FIELDS)
};

// Accepts hexadecimal digits in either case, with or without colons. Returns lower-case digits without
// leading zeros. Errors: Invalid.
[[nodiscard]] Result<std::string> parse_serial(std::string_view text);

}  // namespace mesh::model
