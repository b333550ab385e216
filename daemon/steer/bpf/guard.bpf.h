// The maps that the exposure guard in steer.bpf.c shares with guard.bpf.c.
#pragma once

#include <linux/bpf.h>

#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/stack.bpf.h"

// The same numbers stand in guard_rules.h.
enum guard_rule { GUARD_REFUSE = 1, GUARD_COUNT, GUARD_PASS };
#define GUARD_UDP 0x10000  // in a port

#define GUARD_ENTRIES_MAX 32768
#define OUTSIDERS_MAX 1024
#define UDP_PEERS_MAX 8192

struct caller {
  __u32 port;   // that is dialed
  __u32 ip[4];  // network order; IPv4 as ::ffff:a.b.c.d
};

struct guarded {
  __u32 bits;  // that count: the port's 32, and those of the callers' network
  struct caller caller;
};

// The longest match decides: a rule for the port, and longer ones for its exceptions.
struct {
  __uint(type, BPF_MAP_TYPE_LPM_TRIE);
  __uint(max_entries, GUARD_ENTRIES_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct guarded);
  __type(value, __u32);
} guards SEC(".maps");

// Connections by port and source. The least recently seen is evicted.
struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, OUTSIDERS_MAX);
  __type(key, struct caller);
  __type(value, __u64);
} outsiders SEC(".maps");

// The TCP connection from another host that this CPU is delivering. Only the lookup knows the network
// namespace, and only guard.bpf.c sees the listener that it found.
struct arrival {
  struct caller from;  // port 0: none
  __u32 counted;
};

struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, struct arrival);
} arrivals SEC(".maps");

struct udp_peer {
  __u32 local_ip[4];
  __u32 remote_ip[4];
  __u32 ports;  // local << 16 | remote
  __u32 rule;   // at the time, so that a stricter one does not inherit the peer
};

// When a guarded UDP port last sent to each peer.
struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, UDP_PEERS_MAX);
  __type(key, struct udp_peer);
  __type(value, __u64);
} udp_peers SEC(".maps");
