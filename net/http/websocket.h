// The opening handshake of WebSocket as HTTP/1.1 has it (RFC 6455 section 4), for a side that has none: by HTTP/2 no key is sent
// (RFC 8441 section 5). Any thread.
#pragma once

#include <string>
#include <string_view>

#include "net/http1/message.h"

namespace mesh::net {

[[nodiscard]] inline bool is_websocket(const HttpRequest& request) { return equals_ignore_case(request.upgrade, "websocket"); }

// A key for a request that asks for WebSocket; any other stays as it is.
void add_websocket_key(HttpRequest& request);
// What an answer with status 101 must have in Sec-WebSocket-Accept. Empty: no key was sent.
[[nodiscard]] std::string websocket_accept(const HttpRequest& request);

}  // namespace mesh::net
