// What `doctor` judges by. Filled in two steps: the agent loop says what it knows and what is to be looked at, look.h adds
// what the host says. Plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "model/service/service.h"
#include "model/telemetry/finding.h"
#include "net/address.h"
#include "net/host/port_owner.h"

namespace mesh::agent {

// A port of the configuration that this process should hold.
struct PortFact {
  std::string key;  // "ports.http"
  net::PortProtocol protocol = net::PortProtocol::Tcp;
  net::Address where;
  std::string owner{};  // looked at: "nginx (pid 812)"; empty: nobody
  bool ours = false;    // looked at
  std::string instance{};  // the ID, for a direct port
  std::string failure{};   // why the proxy has not opened that
  std::string service{};   // the owner of an ingress or upstream listener
};

struct ServersFact {
  bool connected = false;
  std::string link{};    // how the connection is, in a line
  std::string leader{};  // empty: none is known
  std::vector<std::string> addresses{};
  std::optional<Duration> age{};  // of the catalog; none: there is none
  bool local = false;             // this host is a server
  std::optional<Error> failure{};  // of the catalog's watch stream
};

struct CertificateFact {
  std::string service{};  // empty: the node's
  std::optional<WallTime> not_before{};
  std::optional<WallTime> not_after{};  // none: there is no certificate
  std::string failure{};                // of the last request since then
};

struct SteeringFact {
  std::string mode{};
  bool best = false;
  bool settled = false;  // the helper has answered
  bool dns = false;      // 127.128.0.53:53 reaches this agent
  std::string reason{};
  std::string hint{};
};

struct DnsFact {
  std::string name{};       // asked for
  std::string expected{};   // its address
  std::string domain{};
  std::string server{};     // where this agent answers; empty: nowhere
  bool denied = false;      // ACLs hide this node from DNS queries
  std::vector<std::string> resolvers{};  // looked at, as all below: of /etc/resolv.conf
  std::vector<std::string> answers{};
  std::string failure{};
};

// What the key-value store takes at the servers, and may take.
struct KeysFact {
  std::uint64_t bytes = 0;
  std::uint64_t bytes_max = 0;
};

struct DataDirFact {
  std::string path{};
  std::uint64_t bytes_wanted = 0;  // beyond kDiskFreeWarning
  std::string failure{};  // looked at, as all below
  std::uint64_t bytes_free = 0;
  std::uint64_t bytes_total = 0;
  std::string trouble{};  // who may read what he should not
};

// What a server keeps of saved states.
struct SnapshotsFact {
  std::string path{};
  Duration interval{};
  std::string server_file{};         // as old as the server
  std::string failure{};             // looked at, as all below
  WallTime server_since{};
  std::optional<WallTime> newest{};  // none: there is none
};

struct ServiceFact {
  std::string id{};
  net::Address where;
  bool listens = false;  // looked at
  bool unverified = false;  // the proxy does not accept a listener here as the service
  bool job_on_loopback = false;  // a Nomad job is never reached here
  bool trusts_localhost = false;  // looked at: its listener belongs to one of kLocalhostTrustingUsers
  bool udp = false;
  bool on_device = false;  // looked at: its socket is bound to an interface other than loopback
  std::uint64_t inode = 0;  // looked at: of its listening socket; 0 if unknown
};

// A service's own port, as other hosts see it.
struct ExposureFact {
  std::string id{};
  net::Address where;
  model::Exposure exposure = model::Exposure::Open;
  bool listens = false;  // looked at
  std::string unguarded{};  // why its exposure may not be enforced; empty: it is
  std::vector<std::string> bystanders{};  // addresses of other applications that the exposure also applies to
  std::string ports{};  // replaces `where` in messages, unless it is empty
  bool udp = false;
  std::string protectable{};  // the service's name, if a file declares its ports
};

// What the applications of this host see of their clients.
struct ClientIpFact {
  std::set<std::string> preserving{};  // the IDs of instances with preserve_client_ip
  std::set<std::string> undecided{};   // and of those for which nothing sets it
  bool routed = true;                  // the agent can connect to the former
  std::string failure{};               // why they see a placeholder; empty: they do not
  std::string fix{};
  std::set<std::string> filtered{};  // looked at: those that the placeholder cannot reach
  std::set<std::string> for_people{};  // instances that people may call from the placeholder
  bool people_routed = true;           // it has a route
  bool people_are_local = false;       // without one, they are not refused
  std::string people_fix{};
};

// Datagrams for mesh addresses that never reached the agent; zero unless some were dropped recently.
struct UdpSenderFact {
  std::uint64_t refused = 0;
  std::uint64_t lost = 0;
  std::string failure{};  // why this host cannot carry UDP; empty: it can
  std::uint64_t misdirected = 0;  // packets, also of TCP, whose socket selected a network interface
};

// An egress policy of this host.
struct EgressFact {
  std::string program{};
  bool refuses = false;  // else it counts
  std::uint64_t connections = 0;
  std::string trouble{};  // why it may not be in force
};

// Where spans of requests go.
struct TracesFact {
  std::string to{};
  std::string trouble{};  // why they do not arrive; empty: they do
};

// A jwt-provider whose keys could not be had when they were last asked for.
struct TokenKeysFact {
  std::string provider{};
  std::string trouble{};
  bool has_keys = false;  // older ones
  bool oidc = false;
};

// The proxyless gRPC clients of a local service.
struct XdsFact {
  std::string service{};
  std::size_t streams = 0;
  std::string rejection{};  // the error of a client that has rejected its configuration
};

struct CloneFact {
  std::string copied_from{};  // the address of the machine that created this identity, if that is another machine
  std::string overwriter{};   // an address that recently replaced this host's in the catalog
};

// An address that this host had at startup and has since lost.
struct LostAddressFact {
  std::string address{};
  std::string key{};  // the setting that fixes it; empty if it was selected automatically
};

// No member has reached this host at its advertised address, and it reaches the servers from another one.
struct WrongAddressFact {
  std::string address{};
  std::string source{};  // of the route to the servers
};

struct PoolFact {
  std::size_t alive = 0;                 // other members of gossip
  std::vector<std::string> namesakes{};  // where else this node's name lives
  std::string stranger{};                // a host of another mesh that talked with this one
  Duration stranger_ago{};
};

// The kernel has killed processes of an instance for lack of memory.
struct MemoryKillFact {
  std::string id{};
  std::uint64_t kills = 0;
  Duration ago{};                 // of the last one
  bool host_was_short = false;    // the last one happened while the host itself was out of memory
  std::uint64_t limit_bytes = 0;  // the lowest that applies to it; 0: none is known
  std::string limited_cgroup{};   // which has that limit
};

struct DoctorFacts {
  std::string node{};
  WallTime now{};
  std::vector<PortFact> ports{};
  bool has_unopened_listener = false;
  bool lacks_forward_port = false;  // though the host is enabled for people
  std::optional<Duration> clock_ahead{};  // of the servers'; none: not known
  std::optional<ServersFact> servers{};
  std::optional<KeysFact> keys{};  // none: not known
  std::optional<PoolFact> pool{};  // of a host in a mesh
  CloneFact clone{};
  std::optional<LostAddressFact> lost_address{};
  std::optional<WrongAddressFact> wrong_address{};
  std::vector<std::string> discovery_errors{};
  std::vector<CertificateFact> certificates{};
  std::optional<WallTime> authority_ends{};  // the root that signs
  std::optional<SteeringFact> steering{};  // of a host in a mesh, as DNS and the data directory
  std::optional<DnsFact> dns{};
  std::optional<DataDirFact> data_dir{};
  std::optional<SnapshotsFact> snapshots{};  // of a server that keeps some
  std::vector<ServiceFact> services{};
  std::vector<MemoryKillFact> memory_kills{};
  std::vector<ExposureFact> exposures{};  // of a host in a mesh
  ClientIpFact client_ip{};               // likewise
  UdpSenderFact udp_senders{};
  std::vector<model::Finding> contracts{};
  std::vector<EgressFact> egress{};
  bool captures = false;  // this host has capture or egress rules
  bool redirects = false;  // it has captures
  std::vector<XdsFact> xds{};
  std::vector<TokenKeysFact> token_keys{};
  std::vector<model::Finding> logins{};
  std::vector<model::Finding> quotas{};
  std::vector<model::Finding> ingress{};
  std::vector<model::Finding> service_tls{};
  std::optional<TracesFact> traces{};  // none: nothing is recorded
  std::vector<model::Finding> library_mode{};
  std::vector<model::Finding> reverted{};  // an error here is why the servers send no catalog
};

}  // namespace mesh::agent
