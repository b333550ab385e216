// What `meshctl forward` and a forwarding host (ports.forward) agree on. See
// docs/internals/formats/people.md.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

// The service's name follows. The request is a GET over HTTP/1.1.
inline constexpr std::string_view kForwardRoutePath = "/v1/mesh/forward/";
// A port's name or declared number. The default is the port "main", or else the lowest.
inline constexpr std::string_view kForwardPortParameter = "port";
inline constexpr std::string_view kForwardUpgrade = "mesh-forward/1";

// After the 101 response the host sends this line, or else "REASON_CODE text\n" and its end.
// The client sends nothing before it has the line.
inline constexpr std::string_view kForwardConnected = "CONNECTED\n";
inline constexpr std::size_t kForwardLineBytesMax = 1024;  // with the newline

// The response to a request without an Upgrade header.
#define MESH_FORWARD_CHECK_FIELDS(F)                          \
  F(1, std::string, person, "Person", "such as person/alice") \
  F(2, std::string, service, "Service", "lower case")         \
  F(3, std::string, port, "Port", "its name")                 \
  F(4, std::optional<WallTime>, expires_at, "ExpirationTime", "of the token", kOmitEmpty)
struct ForwardCheck {
  MESH_MESSAGE(ForwardCheck, MESH_FORWARD_CHECK_FIELDS)
};

// One line, with the command that grants access.
[[nodiscard]] std::string denial_for_person(std::string_view person, std::string_view service);

}  // namespace mesh::model
