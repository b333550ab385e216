// Describes how other hosts can reach each local service. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/capture/direct_connections.h"
#include "agent/state/local_state.h"
#include "model/telemetry/caller_record.h"
#include "net/host/socket_owner.h"

namespace mesh::agent {

// The ports that meshd-steer has confirmed, as in GuardedPort::key().
struct ConfirmedGuards {
  std::set<std::uint32_t> denied{};
  std::set<std::uint32_t> counted{};
  std::string failure{};  // why none is confirmed
  bool reported = false;  // otherwise the kernel may still have the rules of an earlier run
};

struct HostSockets {
  OwnAddresses own;
  std::vector<net::SocketEntry> tcp{};  // listeners
  std::vector<net::SocketEntry> udp{};
  std::string failure{};      // why they could not be listed
  std::string udp_failure{};  // likewise, if only `udp` is missing
};

struct ServicePortState {
  model::HostPorts ports{};  // without counted_since
  // Changes when other connections are counted than before, as with a new port.
  std::uint64_t counting_hash = 0;
};

// Where the agent connects to a service with this address. Nothing if that is not on this host's network, or
// if the address is a name that has not been resolved.
[[nodiscard]] std::optional<net::IpAddress> application_ip(const LocalState& local,
                                                           const std::string& address,
                                                           const OwnAddresses& own);

// One for each service that has a port or a Unix socket, sorted by folded name.
[[nodiscard]] std::vector<ServicePortState> port_states(const LocalState& local,
                                                        const ConfirmedGuards& guards,
                                                        const HostSockets& sockets);

// The rows to report. `count_fault` is why direct connections are not being recorded, or empty.
[[nodiscard]] std::vector<model::HostPorts> reported_ports(std::vector<ServicePortState> states,
                                                           const std::string& count_fault);

// Which services the counted and closed ports belong to.
class GuardedServices {
 public:
  explicit GuardedServices(const LocalState& local);

  [[nodiscard]] bool empty() const { return by_port_.empty() && ranges_.empty(); }
  [[nodiscard]] bool counts() const { return counts_; }  // some port is counted, but not closed
  [[nodiscard]] std::set<std::uint16_t> tcp_ports() const;
  // Folded names. `port` is as in GuardedPort::key().
  [[nodiscard]] std::set<std::string> at_port(std::uint32_t port) const;
  // Omits those that leave this address to another application.
  [[nodiscard]] std::set<std::string> at_address(const net::Address& local) const;

 private:
  std::map<std::uint32_t, std::set<std::string>> by_port_;
  std::vector<std::pair<std::string, model::PortRanges>> ranges_;
  std::set<std::pair<std::string, net::Address>> foreign_;
  bool counts_ = false;
};

}  // namespace mesh::agent
