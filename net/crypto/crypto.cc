#include "net/crypto/crypto.h"

#include <mbedtls/platform_util.h>
#include <nettle/sha1.h>
#include <sys/random.h>

#include <array>
#include <cerrno>

#include "base/check.h"
#include "net/crypto/digest.h"
#include "net/crypto/gcm.h"
#include "net/crypto/mbedtls.h"

namespace mesh::net {

static_assert(Aead::kNonceBytes == kGcmNonceBytes && Aead::kTagBytes == kGcmTagBytes);

void fill_random(std::span<std::uint8_t> out) {
  while (!out.empty()) {
    const ssize_t got = getrandom(out.data(), out.size(), 0);
    if (got < 0 && errno == EINTR) continue;
    CHECK(got > 0, "the kernel gives no random bytes: errno {}", errno);
    out = out.subspan(static_cast<std::size_t>(got));
  }
}

Bytes random_bytes(std::size_t count) {
  Bytes out(count, '\0');
  fill_random(std::span(reinterpret_cast<std::uint8_t*>(out.data()), count));
  return out;
}

Bytes sha256(ByteView data) {
  Sha256Digest digest;
  digest.add(data);
  return digest.finish();
}

Bytes sha1(ByteView data) {
  sha1_ctx state;
  sha1_init(&state);
  if (!data.empty()) sha1_update(&state, data.size(), mbedtls_bytes(data));
  Bytes out(SHA1_DIGEST_SIZE, '\0');
  sha1_digest(&state, out.size(), reinterpret_cast<std::uint8_t*>(out.data()));
  return out;
}

bool equal_constant_time(ByteView a, ByteView b) {
  if (a.size() != b.size()) return false;
  volatile unsigned char difference = 0;
  for (std::size_t n = 0; n < a.size(); ++n)
    difference = static_cast<unsigned char>(difference | (a[n] ^ b[n]));
  return difference == 0;
}

void wipe(Bytes& secret) {
  mbedtls_platform_zeroize(secret.data(), secret.size());
  secret.clear();
}

// ---- Aead ----

Aead::Aead(std::unique_ptr<const GcmKey> key) : key_(std::move(key)) {}
Aead::Aead(Aead&&) noexcept = default;
Aead& Aead::operator=(Aead&&) noexcept = default;
Aead::~Aead() = default;

Result<Aead> Aead::make(ByteView key) {
  if (key.size() != 16 && key.size() != 32)
    return error(Code::Invalid, "an AES-GCM key must have 16 or 32 bytes, not {}", key.size());
  return Aead(make_gcm_key(key));
}

Bytes Aead::seal(const Context& context, ByteView plain) const {
  CHECK(context.nonce.size() == kNonceBytes);
  Bytes out(plain.size() + kTagBytes, '\0');
  key_->seal({context.nonce, context.additional}, plain, out.data(), out.data() + plain.size());
  return out;
}

Result<Bytes> Aead::open(const Context& context, ByteView sealed) const {
  CHECK(context.nonce.size() == kNonceBytes);
  if (sealed.size() < kTagBytes) return error(Code::Corrupt, "the ciphertext is shorter than its authentication tag");
  const std::size_t size = sealed.size() - kTagBytes;
  Bytes out(size, '\0');
  if (!key_->open({context.nonce, context.additional}, sealed.substr(0, size), sealed.substr(size), out.data()))
    return error(Code::Corrupt, "decryption failed: the data was modified or the key is wrong");
  return out;
}

// ---- keys ----

Bytes make_key_pem() {
  PkKey key;
  psa_key_attributes_t attributes = psa_key_attributes_init();
  psa_set_key_type(&attributes, PSA_KEY_TYPE_ECC_KEY_PAIR(PSA_ECC_FAMILY_SECP_R1));
  psa_set_key_bits(&attributes, 256);
  psa_set_key_usage_flags(&attributes, PSA_KEY_USAGE_EXPORT);
  mbedtls_svc_key_id_t id{};
  int code = psa_generate_key(&attributes, &id);
  if (code == 0) code = mbedtls_pk_copy_from_psa(id, key.get());
  psa_destroy_key(id);
  CHECK(code == 0, "no P-256 key could be made: {}", code);
  std::array<unsigned char, 512> text{};
  code = mbedtls_pk_write_key_pem(key.get(), text.data(), text.size());
  CHECK(code == 0, "a P-256 key could not be written: {}", code);
  Bytes pem(reinterpret_cast<const char*>(text.data()));
  mbedtls_platform_zeroize(text.data(), text.size());
  return pem;
}

Result<Bytes> key_hash_of(ByteView key_pem) {
  MESH_TRY(key, parse_private_key(key_pem));
  return sha256(public_key_der(*key->get()));
}

}  // namespace mesh::net
