// Decodes MessagePack into a JSON tree. It never allocates by a length that the input merely claims.
#pragma once

#include "base/bytes.h"
#include "base/text/json.h"

namespace mesh::cli {

inline constexpr int kMsgpackDepthMax = 32;

// Consumes one value from `input` and subtracts the number of its elements from `budget`. Strings, binary
// data and extensions all become strings of raw bytes. Corrupt: malformed, too deep or over budget.
[[nodiscard]] Result<JsonValue> read_msgpack(ByteView& input, std::size_t& budget);

}  // namespace mesh::cli
