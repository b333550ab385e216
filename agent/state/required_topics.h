// Decides which topics an agent subscribes to. It does no I/O.
#pragma once

#include <optional>

#include "agent/state/chain_cache.h"
#include "agent/state/local_state.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

// The topics in `used`, and those that they and the local services depend on. No value means that this
// host needs the complete catalog. The result does not depend on health, or on other nodes' instances.
[[nodiscard]] std::optional<model::TopicSet> required_topics(const model::Catalog& catalog,
                                                             const LocalState& local, model::TopicSet used,
                                                             ChainCache& chains);

// Whether required_topics() may have another result after these chains have changed. `topics` is its last
// one.
[[nodiscard]] bool affects_topics(const ChainCache::Stale& stale, const LocalState& local,
                                  const model::TopicSet& topics);

}  // namespace mesh::agent
