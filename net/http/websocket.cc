#include "net/http/websocket.h"

#include "base/text/base64.h"
#include "net/crypto/crypto.h"

namespace mesh::net {

namespace {

constexpr std::string_view kKeyHeader = "sec-websocket-key";
constexpr std::size_t kKeyBytes = 16;
constexpr std::string_view kAcceptSuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";  // RFC 6455 section 1.3

}  // namespace

void add_websocket_key(HttpRequest& request) {
  if (is_websocket(request)) request.headers.set(kKeyHeader, base64_encode(random_bytes(kKeyBytes)));
}

std::string websocket_accept(const HttpRequest& request) {
  const auto key = request.headers.get(kKeyHeader);
  return key && is_websocket(request) ? base64_encode(sha1(std::string(*key).append(kAcceptSuffix))) : std::string();
}

}  // namespace mesh::net
