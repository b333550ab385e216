// Decides which listeners an agent opens. The kernel cannot, because the workers use SO_REUSEPORT. Pure.
#pragma once

#include <vector>

#include "agent/proxy/snapshot/snapshot.h"

namespace mesh::agent {

enum class ListenerKind : std::uint8_t { Daemon, Upstream, Ingress, Gateway, Direct };

struct ListenerClaim {
  ListenerKind kind = ListenerKind::Daemon;
  net::Endpoint at;
};

// Whether `held` keeps `wanted` closed.
[[nodiscard]] bool blocks_listener(const ListenerClaim& held, const ListenerClaim& wanted);

struct DeclaredListener {
  proxy::ServiceBind bind;
  bool from_file = false;
  WallTime since{};
};

// All binds in order of precedence, with `conflict` set on those that stay closed. A bind that already
// has a conflict blocks no other.
[[nodiscard]] std::vector<proxy::ServiceBind> settle_listeners(std::vector<DeclaredListener> declared,
                                                               const std::vector<net::Endpoint>& daemon);

}  // namespace mesh::agent
