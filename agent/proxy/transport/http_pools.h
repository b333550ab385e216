// A worker's connections by HTTP, kept for the next request: to programs of this host, and to other agents, one for each caller,
// service and host. Worker loop only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/proxy/telemetry/link_tally.h"
#include "agent/proxy/transport/peer.h"
#include "agent/proxy/transport/shown_addresses.h"
#include "base/clock.h"
#include "base/fair_quota.h"
#include "net/http/pool.h"
#include "net/http1/writer.h"
#include "net/loop/timer.h"

namespace mesh::net {
class KeepAliveTable;
}

namespace mesh::proxy {

class TransportContext;
struct ProxyLimits;

inline constexpr std::string_view kMeshHttpAlpn = "h2";
inline constexpr std::string_view kMeshUpgradeAlpn = "http/1.1";  // for a request after which another protocol is spoken
inline constexpr Duration kAgentIdleTimeMax = seconds(60);  // unless the connection is parked
inline constexpr std::size_t kAgentHeadersBytesMax = 136 * 1024;  // the longest head of a client, as HTTP/2 counts it, and what agents add
inline constexpr std::size_t kCallersOwnConnectionsMax = 64;  // that need no slot of the connection budget
inline constexpr std::size_t kAuthorizerConnectionsMax = 64;  // of a worker, at one port; more requests wait
inline constexpr std::size_t kClientReserveConnectionsMax = 512;
inline constexpr std::size_t kClientPoolsMax = 1024;   // of a worker, for preserve_client_ip
inline constexpr std::size_t kClientPoolIdleMax = 64;  // connections in each
// Of programs by HTTP/2: servers of gRPC close a connection whose client asks often whether they are there.
inline constexpr Duration kNoPings = hours(24 * 365);
// Of an error of agent(): our own handshakes are what is short, no other instance would do better.
inline constexpr Code kOverloadedHere = Code::Precondition;

// Well below the default restart.drain_timeout, so that requests leave a replaced gateway before it exits.
inline constexpr Duration kSiteConnectionAgeMax = minutes(5);

// The connection window between sites; see Http2Options::relayed_window_bytes_max.
inline constexpr std::uint32_t kSiteWindowBytesMin = 128 * 1024;
inline constexpr std::uint32_t kSiteWindowBytesMax = 16 * 1024 * 1024;
// Received from an HTTP/1.1 peer and not yet taken by the other side. The rest waits in the kernel.
inline constexpr std::size_t kHttp1WindowBytes = 16 * 1024;

enum class HttpPeer : std::uint8_t { Application, Agent, RemoteAgent };

// On an agent's connection, output waits in its own stream, where others can overtake it.
[[nodiscard]] net::StreamOptions stream_options_for(HttpPeer peer, std::shared_ptr<net::StreamShare> share = nullptr);

// What all workers know about the idle connections of this host's applications.
[[nodiscard]] std::shared_ptr<net::KeepAliveTable> make_keep_alive_table(const ProxyLimits& limits);

class HttpPools {
 public:
  explicit HttpPools(TransportContext& worker);
  ~HttpPools();
  HttpPools(const HttpPools&) = delete;
  HttpPools& operator=(const HttpPools&) = delete;

  // Of the HTTP/2 windows of all workers. Set before the first connection.
  void set_window_budget(std::shared_ptr<FairBudget> budget) { window_budget_ = std::move(budget); }
  // Likewise. Without it, connections to applications close after a second.
  void set_keep_alive_table(std::shared_ptr<net::KeepAliveTable> table) { keep_alive_ = std::move(table); }
  // For either end of a connection.
  [[nodiscard]] net::Http2Options http2_options_for(HttpPeer peer) const;

  // REQUIRES an instance of the worker's snapshot, and find_dial() of the port. greeting: what tells the program of its caller before the first byte (caller_header.h).
  // The connections of one caller, for when the shared ones are taken. The caller of this function limits their number.
  [[nodiscard]] net::HttpClientPool& own(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const std::string& caller) { return *program_pool(instance, port, greeting, caller).pool; }
  // For an ingress client while all shared connections are taken: further ones, of which an address may use as many as it leaves
  // free. The request must keep `slot`. Null if the address has its part.
  [[nodiscard]] net::HttpClientPool* client_reserve(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const net::IpAddress& client, FairQuota::Slot& slot);
  // The connections that all callers share.
  [[nodiscard]] net::HttpClientPool& shared(const LocalInstance& instance, std::string_view port, const Bytes& greeting) { return *program_pool(instance, port, greeting, {}).pool; }
  // For a person, or an instance with preserve_client_ip: the connections on which it sees this client. The caller limits their number.
  [[nodiscard]] net::HttpClientPool& for_client(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const ClientIp& client);
  struct AgentKey {
    const CallerName& source;
    const ServiceName& service;
    net::Address host;
    net::HttpPoolOptions::Version version;
    std::string_view node_id;  // empty in this cluster, where the address identifies the host

    [[nodiscard]] static AgentKey of(const CallerName& from, const ServiceName& to, const MeshEndpoint& endpoint, net::HttpPoolOptions::Version by) {
      return {from, to, endpoint.mesh, by, to.is_remote() ? std::string_view(endpoint.node_id.text()) : std::string_view()};
    }
    [[nodiscard]] auto fields() const { return std::tie(source.text(), service.text(), host, version, node_id); }
  };
  struct AgentCall {
    CallerName source;
    ServiceName service;
    net::Address host;
    net::HttpPoolOptions::Version version;
    std::string node_id;
    operator AgentKey() const { return {source, service, host, version, node_id}; }
  };
  struct Agent {
    std::unique_ptr<net::HttpClientPool> pool;
    std::vector<Peer> peers{};  // of its connections, the newest last
    std::string location{};     // " at ADDRESS"

    std::shared_ptr<const federation::TunnelRoute> route{};        // of `pool`
    std::vector<std::unique_ptr<net::HttpClientPool>> draining{};  // pools on earlier routes

    // What the certificate proved with which it answered last.
    [[nodiscard]] std::optional<Peer> peer() const;
  };
  [[nodiscard]] const Agent& agent(const AgentKey& key);
  // Of a program at this port of the host, which is asked about requests (authorization.h). single_use: each connection carries one request.
  [[nodiscard]] net::HttpClientPool& authorizer(std::uint16_t port, bool single_use);
  // Connections for one client alone (bound_login.h), which stay open until it retires the pool. It may then reset an empty one.
  [[nodiscard]] std::shared_ptr<Agent> dedicated_program(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const ClientIp& client, bool sequential, const std::function<void()>& on_closed);
  [[nodiscard]] std::shared_ptr<Agent> dedicated_agent(const AgentKey& key, const std::function<void()>& on_closed);

  // For a worker without clients: closes idle connections and returns whether none is left. The end of an upload can still be
  // queued after its client has had the response and left.
  [[nodiscard]] bool close_idle();
  // Calls `then` once close_idle() is true, which may be now, or at the deadline.
  void drain(MonoTime deadline, UniqueFunction<void()> then);

  void sample_links(LinkTally& links) const;
  // Moves new requests to the current route to each site. Requests in flight keep their connections.
  void update_routes();
  // Closes the kept connections to instances that were removed or changed.
  void update_instances();
  // Ends connections to agents whose certificate does not count any more (peer.h).
  void recheck_peers(std::span<const Bytes> removed_roots);
  [[nodiscard]] std::string_view date() { return date_.at(wall_now()); }  // for answers without one (RFC 9110 section 6.6.1)

 private:
  using ProgramKey = std::tuple<std::string_view, std::string_view, ByteView, std::string_view>;  // instance, port, greeting, whose own
  struct ProgramOrder {
    using is_transparent = void;
    bool operator()(const ProgramKey& a, const ProgramKey& b) const { return a < b; }
  };
  // A host can have thousands of pools, and each node of a search tree would be a cache miss.
  struct AgentHash {
    using is_transparent = void;
    std::size_t operator()(const AgentKey& key) const;
  };
  struct SameAgent {
    using is_transparent = void;
    bool operator()(const AgentKey& a, const AgentKey& b) const { return a.fields() == b.fields(); }
  };
  struct Program {
    LocalInstance instance;                         // as its connections reach it
    std::shared_ptr<const LocalInstances> seen_in;  // with that
    std::unique_ptr<net::HttpClientPool> pool;
    std::unique_ptr<FairQuota> clients{};  // only of the reserve
  };
  struct ClientPool {
    Program program;
    std::uint64_t used = 0;  // the value of client_requests_ at its last request
  };
  using ClientPoolKey = std::tuple<ClientIp, std::string_view, std::string_view, ByteView>;  // then instance, port and greeting
  struct ClientOrder {
    using is_transparent = void;
    bool operator()(const ClientPoolKey& a, const ClientPoolKey& b) const { return a < b; }
  };
  [[nodiscard]] bool is_current(Program& program, const LocalInstance& instance) const;
  void retire_client_pools();
  [[nodiscard]] Program& program_pool(const LocalInstance& instance, std::string_view port, const Bytes& greeting, std::string_view owner);
  [[nodiscard]] std::shared_ptr<void> dial_program(const LocalInstance& instance, const std::string& port, const Bytes& greeting, const ClientIp& client, net::HttpClientPool::OnConnected done);
  [[nodiscard]] std::shared_ptr<void> dial_agent(const AgentCall& call, Agent& agent, net::HttpClientPool::OnConnected done);
  [[nodiscard]] std::unique_ptr<net::HttpClientPool> make_program_pool(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const ClientIp& client, const net::HttpPoolOptions& options, UniqueFunction<void()> on_closed = nullptr);
  [[nodiscard]] std::unique_ptr<net::HttpClientPool> make_agent_pool(const AgentCall& call, Agent& agent, const net::HttpPoolOptions& options, UniqueFunction<void()> on_closed = nullptr);
  [[nodiscard]] net::HttpPoolOptions program_options(const LocalInstance& instance, std::string_view port) const;
  [[nodiscard]] net::HttpPoolOptions agent_options(const AgentCall& call) const;
  [[nodiscard]] std::string location_of(const AgentCall& call) const;
  void recheck_peers(Agent& agent, std::span<const Bytes> removed_roots);
  void stay_active();
  void forget_idle();

  TransportContext& worker_;
  std::shared_ptr<FairBudget> window_budget_;
  std::shared_ptr<net::KeepAliveTable> keep_alive_;
  std::shared_ptr<net::Http2Parking> parking_;  // for both directions
  std::map<std::tuple<std::string, std::string, Bytes, std::string>, Program, ProgramOrder> programs_;  // as in ProgramKey
  std::map<std::tuple<ClientIp, std::string, std::string, Bytes>, ClientPool, ClientOrder> clients_;
  std::uint64_t client_requests_ = 0;
  std::vector<std::unique_ptr<net::HttpClientPool>> former_;  // to programs as they were reached before: until their requests end
  std::unordered_map<AgentCall, Agent, AgentHash, SameAgent> agents_;
  std::vector<std::shared_ptr<Agent>> dedicated_;
  std::map<std::pair<std::uint16_t, bool>, std::unique_ptr<net::HttpClientPool>> authorizers_;  // by port and single use
  net::Timer timer_;
  std::optional<net::Timer> drain_timer_;
  net::HttpDate date_;
};

}  // namespace mesh::proxy
