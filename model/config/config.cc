#include "model/config/config.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>

#include "base/ascii.h"
#include "base/telemetry/log.h"
#include "base/schema/message_tree.h"
#include "base/schema/message_yaml.h"
#include "base/near_miss.h"
#include "base/text/document.h"
#include "base/text/integer.h"
#include "base/text/time_text.h"
#include "model/config/config_addresses.h"
#include "model/config/consul_config.h"
#include "model/faults.h"
#include "model/config/join_source.h"
#include "model/names.h"
#include "model/routing/header_changes.h"
#include "model/identity/jwt_svid.h"
#include "model/peering/commands.h"
#include "model/peering/site_validation.h"
#include "model/service/sidecar.h"
#include "model/service/service_settings.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ConfigPorts, MESH_CONFIG_PORTS_FIELDS)
MESH_MESSAGE_TABLE(ConfigSidecars, MESH_CONFIG_SIDECARS_FIELDS)
MESH_MESSAGE_TABLE(ConfigPeering, MESH_CONFIG_PEERING_FIELDS)
MESH_MESSAGE_TABLE(ConfigLibraryMode, MESH_CONFIG_LIBRARY_MODE_FIELDS)
MESH_MESSAGE_TABLE(ConfigServer, MESH_CONFIG_SERVER_FIELDS)
MESH_MESSAGE_TABLE(ConfigDns, MESH_CONFIG_DNS_FIELDS)
MESH_MESSAGE_TABLE(ConfigLog, MESH_CONFIG_LOG_FIELDS)
MESH_MESSAGE_TABLE(ConfigCheckTls, MESH_CONFIG_CHECK_TLS_FIELDS)
MESH_ENUM_TABLE(TraceCompression, MESH_TRACE_COMPRESSION_VALUES)
MESH_MESSAGE_TABLE(ConfigTraces, MESH_CONFIG_TRACES_FIELDS)
MESH_MESSAGE_TABLE(ConfigLimits, MESH_CONFIG_LIMITS_FIELDS)
MESH_MESSAGE_TABLE(ConfigSnapshots, MESH_CONFIG_SNAPSHOTS_FIELDS)
MESH_MESSAGE_TABLE(ConfigForwardProxy, MESH_CONFIG_FORWARD_PROXY_FIELDS)
MESH_MESSAGE_TABLE(ConfigAcme, MESH_CONFIG_ACME_FIELDS)
MESH_MESSAGE_TABLE(ConfigAutopilot, MESH_CONFIG_AUTOPILOT_FIELDS)
MESH_MESSAGE_TABLE(ConfigReap, MESH_CONFIG_REAP_FIELDS)
MESH_MESSAGE_TABLE(ConfigTls, MESH_CONFIG_TLS_FIELDS)
MESH_MESSAGE_TABLE(ConfigRestart, MESH_CONFIG_RESTART_FIELDS)
MESH_MESSAGE_TABLE(ConfigHttps, MESH_CONFIG_HTTPS_FIELDS)
MESH_MESSAGE_TABLE(ConfigAddresses, MESH_CONFIG_ADDRESSES_FIELDS)
MESH_MESSAGE_TABLE(ConfigHttp, MESH_CONFIG_HTTP_FIELDS)
MESH_MESSAGE_TABLE(AgentTokens, MESH_CONFIG_TOKENS_FIELDS)
MESH_MESSAGE_TABLE(ConfigTokenPersistence, MESH_CONFIG_TOKEN_PERSISTENCE_FIELDS)
MESH_ENUM_TABLE(RecursorStrategy, MESH_RECURSOR_STRATEGY_VALUES)
MESH_MESSAGE_TABLE(ConfigFile, MESH_CONFIG_FILE_FIELDS)

namespace {

constexpr Setting kSettings[] = {
    {"node", "node", "NAME", "Node name of this host"},
    {"datacenter", "datacenter", "NAME", "Datacenter name"},
    {"zone", "zone", "NAME", "Zone of this host; instances in the same zone are preferred"},
    {"domain", "domain", "NAME", "DNS domain"},
    {"data-dir", "data_dir", "DIR", "Directory for persistent state"},
    {"run-dir", "run_dir", "DIR", "Directory for unix sockets"},
    {"bind", "bind", "IP", "Listen address for gossip, RPC and mesh traffic"},
    {"advertise", "advertise", "IP", "Address that other hosts connect to"},
    {"client", "client", "IP", "Space-separated listen addresses for the HTTP API and DNS"},
    {"http-port", "ports.http", "PORT", "HTTP API port (0: any free port, -1: off)"},
    {"https-port", "ports.https", "PORT", "HTTPS API port; requires https.certificate and https.key"},
    {"dns-port", "ports.dns", "PORT", "DNS port (0: any free port, -1: off)"},
    {"rpc-port", "ports.rpc", "PORT", "Server RPC port"},
    {"gossip-port", "ports.gossip", "PORT", "Gossip port"},
    {"mesh-port", "ports.mesh", "PORT", "Port for inbound mesh traffic"},
    {"gateway-port", "ports.gateway", "PORT", "Mesh gateway port, open only while the cluster has a peering"},
    {"log-level", "log.level", "LEVEL", "debug, info, warn or error"},
    {"log-format", "log.format", "FORMAT", "text or json"},
};

std::string environment_name(std::string_view flag) {
  std::string name = "MESHD_";
  for (const char c : flag) name += c == '-' ? '_' : to_upper(c);
  return name;
}

// One parsed source, kept for the places of its values.
struct Source {
  std::string name;
  YamlNode root;
  ConfigFile file;
  std::vector<std::string> without_effect{};
};

// {ports: {http: VALUE}} for "ports.http".
YamlNode tree_of(std::string_view path, std::string_view value) {
  const auto dot = path.find('.');
  YamlNode node;
  if (path.empty()) {
    node.kind = YamlNode::Kind::Scalar;
    node.scalar = std::string(value);
    return node;
  }
  node.kind = YamlNode::Kind::Map;
  const auto rest = dot == std::string_view::npos ? std::string_view() : path.substr(dot + 1);
  node.entries.push_back({std::string(path.substr(0, dot)), {}, tree_of(rest, value)});
  return node;
}

bool is_port_to_dial(std::string_view text) { return parse_integer<std::uint16_t>(text).value_or(0) != 0; }

// http://HOST[:PORT][/PATH]; what passes here net::HttpUrl takes, too.
bool is_collector(std::string_view url) {
  const std::string_view scheme = url.starts_with("https:") ? "https://" : "http://";
  const auto is_plain = [](char c) { return c > ' ' && c <= '~' && c != '?' && c != '#' && c != '@'; };
  if (!url.starts_with(scheme) || !std::all_of(url.begin(), url.end(), is_plain)) return false;
  const std::string_view where = url.substr(scheme.size(), url.find('/', scheme.size()) - scheme.size());
  const std::size_t host_end = std::min(where.starts_with('[') ? where.find(']') + 1 : where.find(':'), where.size());  // 0: there is none
  const std::string_view host = where.substr(0, host_end);
  const std::string_view port = where.substr(host_end);
  if (host.empty() || (host.front() == '[' && !is_ip(std::string(host.substr(1, host.size() - 2))))) return false;
  return port.empty() || (port.front() == ':' && is_port_to_dial(port.substr(1)));
}

bool is_forward_proxy_url(std::string_view url) {
  constexpr std::string_view kScheme = "http://";
  if (!url.starts_with(kScheme)) return false;
  url.remove_prefix(kScheme.size());
  if (url.ends_with('/')) url.remove_suffix(1);
  return url.find_first_of("/?#") == url.npos && is_collector(fmt::format("{}{}", kScheme, url.substr(url.rfind('@') + 1)));
}

// Checks of single values, with the place of each.
class Checker {
 public:
  Checker(const Source& source, std::vector<YamlFinding>& findings) : source_(source), findings_(findings) {}

  void run() {
    const ConfigFile& file = source_.file;
    node_name(file.node);
    name("datacenter", file.datacenter);
    name("zone", file.zone);
    name("domain", file.domain);
    folder("data_dir", file.data_dir);
    folder("run_dir", file.run_dir);
    address("bind", file.bind);
    address("advertise", file.advertise);
    address("advertise_wan", file.advertise_wan);
    address("advertise_ipv4", file.advertise_ipv4);
    address("advertise_ipv6", file.advertise_ipv6);
    silence_timeout(file.silence_timeout);
    address("client", file.client);
    address("addresses.http", file.addresses.http);
    address("addresses.https", file.addresses.https);
    address("addresses.dns", file.addresses.dns);
    api_access(file);
    if (file.ports) ports(*file.ports);
    if (file.log) log(*file.log);
    if (file.traces) traces(*file.traces);
    folder("http_socket", file.http_socket);
    folder("script_socket", file.script_socket);
    folder("token_persistence.import_from", file.token_persistence.import_from);
    for (const std::string& socket : file.container_engines) folder("container_engines", socket);
    if (file.dns) recursors(*file.dns);
    if (file.dns) dns(*file.dns);
    node_parts(file);
    if (file.limits) limits(*file.limits);
    restart(file.restart);
    peering(file.peering);
    forward_proxy(file.forward_proxy);
    library_mode(file.library_mode);
    if (file.snapshots) snapshots(*file.snapshots);
    if (file.acme.dns_hook && !file.acme.dns_hook->starts_with('/'))
      find(at("acme", "dns_hook"), fmt::format("acme.dns_hook: \"{}\" is not an absolute path", *file.acme.dns_hook), "begin it with a slash");
    if (file.tls) tls(*file.tls);
    if (file.autopilot) autopilot(*file.autopilot);
    reap_timeout("reap", "after", file.reap.after);
    reap_timeout("reap", "ephemeral_after", file.reap.ephemeral_after);
    reap_timeout("reap", "remove_after", file.reap.remove_after);
    services("services", file.services, service_definition_faults);
    services("service_settings", file.service_settings, service_settings_faults);
  }

 private:
  void find(const YamlNode* at, std::string message, std::string hint) {
    findings_.push_back({source_.name, at == nullptr ? YamlMark{} : at->mark, std::move(message), std::move(hint)});
  }

  [[nodiscard]] const YamlNode* at(std::string_view outer, std::string_view inner = {}) const {
    const YamlNode* node = source_.root.find(outer);
    return node == nullptr || inner.empty() ? node : node->find(inner);
  }

  void name(std::string_view key, const std::optional<std::string>& value) {
    if (!value || is_dns_label(*value)) return;
    find(at(key), fmt::format("{}: \"{}\" is not a DNS label", key, *value),
         "use at most 63 letters, digits and hyphens");
  }

  void node_name(const std::optional<std::string>& value) {
    if (!value || is_agent_name(*value)) return;
    find(at("node"), fmt::format("node: \"{}\" is not a valid node name", *value), std::string(kAgentNameRule));
  }

  void folder(std::string_view key, const std::optional<std::string>& value) {
    if (!value || value->starts_with('/')) return;
    find(node_of(source_.root, key), fmt::format("{}: \"{}\" is not an absolute path", key, *value), "begin it with a slash");
  }

  void address(std::string_view key, const std::optional<std::string>& value) {
    if (std::string why = value ? address_setting_error(key, *value) : ""; !why.empty())
      find(node_of(source_.root, key), why, address_setting_hint(key, why));
  }

  void api_access(const ConfigFile& file) {
    for (const std::string& problem : ui_config_errors(file.ui)) find(node_of(source_.root, problem), problem, {});
    for (const std::string& fault : socket_permission_faults("unix_sockets", file.unix_sockets))
      find(node_of(source_.root, fault), fault, {});
    for (const std::string& path : file.http_config.block_endpoints) {
      if (path.starts_with('/') && path.find_first_of("*? ") == std::string::npos) continue;
      find(at("http_config", "block_endpoints"),
           fmt::format("http_config.block_endpoints: \"{}\" is not a path prefix", path),
           "write it as /v1/kv, without wildcards");
    }
    client_networks("allow_write_http_from", file.http_config.allow_write_http_from);
    client_networks("allow_metrics_from", file.http_config.allow_metrics_from);
  }

  void client_networks(std::string_view key, const ListOf<std::string>& networks) {
    for (const std::string& network : networks) {
      if (is_network(network)) continue;
      find(at("http_config", key), fmt::format("http_config.{}: \"{}\" is not a network", key, network),
           "write it as 10.9.0.0/16 or fd00::/8");
    }
  }

  void port(std::string_view key, const std::optional<std::int32_t>& value) {
    if (!value || (*value >= kPortOff && *value <= 65535)) return;
    find(at("ports", key), fmt::format("ports.{}: {} is not a port", key, *value), "1 to 65535, 0: any, -1: off");
  }

  void ports(const ConfigPorts& ports) {
    port("http", ports.http);
    port("https", ports.https);
    port("dns", ports.dns);
    port("rpc", ports.rpc);
    port("gossip", ports.gossip);
    port("mesh", ports.mesh);
    port("gateway", ports.gateway);
    port("metrics", ports.metrics);
    port("forward", ports.forward);
  }

  void limits(const ConfigLimits& limits) {
    if (limits.http_max_conns_per_client.value_or(0) < 0)
      find(at("limits", "http_max_conns_per_client"),
           fmt::format("limits.http_max_conns_per_client: {} is not a valid connection limit", *limits.http_max_conns_per_client),
           "1 or more, or 0 to limit each client to the number of free connections");
    if (limits.kv_mib && (*limits.kv_mib == 0 || *limits.kv_mib > kKvMibMax))
      find(at("limits", "kv_mib"), fmt::format("limits.kv_mib: {} is not a number from 1 to {}", *limits.kv_mib, kKvMibMax), "512");
    if (limits.proxy_threads && *limits.proxy_threads > kProxyThreadsMax)
      find(at("limits", "proxy_threads"), fmt::format("limits.proxy_threads: {} is more than {}", *limits.proxy_threads, kProxyThreadsMax), "0: automatic");
    if (limits.busy_poll_us && *limits.busy_poll_us > kBusyPollUsMax)
      find(at("limits", "busy_poll_us"), fmt::format("limits.busy_poll_us: {} is more than {}", *limits.busy_poll_us, kBusyPollUsMax), "try 50, or 0 to disable busy polling");
    if (const auto mib = limits.buffer_mib.value_or(0); mib != 0 && (mib < kBufferMibMin || mib > kBufferMibMax))
      find(at("limits", "buffer_mib"), fmt::format("limits.buffer_mib: {} is out of range", mib),
           fmt::format("{} to {}, or 0 to fit it to the available memory", kBufferMibMin, kBufferMibMax));
  }

  void silence_timeout(std::optional<Duration> timeout) {
    if (timeout && (*timeout < kSilenceTimeoutMin || *timeout > kSilenceTimeoutMax))
      find(at("silence_timeout"), fmt::format("silence_timeout: {} is out of range", format_duration(*timeout)), "3s to 1h");
  }

  void peering(const ConfigPeering& wanted) {
    if (wanted.advertise.size() > kMeshGatewayAddressesMax)
      find(at("peering", "advertise"), fmt::format("peering.advertise: {} addresses are too many", wanted.advertise.size()),
           fmt::format("list at most {}", kMeshGatewayAddressesMax));
    for (const std::string& entry : wanted.advertise)
      if (!is_peer_address(entry))
        find(at("peering", "advertise"), fmt::format("peering.advertise: \"{}\" is not a valid HOST:PORT", entry),
             "write it as gateway.example.com:8304");
  }

  void forward_proxy(const ConfigForwardProxy& wanted) {
    // The URL may hold a password, so it is not quoted.
    if (!wanted.url.value_or("").empty() && !is_forward_proxy_url(*wanted.url))
      find(at("forward_proxy", "url"), "forward_proxy.url: is not http://[USER:PASSWORD@]HOST:PORT", "write it as http://proxy.example.com:3128, and percent-encode the password");
    for (const std::string& entry : wanted.no_proxy)
      if (!is_network(entry) && !is_dns_name(entry.substr(entry.starts_with('.') ? 1 : 0)))
        find(at("forward_proxy", "no_proxy"), fmt::format("forward_proxy.no_proxy: \"{}\" is not a domain or network", entry), "write it as example.com or 10.0.0.0/8");
  }

  void library_mode(const ConfigLibraryMode& wanted) {
    folder("library_mode.socket", wanted.socket);
    if (wanted.port == 0) find(at("library_mode", "port"), "library_mode.port: 0 is not a port", "1 to 65535, or omit the key");
    if (wanted.jwt_issuer && !is_jwt_issuer(*wanted.jwt_issuer))
      find(at("library_mode", "jwt_issuer"), fmt::format("library_mode.jwt_issuer: \"{}\" is not a valid issuer URL", *wanted.jwt_issuer),
           "write it as https://mesh.example.com:8501/v1/spiffe");
  }

  void restart(const ConfigRestart& wanted) {
    if (const auto timeout = wanted.drain_timeout; timeout && (*timeout < Duration{} || *timeout > kDrainTimeoutMax))
      find(at("restart", "drain_timeout"),
           fmt::format("restart.drain_timeout: {} is out of range", format_duration(*timeout)), "0s to 168h");
    if (const auto count = wanted.max_draining; count && (*count == 0 || *count > kDrainingProcessesMax))
      find(at("restart", "max_draining"), fmt::format("restart.max_draining: {} is out of range", *count),
           fmt::format("1 to {}", kDrainingProcessesMax));
  }

  void log(const ConfigLog& log) {
    if (log.level && !parse_log_level(*log.level).ok())
      find(at("log", "level"), fmt::format("log.level: \"{}\" is not a valid level", *log.level), "debug, info, warn or error");
    if (log.format && !parse_log_format(*log.format).ok())
      find(at("log", "format"), fmt::format("log.format: \"{}\" is not a valid format", *log.format), "text or json");
    if (log.requests && !(*log.requests >= 0 && *log.requests <= 1))
      find(at("log", "requests"), fmt::format("log.requests: {} is not a ratio from 0 to 1", *log.requests), "0.01 samples 1% of requests, and 1 samples all");
    lines_to("requests", log.requests_to.value_or(""));
    if (log.audit_to != kAuditToLog) lines_to("audit", log.audit_to.value_or(""));
  }

  void lines_to(std::string_view what, const std::string& to) {
    constexpr std::size_t kSocketBytesMax = 5 + 107;  // unix: and what the kernel takes
    if (to.empty() || to.starts_with('/') || (to.starts_with("unix:/") && to.size() <= kSocketBytesMax)) return;
    find(at("log", fmt::format("{}_to", what)), fmt::format("log.{}_to: \"{}\" is not an absolute file or socket path", what, to), fmt::format("/var/log/meshd/{}.log, or unix:/run/collector.sock", what));
  }

  void traces(const ConfigTraces& wanted) {
    if (!wanted.to.value_or("").empty() && !is_collector(*wanted.to))
      find(at("traces", "to"), fmt::format("traces.to: \"{}\" is not http://HOST:PORT or https://HOST:PORT", *wanted.to), "http://127.0.0.1:4318 for a local OTLP/HTTP collector");
    for (const auto& [header, value] : wanted.headers) {
      // A misplaced colon can put a secret into the name, so neither part is quoted.
      if (!is_header_name(header) || is_framing_header(header) || fold_name(header).starts_with("content-"))
        find(at("traces", "headers"), "traces.headers: a header name is invalid or reserved", "write NAME: VALUE, and omit Host, Connection and Content-*");
      else if (!std::all_of(value.begin(), value.end(), is_printable))
        find(at("traces", "headers"), fmt::format("traces.headers: the value of {} is not printable ASCII", header), "remove any line break");
    }
    if (wanted.ratio && !(*wanted.ratio >= 0 && *wanted.ratio <= 1))
      find(at("traces", "ratio"), fmt::format("traces.ratio: {} is not a ratio from 0 to 1", *wanted.ratio), "0.01 samples 1% of requests, and 1 samples all");
  }

  void reap_timeout(std::string_view section, std::string_view key, std::optional<Duration> timeout) {
    if (!timeout || *timeout == Duration{} || *timeout >= kReapTimeoutMin) return;
    find(at(section, key),
         fmt::format("{}.{}: {} is below the minimum of {}", section, key, format_duration(*timeout), format_duration(kReapTimeoutMin)),
         "10m, 72h, or 0s for never");
  }

  void autopilot(const ConfigAutopilot& wanted) {
    reap_timeout("autopilot", "remove_dead_servers_after", wanted.remove_dead_servers_after);
    if (wanted.server_stabilization_time.value_or(Duration{}) < Duration{})
      find(at("autopilot", "server_stabilization_time"), "autopilot.server_stabilization_time: must not be negative", "500ms, 10s");
    if (wanted.last_contact_threshold && *wanted.last_contact_threshold <= Duration{})
      find(at("autopilot", "last_contact_threshold"), "autopilot.last_contact_threshold: must be positive", "200ms, 2s");
    if (wanted.command_level_max == 0u) find(at("autopilot", "command_level_max"), "autopilot.command_level_max: must be at least 1", "omit it for no limit");
  }

  void tls(const ConfigTls& wanted) {
    if (wanted.grace && (*wanted.grace < Duration{} || *wanted.grace > kTlsGraceMax))
      find(at("tls", "grace"), fmt::format("tls.grace: {} is out of range", format_duration(*wanted.grace)), "0s for none, up to 720h");
    if (wanted.min_version && *wanted.min_version != "1.2" && *wanted.min_version != "1.3")
      find(at("tls", "min_version"), fmt::format("tls.min_version: '{}' is not supported", *wanted.min_version), "1.2 or 1.3");
  }

  void snapshots(const ConfigSnapshots& wanted) {
    if (wanted.interval && *wanted.interval != Duration{} && *wanted.interval < kSnapshotIntervalMin)
      find(at("snapshots", "interval"), fmt::format("snapshots.interval: {} is too short", format_duration(*wanted.interval)), "1m or more, or 0s for none");
    if (wanted.keep && (*wanted.keep == 0 || *wanted.keep > kSnapshotsKeptMax))
      find(at("snapshots", "keep"), fmt::format("snapshots.keep: {} is not a number from 1 to {}", *wanted.keep, kSnapshotsKeptMax),
           "to disable snapshots, set snapshots.interval to 0s");
    if (wanted.dir && !wanted.dir->starts_with('/'))
      find(at("snapshots", "dir"), fmt::format("snapshots.dir: \"{}\" is not an absolute path", *wanted.dir), "begin it with a slash");
  }

  void dns(const ConfigDns& wanted) {
    for (const std::string& domain : wanted.alt_domains)
      if (!is_dns_name(domain)) find(at("dns", "alt_domains"), fmt::format("dns.alt_domains: \"{}\" is not a DNS name", domain), "omit the trailing dot, as in consul");
    if (wanted.recursor_timeout && (*wanted.recursor_timeout < milliseconds(10) || *wanted.recursor_timeout > minutes(1)))
      find(at("dns", "recursor_timeout"), "dns.recursor_timeout: is out of range", "10ms to 1m");
  }

  void node_parts(const ConfigFile& file) {
    Faults faults;
    faults.meta("meta", file.meta);
    for (std::string& fault : faults.take()) find(at("meta"), std::move(fault), {});
    for (std::size_t i = 0; i < file.checks.size(); ++i) {
      const CheckDefinition& check = file.checks[i];
      const std::string fault = check.name.empty() && check.check_id.empty() ? "a standalone check needs a name" : check_definition_fault(check);
      if (!fault.empty()) find(node_of(source_.root, fmt::format("checks[{}]", i)), fmt::format("checks[{}]: {}", i, fault), {});
    }
  }

  void recursors(const ConfigDns& dns) {
    const YamlNode* list = at("dns", "recursors");
    for (std::size_t i = 0; i < dns.recursors.size(); ++i) {
      const std::string& text = dns.recursors[i];
      if (is_address_template(text) && expand_address_template(text, {}).ok()) continue;
      const auto colon = text.rfind(':');
      const bool with_port = colon != std::string::npos && text.find(':') == colon;
      if (is_ip(with_port ? text.substr(0, colon) : text) || text.starts_with('[')) continue;
      const YamlNode* item = list != nullptr && i < list->items.size() ? &list->items[i] : list;
      find(item, fmt::format("dns.recursors[{}]: \"{}\" is not an address", i, text), "write IP or IP:PORT");
    }
  }

  void services(const char* key, const ListOf<ServiceDefinition>& all, std::vector<std::string> (*faults_of)(const ServiceDefinition&)) {
    const YamlNode* list = at(key);
    for (std::size_t i = 0; i < all.size(); ++i) {
      const YamlNode* item = list != nullptr && i < list->items.size() ? &list->items[i] : list;
      for (const std::string& fault : faults_of(all[i]))
        find(item == nullptr ? nullptr : node_of(*item, fault), fmt::format("{}[{}]: {}", key, i, fault), {});
    }
  }

  // Where the field is that a fault begins with, such as "upstreams[1].bind"; as deep as the text goes.
  static const YamlNode* node_of(const YamlNode& service, std::string_view fault) {
    const YamlNode* node = &service;
    std::string_view path = fault.substr(0, fault.find_first_of(" :"));
    while (!path.empty()) {
      const auto end = std::min(path.find_first_of(".["), path.size());
      const YamlNode* next = node->find(path.substr(0, end));
      path.remove_prefix(end);
      if (next == nullptr) break;
      node = next;
      std::size_t item = 0;
      if (path.starts_with('[')) {
        const auto [stop, failure] = std::from_chars(path.data() + 1, path.data() + path.size(), item);
        if (failure != std::errc{} || item >= node->items.size()) break;
        node = &node->items[item];
        path.remove_prefix(static_cast<std::size_t>(stop - path.data()));
        if (path.starts_with(']')) path.remove_prefix(1);
      }
      if (path.starts_with('.')) path.remove_prefix(1);
    }
    return node;
  }

  const Source& source_;
  std::vector<YamlFinding>& findings_;
};

// "" withdraws the token of an earlier file, so it is not a blank setting. merge_tokens() applies it.
YamlNode without_withdrawn_tokens(YamlNode root) {
  for (YamlNode::Entry& section : root.entries)
    if (same_spelling(section.name, "tokens"))
      std::erase_if(section.value.entries, [](const YamlNode::Entry& entry) {
        return entry.value.kind == YamlNode::Kind::Scalar && entry.value.scalar.empty() && row_named(AgentTokens::table(), entry.name) != nullptr;
      });
  return root;
}

Source make_source(std::string name, YamlNode root, std::vector<YamlFinding>& findings) {
  join_address_lists(root);
  Source source{std::move(name), std::move(root), {}};
  const std::size_t before = findings.size();
  source.file = from_yaml<ConfigFile>(without_withdrawn_tokens(source.root), source.name, findings);
  for (YamlFinding& finding : std::span(findings).subspan(before))
    for (const std::string_view key : {"route", "split", "subsets", "failover", "allow", "deny"})
      if (finding.cause == ErrorCause::UnknownField && finding.path.ends_with(fmt::format("].{}", key))) finding.hint = "this is a mesh-wide setting: put it in a separate file and run 'meshctl apply'";
  if (findings.size() == before) Checker(source, findings).run();
  return source;
}

// Releases know these keys only in Consul's files, so a file that has them keeps Consul's rules.
bool has_consul_proxy_keys(const ServiceDefinition& service) {
  if (service.proxy.config != SidecarConfig{} || !service.proxy.socket_path.empty() || !socket_path_of(service).empty()) return true;
  const std::optional<Sidecar>& sidecar = service.connect.sidecar;
  return sidecar && (sidecar->proxy.config != SidecarConfig{} || *sidecar != Sidecar{.proxy = sidecar->proxy});
}

// Nothing if the file is one of Consul's. A file that is valid for both is meshd's.
std::optional<Source> native_source(const ConfigText& file, std::vector<YamlFinding>& findings) {
  std::vector<YamlFinding> errors;
  Source source = make_source(file.path, parse_document(file.text, file.path, errors), errors);
  const bool foreign = !errors.empty() || std::ranges::any_of(source.file.services, has_consul_proxy_keys);
  if (foreign && is_consul_file(file.text, file.path)) return std::nullopt;
  explain_lookalikes(file.text, file.path, errors);
  findings.insert(findings.end(), errors.begin(), errors.end());
  return source;
}

void add_file_sources(const ConfigTexts& texts, std::vector<Source>& sources, std::vector<YamlFinding>& findings) {
  ConsulSettings consul;
  for (const ConfigText& file : texts.yaml) {
    if (auto source = native_source(file, findings)) sources.push_back(std::move(*source));
    else consul.add(file.text, file.path, findings);
  }
  for (const auto& [path, text] : texts.consul) consul.add(text, path, findings);
  consul.legacy_addresses = texts.legacy_addresses;
  consul.has_https_certificate = std::ranges::any_of(sources, [](const Source& one) { return !one.file.https.certificate.empty(); });
  if (std::ranges::none_of(sources, [](const Source& one) { return one.file.node.has_value(); })) consul.host_name = texts.host_name;
  for (TranslatedFile& file : translate_consul_config(consul, findings)) {
    sources.push_back(make_source(file.path, std::move(file.root), findings));
    sources.back().without_effect = std::move(file.warnings);
  }
}

const Setting* setting_of_environment(std::string_view name) {
  for (const Setting& setting : kSettings)
    if (environment_name(setting.flag) == name) return &setting;
  return nullptr;
}

// MESHD_* variables that are meant for meshctl or the service manager.
bool is_foreign(std::string_view name) {
  constexpr std::string_view kForeign[] = {"MESHD_HTTP_ADDR", "MESHD_TOKEN_FILE", "MESHD_CACERT", "MESHD_CLIENT_CERT", "MESHD_CLIENT_KEY", "MESHD_TLS_SERVER_NAME",
                                           "MESHD_RECORD_PROBLEMS"};
  return std::ranges::count(kForeign, name) != 0;
}

void find_unknown_variable(const std::string& name, std::vector<YamlFinding>& findings) {
  std::vector<std::string> known;
  for (const Setting& setting : kSettings) known.push_back(environment_name(setting.flag));
  const std::vector<std::string_view> views(known.begin(), known.end());
  const auto near = near_miss(name, views);
  findings.push_back({"environment", {}, fmt::format("{} is not a known setting", name),
                      near ? fmt::format("did you mean {}?", *near) : std::string()});
}

std::vector<Source> all_sources(const ConfigSources& sources, const ConfigTexts& texts, std::vector<YamlFinding>& findings) {
  std::vector<Source> out;
  add_file_sources(texts, out, findings);
  for (const auto& [name, value] : sources.environment) {
    if (!name.starts_with("MESHD_") || is_foreign(name)) continue;
    if (const Setting* setting = setting_of_environment(name))
      out.push_back(make_source(fmt::format("environment {}", name), tree_of(setting->path, value), findings));
    else find_unknown_variable(name, findings);
  }
  for (const auto& [name, value] : sources.flags) {
    const auto* setting = std::find_if(std::begin(kSettings), std::end(kSettings),
                                       [&name = name](const Setting& s) { return s.flag == name; });
    CHECK(setting != std::end(kSettings), "flag --{} is no setting", name);
    out.push_back(make_source(fmt::format("flag --{}", name), tree_of(setting->path, value), findings));
  }
  return out;
}

// The wire form omits empty strings, so it cannot express that a later file withdraws a token.
void merge_tokens(const Source& source, AgentTokens& tokens) {
  for (const YamlNode::Entry& section : source.root.entries) {
    if (!same_spelling(section.name, "tokens")) continue;
    for (const YamlNode::Entry& entry : section.value.entries) {
      const FieldRow* row = row_named(AgentTokens::table(), entry.name);
      if (row != nullptr && entry.value.kind == YamlNode::Kind::Scalar)
        row->element->set_text(row->in(&tokens), entry.value.scalar);
    }
  }
}

// Encodings behind one another decode to their merge: single values replace, lists append (the protobuf wire rules).
Result<ConfigFile> merge(const std::vector<Source>& sources) {
  Bytes bytes;
  for (const Source& source : sources) encode_to(bytes, source.file);
  MESH_TRY(merged, decode<ConfigFile>(bytes));
  for (const Source& source : sources) merge_tokens(source, merged.tokens);
  return merged;
}

// A flag or variable that confines the agent to loopback also overrides wider `addresses` from files.
void confine_addresses(const ConfigSources& sources, Config& config) {
  const auto is_loopback = [](const std::string& list) {
    return std::ranges::all_of(split_addresses(list), [](const std::string& ip) { return ip.starts_with("127.") || ip == "::1"; });
  };
  const auto sets_client = [](const auto& one) { return one.first == "client" || one.first == "MESHD_CLIENT"; };
  const bool overridden = std::any_of(sources.flags.begin(), sources.flags.end(), sets_client) ||
                          std::any_of(sources.environment.begin(), sources.environment.end(), sets_client);
  if (!overridden || !is_loopback(config.client)) return;
  for (auto* address : {&config.addresses.http, &config.addresses.https, &config.addresses.dns})
    if (*address && !is_loopback(**address)) address->reset();
}

void find_repeated_services(const std::vector<Source>& sources, std::vector<YamlFinding>& findings) {
  std::map<std::string, std::string, NameLess> seen, settings;
  for (const Source& source : sources) {
    for (const ServiceDefinition& entry : source.file.service_settings)
      if (const auto [place, fresh] = settings.emplace(entry.name, source.name); !fresh)
        findings.push_back({source.name, {}, fmt::format("service_settings for '{}' are already defined in {}", entry.name, place->second), "merge the entries"});
    for (const ServiceDefinition& service : source.file.services) {
      const std::string& id = service.id.empty() ? service.name : service.id;
      const auto [place, fresh] = seen.emplace(id, source.name);
      if (!fresh)
        findings.push_back({source.name, {}, fmt::format("service '{}' is already defined in {}", id, place->second),
                            "give each instance its own id"});
    }
  }
}

template <class T>
void take(T& to, const std::optional<T>& from) {
  if (from) to = *from;
}

ClientTlsFiles client_tls_files(const auto& section) { return {section.ca.value_or(""), section.certificate.value_or(""), section.key.value_or("")}; }

Config::Traces effective_traces(const ConfigTraces& traces) {
  return {traces.to.value_or(""), traces.ratio.value_or(Config::Traces{}.ratio), traces.headers, traces.compression.value_or(TraceCompression::None), client_tls_files(traces)};
}

Config::Ports effective_ports(const ConfigPorts& ports) {
  Config::Ports out;
  take(out.http, ports.http);
  take(out.https, ports.https);
  take(out.dns, ports.dns);
  take(out.rpc, ports.rpc);
  take(out.gossip, ports.gossip);
  take(out.mesh, ports.mesh);
  take(out.gateway, ports.gateway);
  take(out.metrics, ports.metrics);
  take(out.forward, ports.forward);
  return out;
}

}  // namespace

static Config::Snapshots effective_snapshots(const ConfigSnapshots& written) {
  const Config::Snapshots defaults;
  return {written.interval.value_or(defaults.interval), written.keep.value_or(defaults.keep), written.dir.value_or(defaults.dir)};
}

static ConfigLibraryMode effective_library_mode(ConfigLibraryMode written) {
  written.enabled = written.enabled.value_or(false);
  return written;
}

std::string workload_socket(const Config& config) { return config.library_mode.socket.value_or(config.run_dir + "/workload.sock"); }

static void take_limits(Config& config, const ConfigLimits& limits) {
  take(config.http_max_conns_per_client, limits.http_max_conns_per_client);
  take(config.kv_mib, limits.kv_mib);
  take(config.proxy_threads, limits.proxy_threads);
  take(config.busy_poll_us, limits.busy_poll_us);
  take(config.buffer_mib, limits.buffer_mib);
  take(config.io_uring, limits.io_uring);
}

Config effective_config(const ConfigFile& file) {
  Config config;
  take(config.node, file.node);
  take(config.datacenter, file.datacenter);
  take(config.zone, file.zone);
  take(config.domain, file.domain);
  take(config.data_dir, file.data_dir);
  take(config.run_dir, file.run_dir);
  take(config.bind, file.bind);
  take(config.advertise, file.advertise);
  take(config.node_addresses.wan, file.advertise_wan);
  take(config.node_addresses.ipv4, file.advertise_ipv4);
  take(config.node_addresses.ipv6, file.advertise_ipv6);
  take(config.client, file.client);
  config.addresses = file.addresses;
  config.unix_sockets = file.unix_sockets;
  config.http_config = file.http_config;
  config.ui = file.ui;
  config.ui.enabled = file.ui.is_enabled();
  config.library_mode = effective_library_mode(file.library_mode);
  if (file.ports) config.ports = effective_ports(*file.ports);
  take(config.sidecars_enabled, file.sidecars.enabled);
  take(config.containers_only, file.containers_only);
  take(config.peering_gateway, file.peering.gateway);
  config.peering_advertise = file.peering.advertise;
  if (file.server) take(config.lease_reads, file.server->lease_reads);
  if (file.tls) take(config.tls_nettle, file.tls->nettle);
  if (file.tls) take(config.tls_grace, file.tls->grace);
  if (file.tls) take(config.tls_min_version, file.tls->min_version);
  config.join = file.join;
  take(config.dns, file.dns);
  config.meta = file.meta;
  config.checks = file.checks;
  take(config.script_checks, file.script_checks);
  take(config.script_socket, file.script_socket);
  config.https = file.https;
  take(config.http_socket, file.http_socket);
  config.tokens = file.tokens;
  config.token_persistence = {file.token_persistence.enabled.value_or(false), file.token_persistence.import_from.value_or("")};
  take_limits(config, file.limits.value_or(ConfigLimits{}));
  take(config.silence_timeout, file.silence_timeout);
  take(config.restart_drain_timeout, file.restart.drain_timeout);
  take(config.restart_max_draining, file.restart.max_draining);
  const ConfigLog log = file.log.value_or(ConfigLog{});
  take(config.log_level, log.level);
  take(config.log_format, log.format);
  take(config.log_requests, log.requests);
  take(config.log_requests_to, log.requests_to);
  take(config.log_audit_to, log.audit_to);
  config.traces = effective_traces(file.traces.value_or(ConfigTraces{}));
  config.check_tls = {client_tls_files(file.check_tls), file.check_tls.api_checks.value_or(false)};
  config.services = file.services;
  config.service_settings = file.service_settings;
  config.container_engines = file.container_engines;
  config.snapshots = effective_snapshots(file.snapshots.value_or(ConfigSnapshots{}));
  config.forward_proxy = file.forward_proxy;
  take(config.acme_dns_hook, file.acme.dns_hook);
  const ConfigAutopilot autopilot = file.autopilot.value_or(ConfigAutopilot{});
  take(config.autopilot.cleanup_dead_servers, autopilot.cleanup_dead_servers);
  take(config.autopilot.last_contact_threshold, autopilot.last_contact_threshold);
  take(config.autopilot.max_trailing_logs, autopilot.max_trailing_logs);
  take(config.autopilot.min_quorum, autopilot.min_quorum);
  take(config.remove_dead_servers_after, autopilot.remove_dead_servers_after);
  take(config.reap.ordinary, file.reap.after);
  take(config.reap.ephemeral, file.reap.ephemeral_after);
  take(config.reap.removal, file.reap.remove_after);
  take(config.autopilot.server_stabilization_time, autopilot.server_stabilization_time);
  take(config.command_level_max, autopilot.command_level_max);
  return config;
}

std::span<const Setting> settings() { return kSettings; }

FileSelection file_selection(const ConfigSources& sources, const ConfigTexts& texts) {
  std::vector<YamlFinding> findings;
  FileSelection selection{Config().data_dir, std::nullopt};
  for (const Source& source : all_sources(sources, texts, findings)) {
    take(selection.data_dir, source.file.data_dir);
    if (source.file.conf_dir_all_formats) selection.all_formats = source.file.conf_dir_all_formats;
  }
  return selection;
}

Result<Config> parse_config(const ConfigSources& sources, const ConfigTexts& texts) {
  std::vector<YamlFinding> findings;
  const std::vector<Source> all = all_sources(sources, texts, findings);
  find_repeated_services(all, findings);
  if (!findings.empty()) return findings_error(findings);
  MESH_TRY(merged, merge(all));
  Config::AddressTemplates templates = address_templates_of(merged);
  MESH_TRY_STATUS(resolve_addresses(merged, texts.list_interfaces));
  std::vector<std::string> unresolved = resolve_dual_stack(merged, texts.list_interfaces);
  Config config = effective_config(merged);
  config.node_addresses.templates = std::move(templates);
  config.without_effect = std::move(unresolved);
  config.written = std::make_shared<const ConfigFile>(std::move(merged));
  for (const Source& source : all) config.without_effect.insert(config.without_effect.end(), source.without_effect.begin(), source.without_effect.end());
  auto& domains = config.dns.alt_domains;
  if (!sources.consul.empty() && std::find(domains.begin(), domains.end(), "consul") == domains.end()) domains.emplace_back("consul");
  confine_addresses(sources, config);
  for (const auto& [section, files] : {std::pair{"traces", &config.traces.tls}, std::pair{"check_tls", &config.check_tls.files}})
    if (files->certificate.empty() != files->key.empty()) return error(Code::Invalid, "{0}.certificate and {0}.key must be set together", section);
  if (config.traces.tls != ClientTlsFiles{} && config.traces.to.starts_with("http:"))
    return error(Code::Invalid, "traces.ca and traces.certificate need an https:// URL in traces.to");
  const ConfigHttps& https = config.https;
  if (config.ports.need_https_files() && (https.certificate.empty() || https.key.empty() || (https.verify_clients && https.ca.empty())))
    return error(Code::Invalid, "ports.{} needs the files https.certificate and https.key{}", config.ports.https != kPortOff ? "https" : "forward",
                 https.verify_clients || config.ports.https != kPortOff ? "; https.verify_clients needs https.ca" : "");
  if (config.ports.metrics != kPortOff && config.http_config.allow_metrics_from.empty())
    return error(Code::Invalid, "ports.metrics requires http_config.allow_metrics_from; list the scrapers' networks, as in [10.0.0.9/32]");
  return config;
}

std::vector<std::string> config_warnings(const Config& config) {
  std::vector<std::string> warnings = config.without_effect;
  for (const std::string& path : config.skipped_files)
    warnings.push_back(path + " is skipped: set 'conf_dir_all_formats: true' in meshd.yaml to load it (the default once a new host has joined)");
  for (const std::string& entry : config.join)
    if (const auto source = parse_join_source(entry); !source.ok() && !(is_address_template(entry) && expand_address_template(entry, {}).ok()))
      warnings.push_back("join entry ignored: " + source.error().message);
  if (config.join.size() > kJoinSourcesMax) warnings.push_back(fmt::format("join: only the first {} entries are used", kJoinSourcesMax));
  for (const ServiceDefinition& service : config.services) {
    const bool served = config.sidecars_enabled || service.direct_port != 0;
    const std::string_view warning = served ? sidecar_warning(service) : connect_warning(service);
    if (!warning.empty()) warnings.push_back(fmt::format("service \"{}\": {}", service.name, warning));
  }
  for (const ServiceDefinition& service : config.services)
    if (!is_mesh_name(service.name, service.direct_port != 0))
      warnings.push_back(fmt::format("service \"{}\" will be in the catalog only, without a name in .{} or"
                                     " a certificate: {}", service.name, config.domain,
                                     is_reserved_name(service.name) ? "DNS reserves this name" : "use at most 63 letters, digits and hyphens"));
  return warnings;
}

Result<ServiceFile> read_service_file(std::string_view text, std::string_view file) {
  std::vector<YamlFinding> findings;
  std::vector<Source> sources;
  add_file_sources({.yaml = {{std::string(file), std::string(text)}}, .consul = {}}, sources, findings);
  const Source& source = sources.front();
  if (findings.empty() && source.file.services.empty() && source.file.checks.empty())
    findings.push_back({std::string(file), {}, "there are no services", "begin with 'services:' and a list"});
  if (!findings.empty()) return findings_error(findings);
  ServiceFile out{source.file.services, source.file.checks, source.without_effect};
  for (const YamlNode::Entry& entry : source.root.entries) {
    if (same_spelling(entry.name, "services") || same_spelling(entry.name, "checks") || entry.mark.line == 0) continue;
    out.warnings.push_back(YamlFinding{source.name, entry.mark, entry.name + " has no effect", "agent settings belong in meshd.yaml or conf.d"}.to_string());
  }
  return out;
}

}  // namespace mesh::model
