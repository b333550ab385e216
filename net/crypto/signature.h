// Signatures of others: public keys made from their numbers, and whether one of them has signed a message. For tokens (RFC 7518);
// certificates are in tls/.
//
// Immutable; any thread. A check costs some 0.03 ms (RSA), 0.15 ms (P-256, Ed25519) or 0.45 ms (P-384) of CPU, by nettle. Nothing here is
// secret, so time may tell what it likes.
#pragma once

#include <cstdint>
#include <memory>

#include "base/bytes.h"
#include "base/result.h"

namespace mesh::net {

// RFC 8017 (PKCS1-v1_5, and PSS with a salt as long as the hash), FIPS 186-4 with r and s side by side, RFC 8032.
enum class SignatureKind : std::uint8_t { RsaSha256, RsaSha384, RsaSha512, RsaPssSha256, EcdsaSha256, EcdsaSha384, Ed25519 };

inline constexpr std::size_t kRsaBitsMin = 2048;
inline constexpr std::size_t kRsaBitsMax = 8192;
inline constexpr std::size_t kRsaExponentBitsMax = 33;  // a long one would cost whoever checks

class PublicKey {
 public:
  PublicKey() = default;
  virtual ~PublicKey() = default;
  PublicKey(const PublicKey&) = delete;
  PublicKey& operator=(const PublicKey&) = delete;

  // False also for a kind that is not this key's.
  [[nodiscard]] virtual bool has_signed(SignatureKind kind, ByteView message, ByteView signature) const = 0;
};

// Numbers are big-endian. Errors Invalid: sizes out of bounds, or a point that is not on the curve.
[[nodiscard]] Result<std::shared_ptr<const PublicKey>> rsa_key(ByteView modulus, ByteView exponent);
enum class EllipticCurve : std::uint8_t { P256, P384 };
// Coordinates have the whole length of the curve's.
[[nodiscard]] Result<std::shared_ptr<const PublicKey>> elliptic_key(EllipticCurve curve, ByteView x, ByteView y);
[[nodiscard]] Result<std::shared_ptr<const PublicKey>> ed25519_key(ByteView point);

}  // namespace mesh::net
