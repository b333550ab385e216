// The ways in which applications read a request's path. A path is forwarded as the client sent it if rules
// treat all its readings alike, so that no spelling reaches a resource that a rule protects. Pure; any
// thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/routing/http_match.h"

namespace mesh::model {

inline constexpr std::size_t kPathReadingsMax = 128;
inline constexpr std::size_t kPathReadingsBytesMax = std::size_t{64} * 1024;  // of all readings together

// The path itself, and the result of any sequence of these steps:
//
// - decoding some or all escapes, once or repeatedly
// - treating backslashes as slashes, and merging slashes
// - resolving dot segments and removing parameters
// - stopping at a NUL, or at a '?', '#' or ';' that dot segments follow
// - taking a leading //NAME for a host name
//
// Readings stay percent-encoded, because rules are. Returns nothing if they exceed the limits above or if the
// path has a %uXXXX escape.
[[nodiscard]] std::optional<std::vector<std::string>> path_readings(std::string_view path);

// Whether the readings are known and all satisfy the predicate.
[[nodiscard]] bool every_reading(std::string_view path, const auto& predicate) {
  if (is_plain_path(path)) return predicate(path);
  const auto readings = path_readings(path);
  return readings && std::all_of(readings->begin(), readings->end(), predicate);
}

// Whether a match can depend on the path.
[[nodiscard]] inline bool tests_path(const HttpMatch& match) {
  return !match.path_exact.empty() || !match.path_regex.empty() || match.path_prefix.size() > 1;
}

}  // namespace mesh::model
