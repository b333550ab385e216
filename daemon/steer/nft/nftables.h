// The fallback: a redirect by nftables. The rules are a pure function; carrying them out waits for nft(8). Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "net/ip_network.h"

namespace mesh::steer {

inline constexpr std::string_view kNftTable = "meshd_steer";
// Its chain to_agent and the source port rules follow the listeners and are written here; the rest is nft_capture.h's.
inline constexpr std::string_view kNftCaptureTable = "inet meshd_capture";

// Ports on 127.0.0.1. No listener: mesh addresses refuse connections.
struct RedirectPorts {
  std::vector<std::uint16_t> listeners{};
  std::optional<std::uint16_t> dns_udp{};
  std::optional<std::uint16_t> dns_tcp{};
  std::uint16_t ipv6 = 0;  // on ::1; 0: captured IPv6 connections are refused
  std::uint32_t owner = 0;  // user ID of the sockets
};

// What to do about source ports that the redirect changes (net/host/original_destination.h).
enum class ChangedPorts : std::uint8_t { Tell, Refuse };

// A whole ruleset for `nft -f -`: replaces our table in one transaction, whether it exists or not.
[[nodiscard]] std::string nft_rules(const RedirectPorts& ports, ChangedPorts changed = ChangedPorts::Tell);

// Errors: NotFound (no nft program), Denied (no permission), Io with what nft printed.
[[nodiscard]] Status nft_apply(const RedirectPorts& ports);
// Runs the commands as one transaction and returns what nft printed. Errors as nft_apply().
[[nodiscard]] Result<std::string> nft_run(const std::string& commands);
// Both tables. Fine if there is none, and if there is no nft program.
[[nodiscard]] Status nft_remove();
[[nodiscard]] bool nft_present();
// Datagrams for mesh addresses since the last nft_apply(); 0 if the counter cannot be read.
[[nodiscard]] std::uint64_t nft_refused_datagrams();
// Likewise, packets for mesh addresses that were routed to a network interface.
[[nodiscard]] std::uint64_t nft_misdirected_packets();

// `table` includes the family, ip or inet, as in "inet meshd_capture".
[[nodiscard]] bool nft_has_table(std::string_view table);
// 0 if it exists, ENOENT if it or nftables does not, and otherwise the errno of the query.
[[nodiscard]] int nft_find_table(std::string_view table);
// Fine if there is no such table.
[[nodiscard]] Status nft_delete_table(std::string_view table);
// The expression that matches `field` (saddr or daddr) against a network.
[[nodiscard]] std::string nft_match(std::string_view field, const net::IpNetwork& network);

}  // namespace mesh::steer
