// SHA-256 (FIPS 180-4) of what comes in pieces. One thread at a time.
#pragma once

#include <memory>

#include "base/bytes.h"

struct sha256_ctx;

namespace mesh::net {

class Sha256Digest {
 public:
  Sha256Digest();
  ~Sha256Digest();

  void add(ByteView piece);
  [[nodiscard]] Bytes finish();  // once

 private:
  std::unique_ptr<sha256_ctx> context_;
};

// RFC 2104.
[[nodiscard]] Bytes hmac_sha256(ByteView key, ByteView message);

}  // namespace mesh::net
