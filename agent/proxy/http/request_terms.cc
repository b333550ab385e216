#include "agent/proxy/http/request_terms.h"

#include <algorithm>
#include <optional>

#include "base/mutant.h"
#include "base/text/integer.h"
#include "net/http/grpc_web.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

namespace {

constexpr Duration kAsGoodAsNever = hours(24 * 365);

std::optional<std::uint32_t> number_in(const net::HttpHeaders& headers, std::string_view name) {
  const auto text = headers.get(name);
  return text ? parse_integer<std::uint32_t>(*text) : std::nullopt;
}

std::optional<Duration> grpc_time_in(const net::HttpHeaders& headers) {
  const auto text = headers.get(net::kGrpcTimeoutHeader);
  if (!text || !is_grpc(headers)) return std::nullopt;
  const auto time = net::parse_grpc_timeout(*text);
  return time.ok() && *time < kAsGoodAsNever ? std::optional(*time) : std::nullopt;
}

void shorten(RequestTerms& terms, Duration asked) {
  if (terms.timeout != Duration{} && (MESH_MUTANT(ProxyLongerTimeoutWins) ? terms.timeout >= asked : terms.timeout <= asked)) return;
  terms.timeout = std::max(asked, Duration(1));
  terms.timeout_is_callers = true;
}

}  // namespace

RequestTerms terms_of(const net::HttpRequest& request, const model::ServiceHttp* declared, model::Priority routed) {
  const net::HttpHeaders& headers = request.headers;
  RequestTerms terms{.priority = routed};
  if (declared != nullptr) {
    terms.timeout = declared->timeout;
    terms.retries = declared->retries;
  }
  const auto asked_ms = number_in(headers, net::kTimeoutHeader);
  if (declared != nullptr && declared->allow_overrides) {
    if (asked_ms && terms.timeout != Duration{}) terms.timeout = std::min(std::max<Duration>(milliseconds(*asked_ms), terms.timeout), model::kHttpTimeoutMax);
    terms.retries = std::min(number_in(headers, kRetriesHeader).value_or(terms.retries), model::kHttpRetriesMax);
    terms.priority = enum_from_text<model::Priority>(headers.get(kPriorityHeader).value_or("")).value_or(routed);
  }
  if (asked_ms) shorten(terms, milliseconds(*asked_ms));
  if (const auto asked = grpc_time_in(headers)) shorten(terms, *asked);
  return terms;
}

Idempotency idempotency_of(const net::HttpRequest& request) {
  using enum net::HttpMethod;
  if (request.method == Get || request.method == Head || request.method == Options) return Idempotency::Safe;
  return net::is_idempotent(request.method) || request.headers.get("idempotency-key") ? Idempotency::Idempotent : Idempotency::None;
}

bool is_retried(const model::ServiceHttp* declared, const RequestTerms& terms, int status, int grpc_status) {
  if (declared == nullptr || terms.retries == 0) return false;
  return std::ranges::count(declared->retry_on, static_cast<std::uint32_t>(grpc_status != 0 ? grpc_status : status)) != 0;
}

void tell_time_left(net::HttpHeaders& headers, Duration left) {
  if (is_grpc(headers)) return headers.set(net::kGrpcTimeoutHeader, net::format_grpc_timeout(left));
  headers.set(net::kTimeoutHeader, std::to_string(std::max<std::int64_t>(std::chrono::ceil<milliseconds>(left).count(), 1)));
}

}  // namespace mesh::proxy
