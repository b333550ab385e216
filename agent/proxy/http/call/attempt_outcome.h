// What a response or a reset says about an attempt and its instance. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "agent/proxy/end_report.h"
#include "net/http/stream.h"

namespace mesh::proxy {

struct HttpAttempt;

// Whether another instance may be tried after this rejection.
[[nodiscard]] bool may_go_elsewhere(model::ReasonCode refused);
// The instance had the request.
[[nodiscard]] bool was_reached(model::ReasonCode reason);
// By something other than the client's will.
[[nodiscard]] bool broke_off(model::ReasonCode reason);

// Not for a method or version that the server does not know.
[[nodiscard]] bool is_server_failure(int status);
// Whether the instance is to blame, even if its service declares nothing.
[[nodiscard]] bool is_instance_failure(int status, int grpc_status);
// From trailers, or from the only headers of a call that failed at once.
[[nodiscard]] std::optional<int> grpc_status_in(const net::HttpHeaders& headers);

// Why another agent has generated this response. Nothing if it is an application's. Undoes
// adapt_reason_for_agent().
[[nodiscard]] std::optional<model::ReasonCode> take_refusal(net::HttpHeaders& response);
// `endpoint` is "INSTANCE at ADDRESS", with the address of the destination's agent.
[[nodiscard]] std::string refusal_text(model::ReasonCode reason, std::string_view endpoint);

// Why a 101 response is invalid, if it is.
[[nodiscard]] std::optional<std::string> upgrade_fault(const net::HttpRequest& request,
                                                       const net::HttpResponse& response);

// Tells a broken connection to another agent from a reset by the application.
[[nodiscard]] model::ReasonCode reset_reason(const net::HttpReset& reset, const HttpAttempt& attempt);
// For a reset before the response.
[[nodiscard]] EndReport reset_report(net::HttpReset reset, const HttpAttempt& attempt);
[[nodiscard]] bool blames_instance(const net::HttpReset& reset, bool is_grpc);
[[nodiscard]] EndReport silence_report(const HttpAttempt& attempt);
[[nodiscard]] EndReport timeout_report(Duration timeout, const HttpAttempt& attempt);
[[nodiscard]] EndReport instance_timeout_report(const HttpAttempt& attempt);

// As gRPC clients interpret RST_STREAM (grpc/grpc: doc/PROTOCOL-HTTP2.md, "Errors").
[[nodiscard]] Code grpc_meaning_of(net::Http2Error code);

}  // namespace mesh::proxy
