// Which code does the arithmetic of P-256 under mbedTLS: nettle's (libhogweed), ten times as fast, or mbedTLS's own.
//
// p256.cc stands between mbedTLS and two of its functions (the linker's --wrap, net/meson.build): multiplication of points,
// which is ECDHE and the first half of a signature, and checking a signature. Whatever is not plainly P-256 and well-formed
// goes on to mbedTLS, which also finds the words for what is wrong. Each thread remembers some signatures that were good. SHA-256 goes with it (sha256.cc).
// What that rests on: docs/internals/decisions/tls.md.
#pragma once

#include <cstdint>

namespace mesh::net {

enum class P256Code : std::uint8_t { Nettle, Mbedtls };

// For the whole process; at first Nettle, where the build has it. REQUIRES that no key is shared by threads yet: they are made
// ready for that when they are read, and mbedTLS's own code needs more. False: not in this build (-Dp256=mbedtls).
bool choose_p256(P256Code code);
[[nodiscard]] P256Code p256_code();

}  // namespace mesh::net
