// Reads that an agent with a partial catalog sends to a server (docs/internals/formats/remote-reads.md).
#pragma once

#include "model/acl/viewer.h"

namespace mesh::model {

// A stream of ApiReadChunk. The agent acknowledges each chunk with an empty message.
inline constexpr std::string_view kApiReadPath = "/mesh.Server/ApiRead";
// Returns a ChangeSet with the matching rows.
inline constexpr std::string_view kLookupPath = "/mesh.Server/Lookup";

inline constexpr std::size_t kApiReadsPerNodeMax = 1024;
inline constexpr std::size_t kApiReadRequestBytesMax = std::size_t{1100} << 10;
inline constexpr std::size_t kApiReadChunkBytes = std::size_t{32} << 10;
inline constexpr std::size_t kApiReadWindow = 4;  // unacknowledged chunks

#define MESH_API_READ_REQUEST_FIELDS(F)                                    \
  F(1, std::string, route, "Route", "the path pattern in the route table") \
  F(2, ListOf<std::string>, arguments, "Arguments", "percent-encoded")     \
  F(3, std::string, query, "Query", "without the token")                   \
  F(4, Bytes, body, "Body", "", kBytes)                                    \
  F(5, Viewer, viewer, "Viewer", "the caller")                             \
  F(6, Viewer, writer, "Writer", "the caller of a previewed write")        \
  F(7, std::uint64_t, index, "Index", "of the agent's catalog")            \
  F(8, std::string, origin, "Origin", "node name, set by the server")
struct ApiReadRequest {
  MESH_MESSAGE(ApiReadRequest, MESH_API_READ_REQUEST_FIELDS)
};

// Only the first chunk has the fields other than Data.
#define MESH_API_READ_CHUNK_FIELDS(F)                                           \
  F(1, Bytes, data, "Data", "", kBytes)                                         \
  F(2, std::uint32_t, status, "Status", "HTTP status")                          \
  F(3, ListOf<std::string>, headers, "Headers", "alternating names and values") \
  F(4, std::uint64_t, size, "Size", "of the complete body")                     \
  F(5, std::uint64_t, index, "Index", "of the server's catalog")
struct ApiReadChunk {
  MESH_MESSAGE(ApiReadChunk, MESH_API_READ_CHUNK_FIELDS)
};

// Exactly one of the first three fields is set.
#define MESH_LOOKUP_REQUEST_FIELDS(F)                                                     \
  F(1, std::string, address, "Address", "nodes and instances with this address", kBytes)  \
  F(2, std::string, connect, "Connect", "Connect-capable instances of a service", kBytes) \
  F(3, std::string, ingress, "Ingress", "ingress gateways for a service", kBytes)         \
  F(4, std::uint64_t, index, "Index", "of the agent's catalog")
struct LookupRequest {
  MESH_MESSAGE(LookupRequest, MESH_LOOKUP_REQUEST_FIELDS)
};

}  // namespace mesh::model
