// Sorts the host's addresses into those that reach a service and those of other applications. Pure.
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "agent/callers/host_view.h"
#include "agent/state/found_addresses.h"
#include "model/service/node.h"
#include "model/service/service.h"

namespace mesh::agent {

inline constexpr std::size_t kSecondaryAddressesMax = 64;  // pairs of address and port, per instance
inline constexpr std::size_t kRangeListenersMax = 64;      // per instance

// What a definition specifies about the instance's addresses.
struct DeclaredAddresses {
  net::IpAddress node{};
  net::IpAddress registered{};
  std::set<net::IpAddress> tagged{};
  std::vector<std::uint16_t> ports{};
  // Only if direct calls are refused, or the definition sets dialed_directly. Otherwise they stay direct.
  bool has_secondary = false;
  bool is_guarded = false;
  std::set<std::uint16_t> udp_ports{};

  friend bool operator==(const DeclaredAddresses&, const DeclaredAddresses&) = default;
};
// `address` is the instance's, with a name of this host resolved.
[[nodiscard]] DeclaredAddresses declared_addresses(const model::Node& node,
                                                   const model::ServiceInstance& instance,
                                                   const std::string& address);

// The listeners on one of the service's ports.
struct PortListeners {
  std::uint16_t port = 0;
  std::vector<AddressListener> all{};
  std::optional<net::SocketFacts> own{};  // the one to which the agent connects
  std::set<net::IpAddress> unmatched{};   // their listeners do not match the written process rule
  bool has_rule = false;
};

// Adds the port's addresses to `found`. While the service does not listen, those in `before` stay secondary.
void find_addresses(const DeclaredAddresses& declared, const PortListeners& listeners,
                    const FoundAddresses& before, FoundAddresses& found);

// Sets found.ranges and found.range_listeners. The arguments are the ports of lasting non-loopback listeners.
void find_port_ranges(const model::PortRanges& declared, const std::set<std::uint16_t>& own,
                      const std::set<std::uint16_t>& others, FoundAddresses& found);

}  // namespace mesh::agent
