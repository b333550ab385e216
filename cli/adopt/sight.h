// What `meshctl adopt` sees of a unit. Plain values, which --json prints, and the sorting of a host's sockets into them.
// Pure; any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <iosfwd>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/schema/message.h"
#include "base/time.h"
#include "net/host/cgroup_tree.h"
#include "net/host/socket_owner.h"

namespace mesh::cli {

#define MESH_SEEN_PORT_FIELDS(F)                                                            \
  F(1, std::uint16_t, port, "Port", "")                                                     \
  F(2, ListOf<std::string>, addresses, "Addresses", "at which it listens")                  \
  F(3, std::string, greeting, "Greeting", "what it says by itself, as far as it is text", kOmitEmpty) \
  F(4, std::uint32_t, http_status, "HTTPStatus", "its answer to HEAD /; 0: none, or not asked", kOmitEmpty) \
  F(5, ListOf<std::string>, units, "Units", "the instances of a template that listen there", kOmitEmpty) \
  F(6, bool, transient, "Transient", "it opened or closed during the observation", kOmitEmpty) \
  F(7, bool, on_device, "OnDevice", "it is bound to an interface other than loopback", kOmitEmpty)
struct SeenPort {
  MESH_MESSAGE(SeenPort, MESH_SEEN_PORT_FIELDS)
};
// Where a program of this host reaches it: 127.0.0.1 if it listens there. REQUIRES addresses.
[[nodiscard]] net::Address address_to_dial(const SeenPort& port);

#define MESH_SEEN_SOCKET_FIELDS(F)                                                          \
  F(1, std::string, path, "Path", "of a Unix stream socket on which it listens")            \
  F(2, std::string, advice, "Advice", "what to change so that the agent can connect", kOmitEmpty) \
  F(3, bool, for_group, "ForGroup", "a group other than root's may connect, but other users may not", kOmitEmpty)
struct SeenSocket {
  MESH_MESSAGE(SeenSocket, MESH_SEEN_SOCKET_FIELDS)
};

#define MESH_SEEN_CALL_FIELDS(F)                                                            \
  F(1, std::string, address, "Address", "that it dials, with the port")                     \
  F(2, std::string, unit, "Unit", "of this host that listens there", kOmitEmpty)            \
  F(3, std::string, service, "Service", "of the mesh that answers there", kOmitEmpty)       \
  F(4, std::string, mesh_name, "MeshName", "where the mesh answers for it: NAME:PORT", kOmitEmpty)
struct SeenCall {
  MESH_MESSAGE(SeenCall, MESH_SEEN_CALL_FIELDS)
};

#define MESH_SEEN_CALLER_FIELDS(F)                                                          \
  F(1, std::string, address, "Address", "from which the unit is called")                    \
  F(2, std::string, node, "Node", "of the mesh that has it", kOmitEmpty)
struct SeenCaller {
  MESH_MESSAGE(SeenCaller, MESH_SEEN_CALLER_FIELDS)
};

#define MESH_SEEN_REGISTRATION_FIELDS(F)                                                    \
  F(1, std::string, service, "Service", "registered through this agent's API")              \
  F(2, std::uint16_t, port, "Port", "a TCP port of the unit")
struct SeenRegistration {
  MESH_MESSAGE(SeenRegistration, MESH_SEEN_REGISTRATION_FIELDS)
};

#define MESH_SIGHT_FIELDS(F)                                                                \
  F(1, std::string, unit, "Unit", "")                                                       \
  F(2, Duration, watched, "Watched", "for so long")                                         \
  F(3, std::uint32_t, groups_below, "GroupsBelow", "control groups inside of its own", kOmitEmpty) \
  F(4, ListOf<SeenPort>, ports, "Ports", "TCP, by number")                                  \
  F(5, ListOf<SeenCall>, calls, "Calls", "")                                                \
  F(6, ListOf<SeenCaller>, callers, "Callers", "")                                          \
  F(7, ListOf<SeenSocket>, sockets, "Sockets", "by path", kOmitEmpty)                       \
  F(8, ListOf<std::string>, instances, "Instances", "the running units of its template", kOmitEmpty) \
  F(9, ListOf<std::string>, bridge_addresses, "BridgeAddresses", "of this host's bridges; other hosts may have them too", kOmitEmpty) \
  F(10, ListOf<std::string>, other_nodes, "OtherNodes", "that already have an instance of the service", kOmitEmpty) \
  F(11, ListOf<SeenPort>, udp_ports, "UDPPorts", "by number", kOmitEmpty)                   \
  F(12, ListOf<std::uint32_t>, udp_source_ports, "UDPSourcePorts", "of unconnected sockets that probably only send", kOmitEmpty) \
  F(13, ListOf<SeenRegistration>, registrations, "Registrations", "", kOmitEmpty)           \
  F(14, std::string, registered_as, "RegisteredAs", "the registration that the proposal gives settings to", kOmitEmpty) \
  F(15, std::string, own_address, "OwnAddress", "beyond loopback, at which it calls its own port", kOmitEmpty) \
  F(16, std::string, timer, "Timer", "that starts it", kOmitEmpty)                          \
  F(17, bool, idle, "Idle", "it is a timer's job, and was not running", kOmitEmpty)         \
  F(18, std::string, cgroup, "Cgroup", "of a timer's job that has a slice of its own", kOmitEmpty) \
  F(19, std::string, udp_unchecked, "UDPUnchecked", "why its UDP sockets could not be listed", kOmitEmpty)
struct Sight {
  MESH_MESSAGE(Sight, MESH_SIGHT_FIELDS)
};

inline constexpr std::size_t kSeenPortsMax = 4096;   // of each protocol
inline constexpr std::size_t kSeenSocketsMax = 64;   // Unix sockets, and UDP source ports
inline constexpr std::size_t kSeenCallsMax = 256;    // what a service may have
inline constexpr std::size_t kSeenCallersMax = 64;

// Which sockets are the unit's: made in one of its control groups, or held by one of its processes (a listener of socket
// activation was made by the service manager).
struct UnitSockets {
  std::set<std::uint64_t> cgroups{};
  std::set<std::uint64_t> inodes{};
  [[nodiscard]] bool has(const net::SocketFacts& socket) const {
    return (socket.cgroup_id && cgroups.contains(*socket.cgroup_id)) || (socket.inode != 0 && inodes.contains(socket.inode));
  }
};

// The paths of the unit's listening stream sockets in the text of /proc/net/unix; at most kSeenSocketsMax.
[[nodiscard]] std::set<std::string> unix_listeners_of(const UnitSockets& own, std::istream& table);

// What the kernel records in the sockets of a process.
struct SocketMaker {
  std::uint32_t uid = 0;
  std::uint64_t cgroup = 0;
};

// A connection counts as a caller only with evidence that the agent did not make it, for a health check or for a caller
// in the mesh. A socket that has been closed has no owner, and soon disappears.
struct CallerEvidence {
  std::optional<SocketMaker> agent{};  // if its process is known; meshd's units are recognized by name too
  // For an accepted socket whose peer is not in the list; see remote_peer.h.
  std::function<bool(const net::SocketEntry&)> is_remote = [](const net::SocketEntry&) { return true; };
};

// The ports that the kernel gives to sockets that ask for none.
struct EphemeralPorts {
  std::uint16_t first = 32768;
  std::uint16_t last = 60999;
};

// Replaces each wildcard listener that is bound to an interface with one for each address of that interface.
void resolve_devices(std::vector<net::SocketEntry>& sockets, const std::multimap<std::uint32_t, net::IpAddress>& addresses);

// Collects looks at all sockets of a host. What is beyond the limits above is left out.
class SocketSorter {
 public:
  // tree: outlives it.
  SocketSorter(UnitSockets own, const net::CgroupTree& tree, EphemeralPorts ephemeral = {}, CallerEvidence evidence = {})
      : own_(std::move(own)), tree_(tree), ephemeral_(ephemeral), evidence_(std::move(evidence)) {}
  void add(const std::vector<net::SocketEntry>& all, const std::vector<net::SocketEntry>& udp = {});
  // With addresses, ports and units; the rest is for others to fill in.
  [[nodiscard]] Sight sight() const;

 private:
  struct Listener {
    std::set<net::IpAddress> addresses{};
    std::set<std::string> instances{};  // of templates
    std::size_t first_look = 0;
    std::size_t last_look = 0;
    bool on_device = false;
  };
  using Listeners = std::map<std::uint16_t, Listener>;

  void add_listeners(const std::vector<net::SocketEntry>& all, Listeners& listeners);
  [[nodiscard]] SeenPort seen_port(std::uint16_t port, const Listener& listener) const;
  void add_call(const net::SocketEntry& socket, const std::vector<net::SocketEntry>& all);
  // peer: the other end; null if it is not in the list.
  [[nodiscard]] bool is_caller(const net::SocketEntry& accepted, const net::SocketEntry* peer) const;
  [[nodiscard]] std::string unit_of(const net::SocketEntry& socket) const;  // empty: none, or it is not known

  UnitSockets own_;
  const net::CgroupTree& tree_;
  EphemeralPorts ephemeral_;
  CallerEvidence evidence_;
  std::size_t looks_ = 0;
  Listeners ports_;
  Listeners udp_ports_;
  std::map<net::Address, std::string> calls_;  // and the unit that listens there
  std::set<net::IpAddress> callers_;
  std::optional<net::Address> own_address_;
};

}  // namespace mesh::cli
