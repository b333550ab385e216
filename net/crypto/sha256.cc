// SHA-256 under mbedTLS by nettle, which uses the processor's instructions for it. A session that is taken up again is little else than
// this. Chosen together with P-256, and reached in the same way (p256.h).
#ifdef MESH_HAVE_NETTLE_P256

#include <mbedtls/sha256.h>
#include <nettle/sha2.h>

#include <algorithm>
#include <cstring>

#include "net/crypto/p256.h"

extern "C" {
int __real_mbedtls_sha256_update_ret(mbedtls_sha256_context* context, const unsigned char* data, std::size_t size);
int __real_mbedtls_sha256_finish_ret(mbedtls_sha256_context* context, unsigned char* digest);
}

namespace {

// What FIPS 180-4 section 6.2 keeps between two pieces of a message, in nettle's form. It stays in mbedTLS's, who copies and wipes it.
struct Hash {
  explicit Hash(const mbedtls_sha256_context& from) {
    const std::uint64_t bytes = std::uint64_t{from.total[1]} << 32 | from.total[0];
    raw.count = bytes / SHA256_BLOCK_SIZE;
    raw.index = bytes % SHA256_BLOCK_SIZE;
    std::ranges::copy(from.state, raw.state);
    std::ranges::copy(from.buffer, raw.block);
  }
  ~Hash() { explicit_bzero(&raw, sizeof raw); }
  Hash(const Hash&) = delete;
  Hash& operator=(const Hash&) = delete;

  void copy_to(mbedtls_sha256_context& to) const {
    const std::uint64_t bytes = raw.count * SHA256_BLOCK_SIZE + raw.index;
    to.total[0] = static_cast<std::uint32_t>(bytes);
    to.total[1] = static_cast<std::uint32_t>(bytes >> 32);
    std::ranges::copy(raw.state, to.state);
    std::ranges::copy(raw.block, to.buffer);
  }

  sha256_ctx raw;
};

bool is_ours(const mbedtls_sha256_context& context) { return context.is224 == 0 && mesh::net::p256_code() == mesh::net::P256Code::Nettle; }

}  // namespace

extern "C" {

int __wrap_mbedtls_sha256_update_ret(mbedtls_sha256_context* context, const unsigned char* data, std::size_t size) {
  if (!is_ours(*context) || size == 0) return __real_mbedtls_sha256_update_ret(context, data, size);
  Hash hash(*context);
  sha256_update(&hash.raw, size, data);
  hash.copy_to(*context);
  return 0;
}

int __wrap_mbedtls_sha256_finish_ret(mbedtls_sha256_context* context, unsigned char* digest) {
  if (!is_ours(*context)) return __real_mbedtls_sha256_finish_ret(context, digest);
  Hash hash(*context);
  sha256_digest(&hash.raw, SHA256_DIGEST_SIZE, digest);
  return 0;
}

}  // extern "C"

#endif
