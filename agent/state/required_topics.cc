#include "agent/state/required_topics.h"

namespace mesh::agent {

std::optional<model::TopicSet> required_topics(const model::Catalog& catalog, const LocalState& local,
                                               model::TopicSet used) {
  if (runs_external_checks(local.node())) return std::nullopt;
  used.insert(model::Topic::node(local.node().id));
  for (const model::Server* server : catalog.servers()) used.insert(model::Topic::node(server->node_id));
  for (const auto& [id, service] : local.services())
    for (const model::Upstream& upstream : service.instance.upstreams)
      used.insert(model::Topic::service(upstream.name));
  return used;
}

}  // namespace mesh::agent
