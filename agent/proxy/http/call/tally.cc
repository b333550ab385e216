#include "agent/proxy/http/call/tally.h"

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {
namespace {

// The bodies' time depends on the client, so it is excluded. None if the request was never complete.
std::optional<Duration> waited_for_response(const HttpCall& call, const model::CallEnd& end) {
  MonoTime until = call.record().arrived_at() + end.took;
  const MonoTime answered = call.current().answered;
  const bool has_headers = end.responded && answered > call.record().arrived_at();
  if (has_headers) until = std::min(until, answered);
  if (!call.has_whole_request()) return std::nullopt;
  return std::max(call.record().waited_until(until) - call.record().received_at(), Duration{});
}

}  // namespace

model::CallEnd call_end(const HttpCalls& calls, const HttpCall& call, model::ReasonCode reason,
                        Duration took) {
  const bool external = calls.origin().outsider != nullptr;
  return call.record().conclude({.reason = reason,
                                 .http = true,
                                 .status = call.status(),
                                 .grpc_status = call.grpc_status().value_or(0),
                                 .established = call.has_switched(),
                                 .responded = call.status() != 0,
                                 .public_client = external,
                                 .uploading = !call.has_whole_request(),
                                 .took = took,
                                 .client_limited = reason == model::ReasonCode::RateLimited && external &&
                                                   !call.instances().has_chosen() &&
                                                   call.record().last_failure() == nullptr});
}

ServiceName gateway_backend(const HttpCalls& calls, const HttpCall& call, model::CallResult result) {
  const CallRecord::FailedAttempt* failed = call.record().last_failure();
  const ServiceName& attempted =
      failed != nullptr && !call.instances().has_chosen() ? failed->service : call.service();
  // A fault or a limit ends a request before its backend is selected.
  const model::RouteWay* way = call.way();
  if (result != model::CallResult::Succeeded && attempted == calls.origin().destination && way != nullptr &&
      !(way->acts && answers_itself(*way->acts)))
    return ServiceName(way->targets.front().key());
  return attempted;
}

// A call counts at its source, unless that reports to another cluster or is not an agent.
void tally_call(const HttpCalls& calls, const HttpCall& call, const model::CallEnd& end,
                model::CallResult result, const ServiceName* backend) {
  const HttpOrigin& from = calls.origin();
  if ((from.is_agent() && !from.source.is_remote()) || from.is_exposed()) return;
  const Attempts& instances = call.instances();
  const MeshEndpoint* chosen = instances.has_chosen() ? &instances.endpoint() : nullptr;
  TalliedInstance instance(call.service(), chosen);
  if (const CallRecord::FailedAttempt* before = call.record().last_failure()) {
    const bool followed =
        before->tries != call.tries() || (chosen != nullptr && chosen != before->endpoint.get());
    if (followed) tally_retry(calls, *before);
    if (chosen == nullptr) instance = TalliedInstance(before->service, before->endpoint.get());
  }
  if (from.direction == Direction::Inbound && call.local_instance() != nullptr) {
    instance.node_id = calls.worker().snapshot()->node_id.text();
    instance.id = call.current().instance;
  }
  const bool via_gateway = backend != nullptr;
  if (via_gateway) instance.service = backend;
  calls.worker().call_tally().count({from.source, via_gateway ? *instance.service : from.destination, end,
                                     result, instance, instances.subset(), call.request().path, via_gateway,
                                     call.sent(), call.received(), from.direct != nullptr,
                                     waited_for_response(call, end), call.record().tallied()});
}

void tally_if_waiting(const HttpCalls& calls, HttpCall& call) {
  if (call.status() != 0 || !call.instances().has_chosen() || !call.has_whole_request()) return;
  const MonoTime now = calls.worker().loop().now();
  const bool stuck = now - call.record().received_at() >= kStuckCallTime;
  const Duration age = call.record().waited_until(now) - call.record().received_at();
  const Duration waited = call.record().tally_until(std::min(age, kTimedRequestMax));
  if (!stuck && waited == Duration{}) return;
  const HttpOrigin& from = calls.origin();
  calls.worker().call_tally().count_in_flight(
      from.source, calls.at_gateway() ? call.service() : from.destination,
      {call.service(), &call.instances().endpoint()}, {.stuck = stuck ? 1U : 0U}, waited);
}

void tally_retry(const HttpCalls& calls, const CallRecord::FailedAttempt& failed) {
  const HttpOrigin& from = calls.origin();
  calls.worker().call_tally().count_retry(from.source, calls.at_gateway() ? failed.service : from.destination,
                                          {failed.service, failed.endpoint.get()}, failed.reason);
}

}  // namespace mesh::proxy
