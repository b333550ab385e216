// What one HTTP request may take: time, retries, a place under overload. Its service and route say it; its caller may always ask for less
// time, and for the rest where the service allows it. The time that is left goes with the request, so a program that passes the header on
// carries its deadline to the next service (as gRPC does: grpc/grpc: doc/PROTOCOL-HTTP2.md, "Timeout"). Pure; any thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "agent/proxy/balancing/retry_policy.h"
#include "base/time.h"
#include "model/service/service.h"
#include "net/http1/message.h"
#include "net/http2/time_headers.h"

namespace mesh::proxy {

inline constexpr std::string_view kRetriesHeader = "x-meshd-retries";    // a number, up to model::kHttpRetriesMax
inline constexpr std::string_view kPriorityHeader = "x-meshd-priority";  // low, normal or high

struct RequestTerms {
  Duration timeout{};            // from its arrival; 0: none
  std::uint32_t retries = 0;
  model::Priority priority = model::Priority::Normal;
  bool timeout_is_callers = false;  // it may be shorter than any instance needs: nobody is to blame when it is over
};

// declared: by service and route; null: nothing. A header that cannot be read says nothing.
[[nodiscard]] RequestTerms terms_of(const net::HttpRequest& request, const model::ServiceHttp* declared, model::Priority routed = model::Priority::Normal);

// RFC 9110 section 9.2.2. An Idempotency-Key makes any request idempotent.
[[nodiscard]] Idempotency idempotency_of(const net::HttpRequest& request);
// Whether the service retries a response with this status. grpc_status: 0 unless the call failed at once.
[[nodiscard]] bool is_retried(const model::ServiceHttp* declared, const RequestTerms& terms, int status, int grpc_status);

// In grpc-timeout of a gRPC call, in net::kTimeoutHeader of any other request; rounded up, and never 0.
void tell_time_left(net::HttpHeaders& headers, Duration left);

}  // namespace mesh::proxy
