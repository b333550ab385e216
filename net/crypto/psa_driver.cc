// The PSA driver that gives P-256, X25519, SHA-256 and RSA signing to nettle. It declines malformed input, so
// that mbedTLS reports the error.
#include <nettle/curve25519.h>
#include <nettle/ecc-curve.h>
#include <nettle/ecdsa.h>
#include <nettle/hmac.h>
#include <nettle/memops.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <vector>

#include "base/check.h"
#include "net/crypto/nettle_objects.h"
#include "net/crypto/p256.h"
#include "net/crypto/rsa_sign.h"
#include "net/mbedtls/driver.h"

namespace mesh::net::psa_driver {
namespace {

constexpr std::size_t kBytes = 32;  // of a scalar, a coordinate and a hash
constexpr std::size_t kPointBytes = 1 + 2 * kBytes;
constexpr std::uint8_t kUncompressed = 4;
constexpr std::size_t kGoodSignaturesMax = 256;

using Block = std::array<std::uint8_t, kBytes>;
using Scalar = NettleObject<ecc_scalar, ecc_scalar_init, ecc_scalar_clear>;
using Point = NettleObject<ecc_point, ecc_point_init, ecc_point_clear>;
using Signature = NettleObject<dsa_signature, dsa_signature_init, dsa_signature_clear>;

constexpr Block kP256Order{0xff, 0xff, 0xff, 0xff, 0x00, 0x00, 0x00, 0x00, 0xff, 0xff, 0xff,
                           0xff, 0xff, 0xff, 0xff, 0xff, 0xbc, 0xe6, 0xfa, 0xad, 0xa7, 0x17,
                           0x9e, 0x84, 0xf3, 0xb9, 0xca, 0xc2, 0xfc, 0x63, 0x25, 0x51};

void free_wiped(void* memory, std::size_t size) {
  explicit_bzero(memory, size);
  std::free(memory);
}

void* resize_wiped(void* memory, std::size_t before, std::size_t after) {
  void* const moved = std::malloc(after);
  CHECK(moved != nullptr, "out of memory");
  std::memcpy(moved, memory, std::min(before, after));
  free_wiped(memory, before);
  return moved;
}

bool enabled() {
  // nettle keeps secrets in memory that it gets from GMP.
  [[maybe_unused]] static const bool wiping =
      (mp_set_memory_functions(nullptr, resize_wiped, free_wiped), true);
  return p256_code() == P256Code::Nettle;
}

enum class KeyKind : std::uint8_t { Other, P256Private, P256Public, X25519Private, RsaPrivate };

KeyKind kind_of(const psa_key_attributes_t* attributes, std::size_t size) {
  if (!enabled()) return KeyKind::Other;
  const psa_key_type_t type = psa_get_key_type(attributes);
  if (type == PSA_KEY_TYPE_ECC_KEY_PAIR(PSA_ECC_FAMILY_SECP_R1) && size == kBytes)
    return KeyKind::P256Private;
  if (type == PSA_KEY_TYPE_ECC_PUBLIC_KEY(PSA_ECC_FAMILY_SECP_R1) && size == kPointBytes)
    return KeyKind::P256Public;
  if (type == PSA_KEY_TYPE_ECC_KEY_PAIR(PSA_ECC_FAMILY_MONTGOMERY) && size == kBytes)
    return KeyKind::X25519Private;
  return type == PSA_KEY_TYPE_RSA_KEY_PAIR ? KeyKind::RsaPrivate : KeyKind::Other;
}

bool load(Scalar& scalar, Octets bytes) {
  GmpInteger number;
  import_integer(number.get(), bytes);
  return ecc_scalar_set(scalar.get(), number.get()) == 1;
}

// Fails unless the point is on the curve.
bool load(Point& point, Octets bytes) {
  if (bytes.size() != kPointBytes || bytes[0] != kUncompressed) return false;
  GmpInteger x, y;
  import_integer(x.get(), bytes.subspan(1, kBytes));
  import_integer(y.get(), bytes.last(kBytes));
  return ecc_point_set(point.get(), x.get(), y.get()) == 1;
}

// Candidates for the ECDSA nonce, as in RFC 6979 section 3.2. nettle draws them until one is in range.
class NonceGenerator {
 public:
  NonceGenerator(Octets key, Octets hash) {
    GmpInteger number, order;
    import_integer(number.get(), hash);
    import_integer(order.get(), kP256Order);
    mpz_mod(number.get(), number.get(), order.get());
    Block reduced{};
    export_integer(number.get(), reduced);
    v_.fill(1);
    for (const std::uint8_t round : {kZero, kOne}) {
      mac(k_, {v_, {&round, 1}, key, reduced});
      mac(v_, {v_});
    }
  }
  ~NonceGenerator() {
    explicit_bzero(k_.data(), k_.size());
    explicit_bzero(v_.data(), v_.size());
  }
  NonceGenerator(const NonceGenerator&) = delete;
  NonceGenerator& operator=(const NonceGenerator&) = delete;

  static void next(void* context, std::size_t size, std::uint8_t* out) {
    auto& self = *static_cast<NonceGenerator*>(context);
    CHECK(size == kBytes);
    self.mac(self.v_, {self.v_});
    std::ranges::copy(self.v_, out);
    self.mac(self.k_, {self.v_, {&kZero, 1}});
    self.mac(self.v_, {self.v_});
  }

 private:
  static constexpr std::uint8_t kZero = 0;
  static constexpr std::uint8_t kOne = 1;

  void mac(Block& out, std::initializer_list<Octets> parts) {
    hmac_sha256_ctx state{};
    hmac_sha256_set_key(&state, k_.size(), k_.data());
    for (const Octets part : parts) hmac_sha256_update(&state, part.size(), part.data());
    hmac_sha256_digest(&state, out.size(), out.data());
    explicit_bzero(&state, sizeof state);
  }

  Block k_{};
  Block v_{};
};

bool sign_p256(Octets key, Octets hash, std::uint8_t* out) {
  Scalar secret(nettle_get_secp_256r1());
  if (hash.size() != kBytes || !load(secret, key)) return false;
  NonceGenerator nonces(key, hash);
  Signature signature;
  ecdsa_sign(secret.get(), &nonces, NonceGenerator::next, hash.size(), hash.data(), signature.get());
  export_integer(signature.get()->r, {out, kBytes});
  export_integer(signature.get()->s, {out + kBytes, kBytes});
  return true;
}

// Peers present the same certificates repeatedly, so each thread caches digests of valid signatures. Only
// `hash` varies in length, which makes the concatenation unambiguous.
bool verify_p256(Octets key, Octets hash, Octets encoded) {
  thread_local std::vector<Block> valid(kGoodSignaturesMax);
  if (encoded.size() != 2 * kBytes) return false;
  sha256_ctx state{};
  sha256_init(&state);
  for (const Octets part : {key, encoded, hash}) sha256_update(&state, part.size(), part.data());
  Block digest{};
  sha256_digest(&state, digest.size(), digest.data());
  if (valid[digest[0]] == digest) return true;

  Point point(nettle_get_secp_256r1());
  Signature signature;
  import_integer(signature.get()->r, encoded.first(kBytes));
  import_integer(signature.get()->s, encoded.last(kBytes));
  if (!load(point, key) || ecdsa_verify(point.get(), hash.size(), hash.data(), signature.get()) != 1)
    return false;
  valid[digest[0]] = digest;
  return true;
}

bool public_p256(Octets key, std::uint8_t* out) {
  Scalar secret(nettle_get_secp_256r1());
  Point point(nettle_get_secp_256r1());
  if (!load(secret, key)) return false;
  ecc_point_mul_g(point.get(), secret.get());
  GmpInteger x, y;
  ecc_point_get(point.get(), x.get(), y.get());
  out[0] = kUncompressed;
  export_integer(x.get(), {out + 1, kBytes});
  export_integer(y.get(), {out + 1 + kBytes, kBytes});
  return true;
}

bool agree_p256(Octets key, Octets peer, std::uint8_t* out) {
  Scalar secret(nettle_get_secp_256r1());
  Point point(nettle_get_secp_256r1());
  if (!load(secret, key) || !load(point, peer)) return false;
  ecc_point_mul(point.get(), secret.get(), point.get());
  GmpInteger x;
  ecc_point_get(point.get(), x.get(), nullptr);
  export_integer(x.get(), {out, kBytes});
  return true;
}

psa_status_t wrote(std::size_t bytes, std::size_t* size) {
  *size = bytes;
  return PSA_SUCCESS;
}

}  // namespace

extern "C" {

psa_status_t mesh_psa_sign_hash(const psa_key_attributes_t* attributes, const uint8_t* key, size_t key_size,
                                psa_algorithm_t algorithm, const uint8_t* hash, size_t hash_size,
                                uint8_t* out, size_t capacity, size_t* size) {
  const KeyKind kind = kind_of(attributes, key_size);
  if (kind == KeyKind::P256Private && algorithm == PSA_ALG_DETERMINISTIC_ECDSA(PSA_ALG_SHA_256) &&
      capacity >= 2 * kBytes && sign_p256({key, key_size}, {hash, hash_size}, out))
    return wrote(2 * kBytes, size);
  const std::size_t modulus = PSA_BITS_TO_BYTES(psa_get_key_bits(attributes));
  if (kind == KeyKind::RsaPrivate && capacity >= modulus &&
      sign_with_rsa({key, key_size}, algorithm, {hash, hash_size}, {out, modulus}))
    return wrote(modulus, size);
  return PSA_ERROR_NOT_SUPPORTED;
}

psa_status_t mesh_psa_verify_hash(const psa_key_attributes_t* attributes, const uint8_t* key, size_t key_size,
                                  psa_algorithm_t algorithm, const uint8_t* hash, size_t hash_size,
                                  const uint8_t* signature, size_t signature_size) {
  if (kind_of(attributes, key_size) != KeyKind::P256Public || !PSA_ALG_IS_ECDSA(algorithm))
    return PSA_ERROR_NOT_SUPPORTED;
  const bool valid = verify_p256({key, key_size}, {hash, hash_size}, {signature, signature_size});
  return valid ? PSA_SUCCESS : PSA_ERROR_INVALID_SIGNATURE;
}

psa_status_t mesh_psa_export_public_key(const psa_key_attributes_t* attributes, const uint8_t* key,
                                        size_t key_size, uint8_t* out, size_t capacity, size_t* size) {
  const KeyKind kind = kind_of(attributes, key_size);
  if (kind == KeyKind::P256Private && capacity >= kPointBytes && public_p256({key, key_size}, out))
    return wrote(kPointBytes, size);
  if (kind != KeyKind::X25519Private || capacity < kBytes) return PSA_ERROR_NOT_SUPPORTED;
  curve25519_mul_g(out, key);
  return wrote(kBytes, size);
}

psa_status_t mesh_psa_key_agreement(const psa_key_attributes_t* attributes, const uint8_t* key,
                                    size_t key_size, psa_algorithm_t algorithm, const uint8_t* peer,
                                    size_t peer_size, uint8_t* out, size_t capacity, size_t* size) {
  if (algorithm != PSA_ALG_ECDH || capacity < kBytes) return PSA_ERROR_NOT_SUPPORTED;
  const KeyKind kind = kind_of(attributes, key_size);
  if (kind == KeyKind::P256Private && agree_p256({key, key_size}, {peer, peer_size}, out))
    return wrote(kBytes, size);
  if (kind != KeyKind::X25519Private || peer_size != kBytes) return PSA_ERROR_NOT_SUPPORTED;
  curve25519_mul(out, key, peer);
  // A point of small order yields zero (RFC 8446, section 7.4.2).
  return memeql_sec(out, Block{}.data(), kBytes) != 0 ? PSA_ERROR_INVALID_ARGUMENT : wrote(kBytes, size);
}

psa_status_t mesh_psa_hash_compute(psa_algorithm_t algorithm, const uint8_t* input, size_t input_size,
                                   uint8_t* out, size_t capacity, size_t* size) {
  sha256_ctx state{};
  psa_status_t status = mesh_psa_hash_setup(&state, algorithm);
  if (status != PSA_SUCCESS) return status;
  mesh_psa_hash_update(&state, input, input_size);
  status = mesh_psa_hash_finish(&state, out, capacity, size);
  mesh_psa_hash_abort(&state);
  return status;
}

psa_status_t mesh_psa_hash_setup(sha256_ctx* state, psa_algorithm_t algorithm) {
  if (algorithm != PSA_ALG_SHA_256 || !enabled()) return PSA_ERROR_NOT_SUPPORTED;
  sha256_init(state);
  return PSA_SUCCESS;
}

psa_status_t mesh_psa_hash_update(sha256_ctx* state, const uint8_t* input, size_t input_size) {
  if (input_size != 0) sha256_update(state, input_size, input);
  return PSA_SUCCESS;
}

psa_status_t mesh_psa_hash_finish(sha256_ctx* state, uint8_t* out, size_t capacity, size_t* size) {
  if (capacity < kBytes) return PSA_ERROR_BUFFER_TOO_SMALL;
  sha256_digest(state, kBytes, out);
  return wrote(kBytes, size);
}

psa_status_t mesh_psa_hash_abort(sha256_ctx* state) {
  explicit_bzero(state, sizeof *state);
  return PSA_SUCCESS;
}

}  // extern "C"

}  // namespace mesh::net::psa_driver
