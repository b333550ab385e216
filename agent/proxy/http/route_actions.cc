// ActionStage: redirects, direct responses, fault injection and mirroring.
#include <cmath>

#include "agent/proxy/http/http_call.h"
#include "agent/proxy/worker_context.h"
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

// The request's target is the new one already, if only a prefix changes. A port belongs to the scheme that was asked by.
std::string location(const model::RequestRedirect& to, const net::HttpRequest& request) {
  const std::string_view asked = request.headers.get("host").value_or("");
  const std::string_view host = !to.host.empty() ? std::string_view(to.host) : to.scheme.empty() ? std::string_view() : model::without_port(asked);
  std::string out;
  if (!host.empty()) out = fmt::format("{}{}//{}", to.scheme, to.scheme.empty() ? "" : ":", host);
  // Without a host, a second slash or a backslash would name one.
  if (to.path.empty()) return out.empty() ? '/' + request.target.substr(std::min(request.target.find_first_not_of("/\\"), request.target.size())) : out + request.target;
  out += to.path;
  return request.query().empty() ? out : fmt::format("{}?{}", out, request.query());
}

EndReport own_answer(const model::RouteDestination& to, const ProxiedRequest& request) {
  constexpr std::uint32_t kRedirectStatus = 302;
  OwnAnswer answer{.status = static_cast<int>(to.direct_response.status), .body = to.direct_response.body};
  if (to.request_redirect != model::RequestRedirect{}) {
    if (request.head.target == "*") return {ReasonCode::NoRoute, request.path_fault(), {}};
    if (!to.request_redirect.scheme.empty() && to.request_redirect.host.empty() && model::without_port(request.head.headers.get("host").value_or("")).empty())
      return {ReasonCode::NoRoute, "cannot redirect a request without a Host header", {}};
    answer.status = static_cast<int>(to.request_redirect.status_code == 0 ? kRedirectStatus : to.request_redirect.status_code);
    answer.headers.add("location", location(to.request_redirect, request.head));
  } else if (!to.direct_response.body.empty()) {
    answer.headers.add("content-type", "text/plain; charset=utf-8");
  }
  return answered_with(std::move(answer), ReasonCode::Connected, {});
}

}  // namespace

ActionStage::Fault& ActionStage::note_fault(StageContext& context, std::string_view kind, std::string what) {
  context.worker.metrics().families().http_faults_injected.with({context.from.source.text(), context.from.destination.text(), kind}).add();
  if (!fault_) fault_ = std::make_unique<Fault>();
  fault_->told += (fault_->told.empty() ? "" : ", ") + std::move(what);
  return *fault_;
}

void ActionStage::inject(const model::RouteFault& fault, StageContext& context) {
  if (fault.delay && concerned(fault.delay->percentage, context.worker.rng())) {
    const Duration delay = fault.delay->fixed_delay;
    note_fault(context, "delay", "delay " + format_duration(delay)).delay = delay;
  }
  if (fault.response_rate_limit && context.request.head.upgrade.empty() && concerned(fault.response_rate_limit->percentage, context.worker.rng())) {
    const std::uint32_t rate = fault.response_rate_limit->bytes_per_second;
    note_fault(context, "rate", fmt::format("{} B/s", rate)).bytes_per_second = rate;
  }
  if (!fault.abort || !concerned(fault.abort->percentage, context.worker.rng())) return;
  const auto or_else = [](std::uint32_t given, std::uint32_t otherwise) { return static_cast<int>(given == 0 ? otherwise : given); };
  const OwnAnswer answer{.status = or_else(fault.abort->http_status, kAbortStatus), .grpc_status = or_else(fault.abort->grpc_status, kAbortGrpcStatus)};
  context.respond(answered_with(answer, ReasonCode::FaultInjected, context.call.way()->told + " injected this fault"));
  note_fault(context, "abort", fmt::format("abort {}", answer.status));
}

Step ActionStage::operator()(StageContext& context) {
  const model::RouteWay* way = context.call.way();
  if (way == nullptr || !way->acts) return Step::Continue;
  const model::RouteDestination& to = *way->acts;
  if (answers_itself(to)) return context.respond(own_answer(to, context.request));
  inject(to.fault, context);
  if (context.response) return Step::Respond;
  // What a mirrored program asks for is not mirrored to it again.
  const bool mirrored = way->mirror && context.request.head.upgrade.empty() && !context.call.is_login() && way->mirror->targets.front().key().text() != context.from.source;
  if (mirrored && concerned(to.request_mirror.percentage, context.worker.rng())) mirror_ = context.worker.mirrors().begin(context.from, context.call);
  return Step::Continue;
}

}  // namespace mesh::proxy
