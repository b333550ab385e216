#include "agent/proxy/http/route_actions.h"

#include <cmath>

#include "agent/proxy/worker.h"
#include "base/text/time_text.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr double kPpmOfPercent = 10'000;
constexpr std::uint32_t kAbortStatus = 503;
constexpr std::uint32_t kAbortGrpcStatus = 14;

bool concerned(const std::optional<double>& percentage, Rng& rng) {
  return !percentage || rng.chance_ppm(static_cast<std::uint32_t>(std::llround(*percentage * kPpmOfPercent)));
}

HttpCall::Fault& note_fault(const HttpCalls::From& from, HttpCall& call, Worker& worker, std::string_view kind, std::string what) {
  worker.metrics().families().http_faults_injected.with({from.source, from.destination, kind}).add();
  if (!call.fault) call.fault = std::make_unique<HttpCall::Fault>();
  call.fault->told += (call.fault->told.empty() ? "" : ", ") + std::move(what);
  return *call.fault;
}

void inject(const model::RouteFault& fault, const HttpCalls::From& from, HttpCall& call, Worker& worker) {
  if (fault.delay && concerned(fault.delay->percentage, worker.rng())) {
    const Duration delay = fault.delay->fixed_delay;
    note_fault(from, call, worker, "delay", "delay " + format_duration(delay)).delay = delay;
  }
  if (fault.response_rate_limit && call.head.upgrade.empty() && concerned(fault.response_rate_limit->percentage, worker.rng())) {
    const std::uint32_t rate = fault.response_rate_limit->bytes_per_second;
    note_fault(from, call, worker, "rate", fmt::format("{} B/s", rate)).bytes_per_second = rate;
  }
  if (!fault.abort || !concerned(fault.abort->percentage, worker.rng())) return;
  const auto or_else = [](std::uint32_t given, std::uint32_t otherwise) { return static_cast<int>(given == 0 ? otherwise : given); };
  const OwnAnswer answer{.status = or_else(fault.abort->http_status, kAbortStatus), .grpc_status = or_else(fault.abort->grpc_status, kAbortGrpcStatus)};
  call.turn_down(answered_with(answer, ReasonCode::FaultInjected, call.way->told + " fails on purpose"));
  note_fault(from, call, worker, "abort", fmt::format("abort {}", answer.status));
}

// The request's target is the new one already, if only a prefix changes. A port belongs to the scheme that was asked by.
std::string location(const model::RequestRedirect& to, const net::HttpRequest& request) {
  const std::string_view asked = request.headers.get("host").value_or("");
  const std::string_view host = !to.host.empty() ? std::string_view(to.host) : to.scheme.empty() ? std::string_view() : model::without_port(asked);
  std::string out;
  if (!host.empty()) out = fmt::format("{}{}//{}", to.scheme, to.scheme.empty() ? "" : ":", host);
  if (to.path.empty()) return out + request.target;
  out += to.path;
  return request.query().empty() ? out : fmt::format("{}?{}", out, request.query());
}

EndReport own_answer(const model::RouteDestination& to, const HttpCall& call) {
  constexpr std::uint32_t kRedirectStatus = 302;
  OwnAnswer answer{.status = static_cast<int>(to.direct_response.status), .body = to.direct_response.body};
  if (to.request_redirect != model::RequestRedirect{}) {
    if (call.path.empty()) return {ReasonCode::NoRoute, call.path_fault(), {}};
    if (!to.request_redirect.scheme.empty() && to.request_redirect.host.empty() && model::without_port(call.head.headers.get("host").value_or("")).empty())
      return {ReasonCode::NoRoute, "the request names no host, so there is none to be sent to", {}};
    answer.status = static_cast<int>(to.request_redirect.status_code == 0 ? kRedirectStatus : to.request_redirect.status_code);
    answer.headers.add("location", location(to.request_redirect, call.head));
  } else if (!to.direct_response.body.empty()) {
    answer.headers.add("content-type", "text/plain; charset=utf-8");
  }
  return answered_with(std::move(answer), ReasonCode::Connected, {});
}

}  // namespace

void act(const HttpCalls::From& from, HttpCall& call, Worker& worker) {
  const model::RouteDestination& to = *call.way->acts;
  if (!call.refusal && answers_itself(to)) call.turn_down(own_answer(to, call));
  if (!call.refusal) inject(to.fault, from, call, worker);
  // What a mirrored program asks for is not mirrored to it again.
  const bool mirrored = call.way->mirror && !call.refusal && call.head.upgrade.empty() && call.way->mirror->targets.front().service != from.source;
  if (mirrored && concerned(to.request_mirror.percentage, worker.rng())) call.mirror = worker.mirrors().begin(from, call);
}

}  // namespace mesh::proxy
