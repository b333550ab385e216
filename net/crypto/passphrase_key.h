// Derives an encryption key from a passphrase. Any thread; blocks for a time proportional to `iterations`.
#pragma once

#include <cstdint>

#include "base/bytes.h"

namespace mesh::net {

struct KeyDerivation {
  ByteView salt;
  std::uint32_t iterations = 0;  // REQUIRES at least 1
};

// 32 bytes of PBKDF2-HMAC-SHA256 (RFC 8018, section 5.2).
[[nodiscard]] Bytes derive_key(ByteView passphrase, const KeyDerivation& parameters);

}  // namespace mesh::net
