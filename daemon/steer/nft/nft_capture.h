// Transparent capture where mesh addresses are steered by nftables (docs/internals/formats/steer.md). Nothing is held between calls.
// Waits for nft(8); one thread at a time over all processes (see Capture). Errors are those of nft_run() and change nothing.
#pragma once

#include <optional>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"
#include "daemon/steer/bpf/capture_programs.h"
#include "net/host/cgroup_tree.h"

namespace mesh::steer {

// Replaces the callers, whose groups are those of `tree`, and the addresses if they are given. Needs nft_apply() before.
[[nodiscard]] Status nft_capture(const Callers& callers, const net::CgroupTree& tree,
                                 const std::optional<std::vector<net::Address>>& addresses,
                                 const agent::RangesByHost& ranges = {});
// Replaces the addresses to which captured connections are refused. Needs nft_capture() before.
[[nodiscard]] Status nft_refuse(const std::vector<net::Address>& addresses);
// Fine if nothing is captured.
[[nodiscard]] Status nft_capture_remove();
// Nothing: not in force, or this user may not see it.
[[nodiscard]] std::optional<CaptureCounts> nft_capture_counts();

// Commands that replace the contents of a table's sets SET4 and SET6.
[[nodiscard]] std::string nft_address_commands(std::string_view table, const std::vector<net::Address>& addresses,
                                               std::string_view set = "addresses");
// One command per caller, in order of precedence. `inherited` must stay open until nft has run.
using CallerCommand = std::string (*)(const std::string& match, const CallerRule& rule);
[[nodiscard]] Result<std::string> nft_caller_commands(const Callers& callers, const net::CgroupTree& tree,
                                                      CallerCommand command, std::vector<UniqueFd>& inherited);

}  // namespace mesh::steer
