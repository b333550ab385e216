// Validates what a sibling returns before a handler uses it. No I/O.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::agent {

inline constexpr std::size_t kSiblingResponseMemoryMax = std::size_t{64} << 20;  // when decoded
inline constexpr std::size_t kSiblingPolicyRowsMax = 20'000;
inline constexpr std::size_t kSiblingRepeatedBytesMax = std::size_t{8} << 20;  // in a transaction's results

// Fails unless the response of this method can be decoded and rendered within the limits.
[[nodiscard]] Status check_sibling_response(std::string_view path, ByteView response);
// A catalog that consists of the rows of a PolicyReadResponse.
[[nodiscard]] Result<model::Catalog> load_sibling_policy(const model::ChangeSet& policy);

}  // namespace mesh::agent
