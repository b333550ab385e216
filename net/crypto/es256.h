// ES256 signatures (RFC 7518) with a P-256 key that is given as its 32-byte scalar. Any thread.
// Errors: Invalid if the scalar is out of range.
#pragma once

#include "base/bytes.h"
#include "base/result.h"

namespace mesh::net {

inline constexpr std::size_t kEs256CoordinateBytes = 32;

// The coordinates x and y, concatenated.
[[nodiscard]] Result<Bytes> es256_public_key(ByteView scalar);
// The numbers r and s, concatenated.
[[nodiscard]] Result<Bytes> es256_sign(ByteView scalar, ByteView message);

}  // namespace mesh::net
