// Keeps a restricted writer's health checks away from other services. Admission cannot see where a redirect
// or DNS leads, or which process will listen on a port. Agent loop.
#pragma once

#include <map>
#include <memory>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/view.h"

namespace mesh::agent {

class FileClaims;

class ProbeGuard {
 public:
  // Fails if the TCP target belongs to meshd or to another service. The snapshot may be null.
  [[nodiscard]] Status check(const AgentView& view, const proxy::ProxySnapshot* snapshot,
                             std::string_view check_id, const net::Address& target);

 private:
  struct CachedClaims;
  struct ResolvedRule {
    model::ProcessMatch written;
    std::shared_ptr<const proxy::ProcessRules> rules;
  };

  const FileClaims& claims_in(const AgentView& view);
  Result<std::shared_ptr<const proxy::ProcessRules>> rules_of(const LocalService& owner,
                                                              const proxy::ProxySnapshot* snapshot);

  std::shared_ptr<const CachedClaims> cached_;
  std::map<std::string, ResolvedRule> resolved_;  // by service and instance ID
};

}  // namespace mesh::agent
