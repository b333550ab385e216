// Keeps the services of containers in the local state. No I/O.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "agent/containers/state.h"
#include "agent/state/local_state.h"

namespace mesh::agent::containers {

using Rejections = std::map<std::string, std::string>;  // the reason by instance ID

// The listeners that the sidecars of Nomad allocations need, ordered by ID. Requests beyond
// kSidecarRequestBytesMax are omitted, so those sidecars stay critical.
[[nodiscard]] SidecarRequests sidecar_requests(const LocalState& local);

class Registrations {
 public:
  using Authorize = std::function<Status(const model::ServiceDefinition&)>;

  // Unchanged services are left alone, and a container never replaces another kind of service.
  // REQUIRES that every service has an ID.
  Rejections apply(const std::vector<model::ServiceDefinition>& services, WallTime now, LocalState& local,
                   const Authorize& authorize);

 private:
  Status add(const model::ServiceDefinition& service, WallTime now, LocalState& local) const;

  std::map<std::string, model::ServiceDefinition, model::NameLess> registered_;
};

}  // namespace mesh::agent::containers
