#include "model/catalog/topic.h"

#include "model/names.h"
#include "model/peering/service_key.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(Topic, MESH_TOPIC_FIELDS)
MESH_MESSAGE_TABLE(TopicHash, MESH_TOPIC_HASH_FIELDS)
MESH_MESSAGE_TABLE(NodeName, MESH_NODE_NAME_FIELDS)
MESH_MESSAGE_TABLE(PackedAddresses, MESH_PACKED_ADDRESSES_FIELDS)

static_assert(kTopicKeyMax > kServiceNameMax);

Topic Topic::service(std::string_view service_name) { return {'s' + fold_name(service_name)}; }

Topic Topic::node(std::string_view node_id) { return {'n' + std::string(node_id)}; }

Topic Topic::addresses() { return {"a"}; }

bool Topic::is_imported() const {
  return !key.empty() && is_peer_key(name()) && !ServiceKey::parse(name()).is_local();
}

std::pair<std::string, Topic> Topic::split() const {
  ServiceKey parts = ServiceKey::parse(name());
  return {std::move(parts.peer), Topic{key.front() + parts.name}};
}

bool Topic::is_valid() const {
  if (key.empty() || key.find('\0') != std::string::npos) return false;
  if (is_imported()) {
    const auto [alias, own] = split();
    if (!is_dns_label(alias) || own.is_imported() || !own.is_valid()) return false;
  } else if (key.size() > kTopicKeyMax) {
    return false;
  }
  return is_service() ? *this == service(name()) : is_node() || *this == addresses();
}

}  // namespace mesh::model
