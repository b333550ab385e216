// What our files on mbedTLS share: its random callback, its errors as ours, its keys with an owner. For net/ only.
#pragma once

#include <mbedtls/pk.h>
#include <psa/crypto.h>

#include <cstddef>
#include <memory>
#include <string>

#include "base/bytes.h"
#include "base/result.h"

namespace mesh::net {

// Must precede any use of keys, certificates or TLS; PkKey and X509List call it. Thread-safe.
void init_mbedtls();

// For every parameter pair (f_rng, p_rng): the kernel's generator. No state, so nothing to share or to seed.
int mbedtls_random(void* unused, unsigned char* out, std::size_t count);

// Why mbedTLS cannot parse a certificate or key that may well be valid; empty for other errors.
[[nodiscard]] std::string_view mbedtls_limitation(int mbedtls_code);
// "what: the limitation, or else mbedTLS's text (-0x1234)".
[[nodiscard]] Error mbedtls_error(Code code, std::string_view what, int mbedtls_code);

[[nodiscard]] inline const unsigned char* mbedtls_bytes(ByteView view) {
  return reinterpret_cast<const unsigned char*>(view.data());
}

// A key pair or a public key. Wiped when it goes.
class PkKey {
 public:
  PkKey() {
    init_mbedtls();
    mbedtls_pk_init(&raw_);
  }
  ~PkKey() { mbedtls_pk_free(&raw_); }
  PkKey(const PkKey&) = delete;
  PkKey& operator=(const PkKey&) = delete;
  [[nodiscard]] mbedtls_pk_context* get() { return &raw_; }
  [[nodiscard]] const mbedtls_pk_context* get() const { return &raw_; }

 private:
  mbedtls_pk_context raw_;
};

// Invalid if the text holds none; Unsupported if it is not of P-256 (the second takes any).
[[nodiscard]] Result<std::unique_ptr<PkKey>> parse_private_key(ByteView pem);
[[nodiscard]] Result<std::unique_ptr<PkKey>> parse_any_private_key(ByteView pem);
[[nodiscard]] bool is_p256(const mbedtls_pk_context& key);
[[nodiscard]] bool is_rsa(const mbedtls_pk_context& key);
// 256 for P-256, and so on; 0 if the key is not on a NIST curve.
[[nodiscard]] std::size_t nist_curve_bits(const mbedtls_pk_context& key);
// SubjectPublicKeyInfo in DER.
[[nodiscard]] Bytes public_key_der(const mbedtls_pk_context& key);

}  // namespace mesh::net
