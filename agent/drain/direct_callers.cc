#include "agent/drain/direct_callers.h"

#include <unistd.h>

#include <algorithm>
#include <map>

namespace mesh::agent {
namespace {

// By local and remote address.
using LocalClients = std::map<std::pair<net::Address, net::Address>, const TcpConnection*>;

void add_blind_spots(DirectCallers& found, const DrainedInstance& instance) {
  for (const std::string& reason : instance.blind_spots) found.unchecked.push_back({instance.id, reason});
}

void add_direct_callers(DirectCallers& found, const DrainedInstance& instance,
                        std::span<const TcpConnection* const> accepted, const LocalClients& local_clients,
                        const OwnAddresses& own) {
  std::map<net::IpAddress, model::DrainCaller> callers;
  for (const TcpConnection* socket : accepted) {
    const net::IpAddress& ip = socket->remote.ip;
    bool is_member = instance.member_addresses.contains(ip);
    if (!own.is_other_host(ip)) {
      const auto client = local_clients.find({socket->remote, socket->local});
      if (client == local_clients.end()) continue;
      is_member = socket->cgroup != 0 && client->second->cgroup == socket->cgroup &&
                  client->second->uid == socket->uid;
    }
    const auto [row, is_new] = callers.try_emplace(ip);
    model::DrainCaller& caller = row->second;
    if (is_new)
      caller = {.instance = instance.id,
                .name = ip.to_string(),
                .direct = true,
                .member = true,
                .idle = Duration::max()};
    caller.member = caller.member && is_member;
    caller.connections += socket->stage == TcpStage::Closed ? 0 : 1;
    caller.idle = std::min(caller.idle, socket->closed_ago);
  }
  for (auto& [ip, caller] : callers) found.callers.push_back(std::move(caller));
}

}  // namespace

DirectCallers attribute_direct_callers(const DrainScope& scope, std::span<const TcpConnection> sockets,
                                       const OwnAddresses& own, std::uint32_t agent_uid) {
  LocalClients local_clients;
  std::map<std::uint16_t, std::vector<const TcpConnection*>> by_port;
  for (const TcpConnection& socket : sockets) {
    by_port[socket.local.port].push_back(&socket);
    if (socket.stage != TcpStage::Closed && socket.uid != agent_uid && !own.is_other_host(socket.remote.ip))
      local_clients[{socket.local, socket.remote}] = &socket;
  }
  DirectCallers found;
  for (const DrainedInstance& instance : scope.instances) {
    add_blind_spots(found, instance);
    if (instance.address && own.is_other_host(*instance.address)) {
      found.unchecked.push_back({instance.id, "its address belongs to another machine or a container"});
      continue;
    }
    std::vector<const TcpConnection*> accepted;
    for (const std::uint16_t port : instance.ports)
      for (const TcpConnection* socket : by_port[port])
        if (!instance.foreign.contains(socket->local)) accepted.push_back(socket);
    add_direct_callers(found, instance, accepted, local_clients, own);
  }
  return found;
}

std::set<std::uint16_t> drained_ports(const DrainScope& scope) {
  std::set<std::uint16_t> ports;
  for (const DrainedInstance& instance : scope.instances)
    ports.insert(instance.ports.begin(), instance.ports.end());
  return ports;
}

DirectCallers find_direct_callers(const DrainScope& scope, const Result<std::vector<TcpConnection>>& closed) {
  const std::set<std::uint16_t> ports = drained_ports(scope);
  if (ports.empty()) return unknown_direct_callers(scope, {});
  const auto own = OwnAddresses::read();
  if (!own.ok()) return unknown_direct_callers(scope, own.error().message);
  const auto is_relevant = [&](const TcpConnection& socket) {
    if (own->is_other_host(socket.remote.ip)) return ports.contains(socket.local.port);
    return socket.stage != TcpStage::Closed &&
           (ports.contains(socket.local.port) || ports.contains(socket.remote.port));
  };
  auto sockets = list_tcp_connections(is_relevant, ClosedConnections::Include);
  if (!sockets.ok()) return unknown_direct_callers(scope, sockets.error().message);
  if (closed.ok()) sockets->insert(sockets->end(), closed->begin(), closed->end());
  DirectCallers found = attribute_direct_callers(scope, *sockets, *own, ::geteuid());
  for (const DrainedInstance& instance : scope.instances)
    if (!closed.ok() && !instance.ports.empty())
      found.unchecked.push_back({instance.id, closed.error().message});
  return found;
}

DirectCallers unknown_direct_callers(const DrainScope& scope, const std::string& reason) {
  DirectCallers found;
  for (const DrainedInstance& instance : scope.instances) {
    add_blind_spots(found, instance);
    if (!instance.ports.empty()) found.unchecked.push_back({instance.id, reason});
  }
  return found;
}

}  // namespace mesh::agent
