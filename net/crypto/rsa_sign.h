// RSA signatures for the PSA driver. mbedTLS would set up blinding from scratch for each one. Thread-safe.
#pragma once

#include <psa/crypto.h>

#include "net/crypto/nettle_objects.h"

namespace mesh::net {

// `key` is an RSAPrivateKey in DER, and `signature` is as long as its modulus. Supports PKCS #1 v1.5 with
// SHA-256 or SHA-512 and PSS with SHA-256, SHA-384 or SHA-512. Returns false for anything else.
[[nodiscard]] bool sign_with_rsa(Octets key, psa_algorithm_t algorithm, Octets hash,
                                 std::span<std::uint8_t> signature);

}  // namespace mesh::net
