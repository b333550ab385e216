// Responses that the proxy generates (docs/reference/reason-codes.md). Pure; any thread.
#pragma once

#include <optional>
#include <string>

#include "agent/proxy/end_report.h"
#include "net/http1/message.h"

namespace mesh::proxy {

inline constexpr std::string_view kReasonHeader = "x-meshd-reason";

[[nodiscard]] EndReport bad_request(std::string text, int status = 400);
[[nodiscard]] int status_of(model::ReasonCode reason);
// Whether errors may take gRPC's form, which has status 200. The content type alone must not decide: proxies
// copy a client's headers into a GET to an authorizer, and admit the client on any 2xx.
[[nodiscard]] bool is_grpc_call(const net::HttpRequest& request);
// `grpc_status` replaces the HTTP status and the body, unless it is 0.
[[nodiscard]] net::HttpResponse local_response(const EndReport& report, int grpc_status = 0);
void add_grpc_status(net::HttpHeaders& headers, int status, const EndReport& report);
// Keeps an error's text in its headers, where to_grpc_error() finds it, also on the caller's host.
void add_grpc_message(net::HttpHeaders& headers, const EndReport& report);
// Turns an agent's HTTP error into a trailers-only gRPC response, and returns its gRPC status.
int to_grpc_error(net::HttpResponse& response, const EndReport& report);

inline constexpr std::string_view kLimitHeader = "x-meshd-limit";  // between agents: refines the reason
// Every instance of the service would reject the request. Released agents would retry it and eject the
// instances, so between agents the reason travels in kLimitHeader, with NO_ROUTE in its place.
[[nodiscard]] inline bool is_request_fault(model::ReasonCode reason) {
  return reason == model::ReasonCode::MessageTooLarge || reason == model::ReasonCode::InvalidRequest;
}
// Changes the headers of a local_response() so that a calling agent of any release retries it only if that is
// safe.
void adapt_reason_for_agent(model::ReasonCode reason, net::HttpHeaders& headers);

}  // namespace mesh::proxy
