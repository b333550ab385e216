// Selects the code behind mbedTLS's PSA calls for P-256, X25519, SHA-256 and RSA signing: nettle through our
// driver (psa_driver.cc), or mbedTLS's own, which is several times slower. See docs/internals/decisions/tls.md.
#pragma once

#include <cstdint>

namespace mesh::net {

enum class P256Code : std::uint8_t { Nettle, Mbedtls };

// Process-wide and thread-safe. The default is Nettle. Returns false if this build cannot use nettle
// (-Dp256=mbedtls or -Dmbedtls=system).
bool choose_p256(P256Code code);
[[nodiscard]] P256Code p256_code();

}  // namespace mesh::net
