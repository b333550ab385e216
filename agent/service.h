// Components that run on the agent loop for as long as the host has a proxy. Every hook is optional.
// To add one, derive from one of these classes and register it in daemon/agent_services.cc.
#pragma once

#include "agent/view.h"

namespace mesh::model {
struct Config;
}
namespace mesh::proxy {
struct SourcedParts;
}

namespace mesh::agent {

struct DoctorFacts;
struct ProxyFeedInput;

class AgentService {
 public:
  virtual ~AgentService() = default;
  // Called for every view without throttling, so its cost must follow the size of the change.
  virtual void on_view(const AgentViewPtr&) {}
  virtual void reload(const model::Config&) {}
  virtual void add_facts(DoctorFacts&) const {}
};

// Supplies part of the proxy's snapshot. After a change outside update(), it has SnapshotBuilder publish.
class SnapshotSource : public AgentService {
 public:
  // Throttled, so it may skip views. It must not publish.
  virtual void update(const AgentView&) {}
  // Follows update(). Later sources and the feed see the view as it is left here.
  virtual void extend(AgentViewPtr&) {}
  // While this is true, the agent's first snapshot waits.
  [[nodiscard]] virtual bool loading() const { return false; }
  // Sets inputs that the feed combines with the view, or finished parts. Unchanged data keeps its pointer.
  virtual void contribute(ProxyFeedInput&, proxy::SourcedParts&) const {}
};

}  // namespace mesh::agent
