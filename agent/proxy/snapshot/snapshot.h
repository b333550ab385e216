// ProxySnapshot: all that the data plane knows, as one immutable value. The agent loop makes a new one when something
// changed (agent/proxy_config/snapshot_builder.h) and publishes it to every worker; a worker holds the newest, a connection holds the parts it
// works with. Traffic to loaded services needs neither the servers nor the agent loop; see service_loader.h
// for the others.
//
// Parts that did not change are shared between snapshots (same pointer), so a worker sees by pointer what changed.
// No pointer in a published snapshot is null but tracing, demand and those of identities. Names of services are folded (lower case).
//
// Routes name their service by a ServiceName. Tables are keyed by its text, such as "web" or "peer/west/web".
//
// Glossary: route = what a mesh address and port leads to; endpoint = an instance and the mesh port of its host; dial
// address = where the program of a local instance listens. To add something that connections need, start here.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "agent/proxy/snapshot/process_rules.h"
#include "agent/proxy/snapshot/range_owner.h"
#include "agent/proxy/snapshot/registered_address.h"
#include "agent/proxy/snapshot/remote_site.h"
#include "agent/proxy/snapshot/request_limits.h"
#include "base/os/reserved_paths.h"
#include "base/persistent_map.h"
#include "model/policy/authorize.h"
#include "model/policy/signed_in.h"
#include "model/routing/config_entry.h"
#include "model/routing/inbound_limits.h"
#include "model/ids.h"
#include "model/names.h"
#include "model/routing/route_chain.h"
#include "model/service/instance_name.h"
#include "model/service/name.h"
#include "model/service/service.h"
#include "net/address.h"
#include "net/ip_network.h"
#include "net/socket/namespace_sockets.h"
#include "net/socket/socket_access.h"
#include "net/tls/grace.h"

namespace mesh::model {
class Catalog;
}  // namespace mesh::model

namespace mesh::model::openapi {
class Contract;
}  // namespace mesh::model::openapi

namespace mesh::net {
class TlsIdentity;
class TrustBundle;
}  // namespace mesh::net

namespace mesh::proxy {

struct Route {
  ServiceName service;
  std::string port;  // its name
  model::Protocol protocol = model::Protocol::Tcp;

  friend bool operator==(const Route&, const Route&) = default;
};
using RouteTable = PersistentMap<net::Address, Route>;
using PortlessNames = PersistentMap<net::IpAddress, ServiceName>;  // mesh addresses without a TCP port, which may have UDP ones

struct MeshEndpoint {
  model::NodeId node_id;
  std::string instance_id;
  net::Address mesh;         // of the host; for a local one not used
  std::uint32_t weight = 1;  // 0: takes no traffic
  bool healthy = false;
  bool local = false;  // on this node: dialled directly, without TLS
  bool own_zone = true;  // in the zone of this node; without zones all are
  bool by_panic = false;  // its checks fail; it is used since those of most others do
  model::Timeouts timeouts{};
  std::uint16_t port = 0;  // as registered; not set in the list of main ports
  std::string zone{};      // of the host, for traffic reports
  net::Address direct_address{};  // of its direct port, for xDS; port 0 if it has none
  net::Address native_address{};  // of a Connect.Native application, which does its own mutual TLS; port 0 for others
  // Not 0: it is unhealthy only because its host is silent. The host that fell silent last has the highest value.
  std::uint64_t silent_since = 0;
  bool http = false;  // this instance declares an HTTP protocol for the port
  bool drained = false;       // it is in maintenance mode
  bool host_drained = false;  // its host is
  bool checked = false;       // it or its host has a health check, apart from gossip's
  bool admits_people = true;  // false: its host belongs to a peer or runs an older release
  std::uint32_t stored_address = 0;  // see model::AddressedInstance

  [[nodiscard]] bool usable() const { return healthy && weight != 0; }
  friend bool operator==(const MeshEndpoint&, const MeshEndpoint&) = default;
};
// A registered address of an instance with DialedDirectly, a secondary address, or any UDP address.
struct DirectAddress {
  net::Address registered;
  model::InstanceHash instance = model::kAnyInstance;
  std::string port;    // its name
  int preference = 0;  // among instances with the same address, the highest is used
  bool pinned = true;  // false: other instances take its place while it is not usable
};
// In place of a port's name: a port that is not declared, and is sent by number (listeners/negotiated.h).
inline constexpr std::string_view kAnyPort = "*";
struct ServiceEndpoints {
  std::string service;
  std::map<std::string, std::vector<MeshEndpoint>, std::less<>> ports;  // by name of the port
  bool in_panic = false;  // so few are healthy that all are used
  double here = 1;        // part of the instances that this host has, one at least
  std::uint32_t connections_max = 0;  // that a host lets be open to it; 0: the proxy's own limit
  std::set<std::string, std::less<>> http_ports{};  // by name: every instance in use says that HTTP is spoken there
  std::set<std::string, std::less<>> grpc_ports{};  // of these: every instance says gRPC
  std::shared_ptr<const model::ServiceHttp> http{};  // what is declared, retry_on filled in; null: nothing
  std::vector<DirectAddress> direct{};  // captured connections to these are not balanced
  // Of an imported service: the peer's default subset, which gets all calls that are not for one instance.
  std::shared_ptr<const model::RouteTarget> default_target{};
  model::InboundLimits inbound_limits{};  // of instances whose sidecar does not override them; for `explain`
  model::Balancer balancer = model::Balancer::Default;
  std::vector<MeshEndpoint> any_port{};  // the instances with port ranges, and pods
  bool has_port_ranges = false;
  bool has_native = false;  // an instance has a native_address

  // By name, or kAnyPort. Null if no instance has the port.
  [[nodiscard]] const std::vector<MeshEndpoint>* at_port(std::string_view port, bool udp = false) const;
  std::map<std::string, std::vector<MeshEndpoint>, std::less<>> udp_ports{};  // by model::udp_port_name()
  std::vector<DirectAddress> udp_direct{};
};
// By service, and by model::RouteTarget::text() of its subsets.
using EndpointTable = PersistentMap<std::string, std::shared_ptr<const ServiceEndpoints>>;
// Services that have a mesh name, but whose instances or terminating gateways a partial catalog lacks.
using UnloadedServices = PersistentMap<std::string, std::shared_ptr<const model::Name>>;
struct ServiceDemand {
  std::function<void(const std::string& service)> use;  // loads it, or keeps it loaded; any thread
  Duration timeout{};                                   // of a wait for it
  std::optional<MonoTime> connected_until{};            // to a server; kNever: it still is
};
// What service-defaults of a local or other service say of the services that it calls; by its name. Most say nothing.
using UpstreamTable = PersistentMap<std::string, std::shared_ptr<const model::UpstreamConfig>>;
using GuardedChains = PersistentMap<std::string, std::map<std::string, model::GuardedChain>>;  // by gateway, then by service
using ChainTable = PersistentMap<std::string, std::shared_ptr<const model::RouteChain>>;  // by service, most have none; by GatewayPort::leads_to

using RequestLimitTable = PersistentMap<std::string, RequestLimits>;  // by service; most have none

using ContractTable = std::map<std::string, std::shared_ptr<const model::openapi::Contract>, model::NameLess>;  // by openapi entry; null while its first version compiles

using ProtocolTable = PersistentMap<std::string, model::Protocol>;  // from service-defaults, by service
using ConnectTimeoutTable = PersistentMap<std::string, Duration>;   // from service-resolvers, by service
using AuthorizerTable = PersistentMap<std::string, std::shared_ptr<const model::ExtAuthz>>;  // by service; most have none
// The filter settings of service-defaults, as RouteWay::acts; by service, and most have none.
using ServiceFilterTable = PersistentMap<std::string, std::shared_ptr<const model::RouteWay>>;

// A program that is called by TLS, and by which certificate it is known.
struct OutsideServer {
  std::string name;
  std::shared_ptr<const net::TrustBundle> roots;  // null: they cannot be read, nobody is believed
  std::shared_ptr<const net::TlsIdentity> identity{};  // client certificate; may be null

  friend bool operator==(const OutsideServer&, const OutsideServer&) = default;
};

// The host name of a service on another machine, which replaces its mesh name in the Host header.
struct ExternalHost {
  std::string name;
  std::vector<std::string> mesh_domains;  // folded

  friend bool operator==(const ExternalHost&, const ExternalHost&) = default;
};

// A path that clients reach without a certificate, on a separate listener.
struct ExposedPath {
  std::uint16_t listener_port = 0;
  std::string path;  // normalized
  net::Endpoint to;
  bool http2 = false;  // what the application speaks

  friend bool operator==(const ExposedPath&, const ExposedPath&) = default;
};

// Of an instance with preserve_client_ip.
struct ClientIpSetting {
  net::IpAddress own_ip{};      // of its pod, or else of its node
  bool in_namespace = false;    // it is on this host, though its address is not the host's
  bool at_any_address = false;  // it declares no address, so loopback stands for own_ip

  friend bool operator==(const ClientIpSetting&, const ClientIpSetting&) = default;
};

// What determines the addresses of callers (auth/client_ip.h).
struct CallerDirectory {
  std::shared_ptr<const model::Catalog> catalog;  // only its nodes and instances are current
  net::IpAddress node_ip{};
};

struct LocalInstance {
  std::string id;
  std::string service;
  std::map<std::string, net::Endpoint, std::less<>> dial;  // by name of the port; one without an IP address is left out
  std::string main_port;                                   // what an empty port name means
  model::Timeouts timeouts{};
  model::ProxyProtocol proxy_protocol = model::ProxyProtocol::None;
  std::vector<net::IpAddress> more_addresses{};  // of a machine without an agent, besides those in dial, in the order to try them
  std::optional<OutsideServer> tls{};            // none: called as it is
  std::map<std::string, model::Protocol, std::less<>> protocols{};  // by name of the port; none: opaque
  bool has_request_limits = false;  // in ProxySnapshot::request_limits or cluster_limits
  bool has_authorizer = false;      // in ProxySnapshot::authorizers
  bool is_told_caller = false;      // in a header of each request (forwarded.h)
  std::string host_header{};        // replaces the request's Host, unless empty
  std::optional<ExternalHost> external{};
  model::InboundLimits limits{};
  std::vector<ExposedPath> exposed{};
  bool has_filters = false;    // in ProxySnapshot::service_filters
  bool requires_http = false;  // they can reject requests, so opaque connections must not bypass them
  std::optional<ClientIpSetting> client_ip{};
  model::PortRanges ranges{};
  net::IpAddress ranges_ip{};  // where its listeners in them are looked for first
  bool in_namespace = false;   // with ranges: every listener at ranges_ip is its own
  std::map<std::string, net::Address, std::less<>> udp{};  // as `dial`, by model::udp_port_name()
  RangeOwners yields_to{};  // their listeners are never its application
  bool single_use_connections = false;  // no two HTTP requests share a connection to it
  bool remote = false;                  // the application runs on another machine
  bool unproven = false;    // one of its checks, or of the node's, has yet to pass; see balancing/unproven.h

  friend bool operator==(const LocalInstance&, const LocalInstance&) = default;
};
using LocalInstances = std::map<std::string, LocalInstance, model::NameLess>;

struct IngressCertificate {
  std::string host;                                  // the server name that it is for, as model::host_matches() takes it
  std::shared_ptr<const net::TlsIdentity> identity;  // null: it cannot be read, or is not there yet
  bool acme = false;                                 // the leader obtains it
};

// How clients from outside the mesh get in.
struct Ingress {
  std::map<std::string, ServiceName, std::less<>> names;  // the service by the server name that is asked for, or *.DOMAIN; folded
  std::vector<net::IpNetwork> allow;                       // of clients; empty: all
  std::vector<IngressCertificate> certificates;            // TLS ends here, with the first that fits; none: it is passed on as it is
  std::vector<net::IpNetwork> trusted_proxies{};           // clients that may say whose requests they pass on
  bool by_entry = false;                                   // of a gateway: it yields to every address that the host itself has named
  model::DirectionalTls tls{};                             // of a gateway: allowed versions and cipher suites
  std::shared_ptr<const model::UpstreamSettings> upstream{};  // of a gateway's TCP listener; replaces its service-defaults
  std::vector<net::IpNetwork> proxy_protocol_from{};          // load balancers, which must send a PROXY protocol header
  model::ClientLimits client_limits{};
  std::vector<IngressCertificate> acme_challenges{};       // for CAs that validate a host with TLS-ALPN-01
  std::vector<IngressCertificate> placeholders{};          // self-signed, for hosts with a pending HTTP-01 challenge
  std::vector<net::IpNetwork> tls_offload_from{};          // load balancers whose connections to this port were TLS
};

// An explicit listener of a local service: for one of its upstreams, or for clients from outside.
struct ServiceBind {
  net::Endpoint at;
  std::string owner;  // the local service that declared it; processes of others are refused, clients from outside call as it
  Route to;           // where server names decide: for all other names and for none; without a service they lead nowhere
  std::shared_ptr<const Ingress> ingress{};  // null: for an upstream
  net::SocketAccess access{.mode = 0666};    // of a unix socket; may_use_bind() applies as well
  bool calls_as_owner = false;               // `meshd dev`: every local client has the owner's identity
  bool exclusive = false;                    // `meshd dev`: no SO_REUSEPORT; requires a single worker
  // Set for a listener inside a container's network namespace. Its clients call as the owner, and are
  // rejected if that is empty. If `to` is empty, the listener receives connections to mesh addresses.
  net::SharedFd socket{};
  std::string container{};  // for messages
  net::IpAddress container_ip{};  // 0.0.0.0 if it is unknown
  bool reports_container_ip = false;  // it replaces the address of the listener's clients, also towards other hosts
  bool any_port = false;    // every port of a mesh address leads to the service, as in Consul's transparent mode
  // Set for a listener that leads to this local instance of `owner`; `to` is then unused. It is the instance's
  // direct port or, if exposed_port is not 0, serves the exposed paths with that listener port.
  std::string instance{};
  std::uint16_t exposed_port = 0;
  bool from_api = false;  // a unix socket is then not opened at a reserved path
  std::string conflict{};  // why it stays closed (agent/claims/listeners.h)
  bool shared = false;     // with a conflict: the open listener is an upstream to the same destination

  // Whether its clients are on other hosts. Every worker accepts these.
  [[nodiscard]] bool is_public() const { return ingress != nullptr || !instance.empty(); }
  [[nodiscard]] Status check_path(const ReservedPaths& reserved) const {
    return from_api && at.is_unix() ? reserved.check(at.unix_path()) : Status();
  }
  friend bool operator==(const ServiceBind&, const ServiceBind&) = default;
};

// The instances with a direct listener on the host, by ID: why it is not open, or empty if it is.
using DirectListenerStates = std::map<std::string, std::string>;

// Certificates of this node. Null: not there (yet).
struct Identities {
  std::unordered_map<std::string, std::shared_ptr<const net::TlsIdentity>> services;  // local ones
  std::shared_ptr<const net::TlsIdentity> node;
  std::shared_ptr<const net::TrustBundle> trust;
  std::vector<Bytes> ended_roots;  // by the hashes of their keys: they went when their time was over, and connections stay
  net::Grace grace{};              // for the leaves of other agents
};

// The catalog's own tables, by node ID. A complete catalog supplies the first, a partial one the second.
struct NodeNames {
  model::RowTable<model::Node> nodes{};
  model::RowTable<model::NodeName> names{};
  std::map<std::string, model::RowTable<model::Node>> imported{};  // by peer alias
};

struct FrontendTable;  // balancing/frontends.h
struct Logins;  // login/logins.h
class TokenRequests;  // login/token_client.h
struct TokenProvider;  // auth/tokens.h
struct Tracing;  // span_box.h

using HeadersByService = std::map<std::string, std::vector<std::string>, model::NameLess>;

using LoginGateways = std::map<std::string, std::set<std::string, model::NameLess>, model::NameLess>;  // by provider

struct TokenProviders {
  std::map<std::string, std::shared_ptr<const TokenProvider>, model::NameLess> by_name;
  std::vector<std::string> payload_headers;  // that say what a token says: nobody but this agent may send them to a program
  std::vector<std::string> token_headers{};  // in which one may stand
  HeadersByService service_payload_headers{};  // for each local service, those of the providers that it uses
  LoginGateways login_gateways{};              // the callers that may vouch for a session
};

using RemovedNodes = std::unordered_set<std::string>;  // ids of nodes whose certificates do not count any more

struct RevokedCertificates {
  std::unordered_set<std::string> serials;
  std::unordered_set<std::string> node_ids;  // the hosts that they were issued to

  friend bool operator==(const RevokedCertificates&, const RevokedCertificates&) = default;
};

using PersonIdentities = PersistentMap<std::string, std::shared_ptr<const net::TlsIdentity>>;  // by source: "person/alice"

using CompilingServices = PersistentMap<std::string, int>;  // pending batches of regular expressions

// The parts that snapshot sources supply finished. A draining process retains those whose source it lacks.
struct SourcedParts {
  std::shared_ptr<const RegisteredTable> registered;
  std::shared_ptr<const std::vector<ServiceBind>> containers = std::make_shared<std::vector<ServiceBind>>();
  std::shared_ptr<const FrontendTable> frontends;  // may be null
  std::shared_ptr<const ContractTable> contracts;  // may be null
  std::shared_ptr<const CompilingServices> compiling;  // null if there are none
  std::shared_ptr<const ProcessRules> processes;
  std::shared_ptr<const TokenProviders> tokens;
  std::shared_ptr<const Logins> logins;           // null unless a gateway on this host has a login
  std::shared_ptr<TokenRequests> token_requests;  // may be null
  std::shared_ptr<const Tracing> tracing;  // null: trace headers pass as they are
  std::shared_ptr<const PersonIdentities> person_identities;  // null unless this host has forwarded for a person

  SourcedParts();
  friend bool operator==(const SourcedParts&, const SourcedParts&) = default;
};

struct ProxySnapshot : SourcedParts {
  std::string datacenter;
  std::string trust_domain;
  model::NodeId node_id;
  std::string node_name;
  std::shared_ptr<const RouteTable> routes;
  std::shared_ptr<const PortlessNames> portless = std::make_shared<PortlessNames>();
  std::shared_ptr<const EndpointTable> endpoints;
  std::shared_ptr<const UnloadedServices> unloaded;
  std::shared_ptr<const model::ChunkOwners> chunk_owners = std::make_shared<model::ChunkOwners>();
  std::shared_ptr<const ServiceDemand> demand;
  std::shared_ptr<const ChainTable> chains;
  std::shared_ptr<const GuardedChains> guarded_chains = std::make_shared<GuardedChains>();
  std::shared_ptr<const RequestLimitTable> request_limits;  // of each instance
  std::shared_ptr<const RequestLimitTable> cluster_limits;  // of all of a service together
  std::shared_ptr<const AuthorizerTable> authorizers;
  std::shared_ptr<const ServiceFilterTable> service_filters;
  std::shared_ptr<const UpstreamTable> upstreams;
  std::shared_ptr<const ProtocolTable> protocols;
  std::shared_ptr<const ConnectTimeoutTable> connect_timeouts;
  std::shared_ptr<const LocalInstances> instances;
  std::shared_ptr<const std::vector<ServiceBind>> binds;
  // For local authorizers. Empty unless ACLs deny by default.
  std::shared_ptr<const RangeOwners> range_owners = std::make_shared<const RangeOwners>();
  // The paths of the Unix sockets that files name. No bind from the API opens there.
  std::shared_ptr<const std::vector<std::string>> application_sockets = std::make_shared<const std::vector<std::string>>();
  std::shared_ptr<const model::IntentionRules> rules;
  std::shared_ptr<const model::SignedIn> people = std::make_shared<const model::SignedIn>();
  std::shared_ptr<const NodeNames> node_names;
  std::shared_ptr<const CallerDirectory> callers;  // null unless an instance has client_ip
  std::shared_ptr<const RemovedNodes> removed;
  std::shared_ptr<const RevokedCertificates> revoked;
  std::shared_ptr<const Identities> identities;
  std::shared_ptr<const RemoteSites> sites = std::make_shared<RemoteSites>();
  model::Protocol default_protocol = model::Protocol::Tcp;  // from proxy-defaults
  model::MeshHttp mesh_http{};  // from the mesh entry
  bool incoming_tls13 = false;  // the mesh entry requires TLS 1.3 from other agents
  bool outgoing_tls13 = false;  // and to other agents

  ProxySnapshot();  // every part empty: no route, nothing allowed
  friend bool operator==(const ProxySnapshot&, const ProxySnapshot&) = default;  // compares parts by pointer
};
using ProxySnapshotPtr = std::shared_ptr<const ProxySnapshot>;

// What an accepted connection to `mesh` leads to; null: nothing.
[[nodiscard]] const Route* find_route(const ProxySnapshot& snapshot, const net::Address& mesh);
// To the port named "main" of the service with this mesh address, or else to its lowest port. May be null.
[[nodiscard]] const Route* find_main_route(const ProxySnapshot& snapshot, const net::IpAddress& mesh);
// The mesh address of a connection that nftables redirected: `dialled` itself, unless a captured program dialled a registered address.
[[nodiscard]] net::Address redirected_address(const ProxySnapshot& snapshot, const net::Address& dialled);
// False if the service exists but its endpoints are unknown.
[[nodiscard]] bool is_loaded(const ProxySnapshot& snapshot, const std::string& service);
// Whether the service's routes, limits, subsets or intentions have regular expressions that are not compiled yet.
[[nodiscard]] bool is_compiling(const ProxySnapshot& snapshot, const std::string& service);
// Whether HTTP is spoken where the route leads to. Meaningful only for a loaded service.
[[nodiscard]] bool leads_to_http(const ProxySnapshot& snapshot, const Route& route);
// Whether the service or a target of its resolver has an instance, which then declares the protocol.
[[nodiscard]] bool has_instances(const ProxySnapshot& snapshot, const std::string& service);
// The protocol that configuration entries give a local service's main port while it has no instances. Otherwise Tcp.
[[nodiscard]] model::Protocol protocol_without_instances(const ProxySnapshot& snapshot, const Route& route);
// Whether an instance of the target has this port. If it is not loaded, its mesh name decides.
[[nodiscard]] bool offers_port(const ProxySnapshot& snapshot, const model::RouteTarget& target, const std::string& port);
// Null: no such service, or it is not loaded.
[[nodiscard]] std::shared_ptr<const ServiceEndpoints> find_endpoints(const ProxySnapshot& snapshot,
                                                                     const std::string& service);
// The same, valid as long as the snapshot. For requests: all workers would write to the reference count.
[[nodiscard]] const ServiceEndpoints* borrow_endpoints(const ProxySnapshot& snapshot, const std::string& service);
[[nodiscard]] bool has_port_ranges(const ProxySnapshot& snapshot, const std::string& service);
// Whether gRPC is spoken at this port, or at the main one where the service has none of that name.
[[nodiscard]] bool speaks_grpc(const ServiceEndpoints& service, const std::string& port);
// Null: requests to the service go to it as they are.
[[nodiscard]] std::shared_ptr<const model::RouteChain> find_chain(const ProxySnapshot& snapshot, const std::string& service);
[[nodiscard]] const model::RouteChain* borrow_chain(const ProxySnapshot& snapshot, const std::string& service);  // like borrow_endpoints()
// What restricts that chain for outside clients that call as `source`. May be null.
[[nodiscard]] const model::GuardedChain* find_guarded_chain(const ProxySnapshot& snapshot, const std::string& source, const std::string& service);
// Null: none is for this path.
[[nodiscard]] const RequestLimits::Limit* find_limit(const RequestLimitTable& limits, const std::string& service, std::string_view path);
[[nodiscard]] bool has_limits_by_path(const RequestLimitTable& limits, const std::string& service);
// Limits and ejection for calls from the source to the service. Null: nothing is said of them.
[[nodiscard]] std::shared_ptr<const model::UpstreamSettings> find_upstream(const ProxySnapshot& snapshot, const CallerName& source, const ServiceName& service);
// The configured limit on connecting to another host of the service. Zero if there is none.
[[nodiscard]] Duration connect_timeout(const ProxySnapshot& snapshot, const CallerName& source, const ServiceName& service);
[[nodiscard]] const LocalInstance* find_instance(const ProxySnapshot& snapshot, std::string_view id);
// Also null if the instance belongs to another service.
[[nodiscard]] const LocalInstance* find_instance(const ProxySnapshot& snapshot, std::string_view id, std::string_view service);
// What the program behind this port (empty name: the main one) speaks.
[[nodiscard]] model::Protocol protocol_of(const LocalInstance& instance, std::string_view port);
// Where the instance's port is dialled (empty name: the main one); null: it has none.
[[nodiscard]] const net::Endpoint* find_dial(const LocalInstance& instance, std::string_view port);

// Its name, or its id where the catalog does not know it (yet).
[[nodiscard]] std::string node_name(const ProxySnapshot& snapshot, const std::string& node_id);

// As node_name(), for a host of this service or caller. A host in another site is "peer/west/node/NAME".
[[nodiscard]] std::string host_name(const ProxySnapshot& snapshot, const model::QualifiedName& name, const std::string& node_id);
// For messages: the address of the endpoint's agent, or its host_name() if that is in another site.
[[nodiscard]] std::string agent_location(const ProxySnapshot& snapshot, const ServiceName& service, const MeshEndpoint& endpoint);

// The identity with which a source ("web", "node/host-a", "person/alice") calls; null: there is none yet. A service never calls as its
// node: what intentions say of the service would not hold then.
[[nodiscard]] std::shared_ptr<const net::TlsIdentity> identity_for(const ProxySnapshot& snapshot, const CallerName& source);
[[nodiscard]] bool has_identity(const ProxySnapshot& snapshot, const CallerName& source);

// May the source call the service, or make this request? source: as model/policy/authorize.h names it, from a certificate or from the
// kernel, never from what a peer says of itself.
[[nodiscard]] model::Decision authorize(const ProxySnapshot& snapshot, std::string_view source, std::string_view destination,
                                        const model::HttpFacts* request = nullptr);

}  // namespace mesh::proxy
