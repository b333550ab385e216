// The parts of the exposure guard that need a socket (docs/internals/formats/steer.md). Each is attached only
// while a definition needs it. Must pass the verifier of kernels from 5.10.
#include <linux/bpf.h>
#include <linux/in.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/guard.bpf.h"
#include "daemon/steer/bpf/port_ranges.bpf.h"

#define LOOPBACK_INDEX 1
#define CGROUP_LEVELS_MAX 32
#define OWNERS_MAX 16384  // each instance of a template has an entry
#define ANY_USER (~0ull)

struct owner {
  __u64 cgroup;  // 0: any
  __u64 user;
};

// The number of the ranges replaces the port in `owner_guards`.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, OWNERS_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct owner);
  __type(value, struct numbered_ranges);
} owners SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_LPM_TRIE);
  __uint(max_entries, GUARD_ENTRIES_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct guarded);
  __type(value, __u32);
} owner_guards SEC(".maps");

// The deepest cgroup decides, and there a rule that also names the user.
static __always_inline const struct numbered_ranges* owner_of(struct __sk_buff* packet) {
  const __u64 user = bpf_get_socket_uid(packet);
  stack_word owner[2];
#pragma unroll
  for (int level = CGROUP_LEVELS_MAX; level > 0; --level) {
    const __u64 cgroup = bpf_skb_ancestor_cgroup_id(packet, level);
    if (cgroup == 0) continue;
    owner[0] = cgroup;
    owner[1] = user;
    if (lookup(&owners, owner)) return lookup(&owners, owner);
    owner[1] = ANY_USER;
    if (lookup(&owners, owner)) return lookup(&owners, owner);
  }
  owner[0] = 0;
  owner[1] = user;
  return lookup(&owners, owner);
}

// Guards a listener by its owner, so that it is closed from its first moment.
SEC("cgroup_skb/ingress")
int guard_listener(struct __sk_buff* packet) {
  const struct bpf_sock* socket = packet->sk;
  if (!socket) return 1;
  if (socket->state != BPF_TCP_LISTEN || packet->ingress_ifindex == LOOPBACK_INDEX) return 1;
  volatile struct arrival* arrival = lookup32(&arrivals, 0);
  if (!arrival) return 1;
  const __u32 port = socket->src_port;
  if (arrival->from.port != port) return 1;
  arrival->from.port = 0;
  const struct numbered_ranges* owned = owner_of(packet);
  if (!owned) return 1;
  if (!in_ranges(owned, port)) return 1;
  const volatile __u32* ip = arrival->from.ip;
  stack_word guarded[] = {pair(8 * sizeof(struct caller), owned->number), pair(ip[0], ip[1]),
                          pair(ip[2], ip[3])};
  const __u32* rule = lookup(&owner_guards, guarded);
  if (!rule) return 1;
  stack_word verdict = *rule;
  if (verdict == GUARD_PASS) return 1;
  stack_word caller[] = {pair(port, ip[0]), pair(ip[1], ip[2]), pair(ip[3], 0)};
  if (!arrival->counted) increment(&outsiders, caller);
  return verdict == GUARD_COUNT;
}

// Records where a guarded UDP port sends, so that steer.bpf.c admits the replies.
SEC("cgroup_skb/egress")
int track_udp(struct __sk_buff* packet) {
  struct bpf_sock* socket = packet->sk;
  if (!socket) return 1;
  socket = bpf_sk_fullsock(socket);
  if (!socket) return 1;
  if (socket->protocol != IPPROTO_UDP || packet->ifindex == LOOPBACK_INDEX) return 1;
  stack_word peer[5];
  // A helper may write only over zeros: any other value counts as a stored register (stack.bpf.h).
  stack_word buffer[6];
#pragma unroll
  for (int n = 0; n < 6; ++n) buffer[n] = 0;
  const volatile __u32* header = (const volatile __u32*)buffer;
  const volatile __u16* ports = (const volatile __u16*)&buffer[5];
  if (bpf_skb_load_bytes(packet, 0, (void*)header, 24) != 0) return 1;
  const __u32 first_byte = bpf_ntohl(header[0]) >> 24;
  __u32 length = 40;
  if (first_byte >> 4 == 4) {
    length = (first_byte & 0xf) * 4;
    peer[0] = peer[2] = 0;
    peer[1] = pair(bpf_htonl(0xffff), header[3]);
    peer[3] = pair(bpf_htonl(0xffff), header[4]);
  } else {
    if (bpf_skb_load_bytes(packet, 0, (void*)header, length) != 0) return 1;
#pragma unroll
    for (int n = 0; n < 4; ++n) peer[n] = pair(header[2 + 2 * n], header[3 + 2 * n]);
  }
  if (bpf_skb_load_bytes(packet, length, (void*)ports, sizeof buffer[5]) != 0) return 1;
  const __u32 port = bpf_ntohs(ports[0]);
  stack_word guarded[] = {pair(8 * sizeof(struct caller), port | GUARD_UDP), peer[2], peer[3]};
  const __u32* rule = lookup(&guards, guarded);
  if (!rule) return 1;
  if (*rule == GUARD_PASS) return 1;
  peer[4] = pair(port << 16 | bpf_ntohs(ports[1]), *rule);
  stack_word now = bpf_ktime_get_ns();
  bpf_map_update_elem(&udp_peers, (const void*)peer, (const void*)&now, BPF_ANY);
  return 1;
}

char program_license[] SEC("license") = "Apache-2.0";
