// Services: what a host's owner declares (ServiceDefinition: YAML, HTTP API) and what the catalog holds of it
// (ServiceInstance). Both share most fields, so a field that both have is one line in MESH_SERVICE_SHARED_FIELDS
// or MESH_SERVICE_MORE_FIELDS.
// JSON is Consul's agent service and catalog NodeService. Plain values; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "model/service/check.h"
#include "model/ids.h"
#include "model/service/owner.h"
#include "model/peering/service_key.h"
#include "model/routing/client_limits.h"
#include "model/row.h"

namespace mesh::model {

#define MESH_PROTOCOL_VALUES(E) E(0, Tcp, "tcp") E(1, Http, "http") E(2, Http2, "http2") E(3, Grpc, "grpc")
MESH_ENUM(Protocol, std::uint8_t, MESH_PROTOCOL_VALUES)

// How a program learns who calls it: a header of HAProxy's PROXY protocol before the caller's first byte.
#define MESH_PROXY_PROTOCOL_VALUES(E) E(0, None, "none") E(1, V1, "v1") E(2, V2, "v2")
MESH_ENUM(ProxyProtocol, std::uint8_t, MESH_PROXY_PROTOCOL_VALUES)

// What becomes of callers from other hosts that dial a service's own port past the mesh. The later, the stricter.
#define MESH_EXPOSURE_VALUES(E) E(0, Open, "open") E(1, Count, "count") E(2, Mesh, "mesh")
MESH_ENUM(Exposure, std::uint8_t, MESH_EXPOSURE_VALUES)

// The addresses of its host on which a service's exposure applies.
#define MESH_EXPOSURE_SCOPE_VALUES(E) E(0, Host, "host") E(1, Service, "service")
MESH_ENUM(ExposureScope, std::uint8_t, MESH_EXPOSURE_SCOPE_VALUES)

// A port of a service: where the program listens and under which port the service's mesh address answers for it.
#define MESH_SERVICE_PORT_FIELDS(F)                                                                          \
  F(1, std::string, name, "Name", "default main; unique in the service")                                     \
  F(2, std::uint16_t, port, "Port", "where the program listens")                                             \
  F(3, Protocol, protocol, "Protocol", "what is spoken there, never guessed")                                \
  F(4, std::uint16_t, mesh_port, "MeshPort", "at the mesh address; default: the port", kOmitEmpty) \
  F(20, bool, is_default, "Default", "makes it the main port; never in the catalog", kOmitEmpty)
struct ServicePort {
  MESH_MESSAGE(ServicePort, MESH_SERVICE_PORT_FIELDS)
};

// See udp_ports.h.
#define MESH_UDP_PORT_FIELDS(F)                                                 \
  F(1, std::uint16_t, port, "Port", "where the application listens", kShorthand) \
  F(2, std::uint16_t, mesh_port, "MeshPort", "at the mesh address; default: the port", kOmitEmpty)
struct UdpPort {
  MESH_MESSAGE(UdpPort, MESH_UDP_PORT_FIELDS)
};

#define MESH_WEIGHTS_FIELDS(F)                                                                               \
  F(1, std::uint32_t, passing, "Passing", "share while all checks pass")                                     \
  F(2, std::uint32_t, warning, "Warning", "share while one warns; 0: none")
struct Weights {
  MESH_MESSAGE(Weights, MESH_WEIGHTS_FIELDS)
};

#define MESH_SERVICE_ADDRESS_FIELDS(F)                                                                       \
  F(1, std::string, address, "Address", "IP address or host name", kShorthand)                               \
  F(2, std::uint16_t, port, "Port", "")
struct ServiceAddress {
  MESH_MESSAGE(ServiceAddress, MESH_SERVICE_ADDRESS_FIELDS)
};

// Which local processes are the service. All that is set must hold; nothing set: whatever listens on the port.
#define MESH_PROCESS_MATCH_FIELDS(F)                                                                         \
  F(1, std::string, unit, "Unit", "systemd unit, such as web.service", kOmitEmpty | kSecurity)               \
  F(2, std::string, cgroup, "Cgroup", "path below the cgroup root", kOmitEmpty | kSecurity)                  \
  F(3, std::string, user, "User", "name or number", kOmitEmpty | kSecurity)                                  \
  F(4, std::string, exe, "Exe", "always refused; use unit, cgroup or user", kOmitEmpty)                      \
  F(5, ListOf<std::string>, units, "Units", "several systemd units, of which any matches; not in the catalog", kOmitEmpty | kSecurity | kNonEmpty)
// In an instance, `units` is empty or has several entries, and `unit` is the first. A release that lacks `units` thus reads a
// narrower rule.
struct ProcessMatch {
  MESH_MESSAGE(ProcessMatch, MESH_PROCESS_MATCH_FIELDS)

  // One rule for each of its units, without `units`. A rule that has no such list yields itself.
  [[nodiscard]] std::vector<ProcessMatch> alternatives() const;
};
inline constexpr std::size_t kProcessUnitsMax = 16;

// Who may open the unix socket of an upstream.
#define MESH_UPSTREAM_SOCKET_FIELDS(F)                                                                       \
  F(1, std::string, mode, "Mode", "octal; default 0660 with a group, else 0600 with a user, else 0666", kOmitEmpty | kConsulSecurity) \
  F(2, std::string, user, "User", "has the owner's permissions; name or number", kOmitEmpty | kConsulSecurity) \
  F(3, std::string, group, "Group", "has the group's permissions; name or number", kOmitEmpty | kConsulSecurity)
struct UpstreamSocket {
  MESH_MESSAGE(UpstreamSocket, MESH_UPSTREAM_SOCKET_FIELDS)
};

// A service that this one calls.
#define MESH_UPSTREAM_FIELDS(F)                                                                              \
  F(1, std::string, name, "Name|DestinationName", "the service called", kShorthand)                          \
  F(2, std::string, bind, "Bind", "address:port or unix socket for this service alone; empty: none", kOmitEmpty) \
  F(3, std::string, port_name, "PortName", "port of that service behind bind; default: its main one", kOmitEmpty) \
  F(4, std::string, datacenter, "Datacenter", "default: the own one", kOmitEmpty)                            \
  F(5, UpstreamSocket, socket, "Socket", "permissions, if bind is a unix socket", kOmitEmpty | kSecurity)    \
  F(6, std::string, peer, "Peer|DestinationPeer", "overrides datacenter", kOmitEmpty)
struct Upstream {
  MESH_MESSAGE(Upstream, MESH_UPSTREAM_FIELDS)

  [[nodiscard]] ServiceKey key(std::string_view own_datacenter) const;  // folded
};

// The Datacenter to store for an upstream: "peer/west" if it names a peer. Release 0.1 skips the Peer field,
// but leaves an upstream in another datacenter closed.
[[nodiscard]] std::string stored_datacenter(const std::string& datacenter, const std::string& peer);

// When a connection to the service ends although neither side has ended it. 0: never by this; see docs/reference/service-definitions.md.
#define MESH_TIMEOUTS_FIELDS(F)                                                                              \
  F(1, Duration, idle, "Idle", "without a byte in either direction", kOmitEmpty)                             \
  F(2, Duration, half_close, "HalfClose", "the same once one side has ended its direction", kOmitEmpty)      \
  F(3, Duration, tcp_user, "TCPUser", "another host does not acknowledge (TCP_USER_TIMEOUT); 0: silence_timeout applies", kOmitEmpty) \
  F(4, Duration, tcp_keepalive, "TCPKeepalive", "silence until another host is asked whether it is there; 0: 15s", kOmitEmpty)
struct Timeouts {
  MESH_MESSAGE(Timeouts, MESH_TIMEOUTS_FIELDS)
};

// What a host lets happen to the service before it refuses (OVERLOADED); see docs/reference/service-definitions.md.
#define MESH_SERVICE_LIMITS_FIELDS(F)                                                                        \
  F(1, std::uint32_t, max_connections, "MaxConnections", "open at a time through one host; 0: 16384", kOmitEmpty)
struct ServiceLimits {
  MESH_MESSAGE(ServiceLimits, MESH_SERVICE_LIMITS_FIELDS)
};

// TLS with clients from outside ends here: files of the operator.
#define MESH_INGRESS_TLS_FIELDS(F)                                                                           \
  F(1, std::string, certificate, "Certificate", "file: its chain in PEM, the own one first")                 \
  F(2, std::string, key, "Key", "file: its private key in PEM")
struct IngressTls {
  MESH_MESSAGE(IngressTls, MESH_INGRESS_TLS_FIELDS)
};

// TLS with a program that is none of the mesh begins here.
#define MESH_SERVICE_TLS_FIELDS(F)                                                                           \
  F(1, std::string, name, "Name", "the server name: asked for, and looked for in its certificate")           \
  F(2, std::string, ca, "CA", "file: roots that are believed; default: those of this host", kOmitEmpty | kSecurity)
struct ServiceTls {
  MESH_MESSAGE(ServiceTls, MESH_SERVICE_TLS_FIELDS)
};

// A port of this host where clients from outside the mesh get in; the mesh sees them as the service that declares it.
#define MESH_INGRESS_FIELDS(F)                                                                               \
  F(1, std::string, bind, "Bind", "address:port")                                                            \
  F(2, std::string, service, "Service", "the service called; beside sni: for every other server name, and for none", kOmitEmpty) \
  F(3, std::string, port_name, "PortName", "port of that service; default: its main one", kOmitEmpty)        \
  F(4, MapOf<std::string>, sni, "SNI", "the service by server name, or *.DOMAIN, that a TLS client asks for", kOmitEmpty) \
  F(5, ListOf<std::string>, allow, "Allow", "networks of clients; empty: all", kOmitEmpty | kSecurity)       \
  F(6, IngressTls, tls, "TLS", "ends here; without: passed on as it is", kOmitEmpty | kSecurity)             \
  F(7, ListOf<std::string>, trusted_proxies, "TrustedProxies", "networks of clients whose Forwarded and X-Forwarded-* are believed", kOmitEmpty) \
  F(8, std::string, gateway, "Gateway", "instead of bind: the IP address at which the listeners of this service's api-gateway or ingress-gateway open", kOmitEmpty) \
  F(9, MapOf<IngressTls>, certificates, "Certificates", "by the names that the listeners of an api-gateway give them", kOmitEmpty) \
  F(10, ListOf<std::string>, proxy_protocol_from, "ProxyProtocolFrom", "networks of load balancers that send a PROXY protocol header", kOmitEmpty) \
  F(11, ClientLimits, client_limits, "ClientLimits", "for each client address; with gateway: for listeners that have none", kOmitEmpty | kSecurity) \
  F(12, ListOf<std::string>, tls_offload_from, "TLSOffloadFrom", "networks of load balancers that terminate TLS and forward TCP", kOmitEmpty) \
  F(13, ListOf<std::uint16_t>, tls_offload_ports, "TLSOffloadPorts", "with gateway: the ports that they forward such connections to", kOmitEmpty)
struct Ingress {
  MESH_MESSAGE(Ingress, MESH_INGRESS_FIELDS)
};

// Another instance is asked, too, when an answer takes long; the first answer counts. Requests that do no harm when made twice.
#define MESH_HEDGE_FIELDS(F)                                                                                 \
  F(1, std::uint32_t, percentile, "Percentile", "longer than so many of 100 requests took; 0: not looked at", kOmitEmpty, kSince<2>) \
  F(2, Duration, after, "After", "and longer than this", kOmitEmpty, kSince<2>)
struct Hedge {
  MESH_VERSIONED_MESSAGE(Hedge, MESH_HEDGE_FIELDS)
};
// Empty: it can be used.
[[nodiscard]] std::string hedge_fault(const Hedge& hedge);

// Which requests are refused first when their caller has as many under way as it may (agent/proxy/limits/breaker.h).
#define MESH_PRIORITY_VALUES(E) E(0, Normal, "normal") E(1, Low, "low") E(2, High, "high")
MESH_ENUM(Priority, std::uint8_t, MESH_PRIORITY_VALUES)

// What becomes of an HTTP request to the service that takes long, or with which an instance fails; see docs/reference/service-definitions.md.
#define MESH_SERVICE_HTTP_FIELDS(F)                                                                          \
  F(1, Duration, timeout, "Timeout", "from the head of a request to the end of its answer; 0: none", kOmitEmpty) \
  F(2, Duration, try_timeout, "TryTimeout", "from the end of a request to the head of an instance's answer; 0: none", kOmitEmpty) \
  F(3, std::uint32_t, retries, "Retries", "that a request may have, after instances that failed with it", kOmitEmpty) \
  F(4, ListOf<std::uint32_t>, retry_on, "RetryOn", "statuses that are a failure, of HTTP, or of gRPC (1 to 16); default 502, 503, 504 and 14", kOmitEmpty) \
  F(5, Hedge, hedge, "Hedge", "", kOmitEmpty)                                                                \
  F(6, Duration, idle_timeout, "IdleTimeout", "without a byte of the request or its answer; 0: none", kOmitEmpty) \
  F(7, std::uint32_t, max_message_bytes, "MaxMessageBytes", "of gRPC, in either direction; 0: no limit", kOmitEmpty) \
  F(8, bool, allow_overrides, "AllowOverrides", "callers may say timeout, retries and priority of a request in its headers", kOmitEmpty) \
  F(9, bool, client_cert_header, "ClientCertHeader", "its program is told who calls, in X-Forwarded-Client-Cert", kOmitEmpty)
struct ServiceHttp {
  MESH_MESSAGE(ServiceHttp, MESH_SERVICE_HTTP_FIELDS)
};

// What Consul's clients register about sidecars. It is stored for them to read back, and a sidecar's upstreams are the service's own.
// A host can also serve the sidecar's port (sidecar.h).
#define MESH_PROXY_UPSTREAM_FIELDS(F)                                                                       \
  F(1, std::string, type, "DestinationType", "service, or prepared_query, which has no effect", kOmitEmpty) \
  F(2, std::string, name, "DestinationName", "")                                                            \
  F(3, std::string, address, "LocalBindAddress", "default 127.0.0.1", kOmitEmpty)                           \
  F(4, std::uint16_t, port, "LocalBindPort", "", kOmitEmpty)                                                \
  F(5, std::string, socket, "LocalBindSocketPath", "instead of these two", kOmitEmpty)                      \
  F(6, std::string, datacenter, "Datacenter", "default: the own one", kOmitEmpty)                           \
  F(7, std::string, peer, "DestinationPeer", "overrides Datacenter", kOmitEmpty)                            \
  F(8, std::string, ns, "DestinationNamespace", "only default is opened", kOmitEmpty)                       \
  F(9, std::string, partition, "DestinationPartition", "only default is opened", kOmitEmpty)                \
  F(10, std::string, socket_mode, "LocalBindSocketMode", "octal permissions of the socket", kOmitEmpty | kConsulSecurity)
struct ProxyUpstream {
  MESH_MESSAGE(ProxyUpstream, MESH_PROXY_UPSTREAM_FIELDS)
};

// The keys of a sidecar's Config that take effect. They override service-defaults and proxy-defaults; 0 selects the default.
#define MESH_SIDECAR_CONFIG_FIELDS(F) \
  F(1, std::optional<std::uint32_t>, max_inbound_connections, "max_inbound_connections", "open to the instance", kOmitEmpty | kOpaque) \
  F(2, std::optional<std::uint32_t>, local_connect_timeout_ms, "local_connect_timeout_ms", "to connect to the application", kOmitEmpty | kOpaque) \
  F(3, std::optional<std::uint32_t>, local_request_timeout_ms, "local_request_timeout_ms", "from the end of a request to the end of its response", kOmitEmpty | kOpaque) \
  F(4, std::optional<std::uint32_t>, local_idle_timeout_ms, "local_idle_timeout_ms", "without a byte of a request or its response", kOmitEmpty | kOpaque) \
  F(5, std::optional<std::uint32_t>, max_request_headers_kb, "max_request_headers_kb", "of a request's headers together", kOmitEmpty | kOpaque) \
  F(6, std::string, bind_address, "bind_address", "of the direct port; default: the sidecar's address", kOmitEmpty | kOpaque) \
  F(7, std::uint16_t, bind_port, "bind_port", "of the direct port; default: the sidecar's port", kOmitEmpty | kOpaque)
struct SidecarConfig {
  MESH_MESSAGE(SidecarConfig, MESH_SIDECAR_CONFIG_FIELDS)
};

#define MESH_SERVICE_PROXY_FIELDS(F)                                                        \
  F(1, std::string, service, "DestinationServiceName", "that it stands before", kOmitEmpty) \
  F(2, std::string, service_id, "DestinationServiceID", "", kOmitEmpty)                     \
  F(3, std::string, address, "LocalServiceAddress", "", kOmitEmpty)                         \
  F(4, std::uint16_t, port, "LocalServicePort", "", kOmitEmpty)                             \
  F(5, ListOf<ProxyUpstream>, upstreams, "Upstreams", "", kOmitEmpty)                       \
  F(6, std::string, socket_path, "LocalServiceSocketPath", "never in the catalog", kOmitEmpty | kFilesOnly) \
  F(10, SidecarConfig, config, "Config", "never in the catalog", kOmitEmpty | kOpaque)      \
  F(20, std::string, json, "JSON", "the complete object as registered through the API", kHidden)
struct ServiceProxy {
  MESH_MESSAGE(ServiceProxy, MESH_SERVICE_PROXY_FIELDS)
};

#define MESH_SIDECAR_FIELDS(F)                                                    \
  F(1, ServiceProxy, proxy, "Proxy", "", kOmitEmpty)                              \
  F(2, std::string, name, "Name", "default: SERVICE-sidecar-proxy", kOmitEmpty | kOpaque) \
  F(3, std::string, address, "Address", "default: the service's", kOmitEmpty | kOpaque) \
  F(4, std::uint16_t, port, "Port", "default: the first free one from 21000", kOmitEmpty | kOpaque) \
  F(5, ListOf<std::string>, tags, "Tags", "default: the service's", kOmitEmpty | kOpaque) \
  F(6, MapOf<std::string>, meta, "Meta", "default: the service's", kOmitEmpty | kOpaque) \
  F(20, std::string, json, "JSON", "the complete object as registered through the API", kHidden)
struct Sidecar {
  MESH_MESSAGE(Sidecar, MESH_SIDECAR_FIELDS)
};

#define MESH_SERVICE_CONNECT_FIELDS(F)                                             \
  F(1, bool, native, "Native", "its program speaks mutual TLS itself", kOmitEmpty) \
  F(2, std::optional<Sidecar>, sidecar, "SidecarService", "of a definition; no row has it")
struct ServiceConnect {
  MESH_MESSAGE(ServiceConnect, MESH_SERVICE_CONNECT_FIELDS)
};

#define MESH_SERVICE_KIND_VALUES(E)                                                       \
  E(0, Typical, "") E(1, ConnectProxy, "connect-proxy") E(2, MeshGateway, "mesh-gateway") \
  E(3, TerminatingGateway, "terminating-gateway") E(4, IngressGateway, "ingress-gateway") E(5, ApiGateway, "api-gateway")
MESH_ENUM(ServiceKind, std::uint8_t, MESH_SERVICE_KIND_VALUES)

// Rare wraps the large members that few services set: Boxed in catalog rows, Inline in definitions.
#define MESH_SERVICE_SHARED_FIELDS(F, Rare)                                                                  \
  F(4, ListOf<std::string>, tags, "Tags", "in the order given")                                              \
  F(5, std::string, address, "Address", "IP address or host name; empty: the node's")                        \
  F(6, std::uint16_t, port, "Port", "the main port; 0: none")                                                \
  F(7, MapOf<ServiceAddress>, tagged_addresses, "TaggedAddresses", "further addresses by name", kOmitEmpty)  \
  F(8, MapOf<std::string>, meta, "Meta", "free pairs")                                                       \
  F(9, Weights, weights, "Weights", "for balancing and SRV records; default 1 and 1")                        \
  F(10, bool, enable_tag_override, "EnableTagOverride", "others may change the tags in the catalog")         \
  F(11, ListOf<ServicePort>, ports, "Ports", "all ports, the main one first", kOmitEmpty)                    \
  F(12, Rare<ProcessMatch>, process, "Process", "who may act as the service", kOmitEmpty | kSecurity)        \
  F(13, ListOf<Upstream>, upstreams, "Upstreams", "services that it calls", kOmitEmpty)                      \
  F(14, Rare<Timeouts>, timeouts, "Timeouts", "of connections to it", kOmitEmpty)                          \
  F(15, ProxyProtocol, proxy_protocol, "ProxyProtocol", "how its program learns who calls; on all its ports", kOmitEmpty) \
  F(16, Exposure, exposure, "Exposure", "whether other hosts may dial its ports past the mesh", kOmitEmpty | kSecurity) \
  F(17, ListOf<std::string>, exposure_except, "ExposureExcept", "networks that may all the same", kOmitEmpty) \
  F(18, ServiceLimits, limits, "Limits", "of connections to it", kOmitEmpty) \
  F(19, ListOf<Ingress>, ingress, "Ingress", "where clients from outside the mesh get in, as this service", kOmitEmpty)
// Shared, too: with numbers above those that ServiceDefinition has for itself.
#define MESH_SERVICE_MORE_FIELDS(F, Rare)                                                                    \
  F(24, Rare<ServiceTls>, tls, "TLS", "its program is called by TLS", kOmitEmpty | kSecurity)                \
  F(25, Rare<ServiceHttp>, http, "HTTP", "of requests to its ports that speak HTTP", kOmitEmpty)             \
  F(26, ServiceKind, kind, "Kind", "only terminating-gateway has an effect on traffic", kOmitEmpty)     \
  F(27, Rare<ServiceProxy>, proxy, "Proxy", "of a connect-proxy; no effect", kOmitEmpty)                      \
  F(28, Rare<ServiceConnect>, connect, "Connect", "likewise, but for upstreams of a sidecar", kOmitEmpty)

// As written by a person or program; read from YAML and from PUT /v1/agent/service/register.
#define MESH_SERVICE_DEFINITION_FIELDS(F)                                                                    \
  F(2, std::string, id, "ID", "unique on the node; default: the name")                                       \
  F(3, std::string, name, "Name|Service", "required")                                                        \
  MESH_SERVICE_SHARED_FIELDS(F, Inline)                                                                      \
  F(20, Protocol, protocol, "Protocol", "of the port given by port", kOmitEmpty)                             \
  F(21, std::optional<CheckDefinition>, check, "Check", "one check")                                         \
  F(22, ListOf<CheckDefinition>, checks, "Checks", "further checks")                                         \
  F(23, std::string, token, "Token", "that allows the registration", kOmitEmpty)                             \
  MESH_SERVICE_MORE_FIELDS(F, Inline) \
  F(130, std::uint16_t, direct_port, "DirectPort", "mutual TLS port that leads to the main port; 0: none", kOmitEmpty) \
  F(140, std::string, netns, "Netns", "path of its network namespace; configuration files only", kOmitEmpty | kSecurity) \
  F(150, std::optional<bool>, dialed_directly, "DialedDirectly", "true: captured connections to its address reach this instance and are not balanced; false: the instances are interchangeable", kOmitEmpty) \
  F(151, ExposureScope, exposure_scope, "ExposureScope", "service: exposure spares other applications on the same port at other addresses", kOmitEmpty) \
  F(160, std::string, socket_path, "SocketPath", "Unix socket that replaces the main port, which then exists only at the mesh address", kOmitEmpty | kFilesOnly) \
  F(165, std::optional<bool>, preserve_client_ip, "PreserveClientIP", "its application sees the addresses of its clients; default: as in service-defaults or proxy-defaults", kOmitEmpty | kSecurity) \
  F(170, bool, library_mode, "LibraryMode", "its processes may use the Workload API and xDS; configuration files only", kOmitEmpty) \
  F(180, ListOf<std::string>, port_ranges, "PortRanges", "TCP ports that its processes choose at run time, such as 30000-30100", kOmitEmpty | kFilesOnly | kSecurity) \
  F(181, bool, all_listeners, "AllListeners", "every non-loopback TCP listener of its processes belongs to it", kOmitEmpty | kFilesOnly | kSecurity) \
  F(190, ListOf<UdpPort>, udp_ports, "UDPPorts", "UDP ports; port and ports are TCP", kOmitEmpty)
struct ServiceDefinition {
  MESH_MESSAGE(ServiceDefinition, MESH_SERVICE_DEFINITION_FIELDS)
};

// A row of the catalog. Invariants (instance_of makes them): id, name and weights are set; port == ports[0].port, or 0
// and no ports; each port has a name and a mesh_port. A sidecar's row has a port but no ports (sidecar.h).
// A main port on a Unix socket has the port 0, so that it claims no port of its host.
#define MESH_SERVICE_INSTANCE_FIELDS(F)                                                                      \
  F(1, NodeId, node_id, "NodeID", "where it runs", kHidden)                                                  \
  F(2, std::string, id, "ID", "unique on its node")                                                          \
  F(3, std::string, name, "Service", "DNS label for use by DNS and mesh; other names in the catalog only")   \
  MESH_SERVICE_SHARED_FIELDS(F, Boxed)                                                                       \
  MESH_SERVICE_MORE_FIELDS(F, Boxed)                                                                         \
  F(29, Owner, owner, "Owner", "", kOutput)                                                                  \
  F(30, std::uint32_t, mesh_address, "MeshAddress", "set by the servers; see AddressedInstance", kHidden)    \
  MESH_ROW_FIELDS(F)
struct ServiceInstance {
  MESH_MESSAGE(ServiceInstance, MESH_SERVICE_INSTANCE_FIELDS)
  [[nodiscard]] InstanceKey key() const { return {node_id, id}; }
};

inline constexpr std::string_view kPodIpMeta = "pod-ip";  // the key in Meta of a pod's address

inline constexpr std::size_t kServicePortsMax = 64;
inline constexpr std::uint16_t kSocketMeshPortDefault = 80;  // of a service that has a Unix socket and no port
inline constexpr std::size_t kServiceTagsMax = 256;
inline constexpr std::size_t kServiceMetaMax = 64;          // pairs, as in Consul
inline constexpr std::size_t kServiceMetaKeyMax = 128;      // bytes
inline constexpr std::size_t kServiceMetaValueMax = 512;    // bytes
inline constexpr std::size_t kServiceAddressMax = 255;     // bytes
inline constexpr std::size_t kServiceUpstreamsMax = 256;
inline constexpr std::size_t kServiceChecksMax = 64;
inline constexpr std::size_t kExposureExceptMax = 16;
inline constexpr std::size_t kServiceIngressMax = 64;
inline constexpr std::size_t kIngressNamesMax = 1024;       // server names of one ingress
inline constexpr std::size_t kIngressNetworksMax = 64;
inline constexpr std::size_t kIngressCertificatesMax = 64;
inline constexpr std::uint32_t kHttpRetriesMax = 10;
inline constexpr std::size_t kHttpRetryOnMax = 32;
inline constexpr Duration kHttpTimeoutMin = milliseconds(1);
inline constexpr Duration kHttpTimeoutMax = hours(24);
inline constexpr Duration kServiceTimeoutMin = seconds(1);
inline constexpr Duration kTcpUserTimeoutMax = hours(24 * 24);  // the kernel's limits
inline constexpr Duration kTcpKeepaliveMax = hours(9);

// Statuses that a failure of an instance has when nobody says which do: of HTTP, and UNAVAILABLE of gRPC.
[[nodiscard]] inline ListOf<std::uint32_t> default_retry_on() { return {502, 503, 504, 14}; }

// All that is wrong with a definition, each fault as one sentence that names the field; empty: it can be registered.
[[nodiscard]] std::vector<std::string> service_definition_faults(const ServiceDefinition& definition);

// The Unix socket at which the agent reaches the main port: the sidecar's, or else the service's. Empty: it uses TCP.
[[nodiscard]] const std::string& socket_path_of(const ServiceDefinition& definition);

// REQUIRES no faults. The row with all defaults filled in (indexes 0).
[[nodiscard]] ServiceInstance instance_of(const ServiceDefinition& definition, const NodeId& node_id);
// The inverse of instance_of(), for the fields that a row has.
[[nodiscard]] ServiceDefinition definition_of(const ServiceInstance& instance);
// Removes the settings that only the instance's host uses. Servers of earlier releases could not store them.
[[nodiscard]] ServiceInstance without_host_settings(ServiceInstance instance);
// REQUIRES no faults. All its checks with ids, names and service id filled in, in order.
[[nodiscard]] std::vector<CheckDefinition> checks_of(const ServiceDefinition& definition);

// What it says that is kept and does nothing, or something else than with Consul, as one line; empty: nothing.
[[nodiscard]] std::string_view connect_warning(const ServiceDefinition& definition);

// Whether it names a namespace or partition. Such an upstream must never reach the local service of the same name.
[[nodiscard]] bool is_in_other_tenancy(const ProxyUpstream& upstream);
// Removes the fields that released agents would drop, which would invalidate their cached catalog.
void trim_for_catalog(ServiceProxy& proxy);

// The permission bits, given or default. Nothing: the mode is not an octal number up to 0777.
[[nodiscard]] std::optional<std::uint32_t> mode_of(const UpstreamSocket& socket);

// Validation errors, each starting with `field`.
[[nodiscard]] std::vector<std::string> socket_permission_faults(std::string_view field, const UpstreamSocket& socket);

// 10.9.0.0/16, fd00::/8, or one address.
[[nodiscard]] bool is_network(const std::string& text);

// The tagged address that marks an instance with dialed_directly. Released servers and agents preserve tagged addresses, so
// this needs no command level.
inline constexpr const char* kDialedDirectlyTag = "meshd_dialed_directly";
// The same for `dialed_directly: false`, which states that balancing is intended.
inline constexpr const char* kInterchangeableTag = "meshd_interchangeable";

// The name of the main port when nobody gives one.
inline constexpr std::string_view kMainPort = "main";
// Where the mesh address answers for the port: mesh_port, by default the port itself.
[[nodiscard]] std::uint16_t mesh_port_of(const ServicePort& port);
// The port of that name (empty: the main one); null if there is none. Borrowed from the instance.
[[nodiscard]] const ServicePort* find_port(const ServiceInstance& instance, std::string_view name = {});

}  // namespace mesh::model
