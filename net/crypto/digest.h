// SHA-256 (FIPS 180-4) of what comes in pieces. One thread at a time.
#pragma once

#include <memory>

#include "base/bytes.h"

struct mbedtls_sha256_context;

namespace mesh::net {

class Sha256Digest {
 public:
  Sha256Digest();
  ~Sha256Digest();

  void add(ByteView piece);
  [[nodiscard]] Bytes finish();  // once

 private:
  std::unique_ptr<mbedtls_sha256_context> context_;
};

}  // namespace mesh::net
