// Message heads as bytes. Framing headers are written here and nowhere else: those given in a message are dropped, and so
// is any header whose name or value could end its line. Pure but for write_chunk(); any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/recycling.h"
#include "base/time.h"
#include "net/http1/message.h"

namespace mesh::net {

class ByteStream;

struct Http1Framing {
  std::optional<std::uint64_t> content_length{};
  bool chunked = false;
  enum class Connection { Unsaid, Close, KeepAlive } connection = Connection::Unsaid;
  std::string_view upgrade{};  // to this protocol (RFC 9110 section 7.8); empty: none
  bool te = false;             // the message has a TE of this connection (RFC 9110 section 10.1.4)
};

// `date` is the whole value of the Date header; empty: the response's own.
[[nodiscard]] RecycledBytes write_response_head(const HttpResponse& response, const Http1Framing& framing,
                                                std::string_view date);
// REQUIRES valid_request_target(request.target).
[[nodiscard]] RecycledBytes write_request_head(const HttpRequest& request, std::string_view host,
                                               const Http1Framing& framing);
// A piece of a chunked body, behind what is to be sent before; as ByteStream::write. REQUIRES that it is not empty.
bool write_chunk(ByteStream& to, ByteView piece, ByteView before = {});
// The end of a chunked body, with its trailers.
[[nodiscard]] RecycledBytes write_last_chunk(const HttpHeaders& trailers);
[[nodiscard]] bool valid_request_target(std::string_view target);  // visible ASCII, not empty
// Percent-encodes the non-ASCII characters of a UTF-8 target (RFC 3987 section 3.1), some of whose bytes an
// application could take for spaces. Returns whether the target is valid afterwards.
[[nodiscard]] bool escape_utf8_target(std::string& target);
[[nodiscard]] bool valid_host(std::string_view host);              // of a Host header: uri-host [":" port], or empty
[[nodiscard]] bool valid_header_name(std::string_view name);       // a token
[[nodiscard]] bool valid_header_value(std::string_view value);     // no control bytes but tab

[[nodiscard]] std::string http_date(WallTime when);  // IMF-fixdate, RFC 9110 section 5.6.7
[[nodiscard]] std::optional<WallTime> parse_http_date(std::string_view text);  // also the two obsolete forms

// The same, made once a second. One thread.
class HttpDate {
 public:
  // The view lives until the next call.
  [[nodiscard]] std::string_view at(WallTime now);

 private:
  std::string text_;
  std::int64_t second_ = -1;
};

}  // namespace mesh::net
