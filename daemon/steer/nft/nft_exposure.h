// The nftables half of the exposure guard (docs/internals/formats/steer.md). Holds no state; waits for
// nft(8).
#pragma once

#include <string_view>
#include <vector>

#include "base/result.h"
#include "daemon/steer/bpf/exposure_guard.h"

namespace mesh::steer {

inline constexpr std::string_view kNftExposureTable = "inet meshd_exposure";

// Replaces the rules in one transaction and keeps the counters. With no ports, removes the table.
// Errors are those of nft_run().
[[nodiscard]] Status nft_guard(const std::vector<agent::GuardedPort>& ports);
[[nodiscard]] std::vector<Outsider> nft_outsiders();

}  // namespace mesh::steer
