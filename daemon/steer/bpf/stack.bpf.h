// Map keys for BPF programs that are loaded without CAP_PERFMON. The verifier is stricter then:
//
// - Linux 5.10 and 6.1 reject a store of fewer than 8 bytes into a stack slot that already holds a register.
//   Everything on the stack is therefore an array of stack_word.
// - Impossible branches are verified too, as speculative paths. So test a pointer for null exactly once,
//   unroll loops, and do not call a helper that the kernel lacks, even in dead code.
//
// Run scripts/vm after every change to a program.
#pragma once

#include <linux/bpf.h>

#include <bpf/bpf_helpers.h>

// Volatile, so that the compiler does not split the stores.
typedef volatile __u64 stack_word;

// The word that has the memory layout of two consecutive 32-bit fields.
static __always_inline __u64 pair(__u32 first, __u32 second) {
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
  return (__u64)second << 32 | first;
#else
  return (__u64)first << 32 | second;
#endif
}

static __always_inline void* lookup(void* map, const stack_word* key) {
  return bpf_map_lookup_elem(map, (const void*)key);
}

static __always_inline void* lookup32(void* map, __u32 key) {
  stack_word word = pair(key, 0);
  return lookup(map, &word);
}

// Adds one to a 64-bit counter in a hash map, and creates it if necessary.
static __always_inline void increment(void* map, const stack_word* key) {
  __u64* counter = lookup(map, key);
  if (counter) {
    __sync_fetch_and_add(counter, 1);
    return;
  }
  stack_word one = 1;
  bpf_map_update_elem(map, (const void*)key, (const void*)&one, BPF_ANY);
}
