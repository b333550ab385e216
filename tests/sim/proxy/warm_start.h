// Most scenarios have so few requests that each meets a new connection between agents. A warm start lets them
// meet one that is on the fast path (net/http2/fast_path.h), and perhaps parked.
#pragma once

#include <cstdint>

#include "tests/sim/proxy/scenario.h"

namespace mesh::proxy_sim {

// For one seed in four, delays the scenario and puts a small request for each instance before it.
[[nodiscard]] Scenario with_warm_start(Scenario scenario, std::uint64_t seed);

}  // namespace mesh::proxy_sim
