#include "agent/proxy/snapshot/snapshot.h"

#include <algorithm>

namespace mesh::proxy {

namespace {

template <class T>
std::shared_ptr<const T> empty() {
  return std::make_shared<const T>();
}

}  // namespace

SourcedParts::SourcedParts() : registered(empty<RegisteredTable>()), processes(empty<ProcessRules>()), tokens(empty<TokenProviders>()) {}

ProxySnapshot::ProxySnapshot()
    : routes(empty<RouteTable>()),
      endpoints(empty<EndpointTable>()),
      unloaded(empty<UnloadedServices>()),
      chains(empty<ChainTable>()),
      request_limits(empty<RequestLimitTable>()),
      cluster_limits(empty<RequestLimitTable>()),
      authorizers(empty<AuthorizerTable>()),
      service_filters(empty<ServiceFilterTable>()),
      upstreams(empty<UpstreamTable>()),
      protocols(empty<ProtocolTable>()),
      connect_timeouts(empty<ConnectTimeoutTable>()),
      instances(empty<LocalInstances>()),
      binds(empty<std::vector<ServiceBind>>()),
      rules(empty<model::IntentionRules>()),
      node_names(empty<NodeNames>()),
      removed(empty<RemovedNodes>()),
      revoked(empty<RevokedCertificates>()),
      identities(empty<Identities>()) {}

const Route* find_route(const ProxySnapshot& snapshot, const net::Address& mesh) {
  return snapshot.routes->find(mesh);
}

const Route* find_main_route(const ProxySnapshot& snapshot, const net::IpAddress& mesh) {
  const Route* chosen = nullptr;
  for (auto at = snapshot.routes->lower_bound(net::Address{mesh, 0}); at != snapshot.routes->end(); ++at) {
    const auto& [address, route] = *at;
    if (address.ip != mesh) break;
    if (chosen == nullptr || route.port == model::kMainPort) chosen = &route;
  }
  return chosen;
}

net::Address redirected_address(const ProxySnapshot& snapshot, const net::Address& dialled) {
  const RegisteredAddresses* local = snapshot.registered->local.find(dialled.ip);
  const RegisteredAddresses& all = local != nullptr ? *local : *snapshot.registered->imported;
  const auto found = std::ranges::lower_bound(all, dialled, {}, &RegisteredAddress::address);  // TCP is first
  return found != all.end() && found->address == dialled && !found->udp ? found->mesh : dialled;
}

const std::vector<MeshEndpoint>* ServiceEndpoints::at_port(std::string_view port, bool udp) const {
  const auto& lists = udp ? udp_ports : ports;
  if (const auto found = lists.find(port); found != lists.end()) return &found->second;
  return !udp && port == kAnyPort && !any_port.empty() ? &any_port : nullptr;
}

bool has_port_ranges(const ProxySnapshot& snapshot, const std::string& service) {
  const auto* endpoints = snapshot.endpoints->find(service);
  return endpoints != nullptr && (*endpoints)->has_port_ranges;
}

// In a partial catalog the endpoint table is by far the smaller one.
bool is_compiling(const ProxySnapshot& snapshot, const std::string& service) { return snapshot.compiling != nullptr && snapshot.compiling->contains(service); }

bool is_loaded(const ProxySnapshot& snapshot, const std::string& service) {
  return snapshot.unloaded->empty() || snapshot.endpoints->contains(service) || !snapshot.unloaded->contains(service);
}

bool offers_port(const ProxySnapshot& snapshot, const model::RouteTarget& target, const std::string& port) {
  if (const auto endpoints = find_endpoints(snapshot, target.text())) return endpoints->ports.contains(port);
  const auto* name = snapshot.unloaded->find(target.key().text());
  return name != nullptr && std::ranges::count((*name)->ports, port, &model::NamePort::name) != 0;
}

namespace {

// Whether the first resolver target with instances is an imported service that speaks HTTP on this port.
bool resolves_to_remote_http(const ProxySnapshot& snapshot, const Route& route) {
  const auto chain = find_chain(snapshot, route.service);
  if (chain == nullptr) return false;
  for (const model::RouteTarget& target : chain->targets()) {
    const auto endpoints = find_endpoints(snapshot, target.text());
    if (endpoints == nullptr || endpoints->ports.empty()) continue;
    const std::string port = endpoints->ports.contains(route.port) ? route.port : std::string();
    return !target.datacenter.empty() && endpoints->http_ports.contains(port);
  }
  return false;
}

}  // namespace

bool leads_to_http(const ProxySnapshot& snapshot, const Route& route) {
  const auto endpoints = find_endpoints(snapshot, route.service);
  if (endpoints == nullptr || !endpoints->ports.contains(route.port))
    return route.protocol != model::Protocol::Tcp || resolves_to_remote_http(snapshot, route);
  return endpoints->http_ports.contains(route.port);
}

bool has_instances(const ProxySnapshot& snapshot, const std::string& service) {
  const auto has_ports = [&snapshot](const std::string& key) {
    if (const auto endpoints = find_endpoints(snapshot, key)) return !endpoints->ports.empty();
    const auto* name = snapshot.unloaded->find(key);
    return name != nullptr && !(*name)->ports.empty();
  };
  if (has_ports(service)) return true;
  const auto chain = find_chain(snapshot, service);
  return chain != nullptr && std::ranges::any_of(chain->targets(), [&](const auto& target) { return has_ports(target.key().text()); });
}

model::Protocol protocol_without_instances(const ProxySnapshot& snapshot, const Route& route) {
  const std::string& service = route.service;
  const bool is_main = route.port.empty() || route.port == model::kMainPort;
  if (!is_main || route.service.is_remote() || has_instances(snapshot, service)) return model::Protocol::Tcp;
  const model::Protocol* own = snapshot.protocols->find(service);
  return own != nullptr ? *own : snapshot.default_protocol;
}

std::shared_ptr<const ServiceEndpoints> find_endpoints(const ProxySnapshot& snapshot, const std::string& service) {
  const auto* found = snapshot.endpoints->find(service);
  return found == nullptr ? nullptr : *found;
}

const ServiceEndpoints* borrow_endpoints(const ProxySnapshot& snapshot, const std::string& service) {
  const auto* found = snapshot.endpoints->find(service);
  return found == nullptr ? nullptr : found->get();
}

bool speaks_grpc(const ServiceEndpoints& service, const std::string& port) {
  return !service.grpc_ports.empty() && service.grpc_ports.contains(service.ports.contains(port) ? port : std::string());
}

std::shared_ptr<const model::RouteChain> find_chain(const ProxySnapshot& snapshot, const std::string& service) {
  const auto* found = snapshot.chains->find(service);
  return found == nullptr ? nullptr : *found;
}

const model::RouteChain* borrow_chain(const ProxySnapshot& snapshot, const std::string& service) {
  const auto* found = snapshot.chains->find(service);
  return found == nullptr ? nullptr : found->get();
}

const model::GuardedChain* find_guarded_chain(const ProxySnapshot& snapshot, const std::string& source, const std::string& service) {
  const auto* chains = snapshot.guarded_chains->find(source);
  if (chains == nullptr) return nullptr;
  const auto found = chains->find(service);
  return found == chains->end() ? nullptr : &found->second;
}

bool has_limits_by_path(const RequestLimitTable& limits, const std::string& service) {
  const RequestLimits* found = limits.find(service);
  return found != nullptr && found->has_routes();
}

const RequestLimits::Limit* find_limit(const RequestLimitTable& limits, const std::string& service, std::string_view path) {
  const RequestLimits* found = limits.find(service);
  return found == nullptr ? nullptr : found->find(path);
}

std::shared_ptr<const model::UpstreamSettings> find_upstream(const ProxySnapshot& snapshot, const CallerName& source, const ServiceName& service) {
  if (snapshot.upstreams->empty()) return nullptr;
  const auto* found = snapshot.upstreams->find(source.text());
  if (found == nullptr) return nullptr;
  auto settings = std::make_shared<model::UpstreamSettings>(upstream_settings(**found, service.text()));
  return settings->limits || settings->passive_health_check ? std::move(settings) : nullptr;
}

Duration connect_timeout(const ProxySnapshot& snapshot, const CallerName& source, const ServiceName& service) {
  if (const auto* config = snapshot.upstreams->find(source.text()))
    if (const std::uint32_t millis = upstream_settings(**config, service.text()).connect_timeout_ms; millis != 0) return milliseconds(millis);
  const Duration* timeout = snapshot.connect_timeouts->find(service.text());
  return timeout != nullptr ? *timeout : Duration{};
}

const LocalInstance* find_instance(const ProxySnapshot& snapshot, std::string_view id) {
  const auto found = snapshot.instances->find(id);
  return found == snapshot.instances->end() ? nullptr : &found->second;
}

const LocalInstance* find_instance(const ProxySnapshot& snapshot, std::string_view id, std::string_view service) {
  const LocalInstance* found = find_instance(snapshot, id);
  return found != nullptr && found->service == service ? found : nullptr;
}

const net::Endpoint* find_dial(const LocalInstance& instance, std::string_view port) {
  const auto found = instance.dial.find(port.empty() ? std::string_view(instance.main_port) : port);
  return found == instance.dial.end() ? nullptr : &found->second;
}

model::Protocol protocol_of(const LocalInstance& instance, std::string_view port) {
  const auto found = instance.protocols.find(port.empty() ? std::string_view(instance.main_port) : port);
  return found == instance.protocols.end() ? model::Protocol::Tcp : found->second;
}

std::string node_name(const ProxySnapshot& snapshot, const std::string& node_id) {
  if (const model::NodeName* listed = snapshot.node_names->names.find(node_id)) return listed->name;
  const model::Node* node = snapshot.node_names->nodes.find(node_id);
  return node == nullptr ? node_id : node->name;
}

std::string host_name(const ProxySnapshot& snapshot, const model::QualifiedName& name, const std::string& node_id) {
  if (!name.is_remote()) return node_name(snapshot, node_id);
  const auto& imported = snapshot.node_names->imported;
  const auto site = imported.find(std::string(name.peer()));
  const model::Node* node = site == imported.end() ? nullptr : site->second.find(node_id);
  return CallerName::of_node(node == nullptr ? node_id : node->name, name.peer()).text();
}

std::string agent_location(const ProxySnapshot& snapshot, const ServiceName& service, const MeshEndpoint& endpoint) {
  return service.is_remote() ? host_name(snapshot, service, endpoint.node_id.text()) : endpoint.mesh.to_string();
}

std::shared_ptr<const net::TlsIdentity> identity_for(const ProxySnapshot& snapshot, const CallerName& source) {
  if (source.is_local_node()) return snapshot.identities->node;
  if (snapshot.person_identities != nullptr && source.is_person()) {
    const auto* held = snapshot.person_identities->find(source.text());
    return held == nullptr ? nullptr : *held;
  }
  const auto found = snapshot.identities->services.find(source.text());
  return found == snapshot.identities->services.end() ? nullptr : found->second;
}

bool has_identity(const ProxySnapshot& snapshot, const CallerName& source) {
  if (source.is_local_node()) return snapshot.identities->node != nullptr;
  if (snapshot.person_identities != nullptr && source.is_person()) return snapshot.person_identities->contains(source.text());
  const auto found = snapshot.identities->services.find(source.text());
  return found != snapshot.identities->services.end() && found->second != nullptr;
}

model::Decision authorize(const ProxySnapshot& snapshot, std::string_view source, std::string_view destination, const model::HttpFacts* request) {
  return snapshot.rules->decide(source, destination, request);
}

}  // namespace mesh::proxy
