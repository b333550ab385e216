#include "agent/proxy/http/call/attempt_outcome.h"

#include <algorithm>

#include "agent/proxy/http/local_response.h"
#include "agent/proxy/http/stages.h"
#include "agent/proxy/transport/host_dial.h"
#include "agent/proxy/transport/program_dial.h"
#include "base/text/time_text.h"
#include "net/http/websocket.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

// Policy and certificates are the same everywhere, an application that failed midway may have processed the
// request, and a rate-limited caller must not use up other instances.
bool may_go_elsewhere(ReasonCode refused) {
  const int status = status_of(refused);
  return status != 401 && status != 403 && status != 429 && status != 502 && refused != ReasonCode::NoRoute &&
         refused != ReasonCode::NoIdentity && refused != ReasonCode::UpstreamLimit &&
         !is_request_fault(refused);
}

bool was_reached(ReasonCode reason) { return has_trait(reason, model::ReasonTrait::Reached); }

bool broke_off(ReasonCode reason) {
  return reason != ReasonCode::Connected && reason != ReasonCode::ResetBySource;
}

bool is_server_failure(int status) { return status >= 500 && status != 501 && status != 505; }

// Not for INTERNAL, which some gRPC servers return for a request that they cannot read.
bool is_instance_failure(int status, int grpc_status) {
  constexpr int kGrpcUnavailable = 14;
  return is_server_failure(status) || grpc_status == kGrpcUnavailable;
}

std::optional<int> grpc_status_in(const net::HttpHeaders& headers) {
  const auto text = headers.get("grpc-status");
  if (!text) return std::nullopt;
  const auto status = net::parse_grpc_status(*text);
  return status.ok() ? std::optional(*status) : std::nullopt;
}

std::optional<ReasonCode> take_refusal(net::HttpHeaders& response) {
  const auto name = response.get(kReasonHeader);
  const auto reason = name ? enum_from_text<ReasonCode>(*name) : std::nullopt;
  if (reason == ReasonCode::Overloaded && response.get(kLimitHeader) == kConnectionLimitMark)
    return ReasonCode::ConnectionLimit;
  if (reason != ReasonCode::NoRoute) return reason;
  const auto refined = enum_from_text<ReasonCode>(response.get(kLimitHeader).value_or(""));
  if (!refined || !is_request_fault(*refined)) return reason;
  response.remove(kLimitHeader);
  response.set(kReasonHeader, enum_text(*refined));
  return refined;
}

std::string refusal_text(ReasonCode reason, std::string_view endpoint) {
  if (reason == ReasonCode::ConnectionLimit)
    return fmt::format("{} has reached its limit of connections (MaxInboundConnections)", endpoint);
  if (reason != ReasonCode::ConnectRefused && reason != ReasonCode::ConnectTimeout)
    return fmt::format("the agent of {} rejected the request", endpoint);
  const std::size_t at = std::min(endpoint.rfind(" at "), endpoint.size());
  return fmt::format("the application {} {}; its agent{} is reachable", endpoint.substr(0, at),
                     reason == ReasonCode::ConnectRefused ? "refused the connection"
                                                          : "did not accept the connection in time",
                     endpoint.substr(at));
}

std::optional<std::string> upgrade_fault(const net::HttpRequest& request, const net::HttpResponse& response) {
  if (request.upgrade.empty()) return "the application switched protocols without an upgrade request";
  const std::string accept = net::websocket_accept(request);
  if (accept.empty() || response.headers.get("sec-websocket-accept") == accept) return std::nullopt;
  return "the application returned an invalid Sec-WebSocket-Accept header";
}

ReasonCode reset_reason(const net::HttpReset& reset, const HttpAttempt& attempt) {
  const bool link_broke =
      reset.connection_lost && attempt.instance.empty() && reset.why.code != Code::Unauthenticated;
  return link_broke ? ReasonCode::HostLost : ReasonCode::ResetByDestination;
}

EndReport reset_report(net::HttpReset reset, const HttpAttempt& attempt) {
  const auto reason = [&] {
    if (reset.again != net::HttpReset::Again::Elsewhere)
      return reset.why.code == Code::Corrupt ? ReasonCode::ProtocolError : reset_reason(reset, attempt);
    if (reset.why.code == kOverloadedHere) return ReasonCode::Overloaded;
    return attempt.instance.empty() ? handshake_reason(reset.why) : dial_reason(reset.why);
  }();
  return {reason, std::move(reset.why.message), {}, attempt.endpoint};
}

// Most codes mean that the application objects to the request, and any instance would.
bool blames_instance(const net::HttpReset& reset, bool is_grpc) {
  if (reset.again == net::HttpReset::Again::Elsewhere) return reset.why.code != kOverloadedHere;
  if (!reset.code) return reset.again != net::HttpReset::Again::No || reset.why.code != net::kHeadersTooLarge;
  switch (*reset.code) {
    case net::Http2Error::Protocol:
    case net::Http2Error::FrameSize:
    case net::Http2Error::EnhanceYourCalm:
    case net::Http2Error::RefusedStream:
      return false;
    case net::Http2Error::Cancel:
      return !is_grpc;
    default:
      return true;
  }
}

EndReport silence_report(const HttpAttempt& attempt) {
  if (attempt.instance.empty())
    return {ReasonCode::HostTimeout, "the destination agent is not responding", {}, attempt.endpoint};
  return {ReasonCode::ConnectTimeout, "the application is not accepting connections", {}, attempt.endpoint};
}

EndReport timeout_report(Duration timeout, const HttpAttempt& attempt) {
  return {ReasonCode::AnswerTimeout, "no response within " + format_duration(timeout), {}, attempt.endpoint};
}

EndReport instance_timeout_report(const HttpAttempt& attempt) {
  std::string text = fmt::format("no complete response within {} (local_request_timeout_ms)",
                                 format_duration(attempt.timeout));
  return {ReasonCode::AnswerTimeout, std::move(text), {}, attempt.endpoint};
}

Code grpc_meaning_of(net::Http2Error code) {
  if (code == net::Http2Error::Cancel) return Code::Cancelled;
  return code == net::Http2Error::NoError ? Code::Internal : net::code_of_reset(code);
}

}  // namespace mesh::proxy
