#include "agent/proxy/http/http_trace.h"

#include <fmt/format.h>

#include <array>
#include <charconv>

#include "agent/proxy/http/authorization.h"
#include "agent/proxy/http/call/http_call.h"
#include "model/policy/principal.h"
#include "net/http/grpc_web.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

namespace {

// A collector would get one service for each person, and has no access control for their names.
std::string_view traced_source(std::string_view source) { return model::is_person_source(source) ? model::kAnyPerson : source; }

std::uint64_t new_id(Rng& rng) {
  for (;;)
    if (const std::uint64_t id = rng.next(); id != 0) return id;
}

// By their numbers, as semantic conventions for gRPC write them.
constexpr std::array<std::string_view, 17> kGrpcNames = {"OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND",
                                                         "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED",
                                                         "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED"};

std::string grpc_name(int status) {
  const auto at = static_cast<std::size_t>(status);
  return at < kGrpcNames.size() ? std::string(kGrpcNames[at]) : std::to_string(status);
}

// "HOST[:PORT]", as the client wrote it.
void add_server(SpanWriter& span, std::string_view authority) {
  const std::size_t colon = authority.rfind(':');
  const bool has_port = colon != std::string_view::npos && authority.find(']', colon) == std::string_view::npos;
  std::int64_t port = 80;
  if (has_port) (void)std::from_chars(authority.data() + colon + 1, authority.data() + authority.size(), port);
  span.add("server.address", authority.substr(0, has_port ? colon : authority.size()));
  if (!authority.empty()) span.add("server.port", port);
}

}  // namespace

std::unique_ptr<HttpTrace> HttpTrace::begin(Direction direction, const net::HttpHeaders& headers, const Tracing& tracing, Rng& rng) {
  TraceHead head = read_trace(headers);
  if (!head.context.has_ids() && head.context.sampling == Sampling::No) return nullptr;
  return std::make_unique<HttpTrace>(direction, std::move(head), tracing, rng);
}

HttpTrace::HttpTrace(Direction direction, TraceHead head, const Tracing& tracing, Rng& rng) : direction_(direction), told_(std::move(head)) {
  TraceContext& context = told_.context;
  parent_ = context.span;
  if (!context.has_ids()) {
    context.trace_high = new_id(rng);
    context.trace_low = new_id(rng);
    context.random = true;
  }
  if (context.sampling == Sampling::Undecided) context.sampling = rng.chance_ppm(tracing.share_ppm) ? Sampling::Yes : Sampling::No;
  if (direction == Direction::Outbound) client_ = new_id(rng);
  server_ = new_id(rng);
}

void HttpTrace::tell(SpanKind asks, net::HttpHeaders& headers) const {
  TraceHead head = told_;
  head.context.span = asks == SpanKind::Client ? client_ : server_;
  head.parent = asks == SpanKind::Client || client_ == 0 ? parent_ : client_;
  write_trace(head, headers);
}

// ---- spans ----

bool HttpTrace::failed(const End& end) {
  return end.status >= 500 || net::is_grpc_servers_fault(end.call.grpc_status().value_or(0)) || (broke_off(end.report.reason) && end.status < 400);
}

bool HttpTrace::end(const End& end, SpanBox& spans) const {
  if (!is_sampled(told_.context.sampling) && !failed(end)) return false;
  if (direction_ == Direction::Outbound) record(SpanKind::Client, end, spans);
  if (direction_ == Direction::Inbound || !end.call.current().instance.empty()) record(SpanKind::Server, end, spans);
  return true;
}

void HttpTrace::end_try(const End& end, SpanBox& spans, Rng& rng) {
  if (is_sampled(told_.context.sampling) || failed(end)) record(SpanKind::Server, end, spans);
  server_ = new_id(rng);
}

SpanHead HttpTrace::head_of(SpanKind kind, const End& end) const {
  const bool client = kind == SpanKind::Client;
  const bool below_client = !client && client_ != 0;
  SpanHead head;
  head.context = told_.context;
  head.context.span = client ? client_ : server_;
  head.parent = below_client ? client_ : parent_;
  head.state = told_.state;
  head.kind = kind;
  head.began = end.ended - (below_client ? end.last_try : end.took);
  head.ended = end.ended;
  head.failed = failed(end) || (client && (end.status >= 400 || end.call.grpc_status() > 0));
  return head;
}

// Attributes are those of OpenTelemetry's semantic conventions for HTTP and gRPC, and ours: meshd.*.
void HttpTrace::record(SpanKind kind, const End& end, SpanBox& spans) const {
  if (!spans.has_room()) return;
  const net::HttpRequest& request = end.call.request().head;
  const std::string_view path = request.path();
  const bool grpc = is_grpc(request.headers) && path.starts_with('/');
  const bool known = request.method != net::HttpMethod::Other;
  SpanHead head = head_of(kind, end);
  head.name = grpc ? path.substr(1) : known ? std::string_view(request.method_text) : std::string_view("HTTP");
  SpanWriter span(head);
  span.add("http.request.method", known ? std::string_view(request.method_text) : std::string_view("_OTHER"));
  if (!known) span.add("http.request.method_original", request.method_text);
  if (end.status != 0) span.add("http.response.status_code", std::int64_t{end.status});
  if (grpc) {
    span.add("rpc.system.name", "grpc");
    span.add("rpc.method", path.substr(1));
    if (end.call.grpc_status()) span.add("rpc.response.status_code", grpc_name(*end.call.grpc_status()));
  }
  if (head.failed) span.add("error.type", error_type(end));
  add_place(span, kind, end);
  add_mesh(span, kind, end);
  spans.put({kind == SpanKind::Client ? std::string(traced_source(end.source)) : end.destination, span.take()});
}

std::string HttpTrace::error_type(const End& end) {
  if (broke_off(end.report.reason)) return std::string(enum_text(end.report.reason));
  return end.call.grpc_status() > 0 ? grpc_name(*end.call.grpc_status()) : std::to_string(end.status);
}

// Without query and parameters, which may hold secrets.
void HttpTrace::add_place(SpanWriter& span, SpanKind kind, const End& end) {
  const net::HttpRequest& request = end.call.request().head;
  const std::string_view authority = request.headers.get("host").value_or(end.destination);
  add_server(span, authority);
  if (kind == SpanKind::Client) return span.add("url.full", fmt::format("http://{}{}", authority, model::without_parameters(request.path())));
  span.add("url.scheme", "http");
  span.add("url.path", model::without_parameters(request.path()));
  if (!end.client.is_unix()) span.add("network.peer.address", end.client.address().ip.to_string());
}

void HttpTrace::add_mesh(SpanWriter& span, SpanKind kind, const End& end) {
  const HttpCall& call = end.call;
  span.add("meshd.source", traced_source(end.source));
  span.add("meshd.destination", end.destination);
  span.add("meshd.instance", !call.current().instance.empty() || !call.instances().has_chosen() ? call.current().instance : call.instances().endpoint().instance_id);
  span.add("meshd.reason", enum_text(end.report.reason));
  span.add("meshd.rule", end.report.rule);
  if (call.terms().timeout != Duration{}) span.add("meshd.time_left_ms", std::int64_t{to_millis(call.terms().timeout)});
  if (kind == SpanKind::Server) {
    if (const auto& query = call.stages().access.external) span.add("meshd.authorizer", query->told());
    return;
  }
  span.add("meshd.tries", std::int64_t{call.tries()});
  if (call.tries() > 1) span.add("http.request.resend_count", std::int64_t{call.tries()} - 1);
  if (call.way()) span.add("meshd.route", call.way()->told);
}

std::string trace_id_in(const net::HttpHeaders& headers) {
  const TraceHead head = read_trace(headers);
  return head.context.has_ids() ? trace_id_text(head.context) : std::string();
}

}  // namespace mesh::proxy
