#include "net/crypto/p256.h"

#include <atomic>

namespace mesh::net {

namespace {

#ifdef MESH_PSA_DRIVER
constexpr bool kHasDriver = true;
#else
constexpr bool kHasDriver = false;
#endif

std::atomic<bool> nettle_chosen{kHasDriver};

}  // namespace

bool choose_p256(P256Code code) {
  nettle_chosen = kHasDriver && code == P256Code::Nettle;
  return p256_code() == code;
}

P256Code p256_code() { return nettle_chosen.load(std::memory_order_relaxed) ? P256Code::Nettle : P256Code::Mbedtls; }

}  // namespace mesh::net
