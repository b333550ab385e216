#include "agent/proxy_config/proxy_feed.h"

#include <algorithm>
#include <set>

#include "agent/claims/file_claims.h"
#include "agent/claims/listeners.h"
#include "agent/proxy_config/dev_listeners.h"
#include "agent/proxy_config/site_feed.h"
#include "agent/view.h"
#include "base/text/filter.h"
#include "base/text/json.h"
#include "base/schema/message_json.h"
#include "model/acl/chain_guard.h"
#include "model/names.h"
#include "model/peering/exports.h"
#include "model/routing/http_match.h"
#include "model/service/selectors.h"
#include "model/service/udp_ports.h"
#include "net/host/own_address.h"
#include "net/socket/namespace_sockets.h"
#include "net/tls/identity.h"

namespace mesh::agent {

namespace {

using proxy::LocalInstance;
using proxy::NodeNames;
using proxy::Route;
using proxy::RouteTable;
using proxy::ServiceBind;

// Keeps the old pointer if the new value is equal.
template <class T>
void assign(std::shared_ptr<const T>& part, T value) {
  if (!(*part == value)) part = std::make_shared<const T>(std::move(value));
}

// Where the programs of a service with this declared address are dialled, in that order.
std::vector<net::IpAddress> addresses_of(const std::string& declared, const NamedAddresses* names) {
  if (const auto ip = dial_ip(declared)) return {*ip};
  const auto known = names == nullptr ? NamedAddresses::const_iterator() : names->find(declared);
  return names == nullptr || known == names->end() ? std::vector<net::IpAddress>() : known->second;
}

// Null: not read, or not wanted.
const TlsFileContent* content_of(const std::optional<TlsFileNames>& names, const ProxyFeedInput& input) {
  if (!names || input.files == nullptr) return nullptr;
  const auto known = input.files->find(*names);
  return known == input.files->end() ? nullptr : &known->second;
}

bool is_remote(const model::ServiceInstance& row, const ProxyFeedInput& input) {
  const model::Node& node = input.local.node();
  const auto ip = dial_ip(row.address);
  if (ip ? ip->is_loopback() : model::same_name(row.address, node.name)) return false;
  const auto own_ip = net::IpAddress::parse(node.address);
  if (own_ip.ok() && !own_ip->is_loopback() && std::ranges::count(addresses_of(row.address, input.names.get()), *own_ip) != 0) return false;
  return std::ranges::none_of(addresses_of(row.address, input.names.get()), net::is_own_address);
}

// For a remote application. Empty if it is known only by its IP address.
std::optional<proxy::ExternalHost> external_host(const model::ServiceInstance& row, const ProxyFeedInput& input) {
  const bool has_tls_name = !row.tls->name.empty() && !net::IpAddress::parse(row.tls->name).ok();
  if (dial_ip(row.address) && !has_tls_name) return std::nullopt;
  return proxy::ExternalHost{has_tls_name ? row.tls->name : row.address, input.domains};
}

// A path without a normal form matches no request. One that leads to a listener of exposed paths would loop.
std::vector<proxy::ExposedPath> exposed_paths_of(const model::DirectListener& listener, const net::IpAddress& application) {
  std::vector<proxy::ExposedPath> paths;
  for (const model::ExposedPath& exposed : listener.exposed) {
    auto path = model::normal_path(exposed.path);
    if (!path.ok() || std::ranges::count(listener.exposed, exposed.local_port, &model::ExposedPath::listener_port) != 0) continue;
    paths.push_back({exposed.listener_port, std::move(*path), net::Endpoint(application, exposed.local_port), exposed.protocol != model::Protocol::Http});
  }
  return paths;
}

// meshd-netns opens the direct port of an allocation.
std::optional<ServiceBind> direct_bind_of(const LocalService& service, const ProxyFeedInput& input) {
  if (service.direct == nullptr || service.in_allocation()) return std::nullopt;
  const std::string& address = service.direct->bind_address;
  const auto ip = address.empty() ? Result<net::IpAddress>(input.mesh_ip) : net::IpAddress::parse(address);
  if (!ip.ok()) return std::nullopt;
  return ServiceBind{.at = net::Endpoint(*ip, service.direct->bind_port), .owner = model::fold_name(service.instance.name), .to = {}, .instance = service.instance.id};
}

net::IpAddress ip_or_any(std::string_view text) {
  const auto ip = net::IpAddress::parse(text);
  return ip.ok() ? *ip : net::IpAddress();
}

// row: the service as it is dialed.
proxy::ClientIpSetting client_ip_setting(const LocalService& service, const model::ServiceInstance& row, const model::Node& node) {
  const auto pod_ip = row.meta.find(std::string(model::kPodIpMeta));
  return {.own_ip = ip_or_any(service.in_namespace && pod_ip != row.meta.end() ? pod_ip->second : node.address),
          .in_namespace = service.in_namespace,
          .at_any_address = !service.in_namespace && row.address.empty() && service.instance.address.empty()};
}

void mark_unproven(const LocalState& local, proxy::LocalInstances& instances) {
  bool all = false;
  for (const auto& [id, check] : local.checks()) {
    if (check.has_passed || check.row.is_maintenance()) continue;
    all = all || check.row.service_id.empty();
    if (const auto found = instances.find(check.row.service_id); found != instances.end()) found->second.unproven = true;
  }
  if (!all) return;
  for (auto& [id, instance] : instances) instance.unproven = true;
}

LocalInstance instance_of(const LocalService& service, const ProxyFeedInput& input, const FileClaims& claimed) {
  const model::ServiceInstance row = service.dialled();
  LocalInstance instance{.id = row.id, .service = model::fold_name(row.name), .dial = {}, .main_port = {}, .timeouts = row.timeouts, .proxy_protocol = row.proxy_protocol};
  if (!row.ports.empty()) instance.main_port = row.ports.front().name;
  if (row.tls != model::ServiceTls{}) {
    const TlsFileContent* roots = content_of(files_of(row.tls), input);
    instance.tls = proxy::OutsideServer{row.tls->name, roots == nullptr ? nullptr : roots->roots};
  }
  const model::ConfigEntry* defaults = input.catalog.config_entry(model::ConfigKind::ServiceDefaults, row.name);
  instance.has_request_limits = defaults != nullptr && defaults->rate_limits != model::RateLimits{};
  instance.single_use_connections = defaults != nullptr && defaults->single_use_connections;
  instance.has_authorizer = defaults != nullptr && ext_authz_of(*defaults) != nullptr;
  instance.requires_http = defaults != nullptr && restricts_requests(*defaults);
  instance.has_filters = instance.requires_http || (defaults != nullptr && defaults->openapi);
  instance.limits = model::inbound_limits(input.catalog, row.name, service.sidecar ? service.sidecar->proxy->config : model::SidecarConfig{});
  instance.remote =
      !service.container && !service.in_namespace && service.socket_path.empty() && is_remote(row, input);
  if (instance.remote && !service.link) instance.external = external_host(row, input);
  instance.yields_to = claimed.owners_over(service);
  instance.is_told_caller = row.http->client_cert_header;
  if (preserves_client_ip(service, input.catalog).value_or(false)) instance.client_ip = client_ip_setting(service, row, input.local.node());
  std::vector<net::IpAddress> ips = addresses_of(row.address, input.names.get());
  // Without local_service_address, an application that listens only on its registered address works too.
  if (row.address.empty() && !service.instance.address.empty())
    std::ranges::copy(addresses_of(service.instance.address, input.names.get()), std::back_inserter(ips));
  if (!service.in_namespace) std::erase_if(ips, net::is_namespace_alias);  // it would belong to another instance
  if (service.is_nomad_job())
    for (net::IpAddress& ip : ips) ip = nomad_job_ip(ip, input.local.node());
  if (service.claims.remote_only) std::erase_if(ips, net::is_assigned);
  if ((ips.empty() && service.socket_path.empty()) || claimed.displaces(service)) return instance;
  if (service.direct && !ips.empty()) instance.exposed = exposed_paths_of(*service.direct, ips.front());
  const model::Protocol by_default = model::default_protocol(input.catalog, row.name);
  for (const model::ServicePort& port : row.ports) {
    if (port.port == 0 && !service.socket_path.empty()) instance.dial.emplace(port.name, net::UnixPath{service.socket_path});
    else if (!ips.empty()) instance.dial.emplace(port.name, net::Endpoint(ips.front(), port.port));
    const model::Protocol protocol = protocol_of(row, port, by_default);
    if (protocol != model::Protocol::Tcp) instance.protocols.emplace(port.name, protocol);
  }
  for (const model::UdpPort& port : model::udp_ports_of(row))
    if (!ips.empty() && !instance.tls) instance.udp.emplace(model::udp_port_name(port.mesh_port), net::Address{ips.front(), port.port});
  if (ips.empty()) return instance;
  // Like a negotiated port, a UDP port without a declared address is looked for at the node's address first.
  if (!instance.udp.empty() && !service.in_namespace && row.address.empty() && service.instance.address.empty())
    instance.ranges_ip = ip_or_any(input.local.node().address);
  instance.ranges = service.ranges;
  if (service.ranges.empty()) {
    instance.more_addresses.assign(ips.begin() + 1, ips.end());
    return instance;
  }
  instance.in_namespace = service.in_namespace && net::is_namespace_alias(ips.front());
  instance.ranges_ip = row.address.empty() ? ip_or_any(input.local.node().address) : ips.front();
  return instance;
}

// The settings of a terminating gateway for one of its external instances.
void apply_link(const LocalService& service, const ProxyFeedInput& input, LocalInstance& instance) {
  const model::GatewayBackend& link = *service.link;
  if (!link.keep_host && !net::IpAddress::parse(service.instance.address).ok()) instance.host_header = service.instance.address;
  if (!instance.tls || link.key_file.empty()) return;
  const TlsFileContent* files = content_of(TlsFileNames{link.cert_file, link.key_file}, input);
  // The entry's author must not be able to borrow the host's own mesh identities.
  const auto is_own = [&input](const std::string& uri) { return uri.starts_with("spiffe://" + input.trust_domain); };
  if (files != nullptr && std::ranges::none_of(files->uris, is_own)) instance.tls->identity = files->identity;
}

// The permissions of an unknown user or group go to nobody.
net::SocketAccess access_of(const model::UpstreamSocket& socket, const Accounts& accounts) {
  net::SocketAccess access{.mode = model::mode_of(socket).value_or(0600)};
  if (const auto user = accounts.users.find(socket.user); user != accounts.users.end()) access.user = user->second;
  if (const auto group = accounts.groups.find(socket.group); group != accounts.groups.end()) access.group = group->second;
  else if (!socket.group.empty()) access.mode &= 0707;
  return access;
}

std::optional<ServiceBind> bind_of(const model::ServiceInstance& owner, const model::Upstream& upstream,
                                   const ProxyFeedInput& input) {
  if (upstream.bind.empty()) return std::nullopt;
  const auto at = upstream.bind.starts_with('/') ? net::Endpoint::parse("unix:" + upstream.bind)
                                                 : net::Endpoint::parse(upstream.bind);
  if (!at.ok()) return std::nullopt;
  return ServiceBind{*at, model::fold_name(owner.name),
                     Route{model::ServiceName(upstream.key(input.datacenter)), upstream.port_name, model::Protocol::Tcp}, nullptr,
                     access_of(upstream.socket, input.accounts),
                     input.dev != nullptr && owner.process == model::ProcessMatch{}};
}

// Without certificates. Its texts were checked when it was declared.
std::optional<proxy::Ingress> ingress_of(const model::Ingress& declared) {
  proxy::Ingress ingress;
  ingress.client_limits = declared.client_limits;
  for (const auto& [name, service] : declared.sni) ingress.names.emplace(model::fold_name(name), model::ServiceName::parse(model::fold_name(service)));
  for (const auto& [texts, networks] : {std::pair(&declared.allow, &ingress.allow), std::pair(&declared.trusted_proxies, &ingress.trusted_proxies),
                                        std::pair(&declared.proxy_protocol_from, &ingress.proxy_protocol_from), std::pair(&declared.tls_offload_from, &ingress.tls_offload_from)}) {
    for (const std::string& text : *texts) {
      const auto network = net::IpNetwork::parse(text);
      if (!network.ok()) return std::nullopt;
      networks->push_back(*network);
    }
  }
  return ingress;
}

std::shared_ptr<const net::TlsIdentity> identity_of(const model::IngressTls& tls, const ProxyFeedInput& input) {
  const TlsFileContent* const files = content_of(files_of(tls), input);
  return files == nullptr ? nullptr : files->identity;
}

std::optional<ServiceBind> bind_of(const model::ServiceInstance& owner, const model::Ingress& declared, const ProxyFeedInput& input) {
  const auto at = net::Endpoint::parse(declared.bind);
  auto ingress = ingress_of(declared);
  if (!at.ok() || !ingress) return std::nullopt;
  if (declared.tls != model::IngressTls{}) ingress->certificates = {{{}, identity_of(declared.tls, input)}};
  return ServiceBind{*at, model::fold_name(owner.name), Route{model::ServiceName::parse(model::fold_name(declared.service)), declared.port_name, model::Protocol::Tcp},
                     std::make_shared<const proxy::Ingress>(std::move(*ingress))};
}

// name: as model::GatewayPort has it. Null: the host names no files for it, or has none yet.
std::shared_ptr<const net::TlsIdentity> gateway_identity(const std::string& gateway, const model::Ingress& declared, const std::string& name, const ProxyFeedInput& input) {
  for (const auto& [known_as, files] : declared.certificates)
    if (!name.empty() && model::same_name(known_as, name)) return identity_of(files, input);
  if (declared.tls != model::IngressTls{}) return identity_of(declared.tls, input);
  if (!name.empty() || input.identities == nullptr) return nullptr;
  const auto own = input.identities->services.find(gateway);
  return own == input.identities->services.end() ? nullptr : own->second;
}

std::optional<ServiceBind> bind_of(const std::string& gateway, const model::Ingress& declared, const model::GatewayPort& port, const ProxyFeedInput& input) {
  const auto ip = net::IpAddress::parse(declared.gateway);
  auto ingress = ingress_of(declared);
  if (!ip.ok() || !ingress) return std::nullopt;
  ingress->by_entry = true;
  if (std::ranges::count(declared.tls_offload_ports, port.port) == 0) ingress->tls_offload_from.clear();
  ingress->tls = port.tls;
  ingress->upstream = port.upstream;
  if (port.client_limits) ingress->client_limits = *port.client_limits;
  for (const auto& [host, name, acme] : port.certificates) ingress->certificates.push_back({host, gateway_identity(gateway, declared, name, input), acme});
  for (const auto& [host, key_authorization, http] : port.challenges)
    if (auto identity = net::TlsIdentity::for_acme_challenge(host, key_authorization); identity.ok())
      (http ? ingress->placeholders : ingress->acme_challenges).push_back({host, std::move(*identity)});
  return ServiceBind{net::Endpoint(*ip, port.port), gateway, Route{model::ServiceName::parse(port.leads_to), {}, port.chain ? model::Protocol::Http : model::Protocol::Tcp},
                     std::make_shared<const proxy::Ingress>(std::move(*ingress))};
}

// A mesh name has port 80 only if a definition sets the protocol. If a config entry does, this is the name of the port
// that it leads to; empty for each instance's main port.
std::optional<std::string> default_http_port(const model::Catalog& catalog, const std::string& service, const model::Name& name) {
  const auto& ports = name.ports;
  if (std::ranges::count(ports, model::kHttpMeshPort, &model::NamePort::mesh_port) != 0 ||
      std::ranges::count(ports, model::Protocol::Tcp, &model::NamePort::protocol) == 0 ||
      model::default_protocol(catalog, service) != model::Protocol::Http)
    return std::nullopt;
  const bool has_one = std::ranges::all_of(ports, [&ports](const model::NamePort& port) { return port.name == ports.front().name; });
  return has_one ? ports.front().name : std::string();
}

std::vector<std::pair<net::Address, Route>> mesh_routes(const model::Catalog& catalog, const std::string& service) {
  const model::Name* name = catalog.mesh_name(service);
  if (name == nullptr) return {};
  const auto ip = net::IpAddress::parse(name->address);
  if (!ip.ok()) return {};
  std::vector<std::pair<net::Address, Route>> routes;
  for (const model::NamePort& port : name->ports)
    routes.emplace_back(net::Address{*ip, port.mesh_port}, Route{model::ServiceName::parse(service), port.name, port.protocol});
  if (const auto main = default_http_port(catalog, service, *name))
    routes.emplace_back(net::Address{*ip, model::kHttpMeshPort}, Route{model::ServiceName::parse(service), *main, model::Protocol::Http});
  return routes;
}

std::optional<net::IpAddress> portless_address(const model::Catalog& catalog, const std::string& service) {
  const model::Name* name = catalog.mesh_name(service);
  if (name == nullptr || !name->ports.empty()) return std::nullopt;
  const auto ip = net::IpAddress::parse(name->address);
  return ip.ok() ? std::optional(*ip) : std::nullopt;
}

// Compares versions, not hashes, so that the snapshot never retains a second copy of the rows.
void share_node_names(const model::Catalog& catalog, proxy::ProxySnapshot& next) {
  NodeNames now{.names = catalog.node_name_rows()};
  if (!catalog.is_partial()) now.nodes = catalog.node_rows();
  for (const model::Peering* peering : catalog.peerings())
    now.imported.emplace(peering->name, catalog.stored_import(peering->name).node_rows());
  const auto same_import = [](const auto& a, const auto& b) {
    return a.first == b.first && a.second.rows().same_version(b.second.rows());
  };
  const NodeNames& before = *next.node_names;
  if (now.nodes.rows().same_version(before.nodes.rows()) &&
      now.names.rows().same_version(before.names.rows()) &&
      std::ranges::equal(now.imported, before.imported, same_import))
    return;
  next.node_names = std::make_shared<const NodeNames>(std::move(now));
}

}  // namespace

std::optional<net::IpAddress> dial_ip(const std::string& declared) {
  if (declared.empty() || model::same_name(declared, "localhost")) return net::IpAddress::loopback();
  const auto ip = net::IpAddress::parse(declared);
  return ip.ok() ? std::optional(*ip) : std::nullopt;
}

net::IpAddress nomad_job_ip(const net::IpAddress& ip, const model::Node& node) {
  const auto own = net::IpAddress::parse(node.address);
  return own.ok() && (ip.is_loopback() || ip.is_any()) ? *own : ip;
}

std::optional<bool> preserves_client_ip(const LocalService& service, const model::Catalog& catalog) {
  if (service.link != nullptr) return false;  // its application is on another machine
  if (!service.socket_path.empty() && service.instance.ports.size() == 1 && !model::has_udp_ports(service.instance)) return false;  // it has no IP port
  if (service.preserve_client_ip) return service.preserve_client_ip;
  const model::ConfigEntry* own = catalog.config_entry(model::ConfigKind::ServiceDefaults, service.instance.name);
  if (own != nullptr && own->preserve_client_ip) return own->preserve_client_ip;
  const model::ConfigEntry* global = catalog.config_entry(model::ConfigKind::ProxyDefaults, model::kProxyDefaultsName);
  if (global != nullptr && global->preserve_client_ip) return global->preserve_client_ip;
  // Listeners that nobody has declared, such as a JVM's local JMX port, often trust the host's own addresses.
  return service.ranges.empty() || service.in_namespace ? std::nullopt : std::optional(true);
}

std::optional<TlsFileNames> files_of(const model::IngressTls& tls) {
  return tls == model::IngressTls{} ? std::nullopt : std::optional(TlsFileNames{tls.certificate, tls.key});
}

std::optional<TlsFileNames> files_of(const model::ServiceTls& tls) {
  if (tls == model::ServiceTls{}) return std::nullopt;
  return TlsFileNames{tls.ca.empty() ? std::string(kSystemRoots) : tls.ca, {}};
}

proxy::ProxySnapshotPtr ProxyFeed::update(const ProxyFeedInput& input) {
  proxy::ProxySnapshot next = last_ ? *last_ : proxy::ProxySnapshot{};
  next.datacenter = input.datacenter;
  next.trust_domain = input.trust_domain;
  next.node_id = input.local.node().id;
  next.node_name = input.local.node().name;
  take_routes(input, next);
  take_chains(input, next);
  endpoints_.update(input.catalog, input.local.node(), input.offline, next);
  take_demand(input, next);
  take_rules(input, next);
  share_node_names(input.catalog, next);
  take_removed(input, next);
  take_revoked(input, next);
  if (changed(input, {model::kTablePeerings, model::kTableMeshGateways})) next.sites = remote_sites(input.catalog, next.sites);
  take_local(input, next);
  take_callers(input, next);
  if (input.identities != nullptr) next.identities = input.identities;
  if (input.parts != nullptr) static_cast<proxy::SourcedParts&>(next) = *input.parts;
  chains_.update_bound(input.catalog, next);
  previous_ = input.catalog;
  if (last_ == nullptr || *last_ != next) last_ = std::make_shared<const proxy::ProxySnapshot>(std::move(next));
  return last_;
}

bool ProxyFeed::changed(const ProxyFeedInput& input, std::initializer_list<model::TableId> tables) const {
  const auto differs = [&](model::TableId table) { return input.catalog.table_hash(table) != previous_.table_hash(table); };
  return last_ == nullptr || std::ranges::any_of(tables, differs);
}

void ProxyFeed::take_demand(const ProxyFeedInput& input, proxy::ProxySnapshot& next) {
  const bool same_link = next.demand == nullptr || next.demand->connected_until == input.connected_until;
  if (std::exchange(demand_, input.demand) == input.demand && same_link) return;
  const auto use = [demand = demand_](const std::string& service) { demand->use(model::Topic::service(service)); };
  next.demand = demand_ == nullptr ? nullptr : std::make_shared<const proxy::ServiceDemand>(proxy::ServiceDemand{use, kTopicLoadTimeout, input.connected_until});
}

void ProxyFeed::take_routes(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const {
  std::set<std::string> services = changed_mesh_names(input.catalog, previous_);
  if (changed(input, {model::kTableConfig, model::kTableImportedConfig}))
    for (const auto& names : {input.catalog.mesh_names(), input.catalog.imported_names()})
      for (const model::Name* name : names)
        if (model::default_protocol(input.catalog, name->service) != model::default_protocol(previous_, name->service))
          services.insert(model::fold_name(name->service));
  if (services.empty()) return;
  RouteTable routes = *next.routes;
  // Removals come first, because an address may have moved to another service.
  for (const std::string& service : services)
    for (const auto& [address, route] : mesh_routes(previous_, service)) routes.erase(address);
  for (const std::string& service : services)
    for (auto& [address, route] : mesh_routes(input.catalog, service)) routes.set(address, std::move(route));
  next.routes = std::make_shared<const RouteTable>(std::move(routes));
  proxy::PortlessNames portless = *next.portless;
  for (const std::string& service : services)
    if (const auto ip = portless_address(previous_, service)) portless.erase(*ip);
  for (const std::string& service : services)
    if (const auto ip = portless_address(input.catalog, service)) portless.set(*ip, model::ServiceName::parse(service));
  next.portless = std::make_shared<const proxy::PortlessNames>(std::move(portless));
}

// Before take_local(), which moves the mark.
void ProxyFeed::take_chains(const ProxyFeedInput& input, proxy::ProxySnapshot& next) {
  if (local_revision_ != input.local.definition_revision()) {
    gateways_.clear();
    for (const auto& [id, service] : input.local.services())
      for (const model::Ingress& one : service.instance.ingress)
        if (!one.gateway.empty()) gateways_.insert(model::fold_name(service.instance.name));
    ChainFeed::Ingresses ingresses;
    for (const auto& [id, service] : input.local.services())
      for (const std::string& to : model::host_ingress_services(service.instance)) ingresses[model::fold_name(service.instance.name)].insert(to);
    chains_.set_ingresses(std::move(ingresses));
  }
  if (chains_.update(input.catalog, gateways_, next)) local_revision_.reset();  // protocols and ports may be others
  const model::ConfigEntry* settings = input.catalog.config_entry(model::ConfigKind::Mesh, {});
  next.mesh_http = settings != nullptr ? settings->http : model::MeshHttp{};
  next.incoming_tls13 = settings != nullptr && settings->tls.incoming.min_version == model::EntryTlsVersion::V13;
  next.outgoing_tls13 = settings != nullptr && settings->tls.outgoing.min_version == model::EntryTlsVersion::V13;
}

void ProxyFeed::take_rules(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const {
  if (changed(input, {model::kTableAcl, model::kTablePrincipals, model::kTableForwarders}) || input.time >= next.people->until())
    assign(next.people, model::SignedIn(input.catalog, input.time));
  if (!changed(input, {model::kTableIntentions, model::kTableGrants, model::kTableCluster, model::kTablePeerings, model::kTableExtendedConfig}) &&
      !(changed(input, {model::kTablePrincipals}) && model::memberships_changed(input.catalog, previous_)) && input.time < next.rules->until()) return;
  next.rules = std::make_shared<const model::IntentionRules>(next.rules->updated(input.catalog, previous_, input.time));
}

void ProxyFeed::take_removed(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const {
  if (!changed(input, {model::kTableRemovals})) return;
  proxy::RemovedNodes removed;
  for (const model::Removal* row : input.catalog.removals()) removed.insert(row->node_id.text());
  assign(next.removed, std::move(removed));
}

void ProxyFeed::take_revoked(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const {
  if (!changed(input, {model::kTableRevocations})) return;
  proxy::RevokedCertificates revoked;
  input.catalog.revocations().each({}, [&revoked](const Bytes& serial, const model::Revocation& row) {
    revoked.serials.insert(serial);
    revoked.node_ids.insert(row.node_id.text());
  });
  assign(next.revoked, std::move(revoked));
}

// After take_local().
void ProxyFeed::take_callers(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const {
  const bool same_instances = last_ != nullptr && last_->instances == next.instances;
  const auto preserves = [](const auto& entry) { return entry.second.client_ip.has_value(); };
  if (same_instances ? next.callers == nullptr : std::ranges::none_of(*next.instances, preserves)) return next.callers.reset();
  if (same_instances && !changed(input, {model::kTableInstances, model::kTableNodes})) return;
  next.callers = std::make_shared<const proxy::CallerDirectory>(
      proxy::CallerDirectory{std::make_shared<const model::Catalog>(input.catalog), ip_or_any(input.local.node().address)});
}

void ProxyFeed::take_local(const ProxyFeedInput& input, proxy::ProxySnapshot& next) {
  if (last_ != nullptr && local_revision_ == input.local.definition_revision() && names_ == input.names && files_ == input.files &&
      previous_.acl_mode() == input.catalog.acl_mode() &&
      accounts_ == input.accounts && domains_ == input.domains && (gateways_.empty() || identities_ == input.identities))
    return;
  local_revision_ = input.local.definition_revision();
  names_ = input.names;
  files_ = input.files;
  accounts_ = input.accounts;
  domains_ = input.domains;
  identities_ = input.identities;
  proxy::LocalInstances instances;
  std::vector<DeclaredListener> binds;
  const FileClaims claimed(input.local, input.catalog);
  const auto declare = [&binds, &claimed](const LocalService& service, const std::string& key, std::optional<ServiceBind> bind, bool in_settings) {
    if (!bind) return;
    bind->from_api = service.source == Source::Api && !bind->is_public();
    const bool from_file = in_settings || (service.source == Source::File && !service.container);
    if (!from_file) bind->conflict = claimed.conflict_of_bind(bind->at);
    binds.push_back({std::move(*bind), from_file, service.held_since(key)});
  };
  for (const auto& [id, service] : input.local.services()) {
    instances.emplace(id, instance_of(service, input, claimed));
    if (service.link) apply_link(service, input, instances.at(id));
    if (service.direct) declare(service, service.direct_key(), direct_bind_of(service, input), service.has_file_direct_port());
    if (service.in_namespace) continue;  // meshd-netns opens its listeners
    for (const model::Upstream& upstream : service.instance.upstreams)
      declare(service, upstream.bind, bind_of(service.instance, upstream, input), service.settings && !service.settings->given.upstreams.empty());
    for (const model::Ingress& one : service.instance.ingress) {
      if (one.gateway.empty()) {
        declare(service, one.bind, bind_of(service.instance, one, input), service.settings != nullptr);
        continue;
      }
      const std::string gateway = model::fold_name(service.instance.name);
      for (const model::GatewayPort& port : chains_.ports_of(gateway))
        declare(service, one.gateway, bind_of(gateway, one, port, input), service.settings != nullptr);
    }
  }
  mark_unproven(input.local, instances);
  assign(next.instances, std::move(instances));
  auto settled = settle_listeners(std::move(binds), input.listening != nullptr ? input.listening->all : std::vector<net::Endpoint>());
  if (input.dev != nullptr) input.dev->confine(settled);
  assign(next.range_owners, claimed.range_owners());
  assign(next.application_sockets, claimed.application_sockets());
  assign(next.binds, std::move(settled));
}

}  // namespace mesh::agent
