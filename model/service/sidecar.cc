#include "model/service/sidecar.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "model/config/unsupported_fields.h"
#include "model/faults.h"
#include "model/service/consul_proxy.h"

namespace mesh::model {
namespace {

constexpr std::uint16_t kTransparentOutboundPort = 15001;  // Consul's default
constexpr std::size_t kExposedPathBytesMax = 1024;

// The registered object has canonical names, and omits empty and mistyped fields.
JsonValue registered_proxy(const ServiceProxy& proxy) {
  auto value = parse_json(proxy.json);
  return value.ok() ? std::move(*value) : JsonValue();
}

std::uint16_t proxy_port(const JsonValue& object, std::string_view name) {
  return static_cast<std::uint16_t>(object.at(name).integer().value_or(0));
}

const JsonList& registered_paths(const JsonValue& proxy) { return proxy.at("Expose").at("Paths").items(); }

bool names_service(const ProxyUpstream& upstream) {
  return upstream.type.empty() || upstream.type == "service";
}

void envoy_faults(const std::string& field, const JsonValue& object, Faults& faults) {
  for (const auto& [key, value] : object.at("Config").members()) {
    if (is_envoy_override(key) && !value.string().value_or("").empty())
      faults.add("{}.Config.{} is not supported, because the proxy is not Envoy; use configuration entries",
                 field, key);
  }
}

void sidecar_upstream_faults(const ProxyUpstream& upstream, bool in_allocation, Faults& faults) {
  const std::string name = upstream.name.substr(0, 64);
  if (!names_service(upstream))
    faults.add("upstream {}: only services are supported; replace a prepared query with a service-resolver",
               name);
  if (is_in_other_tenancy(upstream))
    faults.add("upstream {}: namespaces and admin partitions are not supported", name);
  if (!in_allocation) return;
  if (upstream.port == 0 && !upstream.socket.empty())
    faults.add("upstream {}: a Unix socket is not supported in an allocation; set local_bind_port", name);
  if (!upstream.address.empty() && !upstream.address.starts_with("127.") && upstream.address != "::1")
    faults.add("upstream {}: local_bind_address must be a loopback address in an allocation", name);
}

void exposed_path_faults(const JsonList& paths, Faults& faults) {
  faults.at_most("Proxy.Expose.Paths", paths.size(), kExposedPathsMax);
  for (std::size_t i = 0; i < paths.size() && i < kExposedPathsMax; ++i) {
    const std::string_view path = paths[i].view_at("Path");
    const std::string protocol = fold_name(paths[i].view_at("Protocol"));
    if (!path.starts_with('/') || !text_fault(path, kExposedPathBytesMax).empty())
      faults.add("Proxy.Expose.Paths[{}].Path must start with a slash and have at most {} bytes", i,
                 kExposedPathBytesMax);
    if (proxy_port(paths[i], "ListenerPort") == 0 || proxy_port(paths[i], "LocalPathPort") == 0)
      faults.add("Proxy.Expose.Paths[{}] needs ListenerPort and LocalPathPort", i);
    if (!protocol.empty() && protocol != "http" && protocol != "http2")
      faults.add("Proxy.Expose.Paths[{}].Protocol must be http or http2", i);
  }
}

Status sidecar_status(const std::vector<std::string>& faults) {
  if (faults.empty()) return {};
  return error(Code::Invalid, "sidecar_service: {}", fmt::join(faults, "; "));
}

}  // namespace

const ServiceAddress* direct_address_of(const ServiceInstance& row) {
  const auto found = row.tagged_addresses.find(std::string(kDirectAddressTag));
  return found == row.tagged_addresses.end() || found->second.port == 0 ? nullptr : &found->second;
}

std::string_view nomad_allocation_of(std::string_view service_id) {
  constexpr std::string_view kPrefix = "_nomad-task-";
  constexpr std::string_view kShape = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  if (!service_id.starts_with(kPrefix)) return {};
  service_id.remove_prefix(kPrefix.size());
  const std::string_view allocation = service_id.substr(0, kShape.size());
  const auto fits = [](char c, char shape) {
    return shape == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
  };
  if (!std::ranges::equal(allocation, kShape, fits)) return {};
  return service_id.substr(kShape.size()).starts_with("-group-") ? allocation : std::string_view();
}

DirectListener direct_listener_of(const ServiceInstance& sidecar, std::string_view allocation) {
  const SidecarConfig& config = sidecar.proxy->config;
  DirectListener listener;
  listener.allocation = allocation;
  listener.bind_address = config.bind_address;
  listener.bind_port = config.bind_port != 0 ? config.bind_port : sidecar.port;
  if (allocation.empty()) {
    if (listener.bind_address.empty() && is_ip(sidecar.address)) listener.bind_address = sidecar.address;
    return listener;
  }
  if (listener.bind_address.empty()) listener.bind_address = "0.0.0.0";
  const JsonValue proxy = registered_proxy(sidecar.proxy);
  for (const JsonValue& path : registered_paths(proxy)) {
    const bool http2 = same_name(path.view_at("Protocol"), "http2");
    listener.exposed.push_back({.path = path.string_at("Path"),
                                .listener_port = proxy_port(path, "ListenerPort"),
                                .local_port = proxy_port(path, "LocalPathPort"),
                                .protocol = http2 ? Protocol::Http2 : Protocol::Http});
  }
  listener.transparent = proxy.view_at("Mode") == "transparent";
  const std::uint16_t outbound = proxy_port(proxy.at("TransparentProxy"), "OutboundListenerPort");
  if (listener.transparent) listener.outbound_port = outbound != 0 ? outbound : kTransparentOutboundPort;
  return listener;
}

std::vector<CheckDefinition> sidecar_checks_of(const ServiceDefinition& definition,
                                               const std::string& tcp_target) {
  const std::string& parent_id = definition.id.empty() ? definition.name : definition.id;
  auto given = sidecar_definition_of(definition);
  if (!given.ok()) return {};
  std::vector<CheckDefinition>& checks = given->checks;
  if (checks.empty() && definition.connect.sidecar) {
    CheckDefinition& listening = checks.emplace_back();
    listening.name = "Connect Sidecar Listening";
    listening.tcp = tcp_target;
    listening.interval = kCheckIntervalDefault;
  }
  const auto is_alias = [](const CheckDefinition& check) { return check_type(check) == "alias"; };
  const bool has_alias = std::ranges::any_of(checks, is_alias);
  if (!has_alias) {
    CheckDefinition& alias = checks.emplace_back();
    alias.name = "Connect Sidecar Aliasing " + parent_id;
    alias.alias_service = parent_id;
  }
  return checks_of(*given);
}

Status check_sidecar(const ServiceDefinition& definition) {
  MESH_TRY(given, sidecar_definition_of(definition).context("while reading sidecar_service"));
  std::vector<std::string> faults = service_definition_faults(given);
  if (definition.direct_port != 0 && given.port != definition.direct_port)
    faults.push_back(fmt::format("port {} and direct_port {} differ; specify only one", given.port,
                                 definition.direct_port));
  if (const auto& sidecar = definition.connect.sidecar) {
    const std::string& address = sidecar->proxy.config.bind_address;
    if (!address.empty() && !is_ip(address))
      faults.push_back(fmt::format("bind_address \"{}\" is not an IP address", address.substr(0, 64)));
  }
  return sidecar_status(faults);
}

Status check_connect_support(const ServiceDefinition& definition) {
  const bool in_allocation = !nomad_allocation_of(definition.id).empty();
  if (in_allocation && definition.kind != ServiceKind::Typical)
    return error(Code::Invalid,
                 "a Nomad job cannot run a service of kind {}, which needs Envoy; define the gateway in the "
                 "agent's configuration instead (see docs/gateways.md)",
                 enum_text(definition.kind));
  if (!definition.connect.sidecar) return {};
  const ServiceProxy& typed = definition.connect.sidecar->proxy;
  const JsonValue proxy = registered_proxy(typed);
  Faults faults;
  envoy_faults("Proxy", proxy, faults);
  const JsonList& upstreams = proxy.at("Upstreams").items();
  for (std::size_t i = 0; i < upstreams.size() && i < kServiceUpstreamsMax; ++i)
    envoy_faults(fmt::format("Proxy.Upstreams[{}]", i), upstreams[i], faults);
  for (std::size_t i = 0; i < typed.upstreams.size() && i < kServiceUpstreamsMax; ++i)
    sidecar_upstream_faults(typed.upstreams[i], in_allocation, faults);
  if (!proxy.view_at("LocalServiceSocketPath").empty())
    faults.add("Proxy.LocalServiceSocketPath is not supported in the API; set socket_path in conf.d");
  if (in_allocation && !typed.address.empty() && typed.address != "127.0.0.1" && typed.address != "localhost")
    faults.add("Proxy.LocalServiceAddress must be 127.0.0.1 in an allocation");
  if (in_allocation) exposed_path_faults(registered_paths(proxy), faults);
  return sidecar_status(faults.take());
}

std::string_view sidecar_warning(const ServiceDefinition& definition) {
  if (!definition.connect.sidecar) return connect_warning(definition);
  const ServiceProxy& typed = definition.connect.sidecar->proxy;
  if (std::ranges::any_of(typed.upstreams, is_in_other_tenancy)) return connect_warning(definition);
  if (!std::ranges::all_of(typed.upstreams, names_service))
    return "prepared query upstreams stay closed: use a service-resolver instead";
  const JsonValue proxy = registered_proxy(typed);
  if (proxy.at("Expose").find("Checks") != nullptr)
    return "Expose.Checks has no effect: checks connect to the application directly";
  if (!nomad_allocation_of(definition.id).empty()) return {};
  if (!registered_paths(proxy).empty()) return "Expose.Paths has no effect outside a Nomad allocation";
  if (proxy.view_at("Mode") == "transparent")
    return "transparent mode has no effect outside a Nomad allocation: call the service's mesh name";
  return {};
}

}  // namespace mesh::model
