// The configuration of a daemon: as written (ConfigFile, one per file, every key optional) and as it is in force
// (Config, all defaults filled in). Sources, weakest first: the main file, conf.d/*.yaml in order of name, Consul's files, environment
// variables MESHD_*, flags. Lists of later sources are appended, single values replace.
//
// All faults are reported at once, each with file, line, column, the value and a hint. No I/O; any thread.
// To add a key: a field line below, its default in Config, its transfer in config.cc, a row in docs/reference/configuration.md,
// and, if it may be given as a flag, a row in settings().
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/schema/message.h"
#include "base/result.h"
#include "base/silence.h"
#include "base/time.h"
#include "base/text/yaml.h"
#include "model/cluster/autopilot.h"
#include "model/cluster/reap.h"
#include "model/config/address_template.h"
#include "model/config/ui_config.h"
#include "model/service/service.h"

namespace mesh::model {

// Marks a key or section that a reload applies (AgentPart::commit_reload). Any other change needs a restart.
inline constexpr FieldFlags kReloadable = 128;

#define MESH_CONFIG_PORTS_FIELDS(F)                                                                        \
  F(1, std::optional<std::int32_t>, http, "HTTP", "HTTP API; default 8500")                                \
  F(2, std::optional<std::int32_t>, https, "HTTPS", "the same by TLS; default -1")                         \
  F(3, std::optional<std::int32_t>, dns, "DNS", "DNS over UDP and TCP; default 8600")                      \
  F(4, std::optional<std::int32_t>, rpc, "RPC", "server RPC; default 8300")                                \
  F(5, std::optional<std::int32_t>, gossip, "Gossip", "gossip; default 8301")                              \
  F(6, std::optional<std::int32_t>, mesh, "Mesh", "inbound mesh traffic; default 8303")                    \
  F(7, std::optional<std::int32_t>, gateway, "Gateway", "mesh gateway; default 8304") \
  F(8, std::optional<std::int32_t>, metrics, "Metrics", "serves only /metrics, on the bind address; default -1") \
  F(9, std::optional<std::int32_t>, forward, "Forward", "serves only people's logins and connections, on the bind address; default -1")
struct ConfigPorts {
  MESH_MESSAGE(ConfigPorts, MESH_CONFIG_PORTS_FIELDS)
};

#define MESH_CONFIG_SERVER_FIELDS(F) \
  F(1, std::optional<bool>, lease_reads, "LeaseReads", "a leader answers default reads without asking the others; default true")
struct ConfigServer {
  MESH_MESSAGE(ConfigServer, MESH_CONFIG_SERVER_FIELDS)
};

// Whom a question is sent to: one after the other, in their order or in any; or, when the first is slow, to the next as well.
#define MESH_RECURSOR_STRATEGY_VALUES(E) E(0, Sequential, "sequential") E(1, Random, "random") E(2, Parallel, "parallel")
MESH_ENUM(RecursorStrategy, std::uint8_t, MESH_RECURSOR_STRATEGY_VALUES)

#define MESH_CONFIG_DNS_FIELDS(F)                                                                          \
  F(1, ListOf<std::string>, recursors, "Recursors", "resolvers for other names: IP or IP:PORT")            \
  F(2, std::optional<Duration>, service_ttl, "ServiceTTL", "of answers about services; default 0s")        \
  F(3, std::optional<Duration>, node_ttl, "NodeTTL", "of answers about nodes; default 0s")                 \
  F(4, std::optional<bool>, only_passing, "OnlyPassing", "instances with a warning are left out; default false") \
  F(5, ListOf<std::string>, alt_domains, "AltDomains", "answered as `domain` is, such as consul")          \
  F(6, MapOf<Duration>, service_ttls, "ServiceTTLs", "by service, or by a beginning with * behind it")     \
  F(7, std::optional<Duration>, negative_ttl, "NegativeTTL", "of a name that is not there; default 0s")    \
  F(8, std::optional<std::uint32_t>, a_record_limit, "ARecordLimit", "addresses in an answer; default 0: as many as fit") \
  F(9, std::optional<bool>, near, "Near", "nearest instances first, instead of shuffled; default false")   \
  F(10, std::optional<bool>, prefer_zone, "PreferZone", "those of this host's zone alone, while it has any; default false") \
  F(11, std::optional<RecursorStrategy>, recursor_strategy, "RecursorStrategy", "default sequential")      \
  F(12, std::optional<Duration>, recursor_timeout, "RecursorTimeout", "for each; default 2s")
struct ConfigDns {
  MESH_MESSAGE(ConfigDns, MESH_CONFIG_DNS_FIELDS)
};

#define MESH_CONFIG_LOG_FIELDS(F)                                                                          \
  F(1, std::optional<std::string>, level, "Level", "debug, info, warn, error; default info", kReloadable)  \
  F(2, std::optional<std::string>, format, "Format", "text, json; default text", kReloadable)              \
  F(3, std::optional<double>, requests, "Requests", "share of HTTP requests that get a line, 0 to 1; default 0", kReloadable) \
  F(4, std::optional<std::string>, requests_to, "RequestsTo", "a file for these lines, or unix: and a socket; default: the log itself") \
  F(5, std::optional<std::string>, audit_to, "AuditTo", "of writes and refusals of the API: a file, unix: and a socket, or log; default: none", kSecurity)
struct ConfigLog {
  MESH_MESSAGE(ConfigLog, MESH_CONFIG_LOG_FIELDS)
};

#define MESH_CONFIG_CHECK_TLS_FIELDS(F)                                                                    \
  F(1, std::optional<std::string>, ca, "CA", "PEM file or directory, trusted in addition to the system's CAs") \
  F(2, std::optional<std::string>, certificate, "Certificate", "client certificate chain file")            \
  F(3, std::optional<std::string>, key, "Key", "its private key file")                                     \
  F(4, std::optional<bool>, api_checks, "APIChecks", "checks registered through the API also present it; default false")
struct ConfigCheckTls {
  MESH_MESSAGE(ConfigCheckTls, MESH_CONFIG_CHECK_TLS_FIELDS)
};

#define MESH_TRACE_COMPRESSION_VALUES(E) E(0, None, "none") E(1, Gzip, "gzip")
MESH_ENUM(TraceCompression, std::uint8_t, MESH_TRACE_COMPRESSION_VALUES)

#define MESH_CONFIG_TRACES_FIELDS(F)                                                                       \
  F(1, std::optional<std::string>, to, "To", "http or https URL of a collector that takes OTLP; default: none, nothing is recorded") \
  F(2, std::optional<double>, ratio, "Ratio", "share of requests that begin a trace and are recorded, 0 to 1; default 0.01") \
  F(3, MapOf<std::string>, headers, "Headers", "sent with every export")                                   \
  F(4, std::optional<TraceCompression>, compression, "Compression", "default none")                        \
  F(5, std::optional<std::string>, ca, "CA", "PEM file or directory; default: the system's CAs", kSecurity) \
  F(6, std::optional<std::string>, certificate, "Certificate", "client certificate chain file")            \
  F(7, std::optional<std::string>, key, "Key", "its private key file")
struct ConfigTraces {
  MESH_MESSAGE(ConfigTraces, MESH_CONFIG_TRACES_FIELDS)
};

#define MESH_CONFIG_LIMITS_FIELDS(F)                                                                       \
  F(1, std::optional<std::int32_t>, http_max_conns_per_client, "HTTPMaxConnsPerClient", "default 0: as many as are still free") \
  F(2, std::optional<std::uint32_t>, kv_mib, "KVMiB", "what keys may take in each server's memory; default 512") \
  F(3, std::optional<std::uint32_t>, proxy_threads, "ProxyThreads", "default: one for each usable CPU, 16 at most") \
  F(4, std::optional<std::uint32_t>, busy_poll_us, "BusyPollUs", "microseconds for which the proxy's threads stay awake after bytes came; default 0") \
  F(5, std::optional<bool>, io_uring, "IOUring", "the threads of proxy and API send through it where the kernel lets them; default true") \
  F(6, std::optional<std::uint32_t>, buffer_mib, "BufferMiB", "for data that waits for slow readers; default: fitted to the available memory")
struct ConfigLimits {
  MESH_MESSAGE(ConfigLimits, MESH_CONFIG_LIMITS_FIELDS)
};

#define MESH_CONFIG_SNAPSHOTS_FIELDS(F)                                                                    \
  F(1, std::optional<Duration>, interval, "Interval", "between saved states of a server; 0s: none; default 1h") \
  F(2, std::optional<std::uint32_t>, keep, "Keep", "how many stay; default 24")                            \
  F(3, std::optional<std::string>, dir, "Dir", "default: snapshots in data_dir")
struct ConfigSnapshots {
  MESH_MESSAGE(ConfigSnapshots, MESH_CONFIG_SNAPSHOTS_FIELDS)
};

#define MESH_CONFIG_AUTOPILOT_FIELDS(F)                                                                    \
  F(1, std::optional<bool>, cleanup_dead_servers, "CleanupDeadServers", "a dead server loses its vote where that helps the others; default true") \
  F(2, std::optional<Duration>, server_stabilization_time, "ServerStabilizationTime", "a new server keeps up for so long before it votes; default 500ms") \
  F(3, std::optional<std::uint32_t>, command_level_max, "CommandLevelMax", "the servers use nothing that needs a higher command level; default: what all of them know") \
  F(4, std::optional<std::uint64_t>, min_quorum, "MinQuorum", "so many servers keep their vote, dead or not; default 0") \
  F(5, std::optional<Duration>, last_contact_threshold, "LastContactThreshold", "a server that was not heard for longer is not well; default 2s") \
  F(6, std::optional<std::uint64_t>, max_trailing_logs, "MaxTrailingLogs", "nor is one that lacks more entries; default 250") \
  F(7, std::optional<Duration>, remove_dead_servers_after, "RemoveDeadServersAfter", "permanently remove a server after this much downtime; default 0s: never")
struct ConfigAutopilot {
  MESH_MESSAGE(ConfigAutopilot, MESH_CONFIG_AUTOPILOT_FIELDS)
};

#define MESH_CONFIG_REAP_FIELDS(F)                                                                             \
  F(1, std::optional<Duration>, after, "After", "downtime before a host leaves the catalog; default 72h")      \
  F(2, std::optional<Duration>, ephemeral_after, "EphemeralAfter", "downtime before an ephemeral host is removed; default 5m") \
  F(3, std::optional<Duration>, remove_after, "RemoveAfter", "downtime before a reaped host is removed; default 2160h")
struct ConfigReap {
  MESH_MESSAGE(ConfigReap, MESH_CONFIG_REAP_FIELDS)
};

#define MESH_CONFIG_RESTART_FIELDS(F)                                                                      \
  F(1, std::optional<Duration>, drain_timeout, "DrainTimeout", "of a replaced process; default 15m")       \
  F(2, std::optional<std::uint32_t>, max_draining, "MaxDraining", "replaced processes; default 32")
struct ConfigRestart {
  MESH_MESSAGE(ConfigRestart, MESH_CONFIG_RESTART_FIELDS)
};

#define MESH_CONFIG_TLS_FIELDS(F) \
  F(1, std::optional<bool>, nettle, "Nettle", "it does the arithmetic of handshakes; default true") \
  F(2, std::optional<Duration>, grace, "Grace", "for certificates that expired while no server signed; default 0s: none") \
  F(3, std::optional<std::string>, min_version, "MinVersion", "1.2 or 1.3; default 1.2", kConsulSecurity)
struct ConfigTls {
  MESH_MESSAGE(ConfigTls, MESH_CONFIG_TLS_FIELDS)
};

#define MESH_CONFIG_HTTPS_FIELDS(F)                                                          \
  F(1, std::string, certificate, "Certificate", "file: its chain in PEM, the own one first") \
  F(2, std::string, key, "Key", "file: its private key in PEM")                              \
  F(3, std::string, ca, "CA", "file: the roots of clients' certificates")                    \
  F(4, bool, verify_clients, "VerifyClients", "a client needs one", kConsulSecurity)
struct ConfigHttps {
  MESH_MESSAGE(ConfigHttps, MESH_CONFIG_HTTPS_FIELDS)
};

#define MESH_CONFIG_ADDRESSES_FIELDS(F)                                  \
  F(1, std::optional<std::string>, http, "HTTP", "default: client")      \
  F(2, std::optional<std::string>, https, "HTTPS", "default: client")    \
  F(3, std::optional<std::string>, dns, "DNS", "default: client")
struct ConfigAddresses {
  MESH_MESSAGE(ConfigAddresses, MESH_CONFIG_ADDRESSES_FIELDS)
};

#define MESH_CONFIG_HTTP_FIELDS(F)                                                           \
  F(1, ListOf<std::string>, block_endpoints, "BlockEndpoints", "path prefixes that get 403", kConsulSecurity) \
  F(2, ListOf<std::string>, allow_write_http_from, "AllowWriteHTTPFrom", "client networks; default: all", kConsulSecurity) \
  F(3, std::optional<bool>, remote_diagnostics, "RemoteDiagnostics", "serve ?node= requests and report traffic", kSecurity) \
  F(4, ListOf<std::string>, allow_metrics_from, "AllowMetricsFrom", "client networks of ports.metrics; default: none", kSecurity)
struct ConfigHttp {
  MESH_MESSAGE(ConfigHttp, MESH_CONFIG_HTTP_FIELDS)
};

#define MESH_CONFIG_PEERING_FIELDS(F)                                                       \
  F(1, std::optional<bool>, gateway, "Gateway", "be a dedicated mesh gateway; default false") \
  F(2, ListOf<std::string>, advertise, "Advertise", "HOST:PORT at which peers reach this gateway")
struct ConfigPeering {
  MESH_MESSAGE(ConfigPeering, MESH_CONFIG_PEERING_FIELDS)
};

#define MESH_CONFIG_SIDECARS_FIELDS(F) \
  F(1, std::optional<bool>, enabled, "Enabled", "serve the port of each sidecar_service, and Nomad Connect jobs; default false")
struct ConfigSidecars {
  MESH_MESSAGE(ConfigSidecars, MESH_CONFIG_SIDECARS_FIELDS)
};

#define MESH_CONFIG_LIBRARY_MODE_FIELDS(F)                                                            \
  F(1, std::optional<bool>, enabled, "Enabled", "serve the Workload API and xDS; default false")      \
  F(2, std::optional<std::string>, socket, "Socket", "default: workload.sock in run_dir")             \
  F(3, std::optional<std::uint16_t>, port, "Port", "an additional listener on 127.0.0.1")             \
  F(4, std::optional<std::string>, jwt_issuer, "JWTIssuer", "URL for the iss claim and OIDC discovery")
struct ConfigLibraryMode {
  MESH_MESSAGE(ConfigLibraryMode, MESH_CONFIG_LIBRARY_MODE_FIELDS)
};

// Secrets; empty: none.
#define MESH_CONFIG_TOKENS_FIELDS(F)                                                                  \
  F(1, std::string, for_anybody, "Default", "of callers without one, instead of the anonymous token") \
  F(2, std::string, for_dns, "DNS", "what DNS may tell; default: as these", kConsulSecurity)          \
  F(3, std::string, for_operators, "Operator", "of root and group mesh on the socket, towards the servers")
struct AgentTokens {
  MESH_MESSAGE(AgentTokens, MESH_CONFIG_TOKENS_FIELDS)
};

#define MESH_CONFIG_ACME_FIELDS(F) F(1, std::optional<std::string>, dns_hook, "DNSHook", "publishes the records of dns-01 challenges")
struct ConfigAcme {
  MESH_MESSAGE(ConfigAcme, MESH_CONFIG_ACME_FIELDS)
};

#define MESH_CONFIG_FORWARD_PROXY_FIELDS(F)                                        \
  F(1, std::optional<std::string>, url, "URL", "http://[USER:PASSWORD@]HOST:PORT") \
  F(2, ListOf<std::string>, no_proxy, "NoProxy", "domains and networks that are reached directly")
struct ConfigForwardProxy {
  MESH_MESSAGE(ConfigForwardProxy, MESH_CONFIG_FORWARD_PROXY_FIELDS)
};

#define MESH_CONFIG_TOKEN_PERSISTENCE_FIELDS(F)                                                          \
  F(1, std::optional<bool>, enabled, "Enabled", "save tokens that are set through the API; default false") \
  F(2, std::optional<std::string>, import_from, "ImportFrom", "a Consul agent's data directory")
struct ConfigTokenPersistence {
  MESH_MESSAGE(ConfigTokenPersistence, MESH_CONFIG_TOKEN_PERSISTENCE_FIELDS)
};

#define MESH_CONFIG_FILE_FIELDS(F)                                                                         \
  F(1, std::optional<std::string>, node, "Node", "name of this host in the mesh; default: the host name")  \
  F(2, std::optional<std::string>, datacenter, "Datacenter", "default dc1")                                \
  F(3, std::optional<std::string>, domain, "Domain", "of DNS names; default mesh")                         \
  F(4, std::optional<std::string>, data_dir, "DataDir", "state; default /var/lib/meshd")                   \
  F(5, std::optional<std::string>, run_dir, "RunDir", "sockets; default /run/meshd")                       \
  F(6, std::optional<std::string>, bind, "Bind", "address for gossip, RPC and mesh; default: of the default route") \
  F(7, std::optional<std::string>, advertise, "Advertise", "what others dial; default: bind")              \
  F(8, std::optional<std::string>, client, "Client", "address for HTTP API and DNS; default 127.0.0.1")    \
  F(9, std::optional<ConfigPorts>, ports, "Ports", "-1: off, 0: any free one")                             \
  F(10, std::optional<ConfigServer>, server, "Server", "")                                                 \
  F(11, ListOf<std::string>, join, "Join", "HOST[:PORT], exec=COMMAND or provider=...")                    \
  F(12, std::optional<ConfigDns>, dns, "DNS", "", kReloadable)                                             \
  F(13, std::optional<ConfigLog>, log, "Log", "")                                                          \
  F(14, ListOf<ServiceDefinition>, services, "Services", "what runs on this host", kReloadable)            \
  F(15, std::optional<ConfigLimits>, limits, "Limits", "")                                                 \
  F(16, std::optional<ConfigSnapshots>, snapshots, "Snapshots", "saved states that a server keeps")        \
  F(17, std::optional<ConfigAutopilot>, autopilot, "Autopilot", "which servers vote")                      \
  F(18, std::optional<std::string>, zone, "Zone", "hosts of one zone are near each other; default: none")  \
  F(19, std::optional<ConfigTls>, tls, "TLS", "")                                                          \
  F(20, std::optional<ConfigTraces>, traces, "Traces", "spans of HTTP requests", kReloadable)              \
  F(21, MapOf<std::string>, meta, "Meta", "free pairs of this node", kReloadable)                          \
  F(22, ListOf<CheckDefinition>, checks, "Checks", "of this node, or with service_id of one of its services", kReloadable) \
  F(23, std::optional<ScriptChecks>, script_checks, "ScriptChecks", "off, local or all; default off", kReloadable) \
  F(24, ConfigHttps, https, "HTTPS", "files for ports.https", kReloadable)                                 \
  F(25, std::optional<std::string>, http_socket, "HTTPSocket", "a further unix socket of the HTTP API")    \
  F(26, AgentTokens, tokens, "Tokens", "that stand for callers without one", kReloadable)                  \
  F(27, std::optional<std::string>, script_socket, "ScriptSocket", "of the unit that runs scripts; default: the agent does", kSecurity) \
  F(64, ConfigAddresses, addresses, "Addresses", "listen addresses that override client")                  \
  F(65, UpstreamSocket, unix_sockets, "UnixSockets", "permissions of agent.sock and http_socket")          \
  F(66, ConfigHttp, http_config, "HTTPConfig", "API restrictions that apply in addition to ACLs")          \
  F(82, ConfigReap, reap, "Reap", "removal of vanished hosts") \
  F(88, ConfigRestart, restart, "Restart", "graceful replacement") \
  F(110, ConfigCheckTls, check_tls, "CheckTLS", "TLS files for health checks", kReloadable) \
  F(120, std::optional<bool>, conf_dir_all_formats, "ConfDirAllFormats", "also load *.yml, *.json and *.hcl", kReloadable) \
  F(130, ConfigAcme, acme, "ACME", "automatic HTTPS; servers only") \
  F(131, ConfigForwardProxy, forward_proxy, "ForwardProxy", "for ACME, OIDC and JWKS requests") \
  F(135, ConfigUi, ui, "UI", "the web UI") \
  F(140, ListOf<std::string>, container_engines, "ContainerEngines", "API sockets of Docker or Podman", kReloadable) \
  F(141, std::optional<bool>, containers_only, "ContainersOnly", "all workloads come from meshd-netns; meshd-steer is not used") \
  F(145, ConfigTokenPersistence, token_persistence, "TokenPersistence", "of tokens that are set through the API") \
  F(147, ConfigSidecars, sidecars, "Sidecars", "Consul Connect sidecars without Envoy") \
  F(150, ConfigPeering, peering, "Peering", "this host's mesh gateway") \
  F(151, std::optional<std::string>, advertise_wan, "AdvertiseWAN", "the node's wan tagged address") \
  F(152, std::optional<std::string>, advertise_ipv4, "AdvertiseIPv4", "the node's lan_ipv4 tagged address") \
  F(153, std::optional<std::string>, advertise_ipv6, "AdvertiseIPv6", "the node's lan_ipv6 tagged address") \
  F(170, ConfigLibraryMode, library_mode, "LibraryMode", "identities and routes for applications") \
  F(180, std::optional<Duration>, silence_timeout, "SilenceTimeout", "before a silent host loses its connections and sessions; default 30s") \
  F(190, ListOf<ServiceDefinition>, service_settings, "ServiceSettings", "host settings of applications that register themselves", kReloadable)
struct ConfigFile {
  MESH_MESSAGE(ConfigFile, MESH_CONFIG_FILE_FIELDS)
};

inline constexpr std::int32_t kPortOff = -1;
inline constexpr std::string_view kAuditToLog = "log";  // the lines go where those of requests do

inline constexpr Duration kSnapshotIntervalMin = minutes(1);
inline constexpr Duration kTlsGraceMax = hours(30 * 24);
inline constexpr Duration kDrainTimeoutMax = hours(7 * 24);
inline constexpr std::uint32_t kDrainingProcessesMax = 64;
inline constexpr std::uint32_t kSnapshotsKeptMax = 10'000;
inline constexpr std::uint32_t kProxyThreadsUsual = 16;
inline constexpr std::uint32_t kProxyThreadsMax = 64;
inline constexpr std::size_t kContainerEnginesMax = 8;
inline constexpr std::uint32_t kBusyPollUsMax = 10'000;
inline constexpr std::uint32_t kBufferMibMin = 8;
inline constexpr std::uint32_t kBufferMibMax = 65'536;
inline constexpr std::uint32_t kKvMibMax = 768;  // so that a saved state, 1 GiB at most, can come back

// The files of a TLS client that connects to a server outside the mesh. Each may be empty.
struct ClientTlsFiles {
  std::string ca{};
  std::string certificate{};
  std::string key{};
  friend bool operator==(const ClientTlsFiles&, const ClientTlsFiles&) = default;
};

struct Config {
  friend bool operator==(const Config&, const Config&) = default;

  struct Ports {
    std::int32_t http = 8500;
    std::int32_t https = kPortOff;
    std::int32_t dns = 8600;
    std::int32_t rpc = 8300;
    std::int32_t gossip = 8301;
    std::int32_t mesh = 8303;
    std::int32_t gateway = 8304;
    std::int32_t metrics = kPortOff;
    std::int32_t forward = kPortOff;
    [[nodiscard]] bool need_https_files() const { return https != kPortOff || forward != kPortOff; }
    friend bool operator==(const Ports&, const Ports&) = default;
  };
  std::shared_ptr<const ConfigFile> written{};  // the merged sources, without defaults
  std::string node;  // empty: the host name
  std::string datacenter = "dc1";
  std::string zone;  // empty: none
  std::string domain = "mesh";
  std::string data_dir = "/var/lib/meshd";
  std::string run_dir = "/run/meshd";
  std::string bind;       // empty: the address of the default route
  std::string advertise;  // empty: bind
  std::string client = "127.0.0.1";  // this and `addresses` hold one or more addresses, separated by spaces
  ConfigAddresses addresses{};
  [[nodiscard]] std::vector<std::string> http_addresses() const { return split_addresses(addresses.http.value_or(client)); }
  [[nodiscard]] std::vector<std::string> https_addresses() const { return split_addresses(addresses.https.value_or(client)); }
  [[nodiscard]] std::vector<std::string> dns_addresses() const { return split_addresses(addresses.dns.value_or(client)); }
  [[nodiscard]] std::string http_address() const { return http_addresses().front(); }
  [[nodiscard]] std::string https_address() const { return https_addresses().front(); }
  [[nodiscard]] std::string dns_address() const { return dns_addresses().front(); }
  UpstreamSocket unix_sockets{};
  ConfigHttp http_config{};
  ConfigUi ui{};
  ConfigLibraryMode library_mode{};  // `enabled` is always set
  Ports ports;
  bool lease_reads = true;
  bool tls_nettle = true;
  Duration tls_grace{};
  std::string tls_min_version = "1.2";
  std::vector<std::string> join;
  ConfigDns dns{};  // as written: its defaults are those of agent/dns/settings.h and forwarder.h
  MapOf<std::string> meta{};
  std::vector<CheckDefinition> checks{};
  ScriptChecks script_checks = ScriptChecks::Off;
  std::string script_socket{};  // empty: none
  ConfigHttps https{};
  std::string http_socket{};  // empty: none
  AgentTokens tokens{};
  struct TokenPersistence {
    bool enabled = false;
    std::string import_from{};  // empty: none
    bool operator==(const TokenPersistence&) const = default;
  };
  TokenPersistence token_persistence;
  std::vector<std::string> without_effect{};  // keys of Consul's files, a sentence each
  std::vector<std::string> source_paths{};    // the files and directories that a daemon read
  std::vector<std::string> skipped_files{};   // in conf.d, because conf_dir_all_formats is off
  std::int32_t http_max_conns_per_client = 0;  // 0: as many as are still free
  std::uint32_t kv_mib = 512;
  std::uint32_t proxy_threads = 0;  // 0: one for each usable CPU, kProxyThreadsUsual at most
  std::uint32_t busy_poll_us = 0;
  bool io_uring = true;
  std::uint32_t buffer_mib = 0;  // 0: fitted to the available memory
  Duration silence_timeout = kSilenceTimeout;
  Duration restart_drain_timeout = minutes(15);
  std::uint32_t restart_max_draining = 32;
  bool sidecars_enabled = false;
  bool containers_only = false;
  bool peering_gateway = false;
  std::vector<std::string> peering_advertise{};
  struct AddressTemplates {  // as written; empty if the setting is not a template
    std::string bind{};
    std::string advertise{};
    friend bool operator==(const AddressTemplates&, const AddressTemplates&) = default;
  };
  struct NodeAddresses {  // beyond `bind` and `advertise`
    std::string wan{};    // empty: advertise
    std::string ipv4{};   // empty: none, or advertise
    std::string ipv6{};   // likewise
    AddressTemplates templates{};
    friend bool operator==(const NodeAddresses&, const NodeAddresses&) = default;
  };
  NodeAddresses node_addresses{};
  std::string log_level = "info";
  std::string log_format = "text";
  double log_requests = 0;
  std::string log_requests_to;  // empty: the log itself
  std::string log_audit_to;     // empty: nowhere; kAuditToLog
  struct Traces {
    std::string to;  // empty: none
    double ratio = 0.01;
    MapOf<std::string> headers{};
    TraceCompression compression = TraceCompression::None;
    ClientTlsFiles tls{};
    friend bool operator==(const Traces&, const Traces&) = default;
  };
  Traces traces{};
  struct CheckTls {
    ClientTlsFiles files{};
    bool api_checks = false;
    friend bool operator==(const CheckTls&, const CheckTls&) = default;
  };
  CheckTls check_tls{};
  std::vector<ServiceDefinition> services;
  std::vector<ServiceDefinition> service_settings{};
  std::vector<std::string> container_engines{};
  struct Snapshots {
    Duration interval = hours(1);
    std::uint32_t keep = 24;
    std::string dir;  // empty: in data_dir
    friend bool operator==(const Snapshots&, const Snapshots&) = default;
  };
  Snapshots snapshots{};
  std::string acme_dns_hook{};  // empty: none
  ConfigForwardProxy forward_proxy{};
  Autopilot autopilot = kDefaultAutopilot;
  Duration remove_dead_servers_after{};
  ReapTimeouts reap{};
  std::uint32_t command_level_max = UINT32_MAX;
};

[[nodiscard]] std::string workload_socket(const Config& config);

// A single value that may be given as a flag (--http-port) or in the environment (MESHD_HTTP_PORT).
struct Setting {
  std::string_view flag;
  std::string_view path;   // key in the file, e.g. "ports.http"
  std::string_view value;  // placeholder
  std::string_view help;
};
[[nodiscard]] std::span<const Setting> settings();

struct ConfigSources {
  std::string file;                                            // empty: none
  std::string directory;                                       // its *.yaml, in order of name; empty or missing: none
  std::vector<std::pair<std::string, std::string>> environment;  // all of it; what is not MESHD_* is ignored
  std::vector<std::pair<std::string, std::string>> flags;        // name without dashes, value
  std::vector<std::string> consul{};                           // files and folders of Consul's (consul_config.h), behind these
  bool may_be_pipe = false;                                    // the file: a person names it and waits for the answer
  bool joining = false;                                        // read as the host will once it has joined
};

using ListInterfaces = Result<std::vector<InterfaceAddress>> (*)();

struct ConfigText {
  std::string path;
  std::string text;
};
// The contents of the files that a ConfigSources names, in order. cli/config_files.h reads them.
struct ConfigTexts {
  std::vector<ConfigText> yaml;  // or JSON or HCL; a file with Consul's keys is read as one of `consul`
  std::vector<ConfigText> consul;
  ListInterfaces list_interfaces = nullptr;  // null: address templates are parsed but not evaluated
  bool legacy_addresses = false;             // see ConsulSettings
  std::string host_name{};                   // likewise
};

// Errors: Invalid, with one line per validation error.
[[nodiscard]] Result<Config> parse_config(const ConfigSources& sources, const ConfigTexts& texts);

// The settings that decide which files are read, and how. Errors are left for parse_config() to report.
struct FileSelection {
  std::string data_dir;
  std::optional<bool> all_formats;
};
[[nodiscard]] FileSelection file_selection(const ConfigSources& sources, const ConfigTexts& texts);

// Fills in the defaults.
[[nodiscard]] Config effective_config(const ConfigFile& file);

// What is valid and may not be meant, a sentence each.
[[nodiscard]] std::vector<std::string> config_warnings(const Config& config);

struct ServiceFile {
  std::vector<ServiceDefinition> services;
  std::vector<CheckDefinition> checks;
  std::vector<std::string> warnings;  // keys that have no effect
};
// The services and checks of one file of conf.d, checked as there. Invalid with all findings.
[[nodiscard]] Result<ServiceFile> read_service_file(std::string_view text, std::string_view file);

}  // namespace mesh::model
