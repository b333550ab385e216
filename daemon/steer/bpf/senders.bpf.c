// Records the user and cgroup of each socket that sends to a mesh address, so that the agent can identify a
// sender that has exited (docs/internals/formats/steer.md). Must pass the verifier of kernels from 5.10.
//
// Only an egress program sees a socket's owner as sock_diag reports it. It runs in every network namespace,
// where user IDs may be mapped, and also for packets that a firewall drops. So it only leaves a note, which
// becomes a record when the connection or datagram reaches the agent. The same program keeps packets for mesh
// addresses from leaving the host.
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/udp.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/stack.bpf.h"

#define MESH_NETWORK 0x7f800000u  // 127.128.0.0
#define MESH_NETMASK 0xffc00000u  // /10
#define MESH_DNS 0x7f800035u      // 127.128.0.53
#define DNS_PORT 53
#define LOOPBACK_INDEX 1
#define TYPE_STREAM 1  // SOCK_STREAM
#define TYPE_DATAGRAM 2
#define NOTES_MAX 8192
#define RESERVE_BYTES (1 << 20)  // the end of `queue`, of which each sender gets a share
#define SHARE_BYTES (256 << 10)
#define SHARES_MAX 1024
#define TICKET_BIT 0x80000000u  // SO_PRIORITY needs a capability for such a value

// The same numbers and layouts stand in net/host/sender_records.cc and agent/callers/datagram_queue.cc.
#define CALLER_SETS 8192
#define CALLER_WORDS 3
#define CALLER_WAYS 4
#define CGROUP_SLOTS 2048
#define CGROUP_SLOT_BYTES 256
#define QUEUE_BYTES (4 << 20)

// The user, and the low and high half of the cgroup.
struct caller_note {
  __u32 values[CALLER_WORDS];
};

// The same values in the low halves. Two processors may write one entry concurrently, and Linux 5.10 has no
// compare-and-swap. So each high half names the socket, and the agent ignores an entry whose halves disagree.
struct caller {
  __u64 words[CALLER_WORDS];
};

struct caller_set {
  struct caller ways[CALLER_WAYS];
};

// By the cookie of the accepted socket, which is never reused.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, CALLER_SETS);
  __uint(map_flags, BPF_F_MMAPABLE);
  __type(key, __u32);
  __type(value, struct caller_set);
} callers SEC(".maps");

// Only the helper and the agent use it.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, CGROUP_SLOTS);
  __uint(map_flags, BPF_F_MMAPABLE);
  __uint(key_size, sizeof(__u32));
  __uint(value_size, CGROUP_SLOT_BYTES);
} cgroup_paths SEC(".maps");

struct syn {
  __u32 source;
  __u32 destination;
  __u32 ports;
  __u32 sequence;  // host order
};

struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, NOTES_MAX);
  __type(key, struct syn);
  __type(value, struct caller_note);
} syns SEC(".maps");

// In `queue`, the UDP header and the payload follow.
struct datagram {
  __u64 cookie;
  __u64 cgroup;
  __u64 sent;  // CLOCK_MONOTONIC
  __u32 source;
  __u32 destination;
  __u64 uid;
  __u64 size;  // of both; in `tickets`, not 0 if the kernel will split the packet
};

// By a random number, which the packet carries as its priority.
struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, NOTES_MAX);
  __type(key, __u32);
  __type(value, struct datagram);
} tickets SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_RINGBUF);
  __uint(max_entries, QUEUE_BYTES);
} queue SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} lost SEC(".maps");

// Datagrams from network namespaces in which no agent takes them.
struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} foreign SEC(".maps");

// Packets for mesh addresses that were routed to a network interface.
struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} misdirected SEC(".maps");

struct sender {
  __u64 cgroup;
  __u64 uid;
};

// What a sender has taken of the reserve since `queue` was written at this position.
struct share {
  __u64 position;
  __u64 bytes;
};

struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, SHARES_MAX);
  __type(key, struct sender);
  __type(value, struct share);
} shares SEC(".maps");

// The sink is the UDP socket on 127.0.0.1 to which steer.bpf.c directs datagrams. Its port, in network order.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u32);
} sink_port SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_SK_STORAGE);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, int);
  __type(value, __u32);
} sink_mark SEC(".maps");

// In network order.
struct headers {
  __u32 source;
  __u32 destination;
  __u32 ports;
  __u32 sequence;  // of TCP
};

// Into the upper half of a stack slot, which no verifier takes for a spilled register. Some reject a helper
// that writes to one, and others a helper that writes to an uninitialized slot.
static __always_inline __u32 load32(struct __sk_buff* packet, __u32 offset, volatile __u32* slot) {
  slot[1] = 0;
  bpf_skb_load_bytes(packet, offset, (void*)&slot[1], sizeof *slot);
  return slot[1];
}

static __always_inline __be16 source_port(__u32 ports) { return bpf_htons(bpf_ntohl(ports) >> 16); }
static __always_inline __be16 destination_port(__u32 ports) { return bpf_htons((__u16)bpf_ntohl(ports)); }

static __always_inline int is_mesh(__be32 ip) { return (bpf_ntohl(ip) & MESH_NETMASK) == MESH_NETWORK; }

static __always_inline int is_dns(__be32 ip, __be16 port) {
  return ip == bpf_htonl(MESH_DNS) && port == bpf_htons(DNS_PORT);
}

// Whether the sink is in the packet's network namespace. Older kernels do not name that namespace here.
static __always_inline int is_in_our_network(struct __sk_buff* packet) {
  const __u32* port = lookup32(&sink_port, 0);
  if (!port) return 0;
  stack_word tuple[] = {pair(bpf_htonl(INADDR_LOOPBACK), bpf_htonl(INADDR_LOOPBACK)),
                        pair(*port * 0x10001, 0)};
  struct bpf_sock* sink = bpf_sk_lookup_udp(packet, (void*)tuple, 3 * sizeof(__u32), BPF_F_CURRENT_NETNS, 0);
  if (!sink) return 0;
  const void* mark = bpf_sk_storage_get(&sink_mark, sink, 0, 0);
  if (!mark) {
    bpf_sk_release(sink);
    return 0;
  }
  bpf_sk_release(sink);
  return 1;
}

static __always_inline void note_syn(struct __sk_buff* packet, const struct headers* is) {
  if (!is_in_our_network(packet)) return;
  const __u64 cgroup = bpf_skb_cgroup_id(packet);
  stack_word note[] = {pair(bpf_get_socket_uid(packet), (__u32)cgroup), pair(cgroup >> 32, 0)};
  stack_word syn[] = {pair(is->source, is->destination), pair(is->ports, bpf_ntohl(is->sequence))};
  bpf_map_update_elem(&syns, (const void*)syn, (const void*)note, BPF_ANY);
}

static __always_inline void count(void* counter) {
  __u64* total = lookup32(counter, 0);
  if (total) ++*total;
}

// Another namespace may have its own helper, as a system container does. Its ticket must stay.
static __always_inline void note_datagram(struct __sk_buff* packet, const struct headers* is) {
  if (!is_in_our_network(packet)) {
    if ((packet->priority & TICKET_BIT) == 0) count(&foreign);
    return;
  }
  stack_word datagram[] = {bpf_get_socket_cookie(packet),     bpf_skb_cgroup_id(packet),  bpf_ktime_get_ns(),
                           pair(is->source, is->destination), bpf_get_socket_uid(packet), packet->gso_size};
  const __u32 ticket = bpf_get_prandom_u32() | TICKET_BIT;
  stack_word key = pair(ticket, 0);
  const long taken = bpf_map_update_elem(&tickets, (const void*)&key, (const void*)datagram, BPF_NOEXIST);
  packet->priority = taken ? 0 : ticket;
}

// If a socket selects an interface, the kernel skips the loopback route, and would send the payload to a
// router unencrypted. A VRF with a loopback address delivers its TCP connections locally.
static __always_inline int may_use_interface(struct __sk_buff* packet, volatile __u32* slot) {
  if (packet->protocol != bpf_htons(ETH_P_IP)) return 1;
  if (!is_mesh(load32(packet, offsetof(struct iphdr, daddr), slot))) return 1;
  const __u32 protocol = bpf_ntohl(load32(packet, offsetof(struct iphdr, ttl), slot)) >> 16 & 0xff;
  const __u32 source = bpf_ntohl(load32(packet, offsetof(struct iphdr, saddr), slot));
  if (protocol == IPPROTO_TCP && source >> 24 == IN_LOOPBACKNET) return 1;
  count(&misdirected);
  return 0;
}

SEC("cgroup_skb/egress")
int sent(struct __sk_buff* packet) {
  volatile __u32 slot[2] __attribute__((aligned(8)));
  if (packet->ifindex != LOOPBACK_INDEX) return may_use_interface(packet, slot);
  struct bpf_sock* socket = packet->sk;
  if (!socket) return 1;
  socket = bpf_sk_fullsock(socket);
  if (!socket) return 1;
  const int connects = socket->type == TYPE_STREAM && socket->state == BPF_TCP_SYN_SENT;
  if (!connects && (socket->type != TYPE_DATAGRAM || socket->protocol != IPPROTO_UDP)) return 1;
  if (packet->protocol != bpf_htons(ETH_P_IP)) return 1;
  const __u32 transport = (bpf_ntohl(load32(packet, 0, slot)) >> 24 & 0xf) * 4;
  struct headers is = {load32(packet, offsetof(struct iphdr, saddr), slot),
                       load32(packet, offsetof(struct iphdr, daddr), slot), load32(packet, transport, slot),
                       0};
  // A local server would send its response to this source, and so call a service under its own identity.
  if (!connects && is_mesh(is.source) && !is_dns(is.source, source_port(is.ports)))
    return !is_in_our_network(packet);
  if (!is_mesh(is.destination) || is_dns(is.destination, destination_port(is.ports))) return 1;
  if (connects) {
    is.sequence = load32(packet, transport + sizeof is.ports, slot);
    note_syn(packet, &is);
  } else {
    note_datagram(packet, &is);
  }
  return 1;
}

// Cookies rise, so the entry with the lowest one makes room.
static __always_inline void record(struct bpf_sock_ops* socket, const struct caller_note* note) {
  const __u64 cookie = bpf_get_socket_cookie(socket);
  const __u64 tag = cookie / CALLER_SETS;
  struct caller_set* set = lookup32(&callers, (cookie ^ tag) % CALLER_SETS);
  if (!set) return;
  volatile struct caller* oldest = &set->ways[0];
#pragma unroll
  for (int way = 1; way < CALLER_WAYS; ++way) {
    if (set->ways[way].words[0] < oldest->words[0]) oldest = &set->ways[way];
    asm volatile("" : "+r"(oldest));  // keeps the offset constant on each path
  }
#pragma unroll
  for (int n = 0; n < CALLER_WORDS; ++n) oldest->words[n] = tag << 32 | note->values[n];
}

// It runs before accept() can return the socket.
SEC("sockops")
int accepted(struct bpf_sock_ops* socket) {
  if (socket->op != BPF_SOCK_OPS_PASSIVE_ESTABLISHED_CB || !is_mesh(socket->local_ip4)) return 1;
  // remote_port is in network order, and local_port in host order.
  const __u32 ports = bpf_htonl(bpf_ntohl(socket->remote_port) << 16 | socket->local_port);
  stack_word syn[] = {pair(socket->remote_ip4, socket->local_ip4), pair(ports, socket->rcv_nxt - 1)};
  const struct caller_note* note = lookup(&syns, syn);
  if (!note) return 1;
  record(socket, note);
  bpf_map_delete_elem(&syns, (const void*)syn);
  return 1;
}

// A share is renewed when the agent has read up to its start. Concurrent senders may exceed it slightly.
static __always_inline int may_enqueue(const struct datagram* note, __u64 size) {
  if (bpf_ringbuf_query(&queue, BPF_RB_AVAIL_DATA) < QUEUE_BYTES - RESERVE_BYTES) return 1;
  stack_word sender[] = {note->cgroup, note->uid};
  stack_word fresh[] = {bpf_ringbuf_query(&queue, BPF_RB_PROD_POS), size};
  stack_word consumed = bpf_ringbuf_query(&queue, BPF_RB_CONS_POS);
  struct share* share = lookup(&shares, sender);
  if (share && share->position >= consumed) {
    share->bytes += fresh[1];
    return share->bytes <= SHARE_BYTES;
  }
  bpf_map_update_elem(&shares, (const void*)sender, (const void*)fresh, BPF_ANY);
  return 1;
}

// `room` must be a constant. `size` is at most that.
static __always_inline void enqueue(struct __sk_buff* packet, const struct datagram* note, __u64 size,
                                    __u64 room) {
  if (!may_enqueue(note, sizeof *note + room)) return count(&lost);
  struct datagram* entry = bpf_ringbuf_reserve(&queue, sizeof *entry + room, 0);
  if (!entry) return count(&lost);
  *entry = *note;
  entry->size = size;
  bpf_skb_load_bytes(packet, 0, entry + 1, size);
  bpf_ringbuf_submit(entry, BPF_RB_NO_WAKEUP);
}

// The sink's filter. The sink itself gets an empty datagram, which wakes the agent.
SEC("socket")
int received(struct __sk_buff* packet) {
  stack_word ticket = pair(packet->priority, 0);
  const struct datagram* note = lookup(&tickets, &ticket);
  if (!note) {
    volatile __u32 slot[2] __attribute__((aligned(8)));
    const __u32 ports = load32(packet, 0, slot);
    const __u32* own = lookup32(&sink_port, 0);
    if (own && *own != destination_port(ports)) count(&lost);  // not a port scan
    return 0;
  }
  if (packet->ifindex != LOOPBACK_INDEX) return 0;
  __u64 size = packet->len & 0xffff;
  asm volatile("" : "+r"(size));  // the verifier must see the bounds on this very register
  if (size < sizeof(struct udphdr)) return 0;
  if (size < 129)
    enqueue(packet, note, size, 128);
  else if (size < 513)
    enqueue(packet, note, size, 512);
  else if (size < 1537)
    enqueue(packet, note, size, 1536);
  else if (size < 4097)
    enqueue(packet, note, size, 4096);
  else if (size < 9217)
    enqueue(packet, note, size, 9216);
  else
    enqueue(packet, note, size, 65536);
  if (note->size == 0) bpf_map_delete_elem(&tickets, (const void*)&ticket);
  return sizeof(struct udphdr);
}

char program_license[] SEC("license") = "Apache-2.0";
