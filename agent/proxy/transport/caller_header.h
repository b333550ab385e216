// What a program is told of its caller before the caller's first byte, where its service asks for it (`proxy_protocol:`): the
// PROXY protocol of HAProxy, version 1 or 2 (www.haproxy.org/download/2.6/doc/proxy-protocol.txt). Pure; any thread.
#pragma once

#include <string_view>

#include "base/bytes.h"
#include "model/service/service.h"
#include "net/address.h"

namespace mesh::proxy {

// In version 2 a TLV of this type, one of those free for any use, has the proven name of who calls: a service, or node/NAME.
inline constexpr std::uint8_t kCallerNameTlv = 0xE0;

// from: what connected; without an IP address (a unix socket) the header says that it is not known. to: where the program
// listens. Empty for None. A person always has the placeholder's address.
[[nodiscard]] Bytes caller_header(model::ProxyProtocol version, const net::Endpoint& from, const net::Endpoint& to, std::string_view caller);

}  // namespace mesh::proxy
