// Adds HTTP requests to the worker's CallTally, from which the traffic history is made. Worker loop only.
#pragma once

#include "agent/proxy/http/call/call_record.h"

namespace mesh::proxy {

class HttpCall;
class HttpCalls;

// How the request has ended, for classify_call().
[[nodiscard]] model::CallEnd call_end(const HttpCalls& calls, const HttpCall& call, model::ReasonCode reason,
                                      Duration took);
// The service that a gateway routed the ended request to, or the gateway's listener if there is none.
[[nodiscard]] ServiceName gateway_backend(const HttpCalls& calls, const HttpCall& call,
                                          model::CallResult result);

// Adds an ended request, if this host reports it. `backend` is null without a gateway.
void tally_call(const HttpCalls& calls, const HttpCall& call, const model::CallEnd& end,
                model::CallResult result, const ServiceName* backend);
// Adds the time so far of an outbound request that waits for its response, and whether it is stuck.
void tally_if_waiting(const HttpCalls& calls, HttpCall& call);
void tally_retry(const HttpCalls& calls, const CallRecord::FailedAttempt& failed);

}  // namespace mesh::proxy
