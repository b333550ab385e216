// Confines the upstream and ingress listeners of `meshd dev`, where any local user can register a service.
#pragma once

#include <set>
#include <vector>

#include "agent/proxy/snapshot.h"

namespace mesh::agent {

class DevListeners {
 public:
  explicit DevListeners(bool root) : root_(root) {}

  // Moves wildcard listeners to loopback. Removes those on other non-loopback addresses and, for root, Unix
  // sockets, which could be created in any directory. Logs each change once.
  void confine(std::vector<proxy::ServiceBind>& binds);

 private:
  bool root_;
  std::set<net::Endpoint> logged_;
};

}  // namespace mesh::agent
