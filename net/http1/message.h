// HTTP messages as values: headers, request, response. Any thread; the message owns its bytes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ascii.h"
#include "base/bytes.h"
#include "net/http1/header_list.h"

namespace mesh::net {

// Without the spaces and tabs around it (OWS, RFC 9110 section 5.6.3).
[[nodiscard]] std::string_view trim_spaces(std::string_view text);
// Percent-encodes those spaces and tabs instead.
[[nodiscard]] std::string escape_outer_spaces(std::string_view text);
// Takes the first member off a comma-separated list. It may be empty.
[[nodiscard]] std::string_view take_member(std::string_view& list);

enum class HttpMethod : std::uint8_t { Get, Head, Post, Put, Delete, Connect, Options, Trace, Patch, Other };
[[nodiscard]] std::string_view method_name(HttpMethod method);  // "GET"; REQUIRES not Other
[[nodiscard]] HttpMethod method_of(std::string_view name);      // case counts (RFC 9110 section 9.1)
// Whether asking twice does no more than asking once (RFC 9110 section 9.2.2).
[[nodiscard]] bool is_idempotent(HttpMethod method);
// Whether a request usually has content, so that one without says so: Content-Length: 0 (RFC 9110 section 8.6).
[[nodiscard]] bool expects_content(HttpMethod method);

struct HttpRequest {
  HttpMethod method = HttpMethod::Get;
  std::string method_text = "GET";
  std::string target = "/";  // as on the request line, not decoded; see net/url.h for the parts
  int version_minor = 1;
  HttpHeaders headers{};
  Bytes body{};
  std::string upgrade{};  // the protocol that the client would rather speak on this connection, such as websocket; for net/http

  [[nodiscard]] std::string_view path() const;   // of the target, up to '?', not decoded
  [[nodiscard]] std::string_view query() const;  // after '?', not decoded
};

struct HttpResponse {
  int status = 200;
  HttpHeaders headers;  // Transfer-Encoding and Connection are dropped if given; Content-Length, too, but by net/http/stream.h
  Bytes body;
  std::optional<std::string> reason{};  // the reason phrase, if it differs from reason_phrase(status)
  bool closes = false;                  // the sender closes its HTTP/1.1 connection after this response
};

// "Not Found"; "Unknown" for numbers without a registered phrase.
[[nodiscard]] std::string_view reason_phrase(int status);

// A plain-text response: the text and a newline.
[[nodiscard]] HttpResponse text_response(int status, std::string_view text);

}  // namespace mesh::net
