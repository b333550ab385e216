// The nftables half of the exposure guard (docs/internals/formats/steer.md). Holds no state; waits for
// nft(8).
#pragma once

#include <string_view>
#include <vector>

#include "base/result.h"
#include "daemon/steer/bpf/exposure_guard.h"

namespace mesh::steer {

inline constexpr std::string_view kNftExposureTable = "inet meshd_exposure";
inline constexpr std::size_t kNftOutsidersMax = 1024;  // the size of each set in nft_exposure.cc

// Replaces the rules in one transaction and keeps the counters. With no ports, removes the table.
// Errors are those of nft_run().
[[nodiscard]] Status nft_guard(const std::vector<agent::GuardedPort>& ports);
// Empty if there are no rules. Errors: those of io_error().
[[nodiscard]] Result<std::vector<Outsider>> nft_outsiders();
// Adds the elements in one netlink datagram of a set's dump. Returns whether the dump is complete. Pure.
[[nodiscard]] Result<bool> read_outsider_dump(std::string_view part, bool udp, std::vector<Outsider>& found);
// Whether one of the sets, which are by protocol and address family, has no room for another client. Pure.
[[nodiscard]] bool has_full_set(const std::vector<Outsider>& outsiders);

}  // namespace mesh::steer
