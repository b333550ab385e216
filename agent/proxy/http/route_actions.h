// What a route does with a request beside sending it on: failures on purpose, a mirror, answers of its own (RouteDestination, from field 11 on). Worker loop only.
#pragma once

#include "agent/proxy/http/http_calls.h"

namespace mesh::proxy {

// Before the call starts. REQUIRES call.way->acts.
void act(const HttpCalls::From& from, HttpCall& call, Worker& worker);

}  // namespace mesh::proxy
