#include "net/crypto/signature.h"

#include <gmp.h>
#include <nettle/dsa.h>
#include <nettle/ecc-curve.h>
#include <nettle/ecdsa.h>
#include <nettle/eddsa.h>
#include <nettle/rsa.h>
#include <nettle/sha2.h>

#include <array>
#include <string_view>

namespace mesh::net {

namespace {

const std::uint8_t* raw(ByteView bytes) { return reinterpret_cast<const std::uint8_t*>(bytes.data()); }

void set(mpz_ptr number, ByteView bytes) { mpz_import(number, bytes.size(), 1, 1, 1, 0, bytes.data()); }

Bytes sha256_of(ByteView message) {
  std::array<std::uint8_t, SHA256_DIGEST_SIZE> out;
  sha256_ctx hash;
  sha256_init(&hash);
  sha256_update(&hash, message.size(), raw(message));
  sha256_digest(&hash, out.size(), out.data());
  return {reinterpret_cast<const char*>(out.data()), out.size()};
}

// SHA-384 is SHA-512 from another start, cut.
Bytes sha512_of(ByteView message, std::size_t size) {
  std::array<std::uint8_t, SHA512_DIGEST_SIZE> out;
  sha512_ctx hash;
  size == SHA384_DIGEST_SIZE ? sha384_init(&hash) : sha512_init(&hash);
  sha512_update(&hash, message.size(), raw(message));
  size == SHA384_DIGEST_SIZE ? sha384_digest(&hash, size, out.data()) : sha512_digest(&hash, size, out.data());
  return {reinterpret_cast<const char*>(out.data()), size};
}

// RFC 8017 section 9.2, note 1: what stands before the hash.
Bytes digest_info(SignatureKind kind, ByteView message) {
  using namespace std::string_view_literals;
  constexpr std::string_view kSha256 = "\x30\x31\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01\x05\x00\x04\x20"sv;
  constexpr std::string_view kSha384 = "\x30\x41\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x02\x05\x00\x04\x30"sv;
  constexpr std::string_view kSha512 = "\x30\x51\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x03\x05\x00\x04\x40"sv;
  if (kind == SignatureKind::RsaSha256) return Bytes(kSha256) + sha256_of(message);
  if (kind == SignatureKind::RsaSha384) return Bytes(kSha384) + sha512_of(message, SHA384_DIGEST_SIZE);
  return Bytes(kSha512) + sha512_of(message, SHA512_DIGEST_SIZE);
}

class BigNumber {
 public:
  explicit BigNumber(ByteView bytes) {
    mpz_init(value_);
    set(value_, bytes);
  }
  ~BigNumber() { mpz_clear(value_); }
  BigNumber(const BigNumber&) = delete;
  BigNumber& operator=(const BigNumber&) = delete;
  [[nodiscard]] mpz_srcptr get() const { return value_; }
  [[nodiscard]] std::size_t bits() const { return mpz_sgn(value_) == 0 ? 0 : mpz_sizeinbase(value_, 2); }
  [[nodiscard]] bool is_odd() const { return mpz_odd_p(value_) != 0; }

 private:
  mpz_t value_;
};

class RsaKey final : public PublicKey {
 public:
  RsaKey(const BigNumber& modulus, const BigNumber& exponent) {
    rsa_public_key_init(&key_);
    mpz_set(key_.n, modulus.get());
    mpz_set(key_.e, exponent.get());
    good_ = rsa_public_key_prepare(&key_) == 1;
  }
  ~RsaKey() override { rsa_public_key_clear(&key_); }
  [[nodiscard]] bool good() const { return good_; }

  [[nodiscard]] bool has_signed(SignatureKind kind, ByteView message, ByteView signature) const override {
    if (signature.size() != key_.size) return false;  // RFC 8017 section 8.2.2, step 1
    const BigNumber given(signature);
    switch (kind) {
      case SignatureKind::RsaSha256:
      case SignatureKind::RsaSha384:
      case SignatureKind::RsaSha512: {
        const Bytes info = digest_info(kind, message);
        return rsa_pkcs1_verify(&key_, info.size(), raw(info), given.get()) == 1;
      }
      case SignatureKind::RsaPssSha256: return rsa_pss_sha256_verify_digest(&key_, SHA256_DIGEST_SIZE, raw(sha256_of(message)), given.get()) == 1;
      default: return false;
    }
  }

 private:
  rsa_public_key key_;
  bool good_ = false;
};

class EllipticKey final : public PublicKey {
 public:
  EllipticKey(EllipticCurve curve, const BigNumber& x, const BigNumber& y) : curve_(curve) {
    ecc_point_init(&point_, curve == EllipticCurve::P256 ? nettle_get_secp_256r1() : nettle_get_secp_384r1());
    good_ = ecc_point_set(&point_, x.get(), y.get()) == 1;
  }
  ~EllipticKey() override { ecc_point_clear(&point_); }
  [[nodiscard]] bool good() const { return good_; }

  [[nodiscard]] bool has_signed(SignatureKind kind, ByteView message, ByteView signature) const override {
    const bool p256 = curve_ == EllipticCurve::P256;
    const std::size_t size = coordinate_bytes(curve_);
    if (kind != (p256 ? SignatureKind::EcdsaSha256 : SignatureKind::EcdsaSha384) || signature.size() != 2 * size) return false;
    dsa_signature given;
    dsa_signature_init(&given);
    set(given.r, signature.substr(0, size));
    set(given.s, signature.substr(size));
    const Bytes hash = p256 ? sha256_of(message) : sha512_of(message, SHA384_DIGEST_SIZE);
    const bool good = ecdsa_verify(&point_, hash.size(), raw(hash), &given) == 1;
    dsa_signature_clear(&given);
    return good;
  }

  [[nodiscard]] static std::size_t coordinate_bytes(EllipticCurve curve) { return curve == EllipticCurve::P256 ? 32 : 48; }

 private:
  EllipticCurve curve_;
  ecc_point point_;
  bool good_ = false;
};

class Ed25519Key final : public PublicKey {
 public:
  explicit Ed25519Key(ByteView point) : point_(point) {}

  [[nodiscard]] bool has_signed(SignatureKind kind, ByteView message, ByteView signature) const override {
    return kind == SignatureKind::Ed25519 && signature.size() == ED25519_SIGNATURE_SIZE &&
           ed25519_sha512_verify(raw(point_), message.size(), raw(message), raw(signature)) == 1;
  }

 private:
  Bytes point_;
};

}  // namespace

Result<std::shared_ptr<const PublicKey>> rsa_key(ByteView modulus, ByteView exponent) {
  constexpr std::size_t kBytesMax = kRsaBitsMax / 8 + 1;  // with a zero in front, as some write them
  if (modulus.size() > kBytesMax || exponent.size() > kBytesMax) return error(Code::Invalid, "the RSA modulus or exponent is too long");
  const BigNumber n(modulus), e(exponent);
  if (n.bits() < kRsaBitsMin || n.bits() > kRsaBitsMax) return error(Code::Invalid, "the RSA key has {} bits; use {} to {}", n.bits(), kRsaBitsMin, kRsaBitsMax);
  if (e.bits() < 2 || e.bits() > kRsaExponentBitsMax || !e.is_odd() || !n.is_odd()) return error(Code::Invalid, "unsupported RSA key parameters");
  auto key = std::make_shared<const RsaKey>(n, e);
  if (!key->good()) return error(Code::Invalid, "invalid RSA key parameters");
  return std::shared_ptr<const PublicKey>(std::move(key));
}

Result<std::shared_ptr<const PublicKey>> elliptic_key(EllipticCurve curve, ByteView x, ByteView y) {
  const std::size_t size = EllipticKey::coordinate_bytes(curve);
  if (x.size() != size || y.size() != size) return error(Code::Invalid, "coordinates on this curve must have {} bytes", size);
  auto key = std::make_shared<const EllipticKey>(curve, BigNumber(x), BigNumber(y));
  if (!key->good()) return error(Code::Invalid, "the point is not on the curve");
  return std::shared_ptr<const PublicKey>(std::move(key));
}

Result<std::shared_ptr<const PublicKey>> ed25519_key(ByteView point) {
  if (point.size() != ED25519_KEY_SIZE) return error(Code::Invalid, "an Ed25519 key must have {} bytes", ED25519_KEY_SIZE);
  return std::shared_ptr<const PublicKey>(std::make_shared<const Ed25519Key>(point));
}

}  // namespace mesh::net
