// Keeps caches in front of the mesh from serving one client's response to another. Pure; any thread.
#pragma once

#include "net/http1/message.h"

namespace mesh::proxy {

// Also removes the headers that CDNs, Varnish and nginx prefer to Cache-Control (RFC 9213).
void replace_cache_control(net::HttpHeaders& headers, std::string_view value);

// Adds `private` unless the response is `public`. RFC 9111 section 3.5 covers only the Authorization header.
void make_private(net::HttpResponse& response);

}  // namespace mesh::proxy
