// A set of TCP ports and a number for its user, as daemon/steer/bpf/packed_ranges.h writes it.
#pragma once

#include <linux/bpf.h>

#include <bpf/bpf_helpers.h>

#define PORT_RANGES_MAX 128

struct numbered_ranges {
  __u32 number;
  __u16 bounds[PORT_RANGES_MAX][2];  // first and last, in host order; unused ones are zero
};

// Has no branches, so the verifier walks it once. Volatile, or the compiler would load and spill all bounds.
static __always_inline int in_ranges(const volatile struct numbered_ranges* ranges, __u64 port) {
  __u64 outside = ~0ull;
#pragma unroll
  for (int n = 0; n < PORT_RANGES_MAX; ++n) {
    outside &= (port - ranges->bounds[n][0]) | (ranges->bounds[n][1] - port);
    asm volatile("" : "+r"(outside));
  }
  return outside >> 63 == 0;
}
