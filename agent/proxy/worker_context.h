// The components that the connections and requests of one worker share: those of the transport, and the state
// of policy, balancing and HTTP. Worker loop only.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "agent/proxy/auth/admission.h"
#include "agent/proxy/auth/caller.h"
#include "agent/proxy/auth/tokens.h"
#include "agent/proxy/balancing/selector.h"
#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy/balancing/sessions.h"
#include "agent/proxy/http/compressor.h"
#include "agent/proxy/http/mirrors.h"
#include "agent/proxy/limits/breaker.h"
#include "agent/proxy/limits/cluster_rates.h"
#include "agent/proxy/limits/idle_connections.h"
#include "agent/proxy/limits/ingress_client.h"
#include "agent/proxy/telemetry/call_tally.h"
#include "agent/proxy/telemetry/call_watch.h"
#include "agent/proxy/telemetry/canary_tally.h"
#include "agent/proxy/telemetry/handshake_table.h"
#include "agent/proxy/telemetry/recent_failures.h"
#include "agent/proxy/telemetry/response_history.h"
#include "agent/proxy/telemetry/taps.h"
#include "agent/proxy/transport/transport_context.h"
#include "base/byte_quota.h"

namespace mesh::net {
class WorkerPool;
class WorkQueue;
}  // namespace mesh::net

namespace mesh::proxy {

class ApiMeter;
class UdpPorts;

// Requests that wait in a worker's validation queue.
inline constexpr std::size_t kValidationQueueBytesMax = kCollectedBytesMax;

struct WorkerOptions {
  ProxyLimits limits;  // of this worker
  std::uint64_t seed = 1;
};

// The entry that configures a circuit breaker.
enum class BreakerOwner : std::uint8_t { ServiceDefaults, Gateway };

// Shared by all workers.
struct SharedBudgets {
  explicit SharedBudgets(const ProxyLimits& limits, std::size_t workers = 1, std::uint64_t seed = 1)
      : connections(limits.connections_max),
        queue(std::make_shared<net::QueueBudget>(limits.queued_bytes_max, workers)),
        keep_alive(make_keep_alive_table(limits)),
        client_rates(seed) {}
  ConnectionBudget connections;
  std::shared_ptr<net::QueueBudget> queue;
  std::shared_ptr<net::KeepAliveTable> keep_alive;
  ClientRates client_rates;
  RequestRates request_rates;
  ClusterRates cluster_rates;
  std::shared_ptr<ApiMeter> api_meter;  // set by Proxy
  BreakerTable breakers;
  BreakerTable inbound;  // by instance ID
  CanaryTally canaries;
  RecentFailures failures;
  TlsFailures tls_failures;
  SessionTable sessions;
  HandshakeTable handshakes;
  std::atomic<std::size_t> udp_sockets = 0;
  std::shared_ptr<UdpPorts> udp_ports;  // set by Proxy
  std::shared_ptr<Taps> taps = std::make_shared<Taps>();
  // May be empty; constant once the workers run.
  std::function<void(PinnedDial, model::ReasonCode)> on_unreachable;
  std::vector<net::Endpoint>
      own_listeners;  // the mesh port and the outbound ones; constant once the workers run
};

class WorkerContext : public TransportContext {
 public:
  WorkerContext(net::Loop& loop, const WorkerOptions& options, net::HandshakePool& pool,
                const CallerProof& proof, SharedBudgets& budgets, ProxyMetrics& metrics,
                TcpPool::OnStream on_pooled);
  ~WorkerContext();

  [[nodiscard]] Admission& admission() { return admission_; }
  [[nodiscard]] EndpointSelector& selector() { return selector_; }
  [[nodiscard]] ServiceLoader& loader() { return loader_; }
  [[nodiscard]] const CallerProof& proof() const { return proof_; }
  [[nodiscard]] const CgroupNow& cgroups() const { return cgroups_; }
  [[nodiscard]] Rng& rng() { return rng_; }
  [[nodiscard]] ByteQuota& collected_bodies() { return collected_bodies_; }
  [[nodiscard]] ByteQuota& retained_bodies() { return retained_bodies_; }
  [[nodiscard]] Compressor& compressor() { return compressor_; }
  [[nodiscard]] Mirrors& mirrors() { return mirrors_; }
  [[nodiscard]] RecentFailures& failures() { return budgets_.failures; }
  [[nodiscard]] SessionTable& sessions() { return budgets_.sessions; }
  [[nodiscard]] std::atomic<std::size_t>& udp_sockets() { return budgets_.udp_sockets; }
  [[nodiscard]] UdpPorts& udp_ports() { return *budgets_.udp_ports; }
  [[nodiscard]] IngressBudgets& ingress() { return ingress_; }
  [[nodiscard]] IdleConnections& idle_connections() { return idle_connections_; }
  [[nodiscard]] RequestRates& request_rates() { return budgets_.request_rates; }
  [[nodiscard]] ClusterRates& cluster_rates() { return budgets_.cluster_rates; }
  [[nodiscard]] ApiMeter& api_meter() { return *budgets_.api_meter; }
  [[nodiscard]] TokenCache& tokens() { return tokens_; }
  [[nodiscard]] CallTally& call_tally() { return call_tally_; }
  [[nodiscard]] CallWatch& call_watch() { return call_watch_; }
  void note_call(const WatchedCall& call) { call_watch_.begin(call, loop().now()); }
  [[nodiscard]] ResponseHistory& responses() { return responses_; }
  [[nodiscard]] CanaryTally& canaries() { return budgets_.canaries; }
  [[nodiscard]] const Taps& taps() const { return *budgets_.taps; }
  // For OpenAPI validation that would stall the loop. It has a dedicated thread, because clients could keep
  // all threads of the process's pool busy.
  [[nodiscard]] net::WorkQueue& validations();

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
  // An attempt of a captured call to a pinned instance has failed. The RefusalTracker checks the address if
  // the reason suggests that the instance is down.
  void report_unreachable(const net::Address& dialed, const ServiceName& service, const CallerName& source,
                          model::ReasonCode reason) const;

 private:
  std::unique_ptr<net::WorkerPool> validation_pool_;  // created on first use
  std::unique_ptr<net::WorkQueue> validations_;
  const CallerProof& proof_;
  SharedBudgets& budgets_;
  CgroupMemory cgroups_{proof_};
  Rng rng_;
  CallTally call_tally_;
  CallWatch call_watch_;
  ResponseHistory responses_;
  TokenCache tokens_{metrics().families().tokens_checked};
  Admission admission_{snapshot(),
                       cgroups_,
                       budgets_.connections,
                       {limits().connections_per_service_max, limits().outbound_pending_max}};
  EndpointSelector selector_{snapshot(), rng_, limits().candidates, limits().attempts_max,
                             limits().silence_timeout};
  ServiceLoader loader_{snapshot()};
  ByteQuota collected_bodies_{limits().collected_bytes_max};
  ByteQuota retained_bodies_{limits().collected_bytes_max / 2};
  Compressor compressor_;
  PartyShares shares_{budgets_.queue};
  IdleConnections idle_connections_{metrics().families().open_now, limits()};
  IngressBudgets ingress_{loop(),
                          snapshot(),
                          metrics().families(),
                          budgets_.connections,
                          budgets_.client_rates,
                          limits().client_bytes_max};
  Mirrors mirrors_{*this};  // last: its requests use everything above
};

}  // namespace mesh::proxy
