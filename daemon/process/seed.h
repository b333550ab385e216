// For what must differ between processes and be unpredictable to others: election timeouts, request ids, DNS ids. Any thread.
#pragma once

#include "base/rng.h"
#include "net/crypto/crypto.h"

namespace mesh::daemon {

// Seeded by the kernel's generator.
[[nodiscard]] inline Rng random_rng() { return Rng(read_be64(net::random_bytes(sizeof(std::uint64_t)))); }

}  // namespace mesh::daemon
