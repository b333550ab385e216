// What capture.bpf.c knows about a dialed IP address, whatever the port. capture_hosts.cc fills the maps.
#pragma once

#include <linux/bpf.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/port_ranges.bpf.h"
#include "daemon/steer/bpf/stack.bpf.h"

#define CAPTURED_HOSTS_MAX 65536

// The same numbers stand in agent/proxy/snapshot/registered_address.h.
#define RANGE_CAPTURE_NETWORK 0x7f860000u  // 127.134.0.0
#define RANGE_CAPTURE_MESH_ONLY 0x10000u

struct host {
  __u32 ip[4];  // network order; IPv4 as ::ffff:a.b.c.d
};

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, CAPTURED_HOSTS_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct host);
  __type(value, struct numbered_ranges);
} host_ranges SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, CAPTURED_HOSTS_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct host);
  __type(value, struct host);
} host_sources SEC(".maps");

// Where to redirect, in host order; 0 if the port is in no range. `port` is in network order.
static __always_inline __u32 range_address(const __u32* ip, __u32 port) {
  stack_word host[] = {pair(ip[0], ip[1]), pair(ip[2], ip[3])};
  const struct numbered_ranges* found = lookup(&host_ranges, host);
  if (!found) return 0;
  return in_ranges(found, bpf_ntohs(port)) ? RANGE_CAPTURE_NETWORK | found->number : 0;
}

static __always_inline int is_range_address(const __u32* ip) {
  const __u32 network = bpf_ntohl(ip[3]) & ~(2 * RANGE_CAPTURE_MESH_ONLY - 1);
  return (ip[0] | ip[1] | (ip[2] ^ bpf_htonl(0xffff)) | (network ^ RANGE_CAPTURE_NETWORK)) == 0;
}

// The address from which a direct connection would come, or null.
static __always_inline const __u32* source_towards(const __u32* ip) {
  stack_word host[] = {pair(ip[0], ip[1]), pair(ip[2], ip[3])};
  return lookup(&host_sources, host);
}
