#include "agent/claims/claims.h"

#include <unistd.h>

#include <array>

#include "agent/checks/target.h"
#include "base/clock.h"
#include "model/service/udp_ports.h"
#include "net/host/own_address.h"

namespace mesh::agent {
namespace {

void add_listener_claims(const LocalService& service, const AgentView& view, std::vector<Claim>& out) {
  const auto add = [&out](ListenerKind kind, const std::string& bind, const std::string& route) {
    if (const auto at = net::Address::parse(bind); at.ok())
      out.push_back({Claim::Kind::Listener, at->ip.to_string(), at->port, kind, bind, route});
    else if (!bind.empty())
      out.push_back({Claim::Kind::Listener, bind, 0, kind, bind, route});
  };
  if (service.direct && !service.in_allocation()) {
    std::string ip = service.direct->bind_address;
    if (ip.empty()) ip = view.listening ? view.listening->bind : "127.0.0.1";
    out.push_back({Claim::Kind::Listener, model::canonical_host(ip), service.direct->bind_port,
                   ListenerKind::Direct, service.direct_key()});
  }
  if (service.in_namespace) return;
  for (const model::Upstream& upstream : service.instance.upstreams)
    add(ListenerKind::Upstream, upstream.bind,
        upstream.key(view.datacenter).text() + " " + upstream.port_name);
  for (const model::Ingress& ingress : service.instance.ingress) {
    add(ListenerKind::Ingress, ingress.bind, {});
    if (ingress.gateway.empty()) continue;
    for (const std::uint16_t port : model::gateway_listener_ports(view.catalog, service.instance.name))
      out.push_back({Claim::Kind::Listener, model::canonical_host(ingress.gateway), port,
                     ListenerKind::Gateway, ingress.gateway});
  }
}

// Cached briefly, because one registration can be compared with thousands of services.
bool is_interface_address(const net::IpAddress& ip) {
  thread_local MonoTime expiry{};
  thread_local std::vector<net::AssignedAddress> assigned;
  if (ip.is_loopback()) return true;
  if (mono_now() >= expiry) {
    auto found = net::assigned_addresses();
    if (!found.ok()) return net::is_own_address(ip);
    assigned = std::move(*found);
    expiry = mono_now() + milliseconds(100);
  }
  return std::ranges::count(assigned, ip, &net::AssignedAddress::ip) != 0;
}

void add_range_claims(const LocalService& service, std::vector<Claim>& out) {
  const auto add = [&out](Claim::Kind kind, const std::string& host, const model::PortRanges& ranges) {
    for (const model::PortRange& range : ranges)
      out.push_back({.kind = kind, .host = host, .port = range.first, .last_port = range.last});
  };
  if (!service.in_namespace) {
    add(Claim::Kind::Range, {}, service.declared_ranges);
    add(Claim::Kind::OwnListeners, {}, service.ranges);
  } else if (!service.instance.address.empty()) {  // every listener in its namespace is its own
    add(Claim::Kind::Range, model::canonical_host(service.instance.address), service.ranges);
  }
}

bool is_kernel_host_name(const std::string& host) {
  std::array<char, 256> name{};
  return gethostname(name.data(), name.size() - 1) == 0 && model::same_name(host, name.data());
}

}  // namespace

std::string Claim::text() const {
  return port == 0 ? host : fmt::format("port {} of {}", port, host.empty() ? "this host" : host);
}

std::vector<Claim> claims_of(const LocalService& service, const AgentView& view) {
  std::vector<Claim> out;
  add_listener_claims(service, view, out);
  std::ranges::move(application_claims_of(service), std::back_inserter(out));
  return out;
}

std::vector<Claim> application_claims_of(const LocalService& service) {
  std::vector<Claim> out;
  if (service.draining) return out;
  if (!service.socket_path.empty()) out.push_back({Claim::Kind::Socket, service.socket_path});
  add_range_claims(service, out);
  const model::ServiceInstance& row = service.instance;
  const auto add = [&out](Claim::Kind kind, const std::string& host, std::uint16_t port, bool udp = false) {
    if (port != 0)
      out.push_back({.kind = kind, .host = model::canonical_host(host), .port = port, .udp = udp});
  };
  const auto& target = service.sidecar_target;
  for (const model::ServicePort& port : row.ports) {
    if (!service.in_namespace || !row.address.empty()) add(Claim::Kind::Application, row.address, port.port);
    if (!target || service.in_namespace) continue;
    const std::uint16_t dialled = &port == &row.ports.front() && target->port != 0 ? target->port : port.port;
    add(Claim::Kind::Application, target->address, dialled);
    if (target->address.empty()) add(Claim::Kind::Application, row.address, dialled);  // the fallback
  }
  for (const model::UdpPort& port : model::udp_ports_of(row)) {
    if (!service.in_namespace || !row.address.empty())
      add(Claim::Kind::Application, row.address, port.port, true);
    if (target && !service.in_namespace) add(Claim::Kind::Application, target->address, port.port, true);
  }
  for (const auto& [tag, at] : row.tagged_addresses)
    add(Claim::Kind::Advertised, at.address, at.port != 0 ? at.port : row.port, model::is_udp_tag(tag));
  if (service.lists_sidecar())
    add(service.in_allocation() ? Claim::Kind::Application : Claim::Kind::Advertised,
        service.sidecar->address, service.sidecar->port);
  return out;
}

std::optional<Claim> socket_claim_of(const model::CheckDefinition& check) {
  if (!check.socket_path.empty()) return Claim{Claim::Kind::Socket, check.socket_path};
  if (check.listener.starts_with('/')) return Claim{Claim::Kind::Socket, check.listener};
  return std::nullopt;
}

std::optional<Claim> claim_of(const model::CheckDefinition& check) {
  if (!check.http.empty()) {
    std::string text = check.http;
    const std::size_t begin = text.find("://") + 3;
    const std::size_t at = text.substr(0, text.find_first_of("/?#", begin)).rfind('@');
    if (at != std::string::npos && at >= begin) text.erase(begin, at + 1 - begin);
    const auto url = parse_check_url(text);
    if (url.ok() && url->port != 0)
      return Claim{Claim::Kind::Check, model::canonical_host(url->host), url->port};
  }
  for (const std::string& text :
       {check.tcp, check.udp, check.h2ping, check.grpc.substr(0, check.grpc.find('/'))})
    if (const auto at = parse_host_port(text); at.ok())
      return Claim{.kind = Claim::Kind::Check,
                   .host = model::canonical_host(at->host),
                   .port = at->port,
                   .udp = check.tcp.empty() && text == check.udp};
  return std::nullopt;
}

model::AddressClaims address_claims_of(const std::vector<Claim>& claims) {
  model::AddressClaims addresses;
  for (const Claim& claim : claims)
    if (claim.kind == Claim::Kind::Application || claim.kind == Claim::Kind::Advertised)
      addresses.emplace(claim.port, claim.host);
  return addresses;
}

std::optional<net::IpAddress> local_ip_of(const std::string& host, const model::Node& node) {
  const auto ip = net::IpAddress::parse(host);
  if (!model::is_host_of(node, host) && !(ip.ok() ? is_interface_address(*ip) : is_kernel_host_name(host)))
    return std::nullopt;
  if (!ip.ok()) return net::IpAddress();
  return *ip == net::ipv6_loopback() ? net::IpAddress::loopback() : *ip;  // clients of localhost try both
}

bool claims_overlap(const Claim& wanted, const Claim& held, const LocalService& holder,
                    const model::Node& node) {
  if (held.kind != Claim::Kind::Listener && held.kind != Claim::Kind::Application &&
      held.kind != Claim::Kind::Range)
    return false;
  if (holder.in_namespace && wanted.host == held.host) return true;
  if (holder.in_namespace && held.kind == Claim::Kind::Range) return false;
  const auto a = local_ip_of(wanted.host, node);
  const auto b = a ? local_ip_of(held.host, node) : std::nullopt;
  if (!a || !b) return false;
  if (*a == *b) return true;
  // A listener's address is exact, so 127.0.0.2:5432 can be an upstream on the database's own host.
  const auto covers = [](const Claim& wide, const net::IpAddress& ip, const net::IpAddress& other) {
    return ip.is_any() && (wide.kind == Claim::Kind::Listener || !other.is_loopback() ||
                           other == net::IpAddress::loopback());
  };
  if (wanted.kind == Claim::Kind::Listener || held.kind == Claim::Kind::Listener)
    return covers(wanted, *a, *b) || covers(held, *b, *a);
  // An application may listen on more addresses than it registers.
  return a->is_any() || b->is_any() || a->is_loopback() || b->is_loopback() ||
         holder.instance.exposure != model::Exposure::Open;
}

bool reaches_daemon(const Claim& claim, const AgentView& view) {
  return view.listening && std::ranges::any_of(view.listening->all, [&](const net::Endpoint& own) {
           if (own.is_unix() || own.address().port != claim.port) return false;
           return claims_overlap(claim, {Claim::Kind::Listener, own.address().ip.to_string(), claim.port},
                                 LocalService(), view.local.node());
         });
}

}  // namespace mesh::agent
