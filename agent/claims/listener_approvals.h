// Records the ports on which a registration may reach another service's listeners. An approval names its
// port, so that it does not cover one that a weaker writer chooses later. Any thread.
//
// ClaimRecord::approved_listeners holds "SERVICE PORT", or "* PORT" for every service. While it is empty, a
// registration by a writer of all services has approval for its own ports on this host.
#pragma once

#include "agent/claims/claims.h"

namespace mesh::agent {

[[nodiscard]] bool approves_listener(const LocalService& service, const LocalService& holder,
                                     std::uint16_t port, const model::Node& node);

// Spells out the ports of `before` that were approved implicitly. Call it before adding an approval, and when
// a restricted writer changes the service.
void pin_listener_approvals(ClaimRecord& record, const LocalService& before, const model::Node& node);
// A full list drops its oldest entry.
void approve_listener(ClaimRecord& record, std::string_view holder, std::uint16_t port);

}  // namespace mesh::agent
