// Proxy: the data plane of a host. Takes connections of local programs to mesh addresses (outbound) and connections of
// other agents to this host's mesh port (inbound), and moves their bytes; where HTTP is spoken, each request by itself (http_calls.h).
//
//   outbound: local program -> mesh address -> route -> instance here: authorize, dial it
//                                                    -> instance elsewhere: mTLS to its host's mesh port, preface, status
//   inbound:  agent elsewhere -> mTLS -> preface -> authorize -> dial the local program -> status
//
// Glossary: worker = a loop with listeners of its own; a connection stays on the loop that accepted it. Outbound listener =
// the socket that meshd-steer puts into its socket map: what it accepts carries the mesh address and port as its own local
// address. To add a step of a connection start in listeners/outbound.h or inbound.h; what both share is in connection.h.
//
// Threads: daemon makes a Proxy on its own thread while no worker thread runs, starts the threads, and destroys it after
// they have stopped. publish() and drain() from any thread. Between start() and the first publish() connections wait in
// the kernel's queue.
//
// What a connection costs (L4, on top of the two sockets): one object, its relay and two TLS sessions' state; no buffer
// while idle; at most kRelayHighMarkBytes and one read (62,500 B) per direction while the reader is slow.
// Per chunk of bytes in steady state: one read and one write system call, no copy on plain legs (the loop's shared read
// buffer goes straight to writev), one AEAD pass each on TLS legs, no allocation unless the socket would block. A small chunk
// is copied and shares its write with others (net/loop/send_batch.h).
// Per connection: route by one hash look-up; same host: accept, connect, 2 closes; between hosts: the handshake (its signatures
// on the pool) and one extra record each way, no extra round trip for programs that speak first.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "agent/proxy/auth/caller.h"
#include "agent/proxy/limits/proxy_limits.h"
#include "agent/proxy/telemetry/flow_tally.h"
#include "agent/proxy/probe/probe.h"
#include "agent/proxy/telemetry/recent_failures.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "base/function.h"
#include "base/os/reserved_paths.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/time.h"
#include "model/routing/canary.h"
#include "model/telemetry/connection.h"
#include "net/loop/loop.h"

namespace mesh::model {
struct CallActivity;
struct PairCounts;
}

namespace mesh::net {
class HandshakePool;
}

namespace mesh::proxy {

class TlsFailures;
inline constexpr std::size_t kConnectionsListedMax = 10'000;      // in one answer

class DatagramSource;

struct ProxyOptions {
  net::Endpoint outbound{net::IpAddress::loopback(), 0};  // one listener per worker; port 0: any, each its own
  net::Endpoint inbound{net::IpAddress::loopback(), 0};   // bind address and mesh port, shared by the workers
  ProxyLimits limits{};
  std::uint64_t seed = 1;  // of the workers' random choices; another one in each process
  ReservedPaths reserved_paths{};  // see ServiceBind::from_api
  DatagramSource* datagrams = nullptr;  // outlives the proxy; null: no outbound UDP
  std::string udp_ports_file{};         // see UdpPortFile
};

// Who calls whom; empty: anybody.
struct ConnectionQuery {
  std::string source;
  std::string destination;
  bool waiting = false;  // only those that wait for a response
};

class Taps;
class ClusterRates;
class ApiMeter;
class Worker;
struct ForwardedClient;
struct HandedConnection;
struct HandedUdp;
struct ProxyMetrics;
struct SharedBudgets;

class Proxy {
 public:
  // One worker per loop. All arguments outlive the proxy. REQUIRES at least one loop.
  Proxy(std::span<net::Loop* const> loops, const ProxyOptions& options, net::HandshakePool& pool,
        const CallerProof& proof, MetricRegistry& registry);
  ~Proxy();  // open connections are reset
  Proxy(const Proxy&) = delete;
  Proxy& operator=(const Proxy&) = delete;

  // Opens the listening sockets. Errors: Conflict if the mesh port is taken (names the owner), Denied, Io.
  [[nodiscard]] Status start();
  // Opens a port on ::1 for captured connections, since nftables cannot redirect IPv6 to IPv4. After start(), before the
  // worker threads start. Fails on a host without IPv6.
  [[nodiscard]] Result<std::uint16_t> listen_ipv6();

  // From here on new connections see it; open ones are checked against it where policy, certificates or instances changed.
  void publish(ProxySnapshotPtr snapshot);
  // Closes the idle connections that are kept to this instance, because someone may be waiting for its workers.
  void release_workers(const ProxySnapshot& snapshot, std::string_view instance_id) const;

  // Connects a person to a service. Main thread, while the workers run.
  void forward(ForwardedClient client);

  // Of both directions. Any thread.
  [[nodiscard]] std::size_t open_connections() const;
  // The bytes that wait for slow readers, and a new ProxyLimits::queued_bytes_max for them. Any thread.
  [[nodiscard]] std::size_t queued_bytes() const;
  void set_queued_bytes_max(std::size_t bytes);
  // Whether an upstream or gateway listener could not be opened. Any thread.
  [[nodiscard]] bool has_unopened_listener() const;
  // The mesh port and the outbound listeners.
  [[nodiscard]] const std::vector<net::Endpoint>& own_listeners() const;
  // `on_change` runs on `where` after each change. The map is empty at first. Any thread.
  void watch_direct_listeners(net::LoopRef where, std::function<void(DirectListenerStates)> on_change) const;

  // The open connections that match, kConnectionsListedMax at most. done: on `where`; never, if the workers stop meanwhile.
  void list_connections(ConnectionQuery query, net::LoopRef where, UniqueFunction<void(model::LiveConnections)> done) const;
  // Each worker's CallWatch::report(), for a drain. `done` runs as above.
  void watch_calls(net::LoopRef where, UniqueFunction<void(std::vector<model::CallActivity>)> done) const;

  // Tests the path to each target. `done` runs on `where`, unless the workers stop first.
  void probe(std::vector<ProbeTarget> targets, net::LoopRef where, ProbesDone done) const;
  // Starts a RefusalTracker, whose lists go to `on_list` on `where`. Before the worker threads start.
  void track_refusals(std::vector<PinnedDial> inherited, net::LoopRef where, std::function<void(std::vector<PinnedDial>)> on_list);
  // Any thread.
  [[nodiscard]] const RecentFailures& failures() const;
  [[nodiscard]] const TlsFailures& tls_failures() const;

  // Workers let go of the series that no connection uses, so that MetricRegistry::expire() may take them. Any thread.
  void forget_metric_handles() const;

  // For who watches what this host carries. Any thread; may outlive the proxy.
  [[nodiscard]] std::shared_ptr<Taps> taps() const;

  // What became of requests that canaries are judged by, since the call before. Any thread.
  [[nodiscard]] model::CanaryReport take_canary_report();

  // Workers count calls for take_calls() only after this.
  void enable_call_tally() const;
  // Every worker's CallTally::take(). `done` runs on `where`, unless the workers stop first.
  void take_calls(const net::LoopRef& where, UniqueFunction<void(std::vector<model::PairCounts>)> done) const;

  // Who called whom since the call before, from each worker that has seen somebody: `take` on `where`, later. Call it on that loop.
  void take_flows(const net::LoopRef& where, const std::function<void(FlowTally::Taken)>& take) const;
  // The parts of cluster-wide rate limits (cluster_rates.h). Any thread.
  [[nodiscard]] ClusterRates& cluster_rates();
  [[nodiscard]] ApiMeter& api_meter();  // any thread

  // The first half of a stop: as drain(), for connections from other hosts and from outside the mesh alone. Programs of this host
  // go on calling, which they may need to finish what they were asked.
  void stop_serving(MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained);
  // Refuses new connections, waits for open ones until the deadline, then resets them. on_drained runs on `where`.
  void drain(MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained);

  // Takes no more connections and gives the open ones to another process; see Handover. done runs on `where`.
  void hand_over(MonoTime deadline, net::LoopRef where, UniqueFunction<void(std::vector<HandedConnection>)> done);
  // Goes on with those of another process. Before the worker threads start.
  void take_over(std::vector<HandedConnection> handed);

  // Graceful replacement: stops accepting and lets HTTP requests finish. Each connection goes to on_movable
  // as soon as another process can continue it. on_empty follows when none is left. Both run on `where`.
  void retire(const net::LoopRef& where, UniqueFunction<void(std::vector<HandedConnection>)> on_movable,
              UniqueFunction<void()> on_empty);
  // After retire(): connections that are still busy at the deadline are closed.
  void retire_by(MonoTime deadline);
  // Like take_over(), but while the workers run.
  void adopt(std::vector<HandedConnection> connections);

  // After hand_over() or retire(): the UDP flows that no earlier call has returned. `done` runs on `where`.
  void take_udp(net::LoopRef where, UniqueFunction<void(HandedUdp)> done);
  // Datagrams wait for adopt_udp(), up to kUdpHandoverWaitMax. Before the first publish().
  void await_udp();
  void adopt_udp(HandedUdp handed);

  // Of the listening sockets, for meshd-steer; owned by the proxy. After start().
  [[nodiscard]] std::vector<int> outbound_descriptors() const;
  [[nodiscard]] std::vector<net::Endpoint> outbound_addresses() const;
  [[nodiscard]] const net::Endpoint& inbound_address() const { return inbound_; }

 private:
  // Runs the task on the worker's loop, unless the worker is gone by then.
  static void post(const std::shared_ptr<Worker>& worker, UniqueFunction<void(Worker&)> task);
  void drain_workers(bool only_public, MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained);

  ProxyOptions options_;
  net::Endpoint inbound_;
  std::unique_ptr<ProxyMetrics> metrics_;
  std::unique_ptr<SharedBudgets> budgets_;
  std::vector<std::shared_ptr<Worker>> workers_;
  std::size_t adopted_ = 0;  // spreads adopted and forwarded connections over the workers
};

}  // namespace mesh::proxy
