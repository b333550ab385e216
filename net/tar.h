// Writes tar archives in the ustar format. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/bytes.h"
#include "base/time.h"

namespace mesh::net {

inline constexpr std::size_t kTarBlock = 512;   // an archive ends with two blocks of zeros
inline constexpr std::size_t kTarSizeAt = 124;  // offsets in a header
inline constexpr std::size_t kTarTimeAt = 136;

[[nodiscard]] std::size_t tar_padding(std::uint64_t size);
// A regular file with mode 0600. REQUIRES an ASCII name shorter than 100 bytes.
[[nodiscard]] Bytes tar_member(std::string_view name, ByteView content, WallTime modified = {});

}  // namespace mesh::net
