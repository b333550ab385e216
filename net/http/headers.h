// What both versions of HTTP need done to headers that are passed on. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/recycling.h"
#include "base/result.h"
#include "net/http1/message.h"
#include "net/http2/session.h"

namespace mesh::net {

// Takes out what is said about one connection alone: Connection and what it names, and the fields that RFC 9110 section 7.6.1 lists.
// `TE: trailers` stays, for gRPC. What Connection names, for drop_from_trailers().
std::vector<std::string> drop_connection_headers(HttpHeaders& headers);
// Besides, what may not stand in trailers, since it would change how the message was understood (RFC 9110 section 6.5.1).
void drop_from_trailers(HttpHeaders& trailers, std::span<const std::string> named_by_connection = {});

// Whether the target is one that a server is asked for: a path with its query, or '*' with OPTIONS (RFC 9112 section 3.2). No
// fragment: some programs cut it off, and others do not.
[[nodiscard]] bool valid_own_target(const HttpRequest& request);
// Makes a target with scheme and host one of those; its host counts, not Host (RFC 9112 section 3.2.2). False: it is malformed.
[[nodiscard]] bool use_absolute_target(HttpRequest& request);

// Counts Max-Forwards of OPTIONS and TRACE down (RFC 9110 section 7.6.2). An answer: it was 0, so the request goes no further.
[[nodiscard]] std::optional<HttpResponse> count_forward(HttpRequest& request);

// The value of a Date header for now, cached per thread. Valid until the next call.
[[nodiscard]] std::string_view current_http_date();

// REQUIRES headers whose Content-Length a parser has checked. Nothing: there is none.
[[nodiscard]] std::optional<std::uint64_t> content_length_of(const HttpHeaders& headers);

// Heads as HTTP/2 has them: pseudo-headers first. Views into `head`. An upgrade
// becomes an extended CONNECT (RFC 8441), and back.
[[nodiscard]] RecycledVector<Http2Header> http2_request_head(HttpRequest& head);
// The size of that head, as SETTINGS_MAX_HEADER_LIST_SIZE counts it, if it exceeds `limit`.
[[nodiscard]] std::optional<std::size_t> http2_head_bytes_over(HttpRequest& head, std::size_t limit);
[[nodiscard]] RecycledVector<Http2Header> http2_answer_head(const HttpResponse& head, std::string_view status);

// Errors: Unsupported, CONNECT and methods in lower case, which some programs take for others; Invalid, a malformed method, target or
// authority, or a Host that differs from it.
[[nodiscard]] Result<HttpRequest> request_from(Http2Headers headers);
[[nodiscard]] HttpResponse answer_from(Http2Headers headers);
// HTTP/2 clients may split the Cookie header, whereas HTTP/1.1 has one (RFC 9113 section 8.2.3).
void join_cookies(HttpHeaders& headers);

}  // namespace mesh::net
