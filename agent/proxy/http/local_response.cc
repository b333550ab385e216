#include "agent/proxy/http/local_response.h"

#include "net/http/grpc_web.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

std::string report_text(const EndReport& report) {
  const std::string text = fmt::format("{}: {}", enum_text(report.reason), report.text);
  return report.rule.empty() ? text : fmt::format("{} (rule {})", text, report.rule);
}

}  // namespace

EndReport bad_request(std::string text, int status) {
  return answered_with({.status = status}, ReasonCode::NoRoute, std::move(text));
}

int status_of(ReasonCode reason) { return model::http_status_of(reason); }

bool is_grpc_call(const net::HttpRequest& request) {
  return request.method == net::HttpMethod::Post && net::is_grpc(request.headers);
}

net::HttpResponse local_response(const EndReport& report, int grpc_status) {
  const OwnAnswer own = report.answer ? *report.answer : OwnAnswer{};
  net::HttpResponse response{own.status != 0 ? own.status : status_of(report.reason), own.headers, {}};
  if (report.reason != ReasonCode::Connected) response.headers.add(kReasonHeader, enum_text(report.reason));
  if (grpc_status != 0) {
    response.status = 200;
    response.headers.set("content-type", "application/grpc");
    add_grpc_status(response.headers, grpc_status, report);
    return response;
  }
  if (!own.body) response.headers.set("content-type", "text/plain; charset=utf-8");
  response.body = own.body ? *own.body : report_text(report) + '\n';
  return response;
}

void adapt_reason_for_agent(ReasonCode reason, net::HttpHeaders& headers) {
  // A reason would tell the caller that the application has not seen the request.
  if (reason == ReasonCode::AnswerTimeout || reason == ReasonCode::IdleTimeout) headers.remove(kReasonHeader);
  if (is_request_fault(reason)) {
    headers.set(kReasonHeader, enum_text(ReasonCode::NoRoute));
    headers.add(kLimitHeader, enum_text(reason));
  }
  if (reason != ReasonCode::ConnectionLimit) return;
  headers.set(kReasonHeader, enum_text(ReasonCode::Overloaded));
  headers.add(kLimitHeader, kConnectionLimitMark);
}

void add_grpc_status(net::HttpHeaders& headers, int status, const EndReport& report) {
  headers.add("grpc-status", std::to_string(status));
  add_grpc_message(headers, report);
}

void add_grpc_message(net::HttpHeaders& headers, const EndReport& report) {
  constexpr std::size_t kGrpcMessageBytesMax = 1024;
  if (!headers.get("grpc-message"))
    headers.add("grpc-message", net::encode_grpc_message(report_text(report), kGrpcMessageBytesMax));
}

// The status that gRPC clients derive from the HTTP status, except for the limits, which they cannot know.
int to_grpc_error(net::HttpResponse& response, const EndReport& report) {
  const bool exhausted = response.status == 413 || response.status == 429;
  const int status =
      net::grpc_status_of(exhausted ? Code::Overloaded : net::code_of_http_status(response.status));
  response.status = 200;
  response.body.clear();
  for (const std::string_view name : {"content-length", "content-encoding", "grpc-status"})
    response.headers.remove(name);
  response.headers.set("content-type", "application/grpc");
  add_grpc_status(response.headers, status, report);
  return status;
}

}  // namespace mesh::proxy
