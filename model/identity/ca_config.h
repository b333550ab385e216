// The rules of the CA configuration, which can shorten the lifetime of service certificates. Pure; any
// thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/result.h"
#include "base/time.h"

namespace mesh::model {

inline constexpr std::size_t kCaConfigBytesMax = 4096;
inline constexpr Duration kLeafTtlMin = hours(1);
// The default, and the lifetime of node certificates. Replaced roots and removed nodes are retained just long
// enough for it, so no certificate may last longer.
inline constexpr Duration kLeafTtlMax = hours(7 * 24);
inline constexpr Duration kLeafBackdating = minutes(10);  // for clocks that are behind

[[nodiscard]] Status check_leaf_ttl(Duration ttl);
// Invalid unless the text is empty or a JSON object of bounded size.
[[nodiscard]] Status check_ca_config(std::string_view json);

// Whether a certificate is valid for longer than one issued with `ttl`. A `ttl` of zero is the default.
[[nodiscard]] bool exceeds_leaf_ttl(WallTime not_before, WallTime not_after, Duration ttl);

}  // namespace mesh::model
