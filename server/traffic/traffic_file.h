// One step of the traffic history as a file (docs/internals/formats/traffic.md). Pure; any thread.
#pragma once

#include "model/telemetry/traffic_history.h"

namespace mesh::server {

inline constexpr std::size_t kTrafficFileBytesMax = std::size_t{704} << 10;

// To stay within kTrafficFileBytesMax, omits the slices of the pairs with the fewest errors and calls, and
// then the pairs with the longest names. REQUIRES pairs with every column.
[[nodiscard]] Bytes encode_traffic_file(const model::TrafficStep& step);

enum class TrafficDetail : std::uint8_t { Pairs, Slices };
// Errors: Corrupt, Unsupported (a newer version).
[[nodiscard]] Result<model::TrafficStep> decode_traffic_file(ByteView file, TrafficDetail detail);

// Puts the header with its checksum before a body.
[[nodiscard]] Bytes frame_traffic_file(ByteView body);

}  // namespace mesh::server
