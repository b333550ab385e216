#include "cli/nomad/hook_messages.h"

#include <algorithm>
#include <cstdint>

#include "base/text/integer.h"
#include "cli/cni/protocol.h"
#include "cli/invocation.h"
#include "net/mesh_range.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kCniOpenPortsMax = 255;

Result<JsonValue> iptables_config(std::string_view cni_args) {
  if (const auto text = cni_argument(cni_args, "CONSUL_IPTABLES_CONFIG"))
    return parse_json(*text).context("in CNI_ARGS");
  return error(Code::Invalid,
               "CNI_ARGS has no CONSUL_IPTABLES_CONFIG; this plugin serves only Nomad's transparent_proxy");
}

}  // namespace

Result<BootstrapArguments> parse_bootstrap_arguments(std::span<const std::string> words) {
  if (words.size() < 2 || words[0] != "connect" || words[1] != "envoy")
    return error(Code::Invalid, "expected Nomad's arguments, which start with 'connect envoy'");
  BootstrapArguments parsed;
  bool bootstrap = false;
  for (std::size_t i = 2; i < words.size(); ++i) {
    const std::string& flag = words[i];
    if (flag == "-bootstrap") {
      bootstrap = true;
      continue;
    }
    // The word is not shown, because it could be a token.
    if (!flag.starts_with('-') || i + 1 == words.size())
      return error(Code::Invalid, "argument {} is not a flag that is followed by a value", i + 1);
    const std::string& value = words[++i];
    if (flag == "-gateway")
      return error(Code::Unsupported,
                   "meshd does not run Nomad's {} gateways; remove the job's gateway block and configure "
                   "the gateway on an agent (docs/gateways.md)",
                   value);
    if (flag == "-namespace" && value != "default")
      return error(Code::Unsupported, "meshd has no namespaces; remove the Consul namespace '{}'", value);
    if (flag == "-proxy-id") parsed.proxy_id = value;
    if (flag == "-token") parsed.token = value;
  }
  if (!bootstrap)
    return error(Code::Unsupported,
                 "meshd does not run Envoy; only Nomad's call with -bootstrap is supported");
  if (parsed.proxy_id.empty()) return error(Code::Invalid, "-proxy-id is required");
  return parsed;
}

bool is_ambiguous_proxy_id(std::string_view proxy_id, std::string_view allocation, std::string_view group) {
  constexpr std::string_view kSuffix = "-sidecar-proxy";
  const std::string prefix = fmt::format("_nomad-task-{}-group-{}-", allocation, group);
  if (!proxy_id.starts_with(prefix)) return true;
  proxy_id.remove_prefix(prefix.size());
  if (proxy_id.ends_with(kSuffix)) proxy_id.remove_suffix(kSuffix.size());
  return std::ranges::count(proxy_id, '-') != 1;
}

Result<JsonList> cni_open_ports(std::string_view cni_args) {
  MESH_TRY(config, iptables_config(cni_args));
  const std::string name_server = config.string_at("ConsulDNSIP");
  if (!name_server.empty() && name_server != net::kMeshDnsAddress.to_string())
    return error(Code::Invalid,
                 "Nomad would give the tasks the name server {}, which is not redirected to the agent; "
                 "set 'no_dns = true' in transparent_proxy, and mesh names will still resolve",
                 name_server);
  std::vector<std::string> texts{cell(config, "ProxyInboundPort")};
  for (const JsonValue& port : config.at("ExcludeInboundPorts").items())
    texts.emplace_back(port.string().value_or(""));
  JsonList ports;
  for (const std::string& text : texts) {
    if (text == "0" || text == "-1") continue;  // Nomad's values for a port without a mapping
    const auto port = parse_integer<std::uint16_t>(text);
    if (!port) return error(Code::Invalid, "CONSUL_IPTABLES_CONFIG: '{}' is not a valid inbound port", text);
    ports.emplace_back(std::int64_t{*port});
  }
  if (ports.size() > kCniOpenPortsMax)
    return error(Code::Invalid, "transparent_proxy leaves {} inbound ports open; at most {} are supported",
                 ports.size(), kCniOpenPortsMax);
  return ports;
}

Result<JsonValue> cni_add_result(const JsonValue& network_config) {
  MESH_TRY(previous, cni_previous_result(network_config));
  JsonValue dns = json_with(previous.at("dns"), "nameservers", json_list({net::kMeshDnsAddress.to_string()}));
  return json_with(previous, "dns", std::move(dns));
}

}  // namespace mesh::cli
