#include "model/service/service.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/ascii.h"
#include "base/text/integer.h"
#include "base/text/unit_name.h"
#include "base/text/time_text.h"
#include "model/faults.h"
#include "model/routing/http_match.h"
#include "model/names.h"
#include "model/service/port_ranges.h"
#include "model/service/service_settings.h"
#include "model/service/udp_ports.h"

namespace mesh::model {

MESH_ENUM_TABLE(Protocol, MESH_PROTOCOL_VALUES)
MESH_ENUM_TABLE(ProxyProtocol, MESH_PROXY_PROTOCOL_VALUES)
MESH_ENUM_TABLE(Exposure, MESH_EXPOSURE_VALUES)
MESH_ENUM_TABLE(ExposureScope, MESH_EXPOSURE_SCOPE_VALUES)
MESH_MESSAGE_TABLE(ServicePort, MESH_SERVICE_PORT_FIELDS)
MESH_MESSAGE_TABLE(Weights, MESH_WEIGHTS_FIELDS)
MESH_MESSAGE_TABLE(ServiceAddress, MESH_SERVICE_ADDRESS_FIELDS)
MESH_MESSAGE_TABLE(ProcessMatch, MESH_PROCESS_MATCH_FIELDS)
MESH_MESSAGE_TABLE(UpstreamSocket, MESH_UPSTREAM_SOCKET_FIELDS)
MESH_MESSAGE_TABLE(Upstream, MESH_UPSTREAM_FIELDS)
MESH_MESSAGE_TABLE(Timeouts, MESH_TIMEOUTS_FIELDS)
MESH_MESSAGE_TABLE(ServiceLimits, MESH_SERVICE_LIMITS_FIELDS)
MESH_MESSAGE_TABLE(IngressTls, MESH_INGRESS_TLS_FIELDS)
MESH_MESSAGE_TABLE(ServiceTls, MESH_SERVICE_TLS_FIELDS)
MESH_MESSAGE_TABLE(Hedge, MESH_HEDGE_FIELDS)
MESH_ENUM_TABLE(Priority, MESH_PRIORITY_VALUES)
MESH_MESSAGE_TABLE(ServiceHttp, MESH_SERVICE_HTTP_FIELDS)
MESH_MESSAGE_TABLE(Ingress, MESH_INGRESS_FIELDS)
MESH_ENUM_TABLE(ServiceKind, MESH_SERVICE_KIND_VALUES)
MESH_MESSAGE_TABLE(ProxyUpstream, MESH_PROXY_UPSTREAM_FIELDS)
MESH_MESSAGE_TABLE(SidecarConfig, MESH_SIDECAR_CONFIG_FIELDS)
MESH_MESSAGE_TABLE(ServiceProxy, MESH_SERVICE_PROXY_FIELDS)
MESH_MESSAGE_TABLE(Sidecar, MESH_SIDECAR_FIELDS)
MESH_MESSAGE_TABLE(ServiceConnect, MESH_SERVICE_CONNECT_FIELDS)
MESH_MESSAGE_TABLE(ServiceDefinition, MESH_SERVICE_DEFINITION_FIELDS)
MESH_MESSAGE_TABLE(ServiceInstance, MESH_SERVICE_INSTANCE_FIELDS)
namespace {

constexpr std::size_t kUnitNameMax = 255;
constexpr std::uint32_t kGrpcStatusMax = 16;    // UNAUTHENTICATED
constexpr std::size_t kCgroupPathMax = 4'096;
constexpr std::size_t kUserNameMax = 255;
constexpr std::size_t kFilePathMax = 4'095;

// The start of a wrong value, for a message.
std::string_view shown(std::string_view value) { return value.substr(0, 64); }

std::string_view port_name_of(const ServicePort& port) {
  return port.name.empty() ? kMainPort : std::string_view(port.name);
}

void port_faults(const ServiceDefinition& definition, Faults& faults) {
  faults.at_most("ports", definition.ports.size(), kServicePortsMax);
  if (definition.direct_port != 0 && definition.port == 0 && definition.ports.empty() && socket_path_of(definition).empty())
    faults.add("direct_port requires port, to which it forwards connections");
  if (definition.direct_port != 0 && definition.kind != ServiceKind::Typical)
    faults.add("direct_port cannot be combined with kind {}", enum_text(definition.kind));
  if (definition.port != 0 && !definition.ports.empty() && definition.ports[0].port != definition.port) {
    faults.add("port {} and ports[0].port {} differ; give only one of port and ports", definition.port,
               definition.ports[0].port);
  }
  for (std::size_t i = 0; i < definition.ports.size() && i < kServicePortsMax; ++i) {
    const ServicePort& port = definition.ports[i];
    if (port.port == 0) faults.add("ports[{}].port is missing", i);
    for (std::size_t j = 0; j < i; ++j) {
      const ServicePort& other = definition.ports[j];
      if (same_name(port_name_of(other), port_name_of(port))) {
        faults.add("ports[{}].name {} is used twice", i, port_name_of(port));
      }
      if (mesh_port_of(other) == mesh_port_of(port)) {
        faults.add("ports[{}].mesh_port {} is used twice", i, mesh_port_of(port));
      }
    }
  }
}

void check_faults(const ServiceDefinition& definition, Faults& faults) {
  faults.at_most("checks", definition.checks.size(), kServiceChecksMax);
  if (definition.check) {
    if (const std::string fault = check_definition_fault(*definition.check); !fault.empty()) faults.add("check: {}", fault);
  }
  for (std::size_t i = 0; i < definition.checks.size(); ++i) {
    const std::string fault = check_definition_fault(definition.checks[i]);
    if (!fault.empty()) faults.add("checks[{}]: {}", i, fault);
  }
}

bool is_account_name(std::string_view name) { return name.size() <= kUserNameMax && name.find_first_of(":/ \t\n") == name.npos; }

void socket_faults(const std::string& field, const Upstream& upstream, Faults& faults) {
  const UpstreamSocket& socket = upstream.socket;
  if (socket == UpstreamSocket{}) return;
  if (!upstream.bind.starts_with('/')) faults.add("{} is for a unix socket only; write bind as /run/web/db.sock", field);
  for (const std::string& fault : socket_permission_faults(field, socket)) faults.add("{}", fault);
}

// Its own, then those that its sidecar was to open.
std::vector<Upstream> upstreams_of(const ServiceDefinition& definition) {
  std::vector<Upstream> all = definition.upstreams;
  for (Upstream& one : all) one.datacenter = stored_datacenter(one.datacenter, std::exchange(one.peer, {}));
  if (!definition.connect.sidecar) return all;
  for (const ProxyUpstream& one : definition.connect.sidecar->proxy.upstreams) {
    if ((!one.type.empty() && one.type != "service") || is_in_other_tenancy(one)) continue;
    const std::string ip = one.address.empty() ? "127.0.0.1" : one.address.find(':') == std::string::npos ? one.address : "[" + one.address + "]";
    all.push_back({.name = one.name, .bind = one.port == 0 ? one.socket : fmt::format("{}:{}", ip, one.port), .datacenter = stored_datacenter(one.datacenter, one.peer)});
    if (all.back().bind.starts_with('/')) all.back().socket.mode = one.socket_mode;
  }
  return all;
}

void upstream_faults(const ServiceDefinition& definition, Faults& faults) {
  const std::vector<Upstream> upstreams = upstreams_of(definition);
  faults.at_most("upstreams", upstreams.size(), kServiceUpstreamsMax);
  std::map<std::string_view, std::size_t> binds;
  for (std::size_t i = 0; i < upstreams.size() && i < kServiceUpstreamsMax; ++i) {
    const std::string& bind = upstreams[i].bind;
    faults.name(fmt::format("upstreams[{}].name", i), upstreams[i].name);
    if (i < definition.upstreams.size())
      if (const std::string& peer = definition.upstreams[i].peer; !peer.empty() && !is_dns_label(peer))
        faults.add("upstreams[{}].peer \"{}\" is not valid; use a name from 'meshctl peer list'", i, shown(peer));
    socket_faults(fmt::format("upstreams[{}].socket", i), upstreams[i], faults);
    if (bind.empty()) continue;
    const bool path = bind.starts_with('/');
    if (path && bind.size() > kUnixBindBytesMax)
      faults.add("upstreams[{}].bind is {} bytes long; the limit for a unix socket path is {}", i, bind.size(), kUnixBindBytesMax);
    else if (path ? !text_fault(bind, kUnixBindBytesMax).empty() || bind.ends_with('/') : !is_socket_address(bind))
      faults.add("upstreams[{}].bind \"{}\" is not a valid listen address; write it as 127.0.0.1:9191, [::1]:9191 or /run/web/db.sock",
                 i, shown(bind));
    if (const auto [at, fresh] = binds.emplace(bind, i); !fresh)
      faults.add("upstreams[{}].bind {} is already used by upstreams[{}]; use a different address", i, shown(bind), at->second);
  }
}

bool is_file(std::string_view path) { return path.starts_with('/') && !path.ends_with('/') && text_fault(path, kFilePathMax).empty(); }

void tls_faults(const ServiceDefinition& definition, Faults& faults) {
  const ServiceTls& tls = definition.tls;
  if (tls == ServiceTls{}) return;
  if (!is_dns_name(tls.name))
    faults.add("tls.name \"{}\" is not a valid server name; use the name in the application's certificate, such as db.example.com", shown(tls.name));
  if (!tls.ca.empty() && !is_file(tls.ca)) faults.add("tls.ca \"{}\" is not an absolute file path", shown(tls.ca));
  if (definition.proxy_protocol != ProxyProtocol::None)
    faults.add("tls and proxy_protocol are mutually exclusive; specify only one");
}

void ingress_target_faults(const std::string& field, const std::string& target, Faults& faults) {
  const ServiceKey key = ServiceKey::parse(target);
  if (!is_peer_key(target))
    faults.name(field, target);
  else if (!is_dns_label(key.peer) || !is_dns_label(key.name))
    faults.add("{} \"{}\" is not a valid service of a peer; write it as peer/east/api", field, shown(target));
}

void server_name_faults(const std::string& field, const Ingress& ingress, Faults& faults) {
  faults.at_most(field + ".sni", ingress.sni.size(), kIngressNamesMax);
  std::map<std::string, std::string_view> seen;
  for (const auto& [name, service] : ingress.sni) {
    if (!is_host_pattern(name))
      faults.add("{}.sni \"{}\" is not a valid server name; write it as shop.example.com or *.example.com", field, shown(name));
    else if (const auto [at, fresh] = seen.emplace(fold_name(name), name); !fresh)
      faults.add("{}.sni lists {} twice (also as {})", field, name, at->second);
    ingress_target_faults(fmt::format("{}.sni.{}", field, shown(name)), service, faults);
  }
}

void key_file_faults(const std::string& field, const IngressTls& tls, Faults& faults) {
  if (!is_file(tls.certificate) || !is_file(tls.key)) faults.add("{} needs certificate and key, both as absolute file paths", field);
}

void bind_faults(const std::string& field, const Ingress& ingress, Faults& faults) {
  if (!is_socket_address(ingress.bind))
    faults.add("{}.bind \"{}\" is not a valid listen address; write it as 0.0.0.0:443, 10.0.0.11:443 or [::]:443", field, shown(ingress.bind));
  if (ingress.service.empty() && ingress.sni.empty()) faults.add("{} has no destination; write service: NAME, or sni: {{SERVER_NAME: NAME}}", field);
  if (!ingress.service.empty()) ingress_target_faults(field + ".service", ingress.service, faults);
  server_name_faults(field, ingress, faults);
  if (!ingress.certificates.empty()) faults.add("{}.certificates is valid only with gateway; with bind, use tls", field);
  if (!ingress.tls_offload_ports.empty()) faults.add("{}.tls_offload_ports is valid only with gateway; remove it", field);
}

void gateway_faults(const std::string& field, const Ingress& ingress, Faults& faults) {
  if (!is_ip(ingress.gateway)) faults.add("{}.gateway \"{}\" is not an IP address; write it as 0.0.0.0, 10.0.0.11 or \"::\", without a port", field, shown(ingress.gateway));
  if (!ingress.bind.empty() || !ingress.service.empty() || !ingress.port_name.empty() || !ingress.sni.empty())
    faults.add("{}: gateway cannot be combined with bind, service, port_name or sni; the gateway's configuration entry defines those", field);
  if (ingress.tls_offload_from.empty() != ingress.tls_offload_ports.empty())
    faults.add("{} needs both tls_offload_from and tls_offload_ports; list only ports that the load balancer forwards no plain HTTP to", field);
  faults.at_most(field + ".tls_offload_ports", ingress.tls_offload_ports.size(), kIngressNetworksMax);
  faults.at_most(field + ".certificates", ingress.certificates.size(), kIngressCertificatesMax);
  for (const auto& [name, files] : ingress.certificates) key_file_faults(fmt::format("{}.certificates.{}", field, shown(name)), files, faults);
}

void ingress_faults(const ServiceDefinition& definition, Faults& faults) {
  faults.at_most("ingress", definition.ingress.size(), kServiceIngressMax);
  std::map<std::string_view, std::size_t> binds;
  for (std::size_t i = 0; i < definition.ingress.size() && i < kServiceIngressMax; ++i) {
    const Ingress& ingress = definition.ingress[i];
    const std::string field = fmt::format("ingress[{}]", i);
    ingress.gateway.empty() ? bind_faults(field, ingress, faults) : gateway_faults(field, ingress, faults);
    if (const auto [at, fresh] = binds.emplace(ingress.gateway.empty() ? ingress.bind : ingress.gateway, i); !fresh && !at->first.empty())
      faults.add("{}: {} is already used by ingress[{}]; use a different address, or list all server names (sni) in one ingress", field, shown(at->first), at->second);
    if (ingress.tls != IngressTls{}) key_file_faults(field + ".tls", ingress.tls, faults);
    client_limits_faults(field + ".client_limits", ingress.client_limits, faults);
    for (const auto& [key, networks] : {std::pair(field + ".allow", &ingress.allow), std::pair(field + ".trusted_proxies", &ingress.trusted_proxies),
                                        std::pair(field + ".proxy_protocol_from", &ingress.proxy_protocol_from), std::pair(field + ".tls_offload_from", &ingress.tls_offload_from)}) {
      faults.at_most(key, networks->size(), kIngressNetworksMax);
      for (const std::string& network : *networks)
        if (!is_network(network)) faults.add("{} \"{}\" is not a valid network; write it as 10.9.0.0/16, fd00::/8 or one address", key, shown(network));
    }
  }
}

bool is_unit_name(std::string_view unit) {
  const auto good = [](char c) { return is_letter(c) || is_digit(c) || std::string_view(":-_.\\@").find(c) != std::string_view::npos; };
  return unit.size() <= kUnitNameMax && std::all_of(unit.begin(), unit.end(), good) &&
         (unit.ends_with(".service") || unit.ends_with(".scope"));
}

// Below the root of the tree, each part a name of its own.
bool is_cgroup_path(std::string_view path) {
  if (path.size() > kCgroupPathMax) return false;
  if (path.starts_with('/')) path.remove_prefix(1);
  for (;;) {
    const auto slash = path.find('/');
    const std::string_view part = path.substr(0, slash);
    if (part.empty() || part == "." || part == ".." || !text_fault(part, kCgroupPathMax).empty()) return false;
    if (slash == std::string_view::npos) return true;
    path.remove_prefix(slash + 1);
  }
}

void unit_list_faults(const ProcessMatch& process, Faults& faults) {
  if (process.units.empty()) return;
  faults.at_most("process.units", process.units.size(), kProcessUnitsMax);
  std::set<std::string> units;
  for (std::size_t i = 0; i < process.units.size() && i < kProcessUnitsMax; ++i) {
    const std::string unit = canonical_unit(process.units[i]);
    if (!is_unit_name(unit))
      faults.add("process.units[{}] \"{}\" is not a unit that runs processes; write it as web.service or web.scope", i, shown(unit));
    else if (!units.insert(unit).second)
      faults.add("process.units[{}] \"{}\" is listed twice", i, shown(unit));
  }
  // A client may register again what it has read, which has both.
  if (!process.unit.empty() && !units.contains(canonical_unit(process.unit)))
    faults.add("process.unit \"{}\" is not in process.units; list all units there", shown(process.unit));
  if (!process.cgroup.empty()) faults.add("process.units and process.cgroup are mutually exclusive; specify only one");
}

ProcessMatch canonical_process(ProcessMatch process) {
  for (std::string& unit : process.units) unit = canonical_unit(unit);
  process.unit = process.units.empty() ? canonical_unit(process.unit) : process.units.front();
  if (process.units.size() == 1) process.units.clear();
  return process;
}

void process_faults(const ProcessMatch& process, Faults& faults) {
  if (!process.unit.empty() && !is_unit_name(canonical_unit(process.unit)))
    faults.add("process.unit \"{}\" is not a unit that runs processes; write it as web.service or web.scope", shown(process.unit));
  unit_list_faults(process, faults);
  if (!process.cgroup.empty() && !is_cgroup_path(process.cgroup))
    faults.add("process.cgroup \"{}\" is not a path below the cgroup root; write it as system.slice/web.service",
               shown(process.cgroup));
  if (!process.unit.empty() && !process.cgroup.empty())
    faults.add("process.unit and process.cgroup are mutually exclusive; specify only one");
  if (!is_account_name(process.user))
    faults.add("process.user \"{}\" is not a valid user; use a name or a UID", shown(process.user));
  if (!process.exe.empty())
    faults.add("process.exe cannot prove a caller's identity, because any user can run an executable with "
               "injected code; give the application a dedicated unit or user and set process.unit or "
               "process.user");
}

void timeout_faults(const Timeouts& timeouts, Faults& faults) {
  const struct {
    std::string_view name;
    Duration value, max;
  } rows[] = {{"idle", timeouts.idle, Duration::max()},
              {"half_close", timeouts.half_close, Duration::max()},
              {"tcp_user", timeouts.tcp_user, kTcpUserTimeoutMax},
              {"tcp_keepalive", timeouts.tcp_keepalive, kTcpKeepaliveMax}};
  for (const auto& row : rows) {
    if (row.value == Duration{} || (row.value >= kServiceTimeoutMin && row.value <= row.max)) continue;
    faults.add("timeouts.{} {} is out of range; use at least {}{}", row.name, format_duration(row.value), format_duration(kServiceTimeoutMin),
               row.max == Duration::max() ? "" : fmt::format(", at most {}", format_duration(row.max)));
  }
}

void http_faults(const ServiceDefinition& definition, Faults& faults) {
  const ServiceHttp& http = definition.http;
  if (http == ServiceHttp{}) return;
  const auto speaks_http = [](const ServicePort& port) { return port.protocol != Protocol::Tcp; };
  if (definition.protocol == Protocol::Tcp && std::none_of(definition.ports.begin(), definition.ports.end(), speaks_http))
    faults.add("http is set, but no port uses HTTP; set protocol to http, http2 or grpc");
  faults.duration("http.timeout", http.timeout, kHttpTimeoutMin, kHttpTimeoutMax);
  faults.duration("http.try_timeout", http.try_timeout, kHttpTimeoutMin, kHttpTimeoutMax);
  faults.duration("http.idle_timeout", http.idle_timeout, kHttpTimeoutMin, kHttpTimeoutMax);
  if (http.timeout != Duration{} && http.try_timeout > http.timeout)
    faults.add("http.try_timeout {} exceeds http.timeout {}, which covers all attempts", format_duration(http.try_timeout), format_duration(http.timeout));
  if (const std::string fault = hedge_fault(http.hedge); !fault.empty()) faults.add("http.hedge: {}", fault);
  if (http.retries > kHttpRetriesMax) faults.add("http.retries {} exceeds {}", http.retries, kHttpRetriesMax);
  if (!http.retry_on.empty() && http.retries == 0) faults.add("http.retry_on requires http.retries; set a retry count, such as 2");
  faults.at_most("http.retry_on", http.retry_on.size(), kHttpRetryOnMax);
  for (const std::uint32_t status : http.retry_on)
    if (!(status >= 400 && status <= 599) && !(status >= 1 && status <= kGrpcStatusMax))
      faults.add("http.retry_on {} is not an error status; use an HTTP status from 400 to 599 or a gRPC status from 1 to {}", status, kGrpcStatusMax);
}

void socket_path_faults(const ServiceDefinition& definition, Faults& faults) {
  const std::string& path = socket_path_of(definition);
  if (path.empty()) return;
  if (const std::string fault = socket_path_fault(path); !fault.empty()) faults.add("socket_path {}", fault);
  if (!definition.netns.empty()) faults.add("socket_path and netns are mutually exclusive; specify only one");
  if (definition.preserve_client_ip == true && definition.ports.size() < 2)
    faults.add("socket_path cannot be combined with preserve_client_ip, because a Unix socket has no client address; use proxy_protocol");
}

void netns_faults(const ServiceDefinition& definition, Faults& faults) {
  if (definition.netns.empty()) return;
  if (!definition.netns.starts_with('/') || !text_fault(definition.netns, kServiceAddressMax).empty())
    faults.add("netns \"{}\" is not a valid absolute path, such as /run/netns/web", shown(definition.netns));
  if (definition.process != ProcessMatch{})
    faults.add("process cannot be combined with netns: every process in the namespace calls as the service");
  if (definition.exposure != Exposure::Open)
    faults.add("exposure cannot be combined with netns; bind the application to 127.0.0.1 instead");
  for (const CheckDefinition& check : checks_of(definition))
    if (!check.listener.empty() || !check.socket_path.empty())
      faults.add("a check's listener or socket_path cannot be combined with netns, because it names a socket of the host; use a network check");
  if (!definition.ingress.empty())
    faults.add("ingress cannot be combined with netns; define the gateway as a separate service");
  if (!definition.address.empty() && !is_ip(definition.address))
    faults.add("address \"{}\" must be an IP address if netns is set", shown(definition.address));
  for (const Upstream& upstream : upstreams_of(definition))
    if (!upstream.bind.empty() && !upstream.bind.starts_with("127.") && !upstream.bind.starts_with("[::1]:"))
      faults.add("upstreams: bind \"{}\" must be a loopback address if netns is set", shown(upstream.bind));
}

void exposure_faults(const ServiceDefinition& definition, Faults& faults) {
  faults.at_most("exposure_except", definition.exposure_except.size(), kExposureExceptMax);
  for (std::size_t i = 0; i < definition.exposure_except.size() && i < kExposureExceptMax; ++i)
    if (const std::string& network = definition.exposure_except[i]; !is_network(network))
      faults.add("exposure_except[{}] \"{}\" is not a valid network; write it as 10.9.0.0/16, fd00::/8 or 10.0.0.7", i, shown(network));
}

}  // namespace

std::vector<std::string> service_definition_faults(const ServiceDefinition& definition) {
  const auto defaults = std::ranges::count(definition.ports, true, &ServicePort::is_default);
  if (defaults == 1) {
    ServiceDefinition ordered = definition;
    put_default_port_first(ordered.ports);
    return service_definition_faults(ordered);
  }
  Faults faults;
  if (defaults > 1) faults.add("ports has {} default ports; mark only the main port", defaults);
  faults.name("name", definition.name);
  std::string id = definition.id;
  std::replace(id.begin(), id.end(), '/', '-');  // which an id may have: Patroni's is SCOPE/NAME
  if (!id.empty()) faults.name("id", id);
  if (const auto fault = text_fault(definition.address, kServiceAddressMax); !fault.empty()) faults.add("address {}", fault);
  faults.at_most("tags", definition.tags.size(), kServiceTagsMax);
  for (std::size_t i = 0; i < definition.tags.size() && i < kServiceTagsMax; ++i) {
    if (const auto fault = text_fault(definition.tags[i], definition.tags[i].size()); !fault.empty()) faults.add("tags[{}] {}", i, fault);
  }
  upstream_faults(definition, faults);
  faults.at_most("proxy.upstreams", definition.proxy.upstreams.size(), kServiceUpstreamsMax);
  if (definition.kind == ServiceKind::ConnectProxy) faults.name("proxy.destination_service_name", definition.proxy.service);
  ingress_faults(definition, faults);
  tls_faults(definition, faults);
  process_faults(definition.process, faults);
  timeout_faults(definition.timeouts, faults);
  http_faults(definition, faults);
  exposure_faults(definition, faults);
  netns_faults(definition, faults);
  socket_path_faults(definition, faults);
  if (definition.library_mode && definition.process == ProcessMatch{})
    faults.add("library_mode requires a process rule, because the matching processes receive a private key");
  port_faults(definition, faults);
  port_range_faults(definition, faults);
  udp_port_faults(definition, faults);
  faults.meta("meta", definition.meta);
  check_faults(definition, faults);
  return faults.take();
}

const std::string& socket_path_of(const ServiceDefinition& definition) {
  const auto& sidecar = definition.connect.sidecar;
  return sidecar && !sidecar->proxy.socket_path.empty() ? sidecar->proxy.socket_path : definition.socket_path;
}

std::vector<ProcessMatch> ProcessMatch::alternatives() const {
  if (units.empty()) return {*this};
  std::vector<ProcessMatch> all;
  for (const std::string& one : units) all.push_back({.unit = one, .cgroup = cgroup, .user = user, .exe = exe});
  return all;
}

std::string stored_datacenter(const std::string& datacenter, const std::string& peer) {
  return peer.empty() ? datacenter : std::string(kPeerPrefix) + peer;
}

ServiceKey Upstream::key(std::string_view own_datacenter) const {
  std::string site = fold_name(stored_datacenter(datacenter, peer));
  if (same_name(site, own_datacenter)) site.clear();
  if (is_peer_key(site) && site != kPeerPrefix) site.erase(0, kPeerPrefix.size());
  return {std::move(site), fold_name(name)};
}

bool is_in_other_tenancy(const ProxyUpstream& upstream) {
  const auto is_other = [](const std::string& name) { return !name.empty() && name != "default"; };
  return is_other(upstream.ns) || is_other(upstream.partition);
}

void trim_for_catalog(ServiceProxy& proxy) {
  proxy.config = {};
  proxy.socket_path.clear();
  std::erase_if(proxy.upstreams, [](const ProxyUpstream& one) { return !one.peer.empty() || is_in_other_tenancy(one); });
  for (ProxyUpstream& upstream : proxy.upstreams) upstream.ns = upstream.partition = upstream.socket_mode = "";
}

std::string_view connect_warning(const ServiceDefinition& definition) {
  const auto& upstreams = (definition.connect.sidecar ? definition.connect.sidecar->proxy : definition.proxy).upstreams;
  if (std::any_of(upstreams.begin(), upstreams.end(), is_in_other_tenancy))
    return "upstreams with destination_namespace or destination_partition stay closed: "
           "namespaces and admin partitions are not supported";
  if (definition.connect.sidecar) return "no sidecar is registered or needed: the agent carries this service's traffic, and opens the sidecar's upstreams";
  if (definition.kind == ServiceKind::TerminatingGateway) return {};
  if (definition.kind != ServiceKind::Typical) return "a Consul proxy or gateway is recorded in the catalog only: the agent carries the traffic and does not configure Envoy";
  return definition.connect.native ? "Connect.Native is recorded, and upstreams connect to it with mutual TLS; a caller that dials its mesh name must use TLS itself" : "";
}

std::string hedge_fault(const Hedge& hedge) {
  if (hedge.percentile >= 100) return fmt::format("percentile {} is out of range; use a value such as 95", hedge.percentile);
  if (hedge.after == Duration{} || (hedge.after >= kHttpTimeoutMin && hedge.after <= kHttpTimeoutMax)) return {};
  return fmt::format("after {} is out of range; use {} to {}", format_duration(hedge.after), format_duration(kHttpTimeoutMin), format_duration(kHttpTimeoutMax));
}

std::optional<std::uint32_t> mode_of(const UpstreamSocket& socket) {
  if (socket.mode.empty()) return !socket.group.empty() ? 0660 : !socket.user.empty() ? 0600 : 0666;
  const auto mode = parse_integer<std::uint32_t>(socket.mode, 8);
  return mode && socket.mode.size() <= 4 && *mode <= 0777 ? mode : std::nullopt;
}

std::vector<std::string> socket_permission_faults(std::string_view field, const UpstreamSocket& socket) {
  Faults faults;
  if (const auto mode = mode_of(socket); !mode)
    faults.add("{}.mode \"{}\" is not a file mode; write it in octal, as \"0660\"", field, shown(socket.mode));
  else if ((*mode & 0200) == 0)
    faults.add("{}.mode {} locks out the owner: connecting needs write permission, as in \"0600\"", field, shown(socket.mode));
  if (!is_account_name(socket.user)) faults.add("{}.user \"{}\" is not a user name or number", field, shown(socket.user));
  if (!is_account_name(socket.group)) faults.add("{}.group \"{}\" is not a group name or number", field, shown(socket.group));
  return faults.take();
}

bool is_network(const std::string& text) {
  const auto slash = text.find('/');
  const std::string ip = text.substr(0, slash);
  if (!is_ip(ip)) return false;
  if (slash == std::string::npos) return true;
  const auto bits = parse_integer<unsigned>(std::string_view(text).substr(slash + 1));
  return bits && *bits <= (ip.find(':') == std::string::npos ? 32u : 128u);
}

std::uint16_t mesh_port_of(const ServicePort& port) { return port.mesh_port != 0 ? port.mesh_port : port.port; }

ServiceInstance instance_of(const ServiceDefinition& definition, const NodeId& node_id) {
  ServiceInstance instance;
  instance.node_id = node_id;
  instance.name = definition.name;
  instance.id = definition.id.empty() ? definition.name : definition.id;
#define MESH_COPY_FIELD(number, type, member, ...) instance.member = definition.member;
  MESH_SERVICE_SHARED_FIELDS(MESH_COPY_FIELD, Inline)
  MESH_SERVICE_MORE_FIELDS(MESH_COPY_FIELD, Inline)
#undef MESH_COPY_FIELD
  put_default_port_first(instance.ports);
  instance.upstreams = upstreams_of(definition);
  instance.connect = ServiceConnect{.native = definition.connect.native, .sidecar = {}};
  if (definition.proxy != ServiceProxy{}) trim_for_catalog(instance.proxy.edit());
  if (definition.process != ProcessMatch{}) instance.process = canonical_process(definition.process);
  if (instance.weights == Weights{}) instance.weights = {.passing = 1, .warning = 1};
  const bool portless = instance.port == 0 && instance.ports.empty();
  const bool socket_only = !definition.socket_path.empty() || (portless && !socket_path_of(definition).empty());
  if (socket_only && portless) instance.port = kSocketMeshPortDefault;
  if (instance.ports.empty() && instance.port != 0) {
    instance.ports.push_back({.name = {}, .port = instance.port, .protocol = definition.protocol, .mesh_port = 0});
  }
  for (ServicePort& port : instance.ports) {
    port.name = port_name_of(port);
    port.mesh_port = mesh_port_of(port);
  }
  if (socket_only) instance.ports[0].port = 0;
  if (!instance.ports.empty()) instance.port = instance.ports[0].port;
  add_udp_tags(definition, instance);
  // A client dials a negotiated port at the address of its first connection.
  const bool negotiates = definition.netns.empty() && (definition.all_listeners || !definition.port_ranges.empty());
  const bool pinned = definition.dialed_directly.value_or(false) || negotiates;
  if (pinned || definition.dialed_directly.has_value())
    instance.tagged_addresses[pinned ? kDialedDirectlyTag : kInterchangeableTag] = {.address = instance.address, .port = instance.port};
  return instance;
}

ServiceDefinition definition_of(const ServiceInstance& instance) {
  ServiceDefinition definition;
  definition.id = instance.id;
  definition.name = instance.name;
#define MESH_COPY_FIELD(number, type, member, ...) definition.member = instance.member;
  MESH_SERVICE_SHARED_FIELDS(MESH_COPY_FIELD, Inline)
  MESH_SERVICE_MORE_FIELDS(MESH_COPY_FIELD, Inline)
#undef MESH_COPY_FIELD
  return definition;
}

ServiceInstance without_host_settings(ServiceInstance instance) {
  for (Ingress& ingress : instance.ingress) {
    ingress.proxy_protocol_from = {};
    ingress.tls_offload_from = {};
    ingress.tls_offload_ports = {};
    ingress.client_limits = {};
  }
  if (!instance.process->units.empty()) instance.process.edit().units.clear();
  return instance;
}

std::vector<CheckDefinition> checks_of(const ServiceDefinition& definition) {
  std::vector<CheckDefinition> checks;
  if (definition.check) checks.push_back(*definition.check);
  checks.insert(checks.end(), definition.checks.begin(), definition.checks.end());
  const std::string& service_id = definition.id.empty() ? definition.name : definition.id;
  for (std::size_t i = 0; i < checks.size(); ++i) {
    CheckDefinition& check = checks[i];
    check.service_id = service_id;
    if (check.check_id.empty()) {
      check.check_id = checks.size() == 1 ? "service:" + service_id : fmt::format("service:{}:{}", service_id, i + 1);
    }
    if (check.name.empty()) check.name = fmt::format("Service '{}' check", definition.name);
  }
  return checks;
}

const ServicePort* find_port(const ServiceInstance& instance, std::string_view name) {
  for (const ServicePort& port : instance.ports) {
    if (name.empty() || same_name(port.name, name)) return &port;
  }
  return nullptr;
}

}  // namespace mesh::model
