// Worker: one loop of the data plane with its listeners and connections. Everything here happens on that loop; Proxy posts
// to it. The limits for pending ones are this worker's share of the proxy's (rounded up).
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "agent/proxy/balancing/answer_times.h"
#include "agent/proxy/limits/breaker.h"
#include "agent/proxy/limits/budgets.h"
#include "agent/proxy/telemetry/canary_tally.h"
#include "agent/proxy/balancing/candidates.h"
#include "agent/proxy/limits/cluster_rates.h"
#include "agent/proxy/connection.h"
#include "agent/proxy/telemetry/flow_tally.h"
#include "agent/proxy/handed_connection.h"
#include "agent/proxy/http/http_pools.h"
#include "agent/proxy/telemetry/metrics.h"
#include "agent/proxy/http/mirrors.h"
#include "agent/proxy/probe/path_probe.h"
#include "agent/proxy/proxy.h"
#include "agent/proxy/limits/retry_budget.h"
#include "agent/proxy/limits/refusals.h"
#include "agent/proxy/rounds.h"
#include "agent/proxy/telemetry/taps.h"
#include "agent/proxy/auth/tokens.h"
#include "base/rng.h"
#include "net/loop/loop.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

struct WorkerOptions {
  ProxyLimits limits;        // of this worker
  std::uint64_t seed = 1;
  bool makes_binds = false;  // the one that listens for upstreams' own addresses, and tells of all that cannot be opened
};

// Of all workers.
struct SharedBudgets {
  explicit SharedBudgets(const ProxyLimits& limits) : connections(limits.connections_max), queue(std::make_shared<net::QueueBudget>(limits.queued_bytes_max)) {}
  ConnectionBudget connections;
  std::shared_ptr<net::QueueBudget> queue;
  RequestRates request_rates;
  ClusterRates cluster_rates;
  BreakerTable breakers;
  CanaryTally canaries;
  RecentFailures failures;
  std::shared_ptr<Taps> taps = std::make_shared<Taps>();
};

class Worker {
 public:
  Worker(net::Loop& loop, const WorkerOptions& options, net::HandshakePool& pool, const CallerProof& proof,
         SharedBudgets& budgets, ProxyMetrics& metrics);
  ~Worker();
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  // Before the loop runs.
  [[nodiscard]] Status listen(const net::Endpoint& outbound, const net::Endpoint& inbound);
  [[nodiscard]] Result<std::uint16_t> listen_ipv6(std::uint16_t port);  // 0: any; see Proxy::listen_ipv6
  [[nodiscard]] const net::StreamListener& outbound() const { return *outbound_; }
  [[nodiscard]] const net::StreamListener& inbound() const { return *inbound_; }

  void take(ProxySnapshotPtr snapshot);
  // As Proxy's.
  void stop_serving(MonoTime deadline, UniqueFunction<void()> on_drained);
  void drain(MonoTime deadline, UniqueFunction<void()> on_drained);
  // Takes no more connections, and gives away those whose bytes flow once none is being set up any more, at the deadline at
  // the latest: what is not set up by then is reset. The listening sockets are expected to live on in another process.
  void hand_over(MonoTime deadline, UniqueFunction<void(std::vector<HandedConnection>)> done);
  // See Proxy::retire. last: this worker has no connections left.
  using OnMovable = UniqueFunction<void(std::vector<HandedConnection>, bool last)>;
  void retire(OnMovable on_movable);
  // No new request starts in this process, and those in flight have until the deadline.
  void hold_all(MonoTime deadline);
  // Goes on with one of another process.
  void take_over(HandedConnection handed);
  // Adds this worker's connections that match.
  void list(const ConnectionQuery& query, model::LiveConnections& found) const;

  // For connections.
  [[nodiscard]] net::Loop& loop() { return loop_; }
  [[nodiscard]] const ProxySnapshotPtr& snapshot() const { return snapshot_; }
  [[nodiscard]] const ProxyLimits& limits() const { return options_.limits; }
  [[nodiscard]] net::HandshakePool& pool() { return pool_; }
  // For TLS with others than our own, whose keys may take milliseconds: the mesh does not wait for them.
  [[nodiscard]] net::HandshakePool& outside_pool();
  [[nodiscard]] const CallerProof& proof() const { return proof_; }
  [[nodiscard]] const CgroupNow& cgroups() const { return cgroups_; }
  [[nodiscard]] WorkerMetrics& metrics() { return metrics_; }
  [[nodiscard]] Rng& rng() { return rng_; }
  [[nodiscard]] Rounds& rounds() { return rounds_; }
  [[nodiscard]] Refusals& refusals() { return refusals_; }
  [[nodiscard]] HttpPools& http() { return http_; }
  [[nodiscard]] Mirrors& mirrors() { return mirrors_; }
  [[nodiscard]] PathProbes& probes() { return probes_; }
  [[nodiscard]] RecentFailures& failures() { return budgets_.failures; }
  // The instances behind this port as they are now; null: no instance has it. pool: what their list is found by, the service or what its
  // routes lead to. REQUIRES a connection that is admitted to the service: the result lives as long.
  [[nodiscard]] Candidates* candidates(const std::string& service, const std::string& pool, const std::string& port);
  // The same for a caller that has its own idea of when an instance is left out.
  [[nodiscard]] Candidates* candidates(const std::string& service, const std::string& pool, const std::string& port, const std::string& caller,
                                       const model::PassiveHealthCheck& wanted);
  // REQUIRES the same.
  [[nodiscard]] RetryBudget& retries(const std::string& service) { return services_[service].retries; }
  // REQUIRES the same.
  [[nodiscard]] AnswerTimes& answer_times(const std::string& service) { return services_[service].answer_times; }
  [[nodiscard]] RequestRates& request_rates() { return budgets_.request_rates; }
  [[nodiscard]] ClusterRates& cluster_rates() { return budgets_.cluster_rates; }
  [[nodiscard]] TokenCache& tokens() { return tokens_; }
  [[nodiscard]] CanaryTally& canaries() { return budgets_.canaries; }
  [[nodiscard]] const Taps& taps() const { return *budgets_.taps; }
  [[nodiscard]] FlowTally& flows() { return flows_; }
  // Error Overloaded, unless it counts anyway.
  [[nodiscard]] Status admit(const Party& party, bool anyway);
  void leave(const Party& party);
  // REQUIRES a connection of the party that is admitted.
  [[nodiscard]] std::shared_ptr<net::StreamShare> share_of(const Party& party) { return shares_.of(party); }
  // Counts what the caller has under way at the service, over all workers.
  [[nodiscard]] std::shared_ptr<Breaker> breaker(const std::string& caller, const std::string& service) { return budgets_.breakers.of(Party{caller, service}.name()); }
  // A place for one more; no max: an empty one. Error Overloaded.
  [[nodiscard]] Result<BreakerPlace> take_place(const std::shared_ptr<Breaker>& breaker, BreakerKind kind, std::optional<std::uint32_t> max,
                                                const std::string& caller, const std::string& service);
  void pending_done(const std::string& host) { inbound_pending_.leave(host); }
  // Clients from outside that have not said yet whom they want, by host. Of limits().inbound_pending_max.
  [[nodiscard]] Places& ingress_pending() { return ingress_pending_; }
  // A connection of the party is being set up, until set_up(). Error Overloaded.
  [[nodiscard]] Status begin_setup(const Party& party);
  void set_up(const Party& party) { outbound_pending_.leave(party.name()); }
  // One that carries HTTP from now on, in case that this process is ending.
  void tell_if_ending(Connection& connection) const;
  // The connection is destroyed after the callback in progress.
  void remove(Connection& connection);

 private:
  // What a service called through this worker takes.
  struct Service {
    std::size_t connections = 0;
    std::map<std::string, std::map<std::string, Candidates>> pools = {};  // by name and port
    RetryBudget retries = {};
    AnswerTimes answer_times = {};  // where requests are hedged
  };
  struct Bind {
    ServiceBind what;
    std::unique_ptr<net::StreamListener> listener;  // null: could not be opened; tried again after bind_retry
    bool told = false;                              // that it could not
  };

  void accept_outbound(std::unique_ptr<net::Stream> stream, const ServiceBind* bind);
  void accept_inbound(std::unique_ptr<net::Stream> stream);
  void add(std::unique_ptr<Connection> connection);
  [[nodiscard]] bool full(Direction direction, const net::Endpoint& from);
  void stop_listening();
  void try_to_hand_over();
  void leave_listeners();
  void move_settled();
  void recheck_adopted(Connection& connection) const;
  [[nodiscard]] bool is_hosts_own(const net::Address& wanted) const;
  void update_binds();
  void open_binds();
  void open_bind(Bind& bind);
  void forget_idle_services();
  void count_panics() const;
  [[nodiscard]] Candidates* candidates_as(const std::string& name, const std::string& service, const std::string& pool, const std::string& port);
  [[nodiscard]] std::vector<Connection*> open_connections() const;
  void recheck_all();
  void recheck_peers(const ProxySnapshot& before);
  [[nodiscard]] std::vector<Bytes> unknown_roots() const;
  void cut_all(const EndReport& report);
  void begin_drain(MonoTime deadline, UniqueFunction<void()> on_drained);
  [[nodiscard]] bool drains(const Connection& connection) const;
  void drain_time_over();
  void check_drained();

  enum class Phase : std::uint8_t {
    Serving,
    CallingOnly,  // programs of this host may still call; nobody else gets in
    Closed,
  };

  net::Loop& loop_;
  WorkerOptions options_;
  net::HandshakePool& pool_;
  std::unique_ptr<net::HandshakePool> outside_pool_;  // made when it is first needed
  const CallerProof& proof_;
  CgroupMemory cgroups_;  // of what proof_ says
  WorkerMetrics metrics_;
  ProxySnapshotPtr snapshot_;  // never null
  Rng rng_;
  Rounds rounds_;
  Refusals refusals_;
  FlowTally flows_;
  TokenCache tokens_;
  HttpPools http_;
  std::unique_ptr<net::StreamListener> outbound_;
  std::unique_ptr<net::StreamListener> outbound_ipv6_;  // may be null
  std::unique_ptr<net::StreamListener> inbound_;
  std::map<net::Endpoint, Bind> binds_;
  std::unordered_map<Connection*, std::unique_ptr<Connection>> connections_;
  std::unordered_map<std::string, Service> services_;
  SharedBudgets& budgets_;
  PartyShares shares_;
  Places inbound_pending_;   // by host
  Places ingress_pending_;   // likewise
  Places outbound_pending_;  // by party
  std::vector<HandedConnection> handed_http_;  // until the first snapshot
  bool published_ = false;
  Phase phase_ = Phase::Serving;
  std::size_t from_elsewhere_ = 0;  // of connections_
  net::Timer bind_timer_;
  net::Timer drain_timer_;
  UniqueFunction<void()> on_drained_;
  MonoTime hand_over_by_{};
  net::Timer hand_over_timer_;
  UniqueFunction<void(std::vector<HandedConnection>)> on_handed_over_;
  PathProbes probes_{*this};
  OnMovable on_movable_;
  net::Timer retire_timer_{loop_, [this] { move_settled(); }};
  Mirrors mirrors_{*this};
};

}  // namespace mesh::proxy
