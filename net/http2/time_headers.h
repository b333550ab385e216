// Headers whose value is another one with each message. In the other side's table of headers (RFC 7541) they would take the place of what
// comes again, so sessions never put them there.
#pragma once

#include <string_view>

namespace mesh::net {

// docs/internals/formats/http.md.
inline constexpr std::string_view kTimesHeader = "x-meshd-times";
inline constexpr std::string_view kTimeoutHeader = "x-meshd-timeout";  // milliseconds
inline constexpr std::string_view kGrpcTimeoutHeader = "grpc-timeout";

[[nodiscard]] inline bool is_ever_new(std::string_view name) {
  return name == kTimesHeader || name == kTimeoutHeader || name == kGrpcTimeoutHeader || name == "traceparent" || name == "b3" || name == "x-request-id";
}

}  // namespace mesh::net
