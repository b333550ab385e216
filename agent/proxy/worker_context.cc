#include "agent/proxy/worker_context.h"

#include "base/telemetry/log.h"
#include "net/loop/work_queue.h"

namespace mesh::proxy {

WorkerContext::WorkerContext(net::Loop& loop, const WorkerOptions& options, net::HandshakePool& pool,
                             const CallerProof& proof, SharedBudgets& budgets, ProxyMetrics& metrics,
                             TcpPool::OnStream on_pooled)
    : TransportContext(loop, options.limits, pool, metrics, std::move(on_pooled)),
      proof_(proof),
      budgets_(budgets),
      rng_(options.seed) {
  http().set_window_budget({budgets.queue, &budgets.queue->windows});
  http().set_keep_alive_table(budgets.keep_alive);
  record_tls_failures(budgets.tls_failures);
}

WorkerContext::~WorkerContext() = default;

Status WorkerContext::admit(const Party& party, bool force) {
  MESH_TRY_STATUS(admission_.enter(party, force));
  shares_.join(party);
  selector_.retain(party.service);
  return {};
}

void WorkerContext::leave(const Party& party) {
  selector_.release(party.service);
  shares_.leave(party);
  admission_.leave(party);
}

net::WorkQueue& WorkerContext::validations() {
  if (validations_ != nullptr) return *validations_;
  validation_pool_ = std::make_unique<net::WorkerPool>("validation", 1);
  const net::WorkQueueOptions options{
      .what = "requests awaiting validation", .capacity = kValidationQueueBytesMax, .window = 4};
  validations_ = std::make_unique<net::WorkQueue>(loop().ref(), *validation_pool_, options);
  return *validations_;
}

Result<BreakerPlace> WorkerContext::take_place(const std::shared_ptr<Breaker>& breaker, BreakerKind kind,
                                               std::optional<std::uint32_t> max, const std::string& caller,
                                               const std::string& service, BreakerOwner owner) {
  if (!max) return BreakerPlace();
  if (breaker->take(kind, *max)) return BreakerPlace(breaker, kind);
  const auto [limit, what] = kind == BreakerKind::Connections ? std::pair("MaxConnections", "connections")
                             : kind == BreakerKind::Requests  ? std::pair("MaxConcurrentRequests", "requests")
                             : kind == BreakerKind::AdaptiveRequests
                                 ? std::pair("Adaptive", "requests")
                                 : std::pair("MaxPendingRequests", "pending requests");
  metrics().families().limited.with({caller, service, limit}).add();
  return error(Code::Overloaded, "circuit breaker: {} already has {} {} to {}, the {} limit in its {}",
               caller, *max, what, service, limit,
               owner == BreakerOwner::Gateway ? "gateway entry" : "service-defaults");
}

Result<InboundSlot> WorkerContext::take_inbound_slot(const LocalInstance& instance,
                                                     const CallerName& source) {
  std::shared_ptr<Breaker> counter = budgets_.inbound.of(instance.id);
  if (counter->take(BreakerKind::Connections, instance.limits.connections_max))
    return std::make_shared<const BreakerPlace>(std::move(counter), BreakerKind::Connections);
  metrics().families().inbound_limited.with({source.text(), instance.service}).add();
  return error(Code::Overloaded, "{} has reached its limit of {} connections (MaxInboundConnections)",
               instance.id, instance.limits.connections_max);
}

InboundSlot WorkerContext::force_inbound_slot(const LocalInstance& instance) {
  std::shared_ptr<Breaker> counter = budgets_.inbound.of(instance.id);
  CHECK(counter->take(BreakerKind::Connections, UINT32_MAX));
  return std::make_shared<const BreakerPlace>(std::move(counter), BreakerKind::Connections);
}

void WorkerContext::report_unreachable(const net::Address& dialed, const ServiceName& service,
                                       const CallerName& source, model::ReasonCode reason) const {
  using enum model::ReasonCode;
  const bool down = reason == ConnectRefused || reason == HostUnreachable || reason == HostTimeout;
  if (down && budgets_.on_unreachable)
    budgets_.on_unreachable({dialed, service.text(), source.text()}, reason);
}

void WorkerContext::report_ejection(const std::string& service, const std::string& endpoint,
                                    std::string_view cause, const EndReport& failure) {
  metrics().ejected(service, cause);
  LOG_INFO("failing instance temporarily ejected", {"destination", service}, {"endpoint", endpoint},
           {"reason", enum_text(failure.reason)}, {"text", failure.text});
}

}  // namespace mesh::proxy
