// Validates what a peer reports about itself, and an operator's settings. Errors: Invalid. Pure; any thread.
#pragma once

#include "model/peering/peering.h"

namespace mesh::model {

inline constexpr std::size_t kPeerRootsMax = 8;
inline constexpr std::size_t kPeerRootBytesMax = 4096;
inline constexpr std::size_t kPeerAddressesMax = 64;
inline constexpr std::size_t kPeerRemovalsMax = 4096;
inline constexpr std::size_t kPeerErrorBytesMax = 512;

// HOST:PORT, where the host is a DNS name, an IPv4 address or a bracketed IPv6 address.
[[nodiscard]] bool is_peer_address(std::string_view text);
// Does not parse the roots.
[[nodiscard]] Status validate_peer_site(const PeerSite& site);
[[nodiscard]] Status validate_peering_settings(const PeeringSettings& settings);
// Makes a peer's error message safe to store and display.
[[nodiscard]] std::string printable_peer_text(std::string_view text);

}  // namespace mesh::model
