// Who holds a port, for `doctor` and the message of a failed bind. Blocking reads of /proc.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"
#include "net/address.h"

namespace mesh::net {

enum class PortProtocol { Tcp, Udp };

// "nginx (pid 812)" for the process whose listening (TCP) or bound (UDP) socket conflicts with `where`; "a process of
// uid 33" when its descriptors may not be read; nothing if no such socket is seen in this network namespace.
[[nodiscard]] std::optional<std::string> port_owner(PortProtocol protocol, const Address& where);

struct PortHolder {
  std::string description;  // as from port_owner()
  int pid = 0;              // 0: unknown
};
// Like port_owner(), but fails if this process lacks the resources to find out.
[[nodiscard]] Result<std::optional<PortHolder>> find_port_holder(PortProtocol protocol, const Address& where);

struct PortQuery {
  PortProtocol protocol = PortProtocol::Tcp;
  Address where;
};
// One result for each port, at about the cost of one.
[[nodiscard]] Result<std::vector<std::optional<PortHolder>>> find_port_holders(std::span<const PortQuery> ports);

// The local and remote address of each of this user's connected UDP sockets.
[[nodiscard]] std::vector<std::pair<Address, Address>> connected_udp_sockets(std::uint32_t uid);

}  // namespace mesh::net
