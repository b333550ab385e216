// A request's objects leave the CPU cache while the kernel and the applications run. Loading all their cache
// lines together costs about as much as one miss. Any thread.
#pragma once

#include <cstddef>

namespace mesh {

[[gnu::always_inline]] inline void prefetch(const void* start, std::size_t bytes) {
  constexpr std::size_t kCacheLineBytes = 64;
  const char* const first = static_cast<const char*>(start);
  for (std::size_t n = 0; n < bytes; n += kCacheLineBytes) __builtin_prefetch(first + n);
  __builtin_prefetch(first + bytes - 1);
}

}  // namespace mesh
