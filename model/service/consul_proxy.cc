#include "model/service/consul_proxy.h"

#include <algorithm>

#include "base/schema/message_json.h"
#include "base/schema/message_tree.h"
#include "model/service/sidecar.h"

namespace mesh::model {
namespace {

// The field names in Consul's Proxy object, at any depth.
constexpr std::string_view kProxyFieldNames[] = {"AccessLogs",
                                                 "Checks",
                                                 "Config",
                                                 "Datacenter",
                                                 "DestinationName",
                                                 "DestinationNamespace",
                                                 "DestinationPartition",
                                                 "DestinationPeer",
                                                 "DestinationServiceID",
                                                 "DestinationServiceName",
                                                 "DestinationType",
                                                 "DialedDirectly",
                                                 "DisableListenerLogs",
                                                 "Enabled",
                                                 "Expose",
                                                 "JSONFormat",
                                                 "ListenerPort",
                                                 "LocalBindAddress",
                                                 "LocalBindPort",
                                                 "LocalBindSocketMode",
                                                 "LocalBindSocketPath",
                                                 "LocalPathPort",
                                                 "LocalServiceAddress",
                                                 "LocalServicePort",
                                                 "LocalServiceSocketPath",
                                                 "MeshGateway",
                                                 "Mode",
                                                 "OutboundListenerPort",
                                                 "Path",
                                                 "Paths",
                                                 "Protocol",
                                                 "TextFormat",
                                                 "TransparentProxy",
                                                 "Type",
                                                 "Upstreams"};

// Clients decode into typed structures, so one mistyped value would break every reader of the service.
bool has_proxy_field_type(std::string_view name, const JsonValue& value) {
  const auto is_one_of = [name](std::initializer_list<std::string_view> names) {
    return std::ranges::count(names, name) != 0;
  };
  if (is_one_of({"AccessLogs", "Config", "Expose", "MeshGateway", "TransparentProxy"}))
    return value.is_object();
  if (is_one_of({"Paths", "Upstreams"})) return !value.items().empty();
  if (is_one_of({"Checks", "DialedDirectly", "DisableListenerLogs", "Enabled"}))
    return value.boolean() == true;
  if (name.ends_with("Port")) return value.integer() > 0 && value.integer() <= UINT16_MAX;
  return !value.string().value_or("").empty();
}

// Omits unknown and empty fields. The JSON parser bounds the depth.
JsonValue canonical_proxy(const JsonValue& object, const std::string& upstream_type = {}) {
  JsonMembers out;
  for (const std::string_view name : kProxyFieldNames) {
    const JsonValue& value = object.at(name, same_spelling);
    if (!has_proxy_field_type(name, value)) {
      const bool is_upstream = object.at("DestinationName", same_spelling).is_string();
      if (name == "DestinationType" && is_upstream) out.emplace_back(name, JsonValue(upstream_type));
    } else if (value.is_list()) {
      JsonList items;
      for (const JsonValue& item : value.items()) items.push_back(canonical_proxy(item, upstream_type));
      out.emplace_back(name, JsonValue(std::move(items)));
    } else {
      out.emplace_back(name, value.is_object() && name != "Config" ? canonical_proxy(value) : value);
    }
  }
  return JsonValue(std::move(out));
}

std::string object_text(const JsonValue& object) { return object.members().empty() ? "" : json_text(object); }

JsonValue parsed_or_null(std::string_view text) {
  auto value = parse_json(text);
  return value.ok() ? std::move(*value) : JsonValue();
}

// `registered` has the fields that only the API accepts.
ServiceDefinition inherit_from(const ServiceDefinition& parent, const ServiceDefinition& registered) {
  const Sidecar given = parent.connect.sidecar.value_or(Sidecar{});
  ServiceDefinition out;
  out.id = (parent.id.empty() ? parent.name : parent.id) + "-sidecar-proxy";
  out.name = given.name.empty() ? parent.name + "-sidecar-proxy" : given.name;
  out.tags = given.tags.empty() ? parent.tags : given.tags;
  out.meta = given.meta.empty() ? parent.meta : given.meta;
  // A plain direct port is at the node's address, wherever the application listens.
  if (parent.connect.sidecar) out.address = given.address.empty() ? parent.address : given.address;
  out.port = given.port != 0 ? given.port : parent.direct_port;
  out.weights = registered.weights;
  out.checks = registered.checks;
  if (registered.check && *registered.check != CheckDefinition{})
    out.checks.insert(out.checks.begin(), *registered.check);
  return out;
}

}  // namespace

void retain_proxy_json(const JsonValue& service, ServiceDefinition& definition, Owner owner) {
  const std::string upstream_type = owner == Owner::Agent ? "service" : "";
  definition.proxy.json = object_text(canonical_proxy(service.at("Proxy", same_spelling), upstream_type));
  // The definition is saved to disk, where a downgraded agent may read it.
  for (Upstream& one : definition.upstreams) one.datacenter = stored_datacenter(one.datacenter, one.peer);
  if (!definition.connect.sidecar) return;
  for (ProxyUpstream& one : definition.connect.sidecar->proxy.upstreams)
    one.datacenter = stored_datacenter(one.datacenter, one.peer);
  const JsonValue& sidecar = service.at("Connect", same_spelling).at("SidecarService", same_spelling);
  definition.connect.sidecar->json = object_text(sidecar);
  // Nomad registers a service again at every sync if an upstream reads back with a type that it did not send.
  const bool is_nomad_job = !nomad_allocation_of(definition.id).empty();
  definition.connect.sidecar->proxy.json =
      object_text(canonical_proxy(sidecar.at("Proxy", same_spelling), is_nomad_job ? "" : upstream_type));
}

void write_proxy(JsonWriter& out, const ServiceProxy& proxy) {
  if (proxy.json.empty()) return write_json(out, proxy);
  // The typed fields take precedence, because permissions were checked against them.
  ServiceProxy typed = proxy;
  typed.upstreams.clear();
  typed.config = {};
  const JsonValue registered = canonical_proxy(parsed_or_null(proxy.json));
  out.begin_object();
  write_members(out, typed);
  for (const auto& [name, value] : registered.members()) {
    const FieldRow* row = row_named(ServiceProxy::table(), name);
    if (name != "Upstreams" && name != "Config" && row != nullptr && !row->has(kFilesOnly)) continue;
    out.key(name);
    write_json(out, value);
  }
  out.end_object();
}

Result<ServiceDefinition> sidecar_definition_of(const ServiceDefinition& definition) {
  if (!definition.connect.sidecar || definition.connect.sidecar->json.empty())
    return inherit_from(definition, {});
  const JsonValue registered = parsed_or_null(definition.connect.sidecar->json);
  JsonMembers untyped;  // the other fields were read into Sidecar, which ignores mistyped values
  for (const std::string_view name : {"Check", "Checks", "Weights"})
    untyped.emplace_back(name, registered.at(name, same_spelling));
  MESH_TRY(given, from_json<ServiceDefinition>(JsonValue(std::move(untyped)), {.allow_idle = true}));
  return inherit_from(definition, given);
}

std::optional<ServiceInstance> sidecar_of(const ServiceDefinition& definition) {
  if (!definition.connect.sidecar && definition.direct_port == 0) return std::nullopt;
  const ServiceInstance parent = instance_of(definition, {});
  const auto parsed = sidecar_definition_of(definition);
  const ServiceDefinition given = parsed.ok() ? *parsed : inherit_from(definition, {});
  ServiceInstance out;
  out.kind = ServiceKind::ConnectProxy;
  out.id = given.id;
  out.name = given.name;
  out.tags = given.tags;
  out.meta = given.meta;
  out.address = given.address;
  out.port = given.port;
  out.weights = given.weights == Weights{} ? parent.weights : given.weights;
  ServiceProxy& proxy = out.proxy.edit();
  if (definition.connect.sidecar) proxy = definition.connect.sidecar->proxy;
  proxy.service = parent.name;
  proxy.service_id = parent.id;
  if (proxy.address.empty()) proxy.address = "127.0.0.1";
  if (proxy.port == 0) proxy.port = parent.port;
  return out;
}

}  // namespace mesh::model
