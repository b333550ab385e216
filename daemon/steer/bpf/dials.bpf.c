// Counts the TCP connections of this host's processes to watched addresses, by cgroup and user
// (docs/internals/formats/steer.md). Must pass the verifier of kernels from 5.10.
//
// A connect hook may run before that of capture, and never sees what nftables redirects. A SYN that is still
// addressed to the watched address has passed both.
#include <linux/bpf.h>
#include <linux/if_ether.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/stack.bpf.h"

#define LOOPBACK_INDEX 1
#define TYPE_STREAM 1  // SOCK_STREAM
#define IPV4_DESTINATION_OFFSET 16
#define IPV6_DESTINATION_OFFSET 24

// The same numbers and layouts stand in dial_hook.cc and agent/capture/direct_counts.h.
#define WATCHED_MAX 4096
#define DIALS_MAX 4096

struct address {
  __u32 ip[4];  // network order; IPv4 as ::ffff:a.b.c.d
  __u32 port;   // network order, in the low half
};

struct dial {
  __u64 cgroup;
  __u32 source[4];  // the program also runs in other network namespaces
  struct address to;
  __u32 uid;
};

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, WATCHED_MAX);
  __type(key, struct address);
  __type(value, __u32);
} watched SEC(".maps");

// The helper removes what it reads.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, DIALS_MAX);
  __type(key, struct dial);
  __type(value, __u64);
} dials SEC(".maps");

// nftables redirects to 127.0.0.1 or ::1, and leaves the socket's address as it was dialed.
static __always_inline int is_redirected(struct __sk_buff* packet) {
  if (packet->ifindex != LOOPBACK_INDEX) return 0;
  stack_word buffer = 0;
  const int is_v4 = packet->protocol == bpf_htons(ETH_P_IP);
  const __u32 destination = is_v4 ? IPV4_DESTINATION_OFFSET : IPV6_DESTINATION_OFFSET;
  if (bpf_skb_load_bytes(packet, destination, (void*)&buffer, sizeof buffer) != 0) return 0;
  return bpf_be64_to_cpu(buffer) >> 56 == (is_v4 ? 127 : 0);
}

SEC("cgroup_skb/egress")
int count_dial(struct __sk_buff* packet) {
  struct bpf_sock* socket = packet->sk;
  if (!socket) return 1;
  socket = bpf_sk_fullsock(socket);
  if (!socket) return 1;
  if (socket->state != BPF_TCP_SYN_SENT || socket->type != TYPE_STREAM) return 1;
  // Volatile, or the compiler would select between the two families' fields by pointer.
  const volatile struct bpf_sock* ends = socket;
  stack_word source[] = {0, pair(bpf_htonl(0xffff), ends->src_ip4)};
  stack_word to[] = {0, pair(bpf_htonl(0xffff), ends->dst_ip4), pair(ends->dst_port, 0)};
  if (packet->protocol != bpf_htons(ETH_P_IP)) {
    source[0] = pair(ends->src_ip6[0], ends->src_ip6[1]);
    source[1] = pair(ends->src_ip6[2], ends->src_ip6[3]);
    to[0] = pair(ends->dst_ip6[0], ends->dst_ip6[1]);
    to[1] = pair(ends->dst_ip6[2], ends->dst_ip6[3]);
  }
  if (!lookup(&watched, to)) return 1;
  if (is_redirected(packet)) return 1;
  stack_word cgroup = bpf_skb_cgroup_id(packet);
  stack_word uid = pair(0, bpf_get_socket_uid(packet));
  stack_word dial[] = {cgroup, source[0], source[1], to[0], to[1], to[2] | uid};
  increment(&dials, dial);
  return 1;
}

char program_license[] SEC("license") = "Apache-2.0";
