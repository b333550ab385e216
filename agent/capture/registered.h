// What the agent tells meshd-steer of services: their addresses, for transparent capture, and the ports of this host that it
// guards. The file RUN_DIR/registered (docs/internals/formats/steer.md). Pure: text in, values out; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/snapshot/registered_address.h"
#include "base/result.h"
#include "base/strong.h"
#include "model/service/service.h"
#include "net/address.h"
#include "net/ip_network.h"

namespace mesh::agent {

inline constexpr std::size_t kRegisteredMax = 65'536;
inline constexpr std::size_t kRangeHostsMax = 16'384;
inline constexpr std::size_t kGuardedPortsMax = 1024;
inline constexpr std::size_t kGuardOverridesMax = 256;
inline constexpr std::uint32_t kUdpGuard = 1U << 16;
inline constexpr std::uint32_t kProcessGuardKey = 0;  // stands for every GuardedProcess in the helper's report
inline constexpr ByteCount kRegisteredBytesMax{8 * 1024 * 1024};
inline constexpr std::string_view kRegisteredFile = "registered";  // in RUN_DIR

using proxy::RegisteredAddress;

struct GuardedPort {
  std::uint16_t port = 0;
  model::Exposure exposure = model::Exposure::Open;
  std::vector<net::IpNetwork> exceptions{};  // who may dial it all the same
  // Set in an override, which replaces the port's guard at this address with a milder one, or with Exposure::Open.
  std::optional<net::IpAddress> address{};
  bool udp = false;

  // The port as the kernel's maps and the helper's report have it.
  [[nodiscard]] std::uint32_t key() const { return port | (udp ? kUdpGuard : 0); }
  friend bool operator==(const GuardedPort&, const GuardedPort&) = default;
};

// The listeners that processes open on some ports.
struct GuardedProcess {
  model::ProcessMatch process{};
  model::PortRanges ranges{};  // merged
  model::Exposure exposure = model::Exposure::Open;
  std::vector<net::IpNetwork> exceptions{};

  friend bool operator==(const GuardedProcess&, const GuardedProcess&) = default;
};

struct HostRanges {
  std::uint16_t number = 0;  // see proxy::kRangeCaptureNetwork
  model::PortRanges ports{};

  friend bool operator==(const HostRanges&, const HostRanges&) = default;
};
using RangesByHost = std::map<net::IpAddress, HostRanges>;

struct Registered {
  std::string agent_cgroup{};  // never captured; empty: it runs in none of its own
  std::vector<RegisteredAddress> addresses{};
  std::vector<GuardedPort> guards{};
  bool addresses_known = true;  // false while the agent lacks the catalog or its address index
  bool mesh_destinations_only = false;  // from the mesh entry
  RangesByHost ranges{};                // captured, like the addresses
  std::vector<GuardedProcess> processes{};
};

// An nftables match for TCP packets to these ports.
[[nodiscard]] std::string nft_range_match(const net::IpAddress& ip, const model::PortRanges& ranges);

[[nodiscard]] std::string to_text(const Registered& registered);
// Errors: Invalid, with the line's number and nothing of its content, which may be that of any file.
[[nodiscard]] Result<Registered> parse_registered(std::string_view text);

}  // namespace mesh::agent
