#include "daemon/doctor.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <utility>

#include "agent/callers/caller_watch.h"
#include "agent/dns/locate.h"
#include "daemon/agent_services.h"
#include "model/catalog/address_index.h"
#include "model/policy/person_exposure.h"
#include "model/service/udp_ports.h"
#include "net/host/own_address.h"
#include "net/socket/client_address.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::daemon {
namespace {

using net::PortProtocol;

void add_port(const DoctorSources& from, agent::DoctorFacts& to, std::string key, std::int32_t port, PortProtocol protocol) {
  const auto bind = net::IpAddress::parse(from.config.bind);
  if (port <= 0 || !bind.ok()) return;
  to.ports.push_back({.key = std::move(key), .protocol = protocol, .where = {*bind, static_cast<std::uint16_t>(port)}});
}

void add_ports(const DoctorSources& from, agent::DoctorFacts& to) {
  for (const net::Endpoint& endpoint : from.http) {
    const bool tls = from.config.ports.https != model::kPortOff && !endpoint.is_unix() &&
                     endpoint.address().port == from.http.back().address().port;
    if (!endpoint.is_unix()) to.ports.push_back({.key = tls ? "ports.https" : "ports.http", .protocol = PortProtocol::Tcp, .where = endpoint.address()});
  }
  for (const net::Address& address : from.dns)
    for (const PortProtocol protocol : {PortProtocol::Udp, PortProtocol::Tcp})
      to.ports.push_back({.key = "ports.dns", .protocol = protocol, .where = address});
  add_port(from, to, "ports.metrics", from.config.ports.metrics, PortProtocol::Tcp);
  add_port(from, to, "ports.forward", from.config.ports.forward, PortProtocol::Tcp);
  to.lacks_forward_port = from.config.ports.forward == model::kPortOff &&
                          from.view.catalog.forwarders().find(from.view.local.node().id.text()) != nullptr;
  if (from.mesh == nullptr || from.mesh->steering() == nullptr) return;
  add_port(from, to, "ports.mesh", from.config.ports.mesh, PortProtocol::Tcp);
  for (const PortProtocol protocol : {PortProtocol::Udp, PortProtocol::Tcp})
    add_port(from, to, "ports.gossip", from.config.ports.gossip, protocol);
  if (from.server) add_port(from, to, "ports.rpc", from.config.ports.rpc, PortProtocol::Tcp);
}

// Where the mesh dials; nothing for an instance that is on another host.
std::optional<net::IpAddress> dialled(const model::Config& config, const model::ServiceInstance& instance) {
  if (instance.address.empty()) return net::IpAddress::loopback();
  const auto ip = net::IpAddress::parse(instance.address);
  if (!ip.ok()) return std::nullopt;
  const bool own = ip->is_loopback() || instance.address == config.bind || instance.address == config.advertise;
  return own ? std::optional(*ip) : std::nullopt;
}

void add_services(const DoctorSources& from, agent::DoctorFacts& to) {
  const proxy::ProcessRules none;
  const proxy::ProcessRules& processes = from.mesh != nullptr && from.mesh->snapshot() != nullptr ? *from.mesh->snapshot()->processes : none;
  for (const auto& [id, service] : from.view.local.services()) {
    const model::ServiceInstance target = service.dialled();
    const bool ipv6 = agent::may_listen_on_ipv6_loopback(service);
    auto ip = ipv6 ? net::IpAddress::loopback() : dialled(from.config, target);
    // As in the proxy, a default sidecar target falls back to the registered address.
    auto fallback = target.address.empty() && !ipv6 ? dialled(from.config, service.instance) : ip;
    if (!ip || !fallback) continue;
    const net::IpAddress declared = *ip;
    if (service.is_nomad_job()) ip = fallback = agent::nomad_job_ip(*fallback, from.view.local.node());
    const auto add = [&, &name = id](std::uint16_t port) {
      to.services.push_back({.id = name, .where = {*ip, port}});
      if (*fallback != *ip) to.services.push_back({.id = name, .where = {*fallback, port}});
      if (declared != *ip) to.services.push_back({.id = name, .where = {declared, port}, .unverified = true, .job_on_loopback = true});
      if (ipv6) to.services.push_back({.id = name, .where = {net::ipv6_loopback(), port}, .unverified = !processes.accepts_ipv6_loopback(name, port)});
    };
    for (const model::ServicePort& port : target.ports)
      if (port.port != 0) add(port.port);
    if (service.instance.ports.empty() && service.instance.port != 0) add(service.instance.port);
    for (const model::UdpPort& port : model::udp_ports_of(target)) {
      to.services.push_back({.id = id, .where = {*ip, port.port}, .udp = true});
      if (*fallback != *ip) to.services.push_back({.id = id, .where = {*fallback, port.port}, .udp = true});
    }
  }
}

std::string why_unguarded(const SteeringService& service, std::uint32_t port, model::Exposure exposure) {
  if (exposure == model::Exposure::Open) return "";
  const steer::GuardReport& guard = service.egress().guard;
  if (!guard.failure.empty()) return guard.failure;
  const auto in = [port](const auto& ports) { return std::find(ports.begin(), ports.end(), port) != ports.end(); };
  if (in(guard.denied) || (exposure == model::Exposure::Count && in(guard.counted))) return "";
  if (!service.helper_runs()) return "meshd-steer is not running";
  if (guard.reported) return "meshd-steer has not confirmed the rule";
  return decide_steering(service.state()).mode == SteeringMode::SkLookup ? "" : "the running version of meshd-steer needs BPF to guard ports";
}

bool is_closed_service(const agent::LocalState& local, const net::Address& at) {
  for (const auto& [id, service] : local.services()) {
    const auto ip = net::IpAddress::parse(model::reachable_address(local.node(), service.instance));
    if (service.instance.exposure == model::Exposure::Mesh && ip.ok() && *ip == at.ip &&
        std::ranges::count(service.instance.ports, at.port, &model::ServicePort::port) != 0)
      return true;
  }
  return false;
}

// A registration closes a port that its file does not list only once the listener is known to be the application's.
bool is_unverified_port(const agent::LocalState& local, const agent::LocalService& service, std::uint16_t port) {
  if (!service.settings) return false;
  const model::ServiceDefinition& given = service.settings->given;
  const auto found = local.found_addresses()->find(service.instance.id);
  return given.port != port && std::ranges::count(given.ports, port, &model::ServicePort::port) == 0 &&
         (found == local.found_addresses()->end() || !found->second.own_ports.contains(port));
}

// A closed port is never described without the networks that it still admits.
void name_exceptions(const model::ServiceInstance& instance, agent::ExposureFact& fact) {
  if (instance.exposure != model::Exposure::Mesh || instance.exposure_except.empty()) return;
  fact.ports = fmt::format("{} (open to {})", fact.ports.empty() ? fact.where.to_string() : fact.ports, fmt::join(instance.exposure_except, ", "));
}

void add_exposures(const DoctorSources& from, agent::DoctorFacts& to) {
  const auto own = net::IpAddress::parse(from.view.local.node().address);
  if (!own.ok() || own->is_loopback()) return;
  for (const auto& [id, service] : from.view.local.services()) {
    if (service.in_allocation() || !dialled(from.config, service.instance)) continue;
    const auto found = from.view.local.found_addresses()->find(id);
    const auto foreign = found == from.view.local.found_addresses()->end() ? std::set<net::Address>() : found->second.foreign;
    const std::size_t first = to.exposures.size();
    const model::Exposure exposure = service.instance.exposure;
    const std::string protectable = service.has_file_ports() ? service.instance.name : std::string();
    if (std::string why = why_unguarded(*from.mesh->steering(), agent::kProcessGuardKey, exposure); !service.ranges.empty() && !why.empty())
      to.exposures.push_back({.id = id, .where = {*own, 0}, .exposure = exposure, .unguarded = std::move(why), .ports = "its port ranges"});
    for (const model::UdpPort& port : model::udp_ports_of(service.instance))
      to.exposures.push_back({.id = id, .where = {*own, port.port}, .exposure = exposure,
                              .unguarded = why_unguarded(*from.mesh->steering(), port.port | agent::kUdpGuard, exposure),
                              .ports = fmt::format("UDP port {}", port.port), .udp = true, .protectable = protectable});
    const auto declared = net::IpAddress::parse(service.instance.address);
    for (const model::ServicePort& port : service.instance.ports) {
      if (port.port == 0) continue;
      const net::IpAddress ip = declared.ok() && foreign.contains({*own, port.port}) ? *declared : *own;
      to.exposures.push_back({.id = id, .where = {ip, port.port}, .exposure = service.instance.exposure,
                              .unguarded = why_unguarded(*from.mesh->steering(), port.port, service.instance.exposure), .protectable = protectable});
      if (!to.exposures.back().unguarded.empty() && is_unverified_port(from.view.local, service, port.port))
        to.exposures.back().unguarded = "its file does not list this port, and no process that matches its process rule listens there";
      for (const net::Address& at : foreign)
        if (at.port == port.port && !from.mesh->steering()->has_guard_override(at) && !is_closed_service(from.view.local, at))
          to.exposures.back().bystanders.push_back(at.to_string());
    }
    for (std::size_t i = first; i < to.exposures.size(); ++i) name_exceptions(service.instance, to.exposures[i]);
  }
}

// meshd-netns adds the route in the namespaces that the agent enters.
std::set<std::string> open_to_people(const DoctorSources& from) {
  std::set<std::string> ids;
  const model::Catalog& catalog = from.view.catalog;
  if (catalog.forwarders().size() == 0 || net::is_client_table_awaited()) return ids;
  for (const auto& [id, service] : from.view.local.services()) {
    const model::ServiceInstance target = service.dialled();
    const auto ip = net::IpAddress::parse(target.address);
    const bool from_host = service.in_namespace ? ip.ok() && !net::is_namespace_alias(*ip) : dialled(from.config, target).has_value();
    const bool has_tcp = std::ranges::any_of(target.ports, &model::ServicePort::port);
    if (from_host && has_tcp && model::has_rule_for_people(catalog, target.name, wall_now())) ids.insert(id);
  }
  return ids;
}

agent::ClientIpFact client_ip_fact(const DoctorSources& from, const SteeringService& steering) {
  agent::ClientIpFact fact;
  fact.for_people = open_to_people(from);
  fact.people_routed = fact.for_people.empty() || net::has_client_route();
  fact.people_fix = steering.uses_helper() ? "run 'systemctl restart meshd-steer'" : "run the service in a pod; the DaemonSet admits people only to pods";
  fact.people_are_local = model::has_loopback_address(from.view.local.node());
  bool needs_route = false;  // meshd-netns adds those in namespaces
  for (const auto& [id, service] : from.view.local.services()) {
    const std::optional<bool> preserves = agent::preserves_client_ip(service, from.view.catalog);
    if (!preserves && service.instance.proxy_protocol == model::ProxyProtocol::None) fact.undecided.insert(id);
    if (!preserves.value_or(false) || (service.instance.ports.empty() && !model::has_udp_ports(service.instance))) continue;
    fact.preserving.insert(id);
    needs_route |= !service.in_namespace && dialled(from.config, service.dialled());
  }
  if (fact.preserving.empty() || net::is_client_table_awaited()) return fact;
  fact.routed = !needs_route || net::has_client_route();
  fact.fix = steering.uses_helper() ? "run 'systemctl restart meshd-steer'; it needs BPF and cgroup v2"
                                    : "apply the output of 'meshctl kubernetes manifest'; the node needs BPF and cgroup v2";
  if (net::has_client_table()) return fact;
  if (!steering.uses_helper()) fact.failure = "meshd-netns has not loaded the BPF programs; see its log";
  else fact.failure = steering.helper_runs() ? steering.state().answer.client_failure : "meshd-steer is not running";
  return fact;
}

void add_listeners(const proxy::ProxySnapshot& snapshot, agent::DoctorFacts& to) {
  for (const proxy::ServiceBind& bind : *snapshot.binds)
    if (!bind.instance.empty())
      to.ports.push_back({.key = "direct_port of " + bind.instance, .protocol = PortProtocol::Tcp, .where = bind.at.address(), .instance = bind.instance});
    else if (!bind.at.is_unix() && bind.conflict.empty())
      to.ports.push_back({.key = fmt::format("{} of {}", bind.ingress != nullptr ? "ingress" : "upstream", bind.owner),
                          .protocol = PortProtocol::Tcp, .where = bind.at.address(), .service = bind.owner});
}

agent::ServersFact servers_fact(const DoctorSources& from, MonoTime now) {
  agent::ServersFact servers;
  servers.connected = from.view.connected;
  servers.leader = from.view.leader;
  servers.local = from.server;
  servers.link = from.link;
  servers.failure = from.view.watch_failure;
  if (from.mesh != nullptr && from.mesh->steering() != nullptr) servers.addresses = from.mesh->keeper().servers();
  if (from.view.replica_ready) servers.age = std::max(now - from.view.fresh_at, Duration{});
  return servers;
}

agent::SteeringFact steering_fact(const SteeringService& service) {
  const Steering steering = decide_steering(service.state());
  const steer::Answer& answer = service.state().answer;
  return {.mode = std::string(steering_mode_name(steering.mode)),
          .best = steering.mode == SteeringMode::SkLookup && steering.hint.empty(),
          .settled = steering.settled,
          .dns = answer.dns_udp && (answer.mode == steer::Mode::Nftables || answer.dns_answers),
          .reason = steering.reason,
          .hint = steering.hint};
}

void add_egress(const SteeringService& service, agent::DoctorFacts& to) {
  const steer::EgressReport& report = service.egress();
  const std::string trouble = service.helper_runs() ? report.trouble : "meshd-steer is not running, so newly started processes are not detected";
  if (report.states.empty() && !report.trouble.empty()) to.egress.push_back({.program = "capture list", .trouble = report.trouble});
  for (const steer::EgressState& state : report.states)
    to.egress.push_back({.program = state.target, .refuses = state.egress == steer::Egress::Mesh, .connections = state.connections, .trouble = trouble});
}

agent::SnapshotsFact snapshots_fact(const model::Config& config) {
  const std::string& dir = config.snapshots.dir;
  return {.path = dir.empty() ? config.data_dir + "/snapshots" : dir, .interval = config.snapshots.interval,
          .server_file = config.data_dir + "/server.json"};
}

agent::DnsFact dns_fact(const DoctorSources& from) {
  const model::Node& node = from.view.local.node();
  agent::DnsFact dns;
  dns.name = fmt::format("{}.node.{}", node.name, from.view.domain);
  if (!mesh::dns::Name::from_text(dns.name).ok())  // the node name is too long for DNS
    dns.name = fmt::format("{}.addr.{}", to_hex(mesh::dns::ip_bytes(node.address)), from.view.domain);
  dns.expected = node.address;
  dns.domain = from.view.domain;
  if (!from.dns.empty()) {
    net::Address address = from.dns.front();
    if (address.ip.is_any()) address.ip = net::IpAddress::loopback();
    dns.server = address.to_string();
  }
  return dns;
}

}  // namespace

agent::DoctorFacts facts_from(const DoctorSources& from, MonoTime now) {
  agent::DoctorFacts facts;
  facts.node = from.view.local.node().name;
  facts.servers = servers_fact(from, now);
  add_ports(from, facts);
  add_services(from, facts);
  facts.clock_ahead = from.view.clock_ahead;
  if (from.view.kv_bytes_max != 0) facts.keys = agent::KeysFact{.bytes = from.view.kv_bytes, .bytes_max = from.view.kv_bytes_max};
  if (from.mesh == nullptr) return facts;
  if (const auto& snapshot = from.mesh->snapshot()) add_listeners(*snapshot, facts);
  from.mesh->add_facts(facts);
  const SteeringService* steering = from.mesh->steering();
  if (steering == nullptr) return facts;
  add_exposures(from, facts);
  facts.client_ip = client_ip_fact(from, *steering);
  facts.pool = from.pool;
  if (steering->uses_helper()) {
    facts.steering = steering_fact(*steering);
    add_egress(*steering, facts);
    facts.dns = dns_fact(from);
  }
  facts.data_dir.emplace().path = from.config.data_dir;
  if (from.server) facts.data_dir->bytes_wanted = 2 * from.view.kv_bytes;  // a state that replaces another stands beside it
  if (from.server && from.config.snapshots.interval > Duration{}) facts.snapshots = snapshots_fact(from.config);
  return facts;
}

}  // namespace mesh::daemon
