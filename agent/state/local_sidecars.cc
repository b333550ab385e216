// The members of LocalState that deal with sidecars.
#include <fmt/format.h>

#include <set>

#include "agent/state/local_state.h"
#include "model/service/consul_proxy.h"
#include "net/crypto/crypto.h"
#include "net/crypto/digest.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::agent {
namespace {

// The target of the default TCP check.
std::string sidecar_check_target(const model::DirectListener& listener, const model::ServiceInstance& sidecar,
                                 const std::string& mesh_address) {
  const bool on_host = listener.allocation.empty();
  std::string host = on_host ? listener.bind_address : sidecar.address;
  if (host.empty()) host = mesh_address;
  if (host.empty() || host == "0.0.0.0") host = "127.0.0.1";
  if (host == "::") host = "::1";
  if (host.find(':') != std::string::npos) host = "[" + host + "]";
  return fmt::format("{}:{}", host, on_host ? listener.bind_port : sidecar.port);
}

std::set<std::uint16_t> other_sidecar_ports(const LocalState::Services& services,
                                            std::string_view service_id) {
  std::set<std::uint16_t> ports;
  for (const auto& [id, other] : services)
    if (other.sidecar && !model::same_name(id, service_id)) ports.insert(other.sidecar->port);
  return ports;
}

void add_declared_ports(const LocalState::Services& services, std::set<std::uint16_t>& ports) {
  for (const auto& [id, service] : services) {
    if (service.direct) ports.insert(service.direct->bind_port);
    if (service.sidecar_target) ports.insert(service.sidecar_target->port);
    for (const model::ServicePort& port : service.instance.ports) ports.insert(port.port);
    for (const model::Upstream& upstream : service.instance.upstreams)
      if (const auto at = net::Address::parse(upstream.bind); at.ok()) ports.insert(at->port);
  }
}

// It is an alias check so that the agent decides its status (Agent::follow_aliases).
model::CheckDefinition allocation_check_of(const std::string& service_id) {
  model::CheckDefinition check;
  check.check_id = allocation_check_id(service_id);
  check.name = "Allocation attached";
  check.service_id = check.alias_service = service_id;
  return check;
}

}  // namespace

std::string allocation_check_id(std::string_view service_id) {
  return fmt::format("allocation:{}", service_id);
}

net::IpAddress allocation_alias(std::string_view service_id) {
  static const Bytes kKey = net::random_bytes(net::kSha256Bytes);
  return net::namespace_alias(net::hmac_sha256(kKey, service_id));
}

Status LocalState::check_connect_registration(const model::ServiceDefinition& definition) {
  const auto& sidecar = definition.connect.sidecar;
  for (const std::string& address : {definition.address, sidecar ? sidecar->proxy.address : std::string()})
    if (const auto ip = net::IpAddress::parse(address); ip.ok() && net::is_namespace_alias(*ip))
      return error(Code::Invalid, "{} is reserved for network namespaces; use the application's address",
                   address);
  return model::check_connect_support(definition);
}

model::ServiceInstance LocalService::sidecar_row() const {
  model::ServiceInstance row = *sidecar;
  row.node_id = instance.node_id;
  model::trim_for_catalog(row.proxy.edit());
  return row;
}

bool LocalState::serves_sidecar(const model::ServiceDefinition& definition) const {
  return definition.direct_port != 0 || (sidecars_.enabled && definition.connect.sidecar);
}

// The service has just been put. `before` is the state without it.
Status LocalState::put_sidecar(const model::ServiceDefinition& definition, const AddServiceOptions& options,
                               const LocalState& before) {
  const std::string& id = definition.id.empty() ? definition.name : definition.id;
  const LocalService* old = before.services_.find(id);
  const bool served = serves_sidecar(definition);
  if (old != nullptr && old->lists_sidecar() && !served) remove_checks_of(old->sidecar->id, {});
  // Callers select instances by their own health, not by that of their sidecars.
  if (!services_.find(id)->in_allocation()) {
    if (old != nullptr && old->in_allocation()) checks_.erase(allocation_check_id(id));
  } else if (!options.restored) {  // otherwise the check is restored too
    MESH_TRY_STATUS(put_check(allocation_check_of(id), options.source));
  }
  auto sidecar = model::sidecar_of(definition);
  if (!sidecar) return {};
  MESH_TRY_STATUS(check_row_size(*sidecar));
  const bool assigns_port = sidecar->port == 0;
  if (assigns_port) {
    std::set<std::uint16_t> taken = other_sidecar_ports(services_, id);
    const bool keeps_port = old != nullptr && old->sidecar && !(served && taken.contains(old->sidecar->port));
    sidecar->port = keeps_port ? old->sidecar->port : model::kSidecarPortMin;
    if (served && !keeps_port) add_declared_ports(services_, taken);
    while (!keeps_port && taken.contains(sidecar->port)) ++sidecar->port;
    if (served && !keeps_port && sidecar->port > model::kSidecarPortMax)
      return error(Code::Overloaded,
                   "the sidecar ports {} to {} are all in use; set the port of sidecar_service",
                   model::kSidecarPortMin, model::kSidecarPortMax);
  }
  if (!served) return set_sidecar(id, *sidecar, SidecarUse::Stored);
  MESH_TRY_STATUS(model::check_sidecar(definition));
  // The address of a container is not one of this host.
  if (options.in_namespace && sidecar->address == definition.address) sidecar->address.clear();
  const bool own_port = definition.direct_port != 0;
  MESH_TRY_STATUS(set_sidecar(id, *sidecar, own_port ? SidecarUse::DirectPort : SidecarUse::Served));
  const std::string target =
      sidecar_check_target(*services_.find(id)->direct, *sidecar, sidecars_.mesh_address);
  std::vector<model::CheckDefinition> checks = model::sidecar_checks_of(definition, target);
  for (const model::CheckDefinition& check : checks) MESH_TRY_STATUS(put_check(check, options.source));
  if (const LocalCheck* maintenance = checks_.find(maintenance_check_id(sidecar->id)))
    checks.push_back(maintenance->definition);
  remove_checks_of(sidecar->id, checks);
  name_checks_of(*sidecar);
  if (checks_.size() <= kLocalChecksMax) return {};
  return error(Code::Overloaded, "the sidecar's checks would exceed this node's limit of {}",
               kLocalChecksMax);
}

Status LocalState::set_sidecar(std::string_view service_id, model::ServiceInstance sidecar, SidecarUse use) {
  LocalService service = *services_.find(service_id);
  // Without the host's consent, neither a sidecar nor anything in an allocation listens.
  const bool needs_consent = use == SidecarUse::Served || service.in_allocation();
  service.sidecar_use = needs_consent && !sidecars_.enabled ? SidecarUse::Stored : use;
  service.direct.reset();
  if (service.sidecar_use != SidecarUse::Stored) {
    if (services_.contains(sidecar.id))
      return error(Code::Conflict, "another service on this host has the sidecar's ID {}; deregister it",
                   sidecar.id);
    service.direct = std::make_shared<const model::DirectListener>(model::direct_listener_of(
        sidecar,
        service.in_allocation() ? model::nomad_allocation_of(service.instance.id) : std::string_view()));
  }
  service.sidecar = std::make_shared<const model::ServiceInstance>(std::move(sidecar));
  services_.set(service.instance.id, service);
  return {};
}

const LocalService* LocalState::sidecar_parent(std::string_view id) const {
  const LocalService* parent = services_.find(id.substr(0, id.rfind("-sidecar-proxy")));
  const bool found = parent != nullptr && parent->sidecar && !parent->sidecar_draining &&
                     model::same_name(parent->sidecar->id, id);
  return found && !services_.contains(id) ? parent : nullptr;
}

const model::ServiceInstance* LocalState::find_instance(std::string_view id) const {
  if (const LocalService* service = services_.find(id))
    return service->draining ? nullptr : &service->instance;
  const LocalService* parent = sidecar_parent(id);
  return parent != nullptr && parent->direct ? parent->sidecar.get() : nullptr;
}

bool LocalState::has_sidecar_port_conflict() const {
  std::set<std::uint16_t> ports;
  for (const auto& [id, service] : services_)
    if (service.direct && !ports.insert(service.sidecar->port).second) return true;
  return false;
}

}  // namespace mesh::agent
