// Carries the capitalization of HTTP/1.1 header names across HTTP/2 between agents, in one extra field at the
// end of the headers (docs/internals/formats/http.md). Any thread.
#pragma once

#include <cstddef>
#include <string_view>

#include "net/http1/message.h"

namespace mesh::net {

// Agents of release 0.1.0 remove this field from requests without reading it, so it needs no negotiation.
inline constexpr std::string_view kRequestCaseHeader = "x-meshd-reason";
// Sent only in response to a request that had kRequestCaseHeader.
inline constexpr std::string_view kResponseCaseHeader = "x-meshd-case";

// Names beyond these limits arrive in lower case.
inline constexpr std::size_t kHeaderCaseNamesMax = 128;
inline constexpr std::size_t kHeaderCaseBytesMax = 2048;

// Appends `field`, which lists the names that contain capitals.
void record_header_case(HttpHeaders& headers, std::string_view field);

// Removes the last `field` and applies it. It can change only the case of names. False if there is none.
bool restore_header_case(HttpHeaders& headers, std::string_view field);

}  // namespace mesh::net
