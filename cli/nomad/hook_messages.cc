#include "cli/nomad/hook_messages.h"

#include <algorithm>
#include <cstdint>

#include "base/text/integer.h"
#include "cli/invocation.h"
#include "net/mesh_range.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kCniOpenPortsMax = 255;

const std::vector<std::string>& cni_versions() {
  static const std::vector<std::string> kVersions = {"0.3.0", "0.3.1", "0.4.0", "1.0.0"};
  return kVersions;
}

JsonValue requested_cni_version(const JsonValue& network_config) {
  const std::string version = string_at(network_config, "cniVersion");
  return JsonValue(version.empty() ? cni_versions().back() : version);
}

Result<JsonValue> iptables_config(std::string_view cni_args) {
  constexpr std::string_view kKey = "CONSUL_IPTABLES_CONFIG=";
  while (!cni_args.empty()) {
    const std::string_view pair = cni_args.substr(0, cni_args.find(';'));
    if (pair.starts_with(kKey)) return parse_json(pair.substr(kKey.size())).context("in CNI_ARGS");
    cni_args.remove_prefix(std::min(pair.size() + 1, cni_args.size()));
  }
  return error(Code::Invalid,
               "CNI_ARGS has no CONSUL_IPTABLES_CONFIG; this plugin serves only Nomad's transparent_proxy");
}

JsonValue with_member(const JsonValue& object, std::string_view name, JsonValue value) {
  JsonMembers members;
  for (const auto& member : object.members())
    if (member.first != name) members.push_back(member);
  members.emplace_back(name, std::move(value));
  return JsonValue(std::move(members));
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
  const std::string name_server = string_at(config, "ConsulDNSIP");
  if (!name_server.empty() && name_server != net::kMeshDnsAddress.to_string())
    return error(Code::Invalid,
                 "Nomad would give the tasks the name server {}, which is not redirected to the agent; "
                 "set 'no_dns = true' in transparent_proxy, and mesh names will still resolve",
                 name_server);
  std::vector<std::string> texts{cell(config, "ProxyInboundPort")};
  for (const JsonValue& port : json_at(config, "ExcludeInboundPorts").items())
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
  const JsonValue& previous = json_at(network_config, "prevResult");
  if (!previous.is_object())
    return error(Code::Invalid, "the configuration has no prevResult; chain consul-cni after another plugin");
  JsonValue dns =
      with_member(json_at(previous, "dns"), "nameservers", json_list({net::kMeshDnsAddress.to_string()}));
  return with_member(with_member(previous, "dns", std::move(dns)), "cniVersion",
                     requested_cni_version(network_config));
}

JsonValue cni_version_result(const JsonValue& network_config) {
  return JsonValue(JsonMembers{{"cniVersion", requested_cni_version(network_config)},
                               {"supportedVersions", json_list(cni_versions())}});
}

JsonValue cni_error_result(const JsonValue& network_config, const Error& failure) {
  constexpr std::int64_t kInvalidConfiguration = 7;
  constexpr std::int64_t kTryAgainLater = 11;
  const std::int64_t code = failure.code == Code::Invalid ? kInvalidConfiguration : kTryAgainLater;
  return JsonValue(JsonMembers{{"cniVersion", requested_cni_version(network_config)},
                               {"code", JsonValue(code)},
                               {"msg", JsonValue(failure.message)}});
}

}  // namespace mesh::cli
