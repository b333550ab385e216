#include "net/crypto/p256.h"

#ifdef MESH_HAVE_NETTLE_P256

#include <gmp.h>
#include <mbedtls/asn1.h>
#include <mbedtls/ecdsa.h>
#include <nettle/ecc-curve.h>
#include <nettle/ecdsa.h>
#include <nettle/sha2.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>
#include <cstring>
#include <span>
#include <vector>

#include "base/check.h"

// The linker gives mbedTLS's own functions these names, and their callers the __wrap_ ones below.
extern "C" {
int __real_mbedtls_ecp_mul_restartable(mbedtls_ecp_group* group, mbedtls_ecp_point* result, const mbedtls_mpi* number,
                                       const mbedtls_ecp_point* point, int (*random)(void*, unsigned char*, std::size_t),
                                       void* random_context, mbedtls_ecp_restart_ctx* restart);
int __real_mbedtls_ecdsa_read_signature(mbedtls_ecdsa_context* key, const unsigned char* hash, std::size_t hash_size,
                                        const unsigned char* signature, std::size_t signature_size);
}

namespace mesh::net {

namespace {

constexpr std::size_t kCoordinateBytes = 32;

std::atomic<bool> nettle_chosen{true};

// ---- GMP's memory ----

// libhogweed works in memory from GMP, with secrets: wiped when given back. Beside this only signature.cc uses GMP, with nothing secret.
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

const ecc_curve* curve() {
  static const ecc_curve* const p256 = [] {
    mp_set_memory_functions(nullptr, resize_wiped, free_wiped);
    return nettle_get_secp_256r1();
  }();
  return p256;
}

// ---- values with owners ----

class Number {
 public:
  Number() { mpz_init(raw_); }
  ~Number() { mpz_clear(raw_); }
  Number(const Number&) = delete;
  Number& operator=(const Number&) = delete;
  // False: below zero or too long.
  [[nodiscard]] bool set(const mbedtls_mpi& from) {
    unsigned char bytes[kCoordinateBytes];
    if (mbedtls_mpi_cmp_int(&from, 0) < 0 || mbedtls_mpi_write_binary(&from, bytes, sizeof bytes) != 0) return false;
    mpz_import(raw_, sizeof bytes, 1, 1, 1, 0, bytes);
    explicit_bzero(bytes, sizeof bytes);
    return true;
  }
  [[nodiscard]] int copy_to(mbedtls_mpi& to) const {
    unsigned char bytes[kCoordinateBytes];
    for (std::size_t n = 0; n < sizeof bytes; ++n)  // mpz_export's time would tell the length of a secret
      bytes[sizeof bytes - 1 - n] = static_cast<unsigned char>(
          mpz_getlimbn(raw_, static_cast<mp_size_t>(n / sizeof(mp_limb_t))) >> (8 * (n % sizeof(mp_limb_t))));
    const int code = mbedtls_mpi_read_binary(&to, bytes, sizeof bytes);
    explicit_bzero(bytes, sizeof bytes);
    return code;
  }
  [[nodiscard]] mpz_ptr raw() { return raw_; }

 private:
  mpz_t raw_;
};

class Scalar {
 public:
  Scalar() { ecc_scalar_init(&raw, curve()); }
  ~Scalar() { ecc_scalar_clear(&raw); }
  Scalar(const Scalar&) = delete;
  Scalar& operator=(const Scalar&) = delete;
  // False: not from 1 to the order of the curve, exclusive.
  [[nodiscard]] bool set(const mbedtls_mpi& from) {
    Number number;
    return number.set(from) && ecc_scalar_set(&raw, number.raw()) == 1;
  }
  ecc_scalar raw;
};

class Point {
 public:
  Point() { ecc_point_init(&raw, curve()); }
  ~Point() { ecc_point_clear(&raw); }
  Point(const Point&) = delete;
  Point& operator=(const Point&) = delete;
  // False: at infinity, a coordinate out of range, or not on the curve.
  [[nodiscard]] bool set(const mbedtls_ecp_point& from) {
    Number x, y;
    return mbedtls_mpi_cmp_int(&from.Z, 1) == 0 && x.set(from.X) && y.set(from.Y) &&
           ecc_point_set(&raw, x.raw(), y.raw()) == 1;
  }
  [[nodiscard]] int copy_to(mbedtls_ecp_point& to) const {
    Number x, y;
    ecc_point_get(&raw, x.raw(), y.raw());
    int code = x.copy_to(to.X);
    if (code == 0) code = y.copy_to(to.Y);
    return code == 0 ? mbedtls_mpi_lset(&to.Z, 1) : code;
  }
  ecc_point raw;
};

class Signature {
 public:
  Signature() { dsa_signature_init(&raw); }
  ~Signature() { dsa_signature_clear(&raw); }
  Signature(const Signature&) = delete;
  Signature& operator=(const Signature&) = delete;
  // SEQUENCE {r INTEGER, s INTEGER} in DER and nothing behind it. False otherwise.
  [[nodiscard]] bool read(const unsigned char* der, std::size_t size) {
    auto* at = const_cast<unsigned char*>(der);
    const unsigned char* const end = der + size;
    std::size_t length = 0;
    return mbedtls_asn1_get_tag(&at, end, &length, MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_SEQUENCE) == 0 &&
           at + length == end && read_integer(at, end, raw.r) && read_integer(at, end, raw.s) && at == end;
  }
  dsa_signature raw;

 private:
  static bool read_integer(unsigned char*& at, const unsigned char* end, mpz_ptr to) {
    std::size_t length = 0;
    if (mbedtls_asn1_get_tag(&at, end, &length, MBEDTLS_ASN1_INTEGER) != 0) return false;
    mpz_import(to, length, 1, 1, 1, 0, at);
    at += length;
    return true;
  }
};

// ---- signatures of before ----

// The same certificates come again and again, and the same key, hash and signature can only be good again. Each thread remembers some that
// were, by a digest of the three. Those of handshakes, which come once, push others out: that costs these one more check.
class GoodSignatures {
  static constexpr std::size_t kGoodSignaturesMax = 256;

 public:
  using Name = std::array<std::uint8_t, SHA256_DIGEST_SIZE>;

  // REQUIRES a key on the curve.
  static Name name_of(const mbedtls_ecp_point& key, std::span<const std::uint8_t> hash, std::span<const std::uint8_t> signature) {
    std::uint8_t front[2 * kCoordinateBytes + sizeof(std::size_t)];
    const std::size_t hash_size = hash.size();  // says where the signature begins
    CHECK(mbedtls_mpi_write_binary(&key.X, front, kCoordinateBytes) == 0 && mbedtls_mpi_write_binary(&key.Y, front + kCoordinateBytes, kCoordinateBytes) == 0);
    std::memcpy(front + 2 * kCoordinateBytes, &hash_size, sizeof hash_size);
    sha256_ctx all;
    sha256_init(&all);
    for (const auto part : {std::span<const std::uint8_t>(front), hash, signature}) sha256_update(&all, part.size(), part.data());
    Name name;
    sha256_digest(&all, name.size(), name.data());
    return name;
  }
  [[nodiscard]] bool has(const Name& name) const { return names_[name[0]] == name; }
  void add(const Name& name) { names_[name[0]] = name; }

 private:
  std::vector<Name> names_{kGoodSignaturesMax};  // by their first byte
};

bool is_ours(const mbedtls_ecp_group& group) {
  return group.id == MBEDTLS_ECP_DP_SECP256R1 && nettle_chosen.load(std::memory_order_relaxed);
}

}  // namespace

bool choose_p256(P256Code code) {
  nettle_chosen = code == P256Code::Nettle;
  return true;
}
P256Code p256_code() { return nettle_chosen ? P256Code::Nettle : P256Code::Mbedtls; }

}  // namespace mesh::net

extern "C" {

// result = number * point. The scalar is secret.
int __wrap_mbedtls_ecp_mul_restartable(mbedtls_ecp_group* group, mbedtls_ecp_point* result, const mbedtls_mpi* number,
                                       const mbedtls_ecp_point* point, int (*random)(void*, unsigned char*, std::size_t),
                                       void* random_context, mbedtls_ecp_restart_ctx* restart) {
  using namespace mesh::net;
  if (is_ours(*group)) {
    Scalar by;
    Point at;
    const bool of_base = point == &group->G;
    if (by.set(*number) && (of_base || at.set(*point))) {
      if (of_base) ecc_point_mul_g(&at.raw, &by.raw);
      else ecc_point_mul(&at.raw, &by.raw, &at.raw);
      return at.copy_to(*result);
    }
  }
  return __real_mbedtls_ecp_mul_restartable(group, result, number, point, random, random_context, restart);
}

int __wrap_mbedtls_ecdsa_read_signature(mbedtls_ecdsa_context* key, const unsigned char* hash, std::size_t hash_size,
                                        const unsigned char* signature, std::size_t signature_size) {
  using namespace mesh::net;
  Point by;
  Signature read;
  if (!is_ours(key->grp) || !by.set(key->Q) || !read.read(signature, signature_size))
    return __real_mbedtls_ecdsa_read_signature(key, hash, hash_size, signature, signature_size);
  thread_local GoodSignatures good;
  const auto name = GoodSignatures::name_of(key->Q, {hash, hash_size}, {signature, signature_size});
  if (!good.has(name) && ecdsa_verify(&by.raw, hash_size, hash, &read.raw) != 1) return MBEDTLS_ERR_ECP_VERIFY_FAILED;
  good.add(name);
  return 0;
}

}  // extern "C"

#else

namespace mesh::net {

bool choose_p256(P256Code code) { return code == P256Code::Mbedtls; }
P256Code p256_code() { return P256Code::Mbedtls; }

}  // namespace mesh::net

#endif
