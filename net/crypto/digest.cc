#include "net/crypto/digest.h"

#include <nettle/hmac.h>
#include <nettle/sha2.h>

#include "net/crypto/crypto.h"

namespace mesh::net {

Sha256Digest::Sha256Digest() : context_(std::make_unique<sha256_ctx>()) { sha256_init(context_.get()); }

Sha256Digest::~Sha256Digest() { explicit_bzero(context_.get(), sizeof(sha256_ctx)); }

void Sha256Digest::add(ByteView piece) {
  if (!piece.empty()) sha256_update(context_.get(), piece.size(), reinterpret_cast<const std::uint8_t*>(piece.data()));
}

Bytes Sha256Digest::finish() {
  Bytes out(kSha256Bytes, '\0');
  sha256_digest(context_.get(), out.size(), reinterpret_cast<std::uint8_t*>(out.data()));
  return out;
}

Bytes hmac_sha256(ByteView key, ByteView message) {
  hmac_sha256_ctx state{};
  hmac_sha256_set_key(&state, key.size(), reinterpret_cast<const std::uint8_t*>(key.data()));
  hmac_sha256_update(&state, message.size(), reinterpret_cast<const std::uint8_t*>(message.data()));
  Bytes mac(SHA256_DIGEST_SIZE, '\0');
  hmac_sha256_digest(&state, mac.size(), reinterpret_cast<std::uint8_t*>(mac.data()));
  return mac;
}

}  // namespace mesh::net
