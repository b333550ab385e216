// Steering without netfilter: TCP to the mesh's range goes to the agent's listeners, DNS of 127.128.0.53 to its DNS
// sockets. And the exposure guard: who dials a service's own port from another host is refused or counted
// (docs/internals/formats/steer.md). Compiled by clang -target bpf; must pass the verifier of kernels from 5.10.
#include <linux/bpf.h>
#include <linux/in.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/guard.bpf.h"
#include "daemon/steer/bpf/stack.bpf.h"

#define MESH_NETWORK 0x7f800000u  // 127.128.0.0
#define MESH_NETMASK 0xffc00000u  // /10
#define MESH_DNS 0x7f800035u      // 127.128.0.53
#define DNS_PORT 53
#define FAMILY_IPV4 2  // AF_INET; sys/socket.h is no header for this target

// The same numbers stand in sk_lookup.cc.
#define SET_SLOTS 64
#define SLOT_DNS_UDP 128
#define SLOT_DNS_TCP 129
#define SLOTS 130

enum counter { STEERED, DNS_QUESTIONS, REFUSED, COUNTERS };

struct {
  __uint(type, BPF_MAP_TYPE_SOCKMAP);
  __uint(max_entries, SLOTS);
  __type(key, __u32);
  __type(value, __u64);
} sockets SEC(".maps");

// The socket whose filter queues datagrams for the agent (senders.bpf.c).
struct {
  __uint(type, BPF_MAP_TYPE_SOCKMAP);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} udp_sink SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} udp_refused SEC(".maps");

// First slot << 32 | number of listeners: one number, so that a reader never sees half of a change.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} active SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, COUNTERS);
  __type(key, __u32);
  __type(value, __u64);
} counters SEC(".maps");

#define GUARD_OVERRIDES_MAX 256  // as in agent/capture/registered.h
#define UDP_REPLY_NANOSECONDS (120 * 1000000000ull)

// By port and local address: the number that replaces the port in `guards`. Its rules are never stricter than the port's.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, GUARD_OVERRIDES_MAX);
  __type(key, struct caller);
  __type(value, __u32);
} guard_overrides SEC(".maps");

// Not 0 once the placeholders of client.bpf.c have local routes. No other host can connect from them then.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u32);
} client_routes SEC(".maps");

static __always_inline void count(__u32 what) {
  __u64* counter = lookup32(&counters, what);
  if (counter) ++*counter;
}

// A slot that holds no socket if there is no listener.
static __always_inline __u32 listener_slot(const struct bpf_sk_lookup* packet) {
  const volatile __u64* set = lookup32(&active, 0);
  if (!set) return SLOTS;
  const __u64 both = *set;
  const __u32 first = (__u32)(both >> 32);
  const __u32 listeners = (__u32)both;
  if (listeners == 0 || listeners > SET_SLOTS) return SLOTS;
  const __u32 hash = ((__u32)packet->remote_port * 0x9e3779b1u) ^ (packet->remote_ip4 * 0x85ebca6bu);
  return first + (hash >> 8) % listeners;
}

// Who dials an address from that very address, or from loopback, is of this host. No address at all: no packet, but a program of
// this host that asks the kernel who listens (sock_diag).
static __always_inline int caller_of(const struct bpf_sk_lookup* packet, struct caller* caller) {
  caller->port = packet->local_port | (packet->protocol == IPPROTO_UDP ? GUARD_UDP : 0);
  if (packet->family == FAMILY_IPV4) {
    caller->ip[0] = caller->ip[1] = 0;
    caller->ip[2] = bpf_htonl(0xffff);
    caller->ip[3] = packet->remote_ip4;
    return packet->remote_ip4 != 0 && packet->remote_ip4 != packet->local_ip4 && bpf_ntohl(packet->remote_ip4) >> 24 != 127;
  }
  caller->ip[0] = packet->remote_ip6[0];
  caller->ip[1] = packet->remote_ip6[1];
  caller->ip[2] = packet->remote_ip6[2];
  caller->ip[3] = packet->remote_ip6[3];
  const __u32 other = (caller->ip[0] ^ packet->local_ip6[0]) | (caller->ip[1] ^ packet->local_ip6[1]) | (caller->ip[2] ^ packet->local_ip6[2]) |
                      (caller->ip[3] ^ packet->local_ip6[3]);
  return other != 0 && (caller->ip[0] | caller->ip[1] | caller->ip[2] | caller->ip[3]) != 0;
}

// Null if the dialed address has no rules of its own.
static __always_inline const __u32* override_of(const struct bpf_sk_lookup* packet, __u32 port) {
  // Volatile, or the compiler would select between the two families' fields by pointer, which the verifier rejects.
  const volatile struct bpf_sk_lookup* fields = packet;
  stack_word key[] = {pair(port, 0), pair(0, bpf_htonl(0xffff)), pair(fields->local_ip4, 0)};
  if (fields->family != FAMILY_IPV4) {
    key[0] = pair(port, fields->local_ip6[0]);
    key[1] = pair(fields->local_ip6[1], fields->local_ip6[2]);
    key[2] = pair(fields->local_ip6[3], 0);
  }
  return lookup(&guard_overrides, key);
}

// The agent connects from 247.0.0.1 or 100:0:0:1::1 to a service with preserve_client_ip. The latter is exempt
// without a route only where IPv6 is disabled.
static __always_inline int is_agent_for_client(const struct caller* from) {
  const __u32 not_v4 = from->ip[0] | from->ip[1] | (from->ip[2] ^ bpf_htonl(0xffff)) | (from->ip[3] ^ bpf_htonl(0xf7000001));
  const __u32 not_v6 = (from->ip[0] ^ bpf_htonl(0x01000000)) | (from->ip[1] ^ bpf_htonl(1)) | from->ip[2] | (from->ip[3] ^ bpf_htonl(1));
  if (not_v4 && not_v6) return 0;
  const __u32* routed = lookup32(&client_routes, 0);
  return routed && *routed;
}

// Whether the port has recently sent to the datagram's source (guard.bpf.c).
static __always_inline int is_udp_reply(const struct bpf_sk_lookup* packet, const stack_word* from, __u32 rule) {
  const volatile struct bpf_sk_lookup* fields = packet;
  stack_word peer[] = {0, pair(bpf_htonl(0xffff), fields->local_ip4), from[0], from[1],
                       pair(fields->local_port << 16 | bpf_ntohs(fields->remote_port), rule)};
  if (fields->family != FAMILY_IPV4) {
    peer[0] = pair(fields->local_ip6[0], fields->local_ip6[1]);
    peer[1] = pair(fields->local_ip6[2], fields->local_ip6[3]);
  }
  const __u64* sent = lookup(&udp_peers, peer);
  if (!sent) return 0;
  stack_word at = *sent;
  return bpf_ktime_get_ns() - at < UDP_REPLY_NANOSECONDS;
}

static __always_inline int guard(const struct bpf_sk_lookup* packet) {
  struct caller from;
  if (!caller_of(packet, &from) || is_agent_for_client(&from)) return SK_PASS;
  stack_word guarded[] = {pair(8 * sizeof from, from.port), pair(from.ip[0], from.ip[1]),
                          pair(from.ip[2], from.ip[3])};
  stack_word caller[] = {pair(from.port, from.ip[0]), pair(from.ip[1], from.ip[2]), pair(from.ip[3], 0)};
  stack_word guarded_port = from.port;
  const int udp = packet->protocol == IPPROTO_UDP;
  const __u32* rule = lookup(&guards, guarded);
  stack_word verdict = rule ? *rule : GUARD_PASS;
  if (verdict != GUARD_PASS) {
    if (udp && is_udp_reply(packet, &guarded[1], verdict)) return SK_PASS;
    const __u32* number = override_of(packet, (__u32)guarded_port);
    if (number) {
      guarded[0] = pair(8 * sizeof from, *number);
      const __u32* milder = lookup(&guards, guarded);
      if (milder) verdict = *milder;
    }
  }
  if (!udp && verdict != GUARD_REFUSE) {
    volatile __u64* arrival = lookup32(&arrivals, 0);
    if (arrival) {
      arrival[0] = caller[0];
      arrival[1] = caller[1];
      arrival[2] = caller[2] | pair(0, verdict == GUARD_COUNT);
    }
  }
  if (verdict == GUARD_PASS) return SK_PASS;
  increment(&outsiders, caller);
  return verdict == GUARD_COUNT ? SK_PASS : SK_DROP;
}

// Never passes a datagram to a local listener, which might forward it to the same address again.
static __always_inline int steer_datagram(struct bpf_sk_lookup* packet) {
  struct bpf_sock* sink = lookup32(&udp_sink, 0);
  if (sink) {
    const long failure = bpf_sk_assign(packet, sink, BPF_SK_LOOKUP_F_REPLACE | BPF_SK_LOOKUP_F_NO_REUSEPORT);
    bpf_sk_release(sink);
    if (!failure) return SK_PASS;
  }
  __u64* refused = lookup32(&udp_refused, 0);
  if (refused) ++*refused;
  return SK_DROP;
}

SEC("sk_lookup")
int steer(struct bpf_sk_lookup* packet) {
  if (packet->family != FAMILY_IPV4) return guard(packet);
  const __u32 address = bpf_ntohl(packet->local_ip4);
  if ((address & MESH_NETMASK) != MESH_NETWORK) return guard(packet);
  const int dns = address == MESH_DNS && packet->local_port == DNS_PORT;
  __u32 slot;
  if (packet->protocol == IPPROTO_TCP) slot = dns ? SLOT_DNS_TCP : listener_slot(packet);
  else if (dns) slot = SLOT_DNS_UDP;
  else return steer_datagram(packet);

  struct bpf_sock* socket = lookup32(&sockets, slot);
  if (!socket) {
    count(REFUSED);
    return SK_DROP;
  }
  const long failure = bpf_sk_assign(packet, socket, BPF_SK_LOOKUP_F_REPLACE | BPF_SK_LOOKUP_F_NO_REUSEPORT);
  bpf_sk_release(socket);
  count(failure ? REFUSED : slot == SLOT_DNS_UDP ? DNS_QUESTIONS : STEERED);
  return failure ? SK_DROP : SK_PASS;
}

char program_license[] SEC("license") = "Apache-2.0";
