// Scenarios in which agents keep idle connections to HTTP/1.1 applications (net/http/keep_alive_policy.h).
#pragma once

#include <cstdint>

#include "tests/sim/proxy/scenario.h"

namespace mesh::proxy_sim {

// For some seeds, the scenario's requests and troubles meet kept connections. For others, they are replaced
// by requests at intervals around the idle timeout of one application.
[[nodiscard]] Scenario with_keep_alive(Scenario scenario, std::uint64_t seed);

}  // namespace mesh::proxy_sim
