// The client address that a route's header variables expand to. Pure; any thread.
#pragma once

#include "agent/proxy/http/stages.h"
#include "agent/proxy/snapshot.h"
#include "model/routing/header_changes.h"
#include "net/http1/message.h"

namespace mesh::proxy {

// The address of the connection. Behind a trusted proxy, it is the last address in X-Forwarded-For that is
// not a trusted proxy, because anything before that was supplied by the client.
[[nodiscard]] model::HeaderVariables header_variables(const ProxySnapshot& snapshot, const HttpOrigin& from,
                                                      const net::HttpHeaders& headers);

}  // namespace mesh::proxy
