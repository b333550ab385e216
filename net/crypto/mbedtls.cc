#include "net/crypto/mbedtls.h"

#include <mbedtls/error.h>

#include <array>
#include <span>
#include <vector>

#include "base/check.h"
#include "net/crypto/crypto.h"
#include "net/crypto/file_formats.h"
#include "net/crypto/mbedtls_compat.h"
#include "net/crypto/pem.h"

#ifdef MBEDTLS_PSA_CRYPTO_EXTERNAL_RNG
psa_status_t mbedtls_psa_external_get_random(mbedtls_psa_external_random_context_t*, uint8_t* output, size_t output_size,
                                             size_t* output_length) {
  mesh::net::fill_random({output, output_size});
  *output_length = output_size;
  return PSA_SUCCESS;
}
#endif

namespace mesh::net {

namespace {

psa_key_type_t public_type_of(const mbedtls_pk_context& key) {
  psa_key_attributes_t attributes = psa_key_attributes_init();
  if (mbedtls_pk_get_psa_attributes(&key, PSA_KEY_USAGE_VERIFY_HASH, &attributes) != 0) return PSA_KEY_TYPE_NONE;
  return psa_get_key_type(&attributes);
}

}  // namespace

void init_mbedtls() {
  static const psa_status_t status = psa_crypto_init();
  CHECK(status == PSA_SUCCESS, "cannot initialize mbedTLS: {}", status);
}

int mbedtls_random(void*, unsigned char* out, std::size_t count) {
  fill_random(std::span(out, count));
  return 0;
}

std::string_view mbedtls_limitation(int mbedtls_code) {
  constexpr int kHighLevelMask = 0x7f80;  // an error is the sum of a high-level and a low-level code
  if (mbedtls_code == MBEDTLS_ERR_X509_INVALID_EXTENSIONS + MBEDTLS_ERR_ASN1_UNEXPECTED_TAG)
    return "a certificate has a critical extension that mbedTLS does not support, such as policy constraints";
  switch (-(-mbedtls_code & kHighLevelMask)) {
    case MBEDTLS_ERR_X509_UNKNOWN_SIG_ALG:
    case MBEDTLS_ERR_PK_UNKNOWN_PK_ALG:
    case MBEDTLS_ERR_PK_UNKNOWN_NAMED_CURVE:
      return "mbedTLS does not support this key or signature type (such as Ed25519); use RSA, P-256, P-384 or P-521";
    default: return {};
  }
}

Error mbedtls_error(Code code, std::string_view what, int mbedtls_code) {
  std::array<char, 160> text{};
  mbedtls_strerror(mbedtls_code, text.data(), text.size());
  const std::string_view limitation = mbedtls_limitation(mbedtls_code);
  return error(code, "{}: {} (-0x{:04x})", what, limitation.empty() ? text.data() : limitation, static_cast<unsigned>(-mbedtls_code));
}

bool is_p256(const mbedtls_pk_context& key) { return nist_curve_bits(key) == 256; }
bool is_rsa(const mbedtls_pk_context& key) { return public_type_of(key) == PSA_KEY_TYPE_RSA_PUBLIC_KEY; }

std::size_t nist_curve_bits(const mbedtls_pk_context& key) {
  return public_type_of(key) == PSA_KEY_TYPE_ECC_PUBLIC_KEY(PSA_ECC_FAMILY_SECP_R1) ? mbedtls_pk_get_bitlen(&key) : 0;
}

Result<std::unique_ptr<PkKey>> parse_any_private_key(ByteView pem) {
  auto key = std::make_unique<PkKey>();
  Bytes text = normalize_pem(pem);
  // mbedTLS wants the zero behind PEM to be counted, and nothing behind DER.
  const std::size_t size = text.size() + (text.find("-----BEGIN ") == Bytes::npos ? 0 : 1);
  const int code = compat::with_rng(mbedtls_pk_parse_key, key->get(), mbedtls_bytes(text), size, nullptr, std::size_t{0});
  wipe(text);
  if (code == 0) return key;
  if (const std::string_view cause = key_format_error(pem); !cause.empty()) return error(Code::Invalid, "{}", cause);
  if (pem.empty()) return error(Code::Invalid, "the private key is empty");
  return mbedtls_error(Code::Invalid, "read a private key", code);
}

Result<std::unique_ptr<PkKey>> parse_private_key(ByteView pem) {
  MESH_TRY(key, parse_any_private_key(pem));
  if (!is_p256(*key->get())) return error(Code::Unsupported, "the private key must use curve P-256");
  return key;
}

Bytes public_key_der(const mbedtls_pk_context& key) {
  std::vector<unsigned char> buffer(mbedtls_pk_get_bitlen(&key) / 4 + 128);  // two numbers and their framing
  // The only failures are a buffer too small and a key without a point.
  const int size = mbedtls_pk_write_pubkey_der(&key, buffer.data(), buffer.size());
  CHECK(size > 0, "mbedTLS could not write a public key: {}", size);
  const auto* end = reinterpret_cast<const char*>(buffer.data()) + buffer.size();
  return Bytes(end - size, static_cast<std::size_t>(size));
}

}  // namespace mesh::net
