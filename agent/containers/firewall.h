// The nftables rules for a workload's namespace (docs/internals/formats/netns.md). No I/O; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "agent/capture/registered.h"
#include "agent/containers/state.h"
#include "net/address.h"

namespace mesh::agent::containers {

// The sets of IPv4 addresses with ports to which the chains refer.
inline constexpr std::string_view kRegisteredSet = "registered";
inline constexpr std::string_view kFrontendSet = "frontends";
inline constexpr std::string_view kResolverSet = "resolvers";
inline constexpr std::string_view kProbeSet = "probes";
inline constexpr std::string_view kPodOpenPortSet = "pod_open_ports";
inline constexpr std::string_view kPodSet = "pod_ips";  // without ports

// `host` is the source address of the host's packets to the workload. Without it, probe ports stay closed.
[[nodiscard]] std::string workload_chains(const Firewall& firewall, const std::optional<net::IpAddress>& host,
                                          const RangesByHost& ranges = {});

// For the host's namespace. Masqueraded connections and those of other users also have the host's address, so
// these chains mark them for rejection by workload_chains(). An outdated entry therefore blocks nothing.
[[nodiscard]] std::string probe_chains();

// Parses "80,443". Error Invalid.
[[nodiscard]] Result<ListOf<std::uint32_t>> parse_open_ports(std::string_view text);

}  // namespace mesh::agent::containers
