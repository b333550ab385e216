// What transparent capture leads into the mesh. Plain values.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/persistent_map.h"
#include "base/time.h"
#include "model/service/instance_name.h"
#include "model/service/port_ranges.h"
#include "net/address.h"

namespace mesh::proxy {

struct RegisteredAddress {
  net::Address address;  // where an instance can be dialled past the mesh
  net::Address mesh;     // where its service is dialled in the mesh; with DialedDirectly, the instance
  bool secondary = false;  // a tagged or floating address: it is captured, but egress policies do not allow it
  bool udp = false;

  friend auto operator<=>(const RegisteredAddress&, const RegisteredAddress&) = default;
};
using RegisteredAddresses = std::vector<RegisteredAddress>;  // sorted

// A captured connection to the registered address of a pinned instance (probe/refusal_tracker.h).
struct PinnedDial {
  net::Address address;
  std::string service;
  std::string caller;

  friend bool operator==(const PinnedDial&, const PinnedDial&) = default;
};
// Addresses that one host watches and refuses because their instances are down.
inline constexpr std::size_t kRefusingAddressesMax = 256;
inline constexpr Duration kRefusalRenewInterval = seconds(1);

// BPF capture sends a connection to a port in a range to this network plus the number of the dialed host, and
// keeps the port. The next network is for a caller whose egress policy forbids the direct connection.
inline constexpr std::uint32_t kRangeCaptureNetwork = 0x7f860000;  // 127.134.0.0/16
inline constexpr std::uint32_t kRangeCaptureMeshOnly = 0x10000;

struct RegisteredRange {
  net::IpAddress ip;
  model::PortRange ports;
  std::string service;
  model::InstanceHash instance = model::kAnyInstance;

  friend bool operator==(const RegisteredRange&, const RegisteredRange&) = default;
};
using RegisteredRanges = std::vector<RegisteredRange>;

struct RangeTable {
  RegisteredRanges all;                           // sorted by IP address
  std::map<std::uint16_t, net::IpAddress> hosts;  // by number
};

struct RegisteredTable {
  PersistentMap<net::IpAddress, RegisteredAddresses> local;
  std::shared_ptr<const RegisteredAddresses> imported =
      std::make_shared<const RegisteredAddresses>();  // of peers
  std::shared_ptr<const RangeTable> ranges = std::make_shared<const RangeTable>();
};

}  // namespace mesh::proxy
