#include "cli/adopt/sight.h"

#include <algorithm>
#include <sstream>
#include <unordered_map>

#include "base/text/unit_name.h"
#include "base/text/utf8.h"
#include "cli/adopt/port_speech.h"
#include "model/service/check.h"
#include "net/mesh_range.h"

namespace mesh::cli {

MESH_MESSAGE_TABLE(SeenPort, MESH_SEEN_PORT_FIELDS)
MESH_MESSAGE_TABLE(SeenSocket, MESH_SEEN_SOCKET_FIELDS)
MESH_MESSAGE_TABLE(SeenCall, MESH_SEEN_CALL_FIELDS)
MESH_MESSAGE_TABLE(SeenCaller, MESH_SEEN_CALLER_FIELDS)
MESH_MESSAGE_TABLE(SeenRegistration, MESH_SEEN_REGISTRATION_FIELDS)
MESH_MESSAGE_TABLE(Sight, MESH_SIGHT_FIELDS)

namespace {

// Both ends of the connection are this host's programs; behind an address of the mesh is the agent.
bool stays_here(const net::SocketEntry& socket) {
  return !net::is_mesh_address(socket.remote.ip) && (socket.remote.ip.is_loopback() || socket.remote.ip == socket.local.ip);
}

bool is_agent(std::string_view unit) { return unit == "meshd.service" || unit == "meshd-server.service" || covers_unit("meshd-check@.service", unit); }

bool would_accept(const net::SocketEntry& listener, const net::Address& dialled) {
  return listener.listening && listener.local.port == dialled.port && (listener.local.ip.is_any() || listener.local.ip == dialled.ip);
}

template <class Container, class Value>
void add_up_to(std::size_t max, Container& container, Value value) {
  if (container.size() < max) container.insert(std::move(value));
}

}  // namespace

net::Address address_to_dial(const SeenPort& port) {
  for (const std::string& address : port.addresses)
    if (address == "0.0.0.0" || address == "127.0.0.1") return {net::IpAddress::loopback(), port.port};
  const std::string& first = port.addresses.front();
  return {*net::IpAddress::parse(first == "::" ? "::1" : first), port.port};
}

// proc_net(5): Num RefCount Protocol Flags Type St Inode Path
std::set<std::string> unix_listeners_of(const UnitSockets& own, std::istream& table) {
  std::set<std::string> paths;
  for (std::string line; std::getline(table, line);) {
    std::istringstream words(line);
    std::string skipped, flags, type, path;
    std::uint64_t inode = 0;
    words >> skipped >> skipped >> skipped >> flags >> type >> skipped >> inode >> std::ws;
    std::getline(words, path);
    const bool listens = flags == "00010000" && type == "0001" && own.inodes.contains(inode);
    if (listens && is_utf8(path) && model::socket_path_fault(path).empty()) add_up_to(kSeenSocketsMax, paths, path);
  }
  return paths;
}

void resolve_devices(std::vector<net::SocketEntry>& sockets, const std::multimap<std::uint32_t, net::IpAddress>& addresses) {
  std::vector<net::SocketEntry> resolved;
  std::erase_if(sockets, [&](const net::SocketEntry& socket) {
    if (!socket.listening || socket.facts.device == 0 || !socket.local.ip.is_any()) return false;
    for (auto [at, end] = addresses.equal_range(socket.facts.device); at != end; ++at) {
      const net::IpAddress& ip = at->second;
      const bool accepts = ip.is_v4() ? !socket.v6_only : socket.local.ip.is_v6();
      if (accepts && !ip.is_link_local()) resolved.emplace_back(socket).local.ip = ip;
    }
    return true;
  });
  sockets.insert(sockets.end(), resolved.begin(), resolved.end());
}

void SocketSorter::add_listeners(const std::vector<net::SocketEntry>& all, Listeners& listeners) {
  for (const net::SocketEntry& socket : all) {
    if (!socket.listening || !own_.has(socket.facts)) continue;
    if (listeners.size() == kSeenPortsMax && !listeners.contains(socket.local.port)) continue;
    Listener& listener = listeners[socket.local.port];
    if (listener.addresses.empty()) listener.first_look = looks_;
    listener.last_look = looks_;
    listener.addresses.insert(socket.local.ip);
    listener.on_device |= socket.facts.excludes_loopback() && !socket.local.ip.is_link_local();
    if (const std::string unit = unit_of(socket); !template_of_unit(unit).empty()) listener.instances.insert(unit);
    if (socket.local.ip.is_any() && socket.local.ip.is_v6() && !socket.v6_only) listener.addresses.insert(net::IpAddress());
  }
}

// Listeners first: by them one knows which connections the unit has accepted.
void SocketSorter::add(const std::vector<net::SocketEntry>& all, const std::vector<net::SocketEntry>& udp) {
  ++looks_;
  add_listeners(all, ports_);
  add_listeners(udp, udp_ports_);
  // A resolver opens a socket on a random port for each query.
  std::erase_if(udp_ports_, [this](const auto& one) { return one.second.first_look != 1 || one.second.last_look != looks_; });
  std::unordered_map<net::Address, const net::SocketEntry*> callers;  // of this host, by the address that the unit sees
  for (const net::SocketEntry& socket : all)
    if (!socket.listening && ports_.contains(socket.remote.port)) callers.emplace(socket.local, &socket);
  for (const net::SocketEntry& socket : all) {
    if (socket.listening || !own_.has(socket.facts)) continue;
    if (!ports_.contains(socket.local.port)) {
      add_call(socket, all);
    } else if (callers_.size() < kSeenCallersMax && !callers_.contains(socket.remote.ip)) {
      const auto peer = callers.find(socket.remote);
      if (is_caller(socket, peer == callers.end() ? nullptr : peer->second)) callers_.insert(socket.remote.ip);
    }
  }
}

bool SocketSorter::is_caller(const net::SocketEntry& accepted, const net::SocketEntry* peer) const {
  if (peer == nullptr) return !accepted.remote.ip.is_loopback() && accepted.remote.ip != accepted.local.ip && evidence_.is_remote(accepted);
  const net::SocketFacts& owner = peer->facts;
  if (owner.inode == 0 || own_.has(owner) || is_agent(unit_of(*peer))) return false;
  const std::optional<SocketMaker>& agent = evidence_.agent;
  return !agent || owner.cgroup_id.value_or(agent->cgroup) != agent->cgroup || owner.uid.value_or(agent->uid) != agent->uid;
}

void SocketSorter::add_call(const net::SocketEntry& socket, const std::vector<net::SocketEntry>& all) {
  const bool here = stays_here(socket);
  const bool to_itself = here && ports_.contains(socket.remote.port);
  if (to_itself && !socket.remote.ip.is_loopback()) own_address_ = socket.remote;
  if (to_itself || calls_.contains(socket.remote)) return;
  const auto listener = std::find_if(all.begin(), all.end(), [&](const auto& one) { return would_accept(one, socket.remote); });
  add_up_to(kSeenCallsMax, calls_, std::pair(socket.remote, here && listener != all.end() ? unit_of(*listener) : std::string()));
}

std::string SocketSorter::unit_of(const net::SocketEntry& socket) const {
  const net::Cgroup* group = socket.facts.cgroup_id ? tree_.find(*socket.facts.cgroup_id) : nullptr;
  return group == nullptr ? std::string() : group->unit;
}

SeenPort SocketSorter::seen_port(std::uint16_t port, const Listener& listener) const {
  SeenPort seen;
  seen.port = port;
  seen.units.assign(listener.instances.begin(), listener.instances.end());
  for (const net::IpAddress& address : listener.addresses) seen.addresses.push_back(address.to_string());
  seen.on_device = listener.on_device;
  seen.transient = listener.first_look != 1 || listener.last_look != looks_;
  return seen;
}

Sight SocketSorter::sight() const {
  Sight sight;
  for (const auto& [port, listener] : ports_) sight.ports.push_back(seen_port(port, listener));
  for (const auto& [port, listener] : udp_ports_) {
    // The kernel does not report whether it or the application chose the port.
    const bool may_be_random = port >= ephemeral_.first && port <= ephemeral_.last;
    if (!may_be_random || ports_.contains(port) || is_udp_by_habit(port)) sight.udp_ports.push_back(seen_port(port, listener));
    else if (sight.udp_source_ports.size() < kSeenSocketsMax) sight.udp_source_ports.push_back(port);
  }
  for (const auto& [address, unit] : calls_) sight.calls.push_back({.address = address.to_string(), .unit = unit});
  for (const net::IpAddress& address : callers_) sight.callers.push_back({.address = address.to_string()});
  if (own_address_) sight.own_address = own_address_->to_string();
  return sight;
}

}  // namespace mesh::cli
