#include "agent/state/used_topics.h"

namespace mesh::agent {
namespace {

// Evicting in batches bounds the work under a flood, and leaves new names time to load.
constexpr std::size_t kTopicsAfterEviction = kUsedTopicsMax - kUsedTopicsMax / 8;
constexpr std::size_t kUnknownTopicsSpared = 64;

bool topic_exists(const model::Catalog& catalog, const model::Topic& topic) {
  if (topic.is_node()) return !catalog.node_name_of(topic.name()).empty();
  return !topic.is_service() || catalog.has_service(topic.name()) ||
         catalog.mesh_name(topic.name()) != nullptr;
}

}  // namespace

bool UsedTopics::add(std::span<const model::Topic> used, MonoTime now) {
  const std::size_t before = last_use_.size();
  for (const model::Topic& topic : used) last_use_[topic] = now;
  return last_use_.size() != before;
}

bool UsedTopics::trim(const model::Catalog& catalog, MonoTime now) {
  const std::size_t expired = std::erase_if(last_use_, [&](const auto& entry) {
    return now - entry.second >
           (topic_exists(catalog, entry.first) ? kTopicIdleTimeout : kEmptyTopicIdleTimeout);
  });
  if (!is_over_limit()) return expired != 0;
  std::multimap<MonoTime, model::Topic> known;
  std::multimap<MonoTime, model::Topic> unknown;  // and nodes, which a monitor may resolve one after another
  for (const auto& [topic, time] : last_use_)
    (!topic.is_node() && topic_exists(catalog, topic) ? known : unknown).emplace(time, topic);
  while (last_use_.size() > kTopicsAfterEviction) {
    auto& victims = unknown.size() > kUnknownTopicsSpared ? unknown : known;
    last_use_.erase(victims.extract(victims.begin()).mapped());
  }
  return true;
}

model::TopicSet UsedTopics::topics() const {
  model::TopicSet out;
  for (const auto& entry : last_use_) out.insert(out.end(), entry.first);
  return out;
}

}  // namespace mesh::agent
