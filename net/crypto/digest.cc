#include "net/crypto/digest.h"

#include <mbedtls/sha256.h>

#include "base/check.h"
#include "net/crypto/crypto.h"
#include "net/crypto/mbedtls.h"

namespace mesh::net {

Sha256Digest::Sha256Digest() : context_(std::make_unique<mbedtls_sha256_context>()) {
  mbedtls_sha256_init(context_.get());
  CHECK(mbedtls_sha256_starts_ret(context_.get(), 0) == 0);
}

Sha256Digest::~Sha256Digest() { mbedtls_sha256_free(context_.get()); }

void Sha256Digest::add(ByteView piece) { CHECK(mbedtls_sha256_update_ret(context_.get(), mbedtls_bytes(piece), piece.size()) == 0); }

Bytes Sha256Digest::finish() {
  Bytes out(kSha256Bytes, '\0');
  CHECK(mbedtls_sha256_finish_ret(context_.get(), reinterpret_cast<unsigned char*>(out.data())) == 0);
  return out;
}

}  // namespace mesh::net
