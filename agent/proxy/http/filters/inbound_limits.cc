// An instance's port, limits and timeouts, and its service's rate limits.
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "base/telemetry/log.h"

namespace mesh::proxy {
namespace {

Verdict limit_inbound(FilterContext& context) {
  StageContext* const stage = context.destination->stage;
  if (stage != nullptr && resolve_port(*stage) == Step::Respond) return stage->response;
  const LocalInstance& instance = *context.destination->instance;
  const model::InboundLimits& limits = instance.limits;
  const net::HttpRequest& head = context.request.head;
  if (limits.headers_kib_max != 0 &&
      forwarded_header_bytes(head) > std::size_t{limits.headers_kib_max} * 1024)
    return bad_request(
        fmt::format("the request headers exceed {} KiB (max_request_headers_kb)", limits.headers_kib_max),
        431);
  if (stage == nullptr) return std::nullopt;
  // A denied request also gets here while it waits for the keys of its token.
  if (!context.destination->access.refreshing) stage->connection.on_authorized();
  if (const Status slot = stage->connection.hold_service_slot(head); !slot.ok()) {
    LOG_INFO("request rejected", {"source", context.from.source.text()}, {"destination", instance.service},
             {"reason", enum_text(model::ReasonCode::Overloaded)}, {"text", slot.error().message});
    return EndReport{model::ReasonCode::Overloaded, slot.error().message, {}};
  }
  if (limits.connections_max != 0) {
    // A request to an HTTP/1.1 application occupies a connection, whichever protocol the caller speaks.
    auto slot = protocol_of(instance, stage->port) == model::Protocol::Http
                    ? stage->worker.take_inbound_slot(instance, context.from.source)
                    : stage->connection.share_inbound_slot(instance);
    if (!slot.ok()) return EndReport{model::ReasonCode::ConnectionLimit, slot.error().message, {}};
    stage->attempt.inbound_slot = std::move(*slot);
  }
  if (!head.upgrade.empty()) return std::nullopt;  // it has the timeouts of a connection
  stage->attempt.timeout = limits.request_timeout;
  if (limits.idle_timeout != Duration{}) stage->call.limit_idle_time(limits.idle_timeout);
  return std::nullopt;
}

Verdict limit_rate(FilterContext& context) {
  const DestinationFacts& to = *context.destination;
  if (!to.instance->has_request_limits || (to.stage != nullptr && to.stage->call.repeats()))
    return std::nullopt;
  const ProxySnapshot& snapshot = context.snapshot;
  const std::string& service = to.service.text();
  const std::optional<std::string> path = rate_limit_path(snapshot, service, context.request);
  if (!path) return context.request.reject_path("rate limits");
  if (context.worker == nullptr) return std::nullopt;
  WorkerContext& worker = *context.worker;
  const TokenUse* tokens = to.access.token_use.get();
  const std::string& caller =
      tokens != nullptr && !tokens->consumer.empty() ? tokens->consumer : context.from.share_holder();
  const auto reject = [&](const std::string& scope, const RequestLimits::Limit& limit, Duration wait) {
    worker.metrics().families().http_rate_limited.with({context.from.source.text(), service}).add();
    OwnAnswer response{.headers = {}, .grpc_status = net::grpc_status_of(Code::Overloaded)};
    response.headers.add("retry-after",
                         std::to_string(std::chrono::ceil<std::chrono::seconds>(wait).count()));
    std::string text = fmt::format("{} {}; {} has used its share", scope, describe(limit), caller);
    return Verdict(answered_with(std::move(response), model::ReasonCode::RateLimited, std::move(text)));
  };
  const MonoTime now = worker.loop().now();
  if (const auto* limit = find_limit(*snapshot.request_limits, service, *path))
    if (const auto wait = worker.request_rates().take(to.instance->id, *limit, caller, now))
      return reject(to.instance->id + " accepts", *limit, *wait);
  const auto* limit = find_limit(*snapshot.cluster_limits, service, *path);
  if (limit == nullptr) return std::nullopt;
  const auto endpoints = find_endpoints(snapshot, service);
  const auto wait =
      worker.cluster_rates().take(service, *limit, caller, endpoints ? endpoints->here : 1, now);
  return wait ? reject("all instances of " + service + " together accept", *limit, *wait) : std::nullopt;
}

}  // namespace

extern const HttpFilter kInboundLimitsFilter{FilterPhase::Destination, limit_inbound};
extern const HttpFilter kRateLimitFilter{FilterPhase::Destination, limit_rate};

}  // namespace mesh::proxy
