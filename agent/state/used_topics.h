// The topics that this host's programs have asked for, with their expiry and eviction. It does no I/O.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::agent {

inline constexpr std::size_t kUsedTopicsMax = model::kTopicsMax / 2;  // the rest is for their dependencies
inline constexpr Duration kTopicIdleTimeout = hours(72);
inline constexpr Duration kEmptyTopicIdleTimeout = hours(1);  // longer than any blocking query

class UsedTopics {
 public:
  // Returns whether any topic is new.
  bool add(std::span<const model::Topic> used, MonoTime now);
  // Removes idle topics, and the least recently used above the limit. Names that the catalog does not know go
  // first, so that a flood of typos cannot evict real services. Returns whether any topic was removed.
  bool trim(const model::Catalog& catalog, MonoTime now);
  [[nodiscard]] model::TopicSet topics() const;
  [[nodiscard]] bool is_over_limit() const { return last_use_.size() > kUsedTopicsMax; }

 private:
  std::map<model::Topic, MonoTime> last_use_;
};

}  // namespace mesh::agent
