#include "agent/containers/allocation.h"

#include <algorithm>

#include "base/schema/message_json.h"
#include "model/service/sidecar.h"

namespace mesh::agent::containers {

MESH_MESSAGE_TABLE(Confirmation, MESH_CONFIRMATION_FIELDS)
MESH_MESSAGE_TABLE(Allocation, MESH_ALLOCATION_FIELDS)

namespace {

constexpr std::string_view kProxyIdSuffix = "-sidecar-proxy";

bool is_tcp_port(std::uint32_t number) { return number != 0 && number <= UINT16_MAX; }

Status check_proxy_id(const Confirmation& confirmation) {
  const std::string prefix = fmt::format("_nomad-task-{}-group-{}-{}-", confirmation.allocation,
                                         confirmation.group, confirmation.service);
  const std::string& id = confirmation.proxy_id;
  if (!confirmation.service.empty() && id.starts_with(prefix) && id.ends_with(kProxyIdSuffix) &&
      id.size() >= prefix.size() + kProxyIdSuffix.size())
    return {};
  return error(Code::Invalid, "proxy ID {:?} does not belong to service {:?} in group {:?} of allocation {}",
               id, confirmation.service, confirmation.group, confirmation.allocation);
}

Result<net::Address> upstream_listener(const model::Upstream& upstream) {
  if (upstream.bind.starts_with('/'))
    return error(Code::Unsupported,
                 "upstream {:?}: local_bind_socket_path is not supported; use local_bind_port",
                 upstream.name);
  auto address = net::Address::parse(upstream.bind);
  if (address.ok() && address->ip.is_loopback() && address->port != 0) return address;
  return error(Code::Invalid,
               "upstream {:?}: {:?} is not a loopback address with a port; correct local_bind_address",
               upstream.name, upstream.bind);
}

Result<std::vector<net::Address>> sidecar_listeners(const SidecarRequest& request) {
  if (request.upstreams.size() > model::kServiceUpstreamsMax ||
      request.exposed_ports.size() > model::kExposedPathsMax)
    return error(Code::Overloaded, "a sidecar can have at most {} upstreams and {} exposed ports",
                 model::kServiceUpstreamsMax, model::kExposedPathsMax);
  MESH_TRY(ip, bind_address_of(request));
  std::vector<std::uint32_t> ports(request.exposed_ports.begin(), request.exposed_ports.end());
  ports.push_back(request.bind_port);
  std::vector<net::Address> listeners;
  for (const std::uint32_t port : ports) {
    if (!is_tcp_port(port) || port == request.local_port)
      return error(Code::Invalid,
                   "the sidecar cannot listen on port {}; choose a port other than the application's", port);
    listeners.push_back({ip, static_cast<std::uint16_t>(port)});
  }
  for (const model::Upstream& upstream : request.upstreams) {
    if (upstream.bind.empty()) continue;
    MESH_TRY(address, upstream_listener(upstream));
    listeners.push_back(address);
  }
  return listeners;
}

}  // namespace

bool is_allocation_id(std::string_view text) {
  return !text.empty() && model::nomad_allocation_of(fmt::format("_nomad-task-{}-group-", text)) == text;
}

Result<Confirmation> parse_confirmation(std::string_view json) {
  MESH_TRY(document, parse_json(json));
  MESH_TRY(confirmation, from_json<Confirmation>(document));
  if (!is_allocation_id(confirmation.allocation))
    return error(Code::Invalid, "{:?} is not an allocation ID", confirmation.allocation);
  if (confirmation.proxy_id.empty() == confirmation.netns.empty())
    return error(Code::Invalid, "a confirmation needs either ProxyID or Netns");
  if (!confirmation.proxy_id.empty()) MESH_TRY_STATUS(check_proxy_id(confirmation));
  for (const std::string& path : {confirmation.netns, confirmation.engine})
    if (!path.empty() && !path.starts_with('/'))
      return error(Code::Invalid, "{:?} is not an absolute path", path);
  const auto& ports = confirmation.open_ports;
  if (ports.size() > kOpenPortsMax || !std::all_of(ports.begin(), ports.end(), is_tcp_port))
    return error(Code::Invalid, "exclude_inbound_ports must be at most {} ports from 1 to 65535",
                 kOpenPortsMax);
  return confirmation;
}

std::string confirmed_instance(const Confirmation& confirmation) {
  return confirmation.proxy_id.substr(0, confirmation.proxy_id.size() - kProxyIdSuffix.size());
}

Status add_confirmation(const Confirmation& confirmation, Allocation& allocation) {
  if (confirmation.proxy_id.empty()) {
    allocation.transparent = true;
    allocation.open_ports = confirmation.open_ports;
    return {};
  }
  const std::string id = confirmed_instance(confirmation);
  if (const auto known = allocation.services.find(id); known != allocation.services.end()) {
    if (known->second == confirmation.service) return {};
    return error(Code::Conflict, "{} is already confirmed for service {}", confirmation.proxy_id,
                 known->second);
  }
  if (allocation.services.size() >= kAllocationSidecarsMax)
    return error(Code::Overloaded, "an allocation can have at most {} sidecars", kAllocationSidecarsMax);
  allocation.services[id] = confirmation.service;
  return {};
}

Container SidecarAdmission::admit(const SidecarRequest& request, const Allocation* allocation) {
  Container container = sidecar_container(request);
  if (const Status admitted = check(request, allocation); !admitted.ok()) {
    container.failure = admitted.error().message;
    return container;
  }
  container.service.netns = allocation->netns;
  container.service.port = request.local_port;
  container.service.upstreams = request.upstreams;
  container.firewall.capture = request.capture;
  return container;
}

Status SidecarAdmission::check(const SidecarRequest& request, const Allocation* allocation) {
  if (allocation == nullptr || !allocation->services.contains(request.id))
    return error(Code::Denied, "Nomad has not confirmed it; check that its sidecar task has started");
  if (const std::string& confirmed = allocation->services.find(request.id)->second;
      confirmed != request.service)
    return error(Code::Denied, "Nomad confirmed this ID for service {}, not {:?}", confirmed,
                 request.service);
  const std::string& local = request.local_address;
  if (!local.empty() && local != "127.0.0.1" && local != "localhost" && local != "0.0.0.0")
    return error(Code::Unsupported, "local_service_address {:?} is not supported; use 127.0.0.1", local);
  if (request.transparent && !allocation->transparent)
    return error(Code::Precondition,
                 "transparent_proxy needs meshd's consul-cni plugin, which has not run for it");
  if (request.capture && !request.transparent)
    return error(Code::Precondition, "the meta key mesh-capture requires transparent_proxy");
  if (request.transparent && has_transparent_)
    return error(Code::Conflict, "only one sidecar of an allocation can use transparent_proxy");
  MESH_TRY(wanted, sidecar_listeners(request));
  std::vector<net::Address> taken = listeners_;
  for (const net::Address& address : wanted) {
    const auto overlaps = [&](const net::Address& other) {
      return other.port == address.port &&
             (other.ip == address.ip || other.ip.is_any() || address.ip.is_any());
    };
    if (std::ranges::any_of(taken, overlaps))
      return error(Code::Conflict, "two listeners of the allocation use port {}; change one of them",
                   address.port);
    taken.push_back(address);
  }
  listeners_ = std::move(taken);
  has_transparent_ = has_transparent_ || request.transparent;
  return {};
}

Result<net::IpAddress> bind_address_of(const SidecarRequest& request) {
  if (request.bind_address.empty()) return net::IpAddress();
  auto ip = net::IpAddress::parse(request.bind_address);
  if (ip.ok()) return ip;
  return error(Code::Invalid, "bind_address {:?} is not an IP address", request.bind_address);
}

}  // namespace mesh::agent::containers
