// Decides whether this host forwards a person's connection, and to which port. The destination's agent still
// enforces the rules. Pure; any thread.
#pragma once

#include <string_view>

#include "base/result.h"
#include "model/catalog/catalog.h"
#include "model/identity/forward_protocol.h"

namespace mesh::agent {

struct ForwardQuestion {
  std::string_view accessor;  // empty: no token, or an unknown one
  std::string_view service;
  std::string_view port{};  // a name or a declared number; empty: the default
};

struct ForwardPlan {
  model::ForwardCheck check;
  model::Protocol protocol = model::Protocol::Tcp;
  Status verdict{};  // Denied: no rule allows it. Only otherwise NotFound: no such service or port.
};

// `now` is by the servers' clock. Errors: Unauthenticated; Denied (not a person, or the host is not enabled);
// Invalid (the service's name).
[[nodiscard]] Result<ForwardPlan> plan_forward(const model::Catalog& catalog, const model::Node& host,
                                               const ForwardQuestion& question, WallTime now);

}  // namespace mesh::agent
