// What a service's hash policies make of a request: a number by which it sticks to an instance (model/routing/config_entry.h). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "base/rng.h"
#include "model/routing/config_entry.h"
#include "model/routing/http_match.h"

namespace mesh::proxy {

struct Sticky {
  std::optional<std::uint64_t> number;  // none: no policy has a value
  std::string set_cookie{};             // for the answer, so that the next request has it; empty: none
};

// What SourceIP hashes: the client's address or, since local applications have the same one on every host, its service and host.
[[nodiscard]] std::string sticky_client(const ProxySnapshot& snapshot, const CallerName& source, const net::Endpoint& address);

// For a TCP connection, to which only SourceIP applies.
[[nodiscard]] std::optional<std::uint64_t> sticky_connection(const model::RouteChain& chain, const ProxySnapshot& snapshot, const CallerName& source,
                                                             const net::Endpoint& address);

// client: sticky_client().
[[nodiscard]] Sticky sticky(const std::vector<model::HashPolicy>& policies, const model::HttpFacts& request, std::string_view client, Rng& rng);

}  // namespace mesh::proxy
