// The Host header that an external service receives. Pure; any thread.
#pragma once

#include <string_view>

#include "agent/proxy/snapshot/snapshot.h"
#include "net/http1/header_list.h"

namespace mesh::proxy {

// If the instance is external and Host is a mesh name of its service, replaces that with the external name.
// A port in Host becomes the instance's. `port` is the port's name, and `source` the caller.
void use_external_host(const LocalInstance& instance, std::string_view port, const CallerName& source,
                       net::HttpHeaders& headers);

}  // namespace mesh::proxy
