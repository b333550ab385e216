#include "agent/doctor/listeners.h"

#include <fmt/ranges.h>

#include <map>
#include <set>

#include "agent/callers/kernel_cgroups.h"
#include "agent/proxy/snapshot/socket_guard.h"
#include "model/service/udp_ports.h"
#include "net/host/own_address.h"
#include "net/socket/unix_listener.h"

namespace mesh::agent::doctor {
namespace {

// An unconnected UDP socket from this port up is almost always a client's.
constexpr std::uint16_t kEphemeralPortMin = 32768;

model::Finding unix_socket_finding(const LocalService& service, const proxy::ProxySnapshot& snapshot,
                                   proxy::SocketGuard& guard) {
  const std::string& path = service.socket_path;
  const Place place{"services", service.instance.id};
  if (const Status allowed = guard.check_target(&snapshot, service.instance.id, path); !allowed.ok())
    return fault(place, "receives no calls: " + allowed.error().message,
                 fmt::format("correct socket_path, or remove the link at {}", path));
  const Status listens = net::check_unix_listener(path);
  if (listens.ok()) return ok(place, "listens on " + path);
  const Error& why = listens.error();
  if (is_resource_shortage(why)) return model::not_checked(place.check, place.where, why);
  const std::string advice = net::agent_access_advice(path, why);
  const std::string what = "cannot connect to its socket: " + why.message;
  if (!advice.empty()) return fault(place, what, advice);
  return (why.code == Code::Unavailable ? warning : fault)(
      place, what, "start the application, or correct socket_path and the socket's permissions");
}

// Which server penalizes this check's connections, judging by the port; empty: none is known to.
std::string_view penalizing_server(const model::CheckDefinition& check) {
  const auto target = net::Address::parse(check.tcp);
  if (!target.ok() || !check.socket_path.empty()) return {};
  if (target->port == 22 && net::is_assigned(target->ip)) return "OpenSSH";
  const bool counted = target->port == 3306 && !target->ip.is_loopback() && net::is_assigned(target->ip);
  return counted ? "MariaDB or MySQL" : "";
}

}  // namespace

Findings open_listener_findings(const LocalState& local, const proxy::ProcessRules& rules,
                                const proxy::CgroupNow& cgroups, std::span<const net::SocketEntry> sockets,
                                bool udp) {
  std::set<std::uint16_t> closed;
  std::map<std::string, model::PortRanges> ranges;    // by closed service
  std::map<std::string, std::set<std::string>> open;  // by closed service
  for (const auto& [id, service] : local.services()) {
    if (service.instance.exposure != model::Exposure::Mesh) continue;
    open.try_emplace(model::fold_name(service.instance.name));
    if (udp) {
      for (const model::UdpPort& port : model::udp_ports_of(service.instance)) closed.insert(port.port);
      continue;
    }
    for (const model::ServicePort& port : service.instance.ports) closed.insert(port.port);
    std::ranges::copy(service.ranges, std::back_inserter(ranges[model::fold_name(service.instance.name)]));
  }
  for (const net::SocketEntry& socket : sockets) {
    if (!socket.listening || socket.local.ip.is_loopback() || closed.contains(socket.local.port)) continue;
    if (udp && socket.local.port >= kEphemeralPortMin) continue;
    const auto owner = rules.match({.uid = socket.facts.uid, .cgroup = socket.facts.cgroup_id}, cgroups);
    for (const std::string* service : {owner.service, owner.rival})
      if (service != nullptr && open.contains(*service) &&
          !model::in_ranges(ranges[*service], socket.local.port))
        open[*service].insert(socket.local.to_string());
  }
  Findings out;
  for (const auto& [service, addresses] : open)
    if (!addresses.empty())
      out.push_back(warning(
          {"exposure", service},
          fmt::format(
              "its processes also listen on {}{}, where other hosts bypass the mesh and its intentions",
              udp ? "UDP " : "", fmt::join(addresses, ", ")),
          udp ? "add each port to udp_ports in the definition, or bind it to 127.0.0.1"
              : "set all_listeners: true in the definition, add each port to ports, or bind it to "
                "127.0.0.1"));
  return out;
}

Findings application_listener_findings(const LocalState& local, const proxy::ProxySnapshot& snapshot,
                                       ReservedPaths reserved) {
  Findings out;
  proxy::SocketGuard guard(std::move(reserved));
  bool any_closed = false;
  for (const auto& [id, service] : local.services()) {
    if (!service.socket_path.empty()) out.push_back(unix_socket_finding(service, snapshot, guard));
    any_closed = any_closed || service.instance.exposure == model::Exposure::Mesh;
  }
  for (const auto& [id, check] : local.checks())
    if (const std::string_view server = penalizing_server(check.definition); !server.empty())
      out.push_back(warning(
          {"services", id},
          fmt::format("{} counts each connection of this TCP check as a failure, and can block the mesh's "
                      "callers",
                      server),
          fmt::format("define the check in conf.d as `listener: \"{}\"`", check.definition.tcp)));
  if (!any_closed) return out;
  auto kernel = net::SocketOwner::open();
  for (const bool udp : {false, true}) {
    const auto sockets = !kernel.ok() ? kernel.error() : udp ? kernel->udp_sockets() : kernel->listeners();
    if (!sockets.ok()) {
      out.push_back(model::not_checked("exposure", "this host", sockets.error()));
      break;
    }
    append(out, open_listener_findings(local, *snapshot.processes, KernelCgroups(), *sockets, udp));
  }
  return out;
}

}  // namespace mesh::agent::doctor
