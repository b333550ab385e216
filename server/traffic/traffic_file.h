// One step of the traffic history as a file (docs/internals/formats/traffic.md). Pure; any thread.
#pragma once

#include <functional>

#include "model/telemetry/traffic_history.h"

namespace mesh::server {

inline constexpr std::size_t kTrafficFileBytesMax = std::size_t{704} << 10;

// To stay within kTrafficFileBytesMax, omits the slices of the pairs with the fewest errors and calls, and
// then the pairs with the longest names. REQUIRES pairs with every column.
[[nodiscard]] Bytes encode_traffic_file(const model::TrafficStep& step);

enum class TrafficDetail : std::uint8_t { Pairs, Slices };
// Receives the slices of one pair at a time, which the decoded step then lacks.
using TakeSlices = std::function<void(const model::PairCounts& pair, ListOf<model::TrafficSlice> slices)>;
// Errors: Corrupt, Unsupported (a newer version).
[[nodiscard]] Result<model::TrafficStep> decode_traffic_file(ByteView file, TrafficDetail detail,
                                                             const TakeSlices& take = nullptr);

// Puts the header with its checksum before a body.
[[nodiscard]] Bytes frame_traffic_file(ByteView body);

}  // namespace mesh::server
