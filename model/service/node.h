// A host of the mesh, as the catalog knows it. JSON is Consul's catalog node. Plain value; any thread.
#pragma once

#include <string_view>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/ids.h"
#include "model/row.h"

namespace mesh::model {

#define MESH_NODE_FIELDS(F)                                                                                  \
  F(1, NodeId, id, "ID", "UUID, bound to the node's key")                                                    \
  F(2, std::string, name, "Node|Name", "unique in the datacenter, compared without case")                    \
  F(3, std::string, address, "Address", "IP address other hosts use")                                        \
  F(4, std::string, datacenter, "Datacenter", "where the node is")                                           \
  F(5, MapOf<std::string>, tagged_addresses, "TaggedAddresses", "further addresses by name: lan, wan, ...", kEmptyNull) \
  F(6, MapOf<std::string>, meta, "Meta|NodeMeta", "free pairs")                                              \
  F(7, std::uint16_t, mesh_port, "MeshPort", "port of the node's inbound mesh listener; 0: no mesh", kOmitEmpty) \
  F(8, std::string, version, "Version", "of the agent that wrote the row", kOmitEmpty)                       \
  F(9, MapOf<WallTime>, withdrawn, "Withdrawn", "instances that its agent is to give up, by folded id: since", kHidden) \
  F(20, Bytes, coordinate, "Coordinate", "external nodes only: an encoded gossip::Coordinate", kBytes | kHidden) \
  MESH_ROW_FIELDS(F)

struct Node {
  MESH_MESSAGE(Node, MESH_NODE_FIELDS)
};

// Rows are keyed by node ID, so a node registered without one gets an ID with this prefix. The API hides it.
inline constexpr std::string_view kPlaceholderIdPrefix = "00000000-0000-8000-";
[[nodiscard]] inline bool has_placeholder_id(const Node& node) { return node.id.text().starts_with(kPlaceholderIdPrefix); }

inline constexpr const char* kZoneMeta = "zone";  // pair of `meta`: which hosts are near each other
inline constexpr const char* kExternalChecksMeta = "external-checks";  // likewise; "true": its agent checks hosts that have none
inline constexpr const char* kContainersOnlyMeta = "meshd-containers-only";  // likewise; "true": it is a Kubernetes node
inline constexpr std::size_t kWithdrawnMax = 256;  // of one node; further instances come back
// Empty: none. Borrowed from the node.
[[nodiscard]] inline std::string_view zone_of(const Node& node) {
  const auto found = node.meta.find(kZoneMeta);
  return found == node.meta.end() ? std::string_view() : found->second;
}

[[nodiscard]] inline bool runs_external_checks(const Node& node) {
  const auto found = node.meta.find(kExternalChecksMeta);
  return found != node.meta.end() && found->second == "true";
}

}  // namespace mesh::model
