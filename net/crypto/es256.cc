#include "net/crypto/es256.h"

#include <array>

#include "net/crypto/crypto.h"
#include "net/crypto/mbedtls.h"

namespace mesh::net {
namespace {

constexpr psa_algorithm_t kEs256 = PSA_ALG_DETERMINISTIC_ECDSA(PSA_ALG_SHA_256);

Result<mbedtls_svc_key_id_t> import_es256_key(ByteView scalar) {
  init_mbedtls();
  psa_key_attributes_t attributes = psa_key_attributes_init();
  psa_set_key_type(&attributes, PSA_KEY_TYPE_ECC_KEY_PAIR(PSA_ECC_FAMILY_SECP_R1));
  psa_set_key_bits(&attributes, 256);
  psa_set_key_usage_flags(&attributes, PSA_KEY_USAGE_SIGN_HASH);
  psa_set_key_algorithm(&attributes, kEs256);
  mbedtls_svc_key_id_t id{};
  const psa_status_t status = psa_import_key(&attributes, mbedtls_bytes(scalar), scalar.size(), &id);
  if (status != PSA_SUCCESS) return error(Code::Invalid, "cannot load the P-256 key (PSA status {})", status);
  return id;
}

}  // namespace

Result<Bytes> es256_public_key(ByteView scalar) {
  MESH_TRY(id, import_es256_key(scalar));
  std::array<unsigned char, 1 + 2 * kEs256CoordinateBytes> point{};
  std::size_t size = 0;
  const psa_status_t status = psa_export_public_key(id, point.data(), point.size(), &size);
  psa_destroy_key(id);
  if (status != PSA_SUCCESS) return error(Code::Internal, "cannot export the key (PSA status {})", status);
  return Bytes(point.begin() + 1, point.end());
}

Result<Bytes> es256_sign(ByteView scalar, ByteView message) {
  MESH_TRY(id, import_es256_key(scalar));
  const Bytes hash = sha256(message);
  std::array<unsigned char, 2 * kEs256CoordinateBytes> signature{};
  std::size_t size = 0;
  const psa_status_t status =
      psa_sign_hash(id, kEs256, mbedtls_bytes(hash), hash.size(), signature.data(), signature.size(), &size);
  psa_destroy_key(id);
  if (status != PSA_SUCCESS) return error(Code::Internal, "cannot sign (PSA status {})", status);
  return Bytes(signature.begin(), signature.end());
}

}  // namespace mesh::net
