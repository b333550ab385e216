// Carries what HTTP/2 cannot express of an HTTP/1.1 message between agents, in one extra field at the end of
// the headers (docs/internals/formats/http.md): the capitalization of header names and, for a response, its
// reason phrase and `Connection: close`. Any thread.
#pragma once

#include <cstddef>
#include <string_view>

#include "net/http1/message.h"

namespace mesh::net {

// Agents of release 0.1.0 remove this field from requests without reading it, so it needs no negotiation.
inline constexpr std::string_view kRequestCaseHeader = "x-meshd-reason";
// Sent only in response to a request that had kRequestCaseHeader, and in trailers to an agent that accepts
// it.
inline constexpr std::string_view kResponseCaseHeader = "x-meshd-case";

// Names beyond these limits arrive in lower case.
inline constexpr std::size_t kHeaderCaseNamesMax = 256;
inline constexpr std::size_t kHeaderCaseBytesMax = 8192;

// These append the field.
void record_header_case(HttpRequest& request);
void record_response_form(HttpResponse& response);
void record_trailer_case(HttpHeaders& trailers);

// These remove the last such field and apply it. It can change only the case of header names.
bool restore_header_case(HttpRequest& request);  // false if there is none
void restore_response_form(HttpResponse& response);
void restore_trailer_case(HttpHeaders& trailers);

}  // namespace mesh::net
