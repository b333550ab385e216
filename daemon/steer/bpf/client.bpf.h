// What the TCP and the UDP programs of client.bpf.c share: the placeholders and the agent's table.
#pragma once

#include <linux/bpf.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/stack.bpf.h"

// The same numbers stand in net/socket/client_address.cc.
#define SLOT_BITS 14
#define SLOT_PROBES 4
#define PLACEHOLDERS 0xf7000000u  // 247.0.0.0/30
#define FAMILY_IPV4 2

// Network order, and IPv4 as ::ffff:a.b.c.d.
struct shown {
  __u32 client[4];
  __u32 server[4];  // all zero: unchanged
  __u32 client_v4;
  __u32 padding[3];
};

struct slot {
  __u64 cookie;      // of the agent's socket
  __u64 held_until;  // only the agent uses it
  struct shown shown;
};

// Only the agent has a descriptor of it, so binding a placeholder gives another process nothing.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1 << SLOT_BITS);
  __uint(map_flags, BPF_F_MMAPABLE);
  __type(key, __u32);
  __type(value, struct slot);
} slots SEC(".maps");

static __always_inline int is_placeholder4(__u32 ip) { return (bpf_ntohl(ip) & ~3u) == PLACEHOLDERS; }

static __always_inline int is_mapped(__u32 first, __u32 second, __u32 third) {
  return (first | second | (third ^ bpf_htonl(0xffff))) == 0;
}

// 100:0:0:1::1, or a mapped IPv4 placeholder.
static __always_inline int is_placeholder6(__u32 first, __u32 second, __u32 third, __u32 last) {
  if (is_mapped(first, second, third)) return is_placeholder4(last);
  return ((first ^ bpf_htonl(0x01000000)) | (second ^ bpf_htonl(1)) | third | (last ^ bpf_htonl(1))) == 0;
}

// A socket's slot is one of the SLOT_PROBES after a hash of its cookie.
static __always_inline const struct slot* probe_slot(__u64 cookie, __u32 probe) {
  const __u32 first = (__u32)(cookie * 0x9e3779b97f4a7c15ull >> (64 - SLOT_BITS));
  return lookup32(&slots, (first + probe) % (1 << SLOT_BITS));
}

// The contexts are volatile, because the verifier rejects the computed pointers of merged accesses.
static __always_inline void show6(volatile struct bpf_sock_addr* call, const __u32* ip) {
  call->user_ip6[0] = ip[0];
  call->user_ip6[1] = ip[1];
  call->user_ip6[2] = ip[2];
  call->user_ip6[3] = ip[3];
}
