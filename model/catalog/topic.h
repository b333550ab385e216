// Topics, the units in which an agent subscribes to discovery data, and the rows that only a partial catalog
// has. See docs/internals/formats/watch.md.
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

inline constexpr std::size_t kTopicsMax = 4096;   // per agent
inline constexpr std::size_t kTopicKeyMax = 256;  // not counting the prefix of a peer

enum class Presence : std::uint8_t { Found, Absent, NotLoaded };

#define MESH_TOPIC_FIELDS(F) F(1, std::string, key, "Key", "one letter for the kind, then the name", kBytes)
struct Topic {
  MESH_MESSAGE(Topic, MESH_TOPIC_FIELDS)

  // A service's instances and their checks, with the rows and node checks of their nodes.
  [[nodiscard]] static Topic service(std::string_view service_name);
  // A node with all its instances and checks.
  [[nodiscard]] static Topic node(std::string_view node_id);
  // The address index for transparent capture.
  [[nodiscard]] static Topic addresses();

  [[nodiscard]] bool is_service() const { return key.starts_with('s'); }
  [[nodiscard]] bool is_node() const { return key.starts_with('n'); }
  [[nodiscard]] bool is_imported() const;
  [[nodiscard]] bool is_valid() const;
  [[nodiscard]] std::string_view name() const { return std::string_view(key).substr(1); }
  // The alias of the peer that the topic belongs to (empty if it is local), and the topic within that site.
  [[nodiscard]] std::pair<std::string, Topic> split() const;
  friend bool operator<(const Topic& a, const Topic& b) { return a.key < b.key; }
};
using TopicSet = std::set<Topic>;

#define MESH_TOPIC_HASH_FIELDS(F) \
  F(1, Topic, topic, "Topic", "") \
  F(2, std::uint64_t, hash, "Hash", "Catalog::topic_hash")
struct TopicHash {
  MESH_MESSAGE(TopicHash, MESH_TOPIC_HASH_FIELDS)
};

// Intentions refer to nodes by name and certificates by ID, so every agent needs all of these.
#define MESH_NODE_NAME_FIELDS(F) F(1, std::string, name, "Name", "of the node whose ID is the row's key")
struct NodeName {
  MESH_MESSAGE(NodeName, MESH_NODE_NAME_FIELDS)
};

// One node's part of the address index. It stays encoded to save memory; see address_index.h.
#define MESH_PACKED_ADDRESSES_FIELDS(F) F(1, Bytes, packed, "Packed", "an encoded NodeAddresses", kBytes)
struct PackedAddresses {
  MESH_MESSAGE(PackedAddresses, MESH_PACKED_ADDRESSES_FIELDS)
};

}  // namespace mesh::model
