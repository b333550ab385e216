// Decides which site serves a request, from its parameters `dc` and `peer`. Pure; any thread.
#pragma once

#include "agent/http_api/routes.h"

namespace mesh::agent {

// What a route does with a request that names a peer.
enum class Reach : std::uint8_t {
  Agent,    // concerns this agent, so `dc` is ignored, as in Consul
  Local,    // rejects it
  Import,   // reads the peer's imported rows
  Sibling,  // forwards it if the peer is a sibling
};
[[nodiscard]] Reach reach_of(const Route& route);

// Sets Target::peer or Target::sibling, or neither for a local request.
[[nodiscard]] Status resolve_site(const Route& route, const AgentView& view, Target& target);

// The time since the import was last known to be current; zero while the peering is ACTIVE.
[[nodiscard]] Duration import_age(const AgentView& view, std::string_view peer);

// Fails unless the peering is ACTIVE.
[[nodiscard]] Status check_peer_active(const model::Catalog& catalog, std::string_view peer);

}  // namespace mesh::agent
