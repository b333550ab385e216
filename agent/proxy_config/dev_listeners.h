// Confines the upstream and ingress listeners of `meshd dev`, where any local user can register a service.
#pragma once

#include <set>
#include <vector>

#include "agent/proxy_config/proxy_feed.h"
#include "agent/service.h"

namespace mesh::agent {

class DevListeners final : public SnapshotSource {
 public:
  explicit DevListeners(bool root) : root_(root) {}

  // Moves wildcard listeners to loopback. Removes those on other non-loopback addresses and, for root, Unix
  // sockets, which could be created in any directory. Logs each change once.
  void confine(std::vector<proxy::ServiceBind>& binds) const;
  void contribute(ProxyFeedInput& input, proxy::SourcedParts&) const override { input.dev = this; }

 private:
  bool root_;
  mutable std::set<net::Endpoint> logged_;
};

}  // namespace mesh::agent
