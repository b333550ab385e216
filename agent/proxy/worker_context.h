// The components that the connections and requests of one worker share. Listeners, the connection table,
// draining and hot restart belong to Worker, which only Proxy sees. Worker loop only.
#pragma once

#include <memory>
#include <string>

#include "agent/proxy/auth/admission.h"
#include "agent/proxy/auth/tokens.h"
#include "agent/proxy/balancing/selector.h"
#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy/http/compressor.h"
#include "agent/proxy/http/mirrors.h"
#include "agent/proxy/limits/breaker.h"
#include "agent/proxy/limits/client_rates.h"
#include "agent/proxy/limits/cluster_rates.h"
#include "agent/proxy/limits/refusals.h"
#include "agent/proxy/listeners/rounds.h"
#include "agent/proxy/proxy.h"
#include "agent/proxy/telemetry/call_tally.h"
#include "agent/proxy/telemetry/canary_tally.h"
#include "agent/proxy/telemetry/response_history.h"
#include "agent/proxy/telemetry/taps.h"
#include "agent/proxy/transport/http_pools.h"
#include "agent/proxy/transport/tcp_pool.h"
#include "base/byte_quota.h"

namespace mesh::net {
class WorkerPool;
class WorkQueue;
}  // namespace mesh::net

namespace mesh::proxy {

class Connection;
class ApiMeter;

// Request bodies that a worker collects for its filters.
inline constexpr std::size_t kCollectedBytesMax = std::size_t{64} * 1024 * 1024;
// Requests that wait in a worker's validation queue.
inline constexpr std::size_t kValidationQueueBytesMax = kCollectedBytesMax;

struct WorkerOptions {
  ProxyLimits limits;  // of this worker
  std::uint64_t seed = 1;
  bool makes_binds = false;  // opens the upstream listeners and logs bind failures
  ReservedPaths reserved_paths{};
};

// The entry that configures a circuit breaker.
enum class BreakerOwner : std::uint8_t { ServiceDefaults, Gateway };

// Shared by all workers.
struct SharedBudgets {
  explicit SharedBudgets(const ProxyLimits& limits, std::size_t workers = 1, std::uint64_t seed = 1)
      : connections(limits.connections_max),
        queue(std::make_shared<net::QueueBudget>(limits.queued_bytes_max, workers)),
        client_rates(seed) {}
  ConnectionBudget connections;
  std::shared_ptr<net::QueueBudget> queue;
  ClientRates client_rates;
  RequestRates request_rates;
  ClusterRates cluster_rates;
  std::shared_ptr<ApiMeter> api_meter;  // set by Proxy
  BreakerTable breakers;
  BreakerTable inbound;  // by instance ID
  CanaryTally canaries;
  RecentFailures failures;
  std::shared_ptr<Taps> taps = std::make_shared<Taps>();
  std::vector<net::Endpoint>
      own_listeners;  // the mesh port and the outbound ones; constant once the workers run
};

class WorkerContext {
 public:
  WorkerContext(net::Loop& loop, const WorkerOptions& options, net::HandshakePool& pool,
                const CallerProof& proof, SharedBudgets& budgets, ProxyMetrics& metrics);
  virtual ~WorkerContext();
  WorkerContext(const WorkerContext&) = delete;
  WorkerContext& operator=(const WorkerContext&) = delete;

  [[nodiscard]] Admission& admission() { return admission_; }
  [[nodiscard]] EndpointSelector& selector() { return selector_; }
  [[nodiscard]] ServiceLoader& loader() { return loader_; }
  [[nodiscard]] net::Loop& loop() { return loop_; }
  [[nodiscard]] const ProxySnapshotPtr& snapshot() const { return snapshot_; }
  [[nodiscard]] const ProxyLimits& limits() const { return options_.limits; }
  [[nodiscard]] net::HandshakePool& pool() { return pool_; }
  [[nodiscard]] const CallerProof& proof() const { return proof_; }
  [[nodiscard]] const CgroupNow& cgroups() const { return cgroups_; }
  [[nodiscard]] WorkerMetrics& metrics() { return metrics_; }
  [[nodiscard]] Rng& rng() { return rng_; }
  [[nodiscard]] Rounds& rounds() { return rounds_; }
  [[nodiscard]] Refusals& refusals() { return refusals_; }
  [[nodiscard]] HttpPools& http() { return http_; }
  [[nodiscard]] ByteQuota& collected_bodies() { return collected_bodies_; }
  [[nodiscard]] Compressor& compressor() { return compressor_; }
  [[nodiscard]] TcpPool& tcp_pool() { return tcp_pool_; }
  [[nodiscard]] Mirrors& mirrors() { return mirrors_; }
  [[nodiscard]] RecentFailures& failures() { return budgets_.failures; }
  [[nodiscard]] ConnectionBudget& connection_budget() { return budgets_.connections; }
  // What the HTTP connections of each external address hold on this worker.
  [[nodiscard]] ClientTable<std::size_t>& client_bytes() { return client_bytes_; }
  [[nodiscard]] ClientRates& client_rates() { return budgets_.client_rates; }
  [[nodiscard]] RequestRates& request_rates() { return budgets_.request_rates; }
  [[nodiscard]] ClusterRates& cluster_rates() { return budgets_.cluster_rates; }
  [[nodiscard]] ApiMeter& api_meter() { return *budgets_.api_meter; }
  [[nodiscard]] TokenCache& tokens() { return tokens_; }
  [[nodiscard]] CallTally& call_tally() { return call_tally_; }
  [[nodiscard]] ResponseHistory& responses() { return responses_; }
  [[nodiscard]] CanaryTally& canaries() { return budgets_.canaries; }
  [[nodiscard]] const Taps& taps() const { return *budgets_.taps; }
  // Separate from pool(), so that slow handshakes with external peers do not delay the mesh.
  [[nodiscard]] net::HandshakePool& outside_pool();
  // For OpenAPI validation that would stall the loop. It has a dedicated thread, because clients could keep
  // all threads of the process's pool busy.
  [[nodiscard]] net::WorkQueue& validations();
  // Connections that have not named a service yet, by remote host.
  [[nodiscard]] Places& inbound_pending() { return inbound_pending_; }
  [[nodiscard]] Places& ingress_pending() { return ingress_pending_; }

  // Admission::enter(), which also retains the selector's state and share_of() until leave().
  [[nodiscard]] Status admit(const Party& party, bool force);
  void leave(const Party& party);
  [[nodiscard]] std::shared_ptr<net::StreamShare> share_of(const Party& party) { return shares_.of(party); }
  [[nodiscard]] std::shared_ptr<Breaker> breaker(const Party& party) {
    return budgets_.breakers.of(party.name());
  }
  // Takes a circuit breaker slot, or fails with Overloaded. Without `max` the slot is empty.
  [[nodiscard]] Result<BreakerPlace> take_place(const std::shared_ptr<Breaker>& breaker, BreakerKind kind,
                                                std::optional<std::uint32_t> max, const std::string& caller,
                                                const std::string& service, BreakerOwner owner);
  // Fails with Overloaded if the instance has all the connections that it allows. REQUIRES that it has a
  // limit.
  [[nodiscard]] Result<InboundSlot> take_inbound_slot(const LocalInstance& instance,
                                                      const CallerName& source);
  // For a connection that is already open.
  [[nodiscard]] InboundSlot force_inbound_slot(const LocalInstance& instance);
  void report_ejection(const std::string& service, const std::string& endpoint, std::string_view cause,
                       const EndReport& failure);

  // Holds or drains a connection that has just changed protocol, if this process is exiting.
  virtual void tell_if_ending(Connection& connection) const = 0;
  // Destroys the connection after the current callback.
  virtual void remove(Connection& connection) = 0;

 protected:
  net::Loop& loop_;
  WorkerOptions options_;
  WorkerMetrics metrics_;
  ProxySnapshotPtr snapshot_ = std::make_shared<const ProxySnapshot>();

 private:
  virtual void accept_pooled(PooledConnection connection, ByteView data) = 0;

  net::HandshakePool& pool_;
  std::unique_ptr<net::HandshakePool> outside_pool_;  // created on first use
  std::unique_ptr<net::WorkerPool> validation_pool_;  // likewise
  std::unique_ptr<net::WorkQueue> validations_;
  const CallerProof& proof_;
  SharedBudgets& budgets_;
  CgroupMemory cgroups_{proof_};
  Rng rng_{options_.seed};
  CallTally call_tally_;
  ResponseHistory responses_;
  Rounds rounds_{loop_};
  Refusals refusals_{loop_, std::min(kRefusalsWaitingMax, limits().connections_max / 16)};
  TokenCache tokens_{metrics_.families().tokens_checked};
  Admission admission_{snapshot_,
                       cgroups_,
                       budgets_.connections,
                       {limits().connections_per_service_max, limits().outbound_pending_max}};
  EndpointSelector selector_{snapshot_, rng_, limits().candidates, limits().attempts_max};
  ServiceLoader loader_{snapshot_};
  HttpPools http_{*this};
  ByteQuota collected_bodies_{kCollectedBytesMax};
  Compressor compressor_;
  TcpPool tcp_pool_{
      loop_,
      {limits().pooled_max, limits().pool_idle_timeout},
      metrics_.families(),
      [this](PooledConnection connection, ByteView data) { accept_pooled(std::move(connection), data); }};
  PartyShares shares_{budgets_.queue};
  Places inbound_pending_;
  Places ingress_pending_;
  ClientTable<std::size_t> client_bytes_;
  Mirrors mirrors_{*this};  // last: its requests use everything above
};

}  // namespace mesh::proxy
