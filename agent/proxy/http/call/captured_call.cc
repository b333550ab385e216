// What an HttpCall does differently for a client that dialed an instance's own address and was captured. Such
// a client expects no proxy. It fails over after a connection error, but not after status 502 or 503.
#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// A direct connection would not have been established.
bool is_connect_failure(ReasonCode reason) {
  return reason == ReasonCode::ConnectRefused || reason == ReasonCode::ConnectTimeout ||
         reason == ReasonCode::HostUnreachable || reason == ReasonCode::InstanceUnknown ||
         reason == ReasonCode::NoHealthyInstance;
}

// A direct connection would have broken, possibly after delivering the request.
bool is_lost_connection(ReasonCode reason) {
  return reason == ReasonCode::ResetByDestination || reason == ReasonCode::HostLost ||
         reason == ReasonCode::HostTimeout;
}

}  // namespace

// A route may have sent the request to another service.
bool HttpCall::is_captured_call() {
  return calls_.origin().captured.port != 0 && !calls_.is_mirror() &&
         selection_of(stage_context()).pinned != model::kAnyInstance;
}

void HttpCall::report_unreachable(ReasonCode reason) {
  const HttpOrigin& from = calls_.origin();
  if (is_captured_call())
    calls_.worker().report_unreachable(from.captured, from.destination, from.source, reason);
}

bool HttpCall::fail_as_connection(const EndReport& report) {
  const bool unconnected = is_connect_failure(report.reason);
  if ((!unconnected && !is_lost_connection(report.reason)) || !is_captured_call()) return false;
  if (!has_own_connection()) calls_.ask_to_reconnect();
  // An earlier attempt may have delivered the request.
  if (unconnected && tries_ == 1 && reset_client(net::Http2Error::RefusedStream, report)) return true;
  if (is_grpc()) return false;  // its status is already that of a connection error
  cut(report);
  return true;
}

}  // namespace mesh::proxy
