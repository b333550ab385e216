// Steering without netfilter: TCP to the mesh's range goes to the agent's listeners, DNS of 127.128.0.53 to its DNS
// sockets. And the exposure guard: who dials a service's own port from another host is refused or counted
// (docs/internals/formats/steer.md). Compiled by clang -target bpf; must pass the verifier of kernels from 5.10.
#include <linux/bpf.h>
#include <linux/in.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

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

// The same numbers stand in exposure_guard.cc.
#define GUARD_ENTRIES_MAX 32768
#define GUARD_OVERRIDES_MAX 256
#define OUTSIDERS_MAX 1024
enum guard_rule { GUARD_REFUSE = 1, GUARD_COUNT, GUARD_PASS };

struct caller {
  __u32 port;   // that is dialled
  __u32 ip[4];  // network order; IPv4 as ::ffff:a.b.c.d
};

struct guarded {
  __u32 bits;  // that count: the port's 32, and those of the callers' network
  struct caller caller;
};

// The longest match decides: a rule for the port, and longer ones for who may dial it all the same.
struct {
  __uint(type, BPF_MAP_TYPE_LPM_TRIE);
  __uint(max_entries, GUARD_ENTRIES_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct guarded);
  __type(value, __u32);
} guards SEC(".maps");

// By port and local address: the number that replaces the port in `guards`. Its rules are never stricter than the port's.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, GUARD_OVERRIDES_MAX);
  __type(key, struct caller);
  __type(value, __u32);
} guard_overrides SEC(".maps");

// Connections by port and source. The one seen least lately makes room.
struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, OUTSIDERS_MAX);
  __type(key, struct caller);
  __type(value, __u64);
} outsiders SEC(".maps");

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
  caller->port = packet->local_port;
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
static __always_inline const __u32* override_of(const struct bpf_sk_lookup* packet) {
  // Volatile, or the compiler would select between the two families' fields by pointer, which the verifier rejects.
  const volatile struct bpf_sk_lookup* fields = packet;
  stack_word key[] = {pair(fields->local_port, 0), pair(0, bpf_htonl(0xffff)), pair(fields->local_ip4, 0)};
  if (fields->family != FAMILY_IPV4) {
    key[0] = pair(fields->local_port, fields->local_ip6[0]);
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

static __always_inline int guard(const struct bpf_sk_lookup* packet) {
  if (packet->protocol != IPPROTO_TCP) return SK_PASS;
  struct caller from;
  if (!caller_of(packet, &from) || is_agent_for_client(&from)) return SK_PASS;
  stack_word guarded[] = {pair(8 * sizeof from, from.port), pair(from.ip[0], from.ip[1]),
                          pair(from.ip[2], from.ip[3])};
  const __u32* rule = lookup(&guards, guarded);
  if (!rule || *rule == GUARD_PASS) return SK_PASS;
  stack_word verdict = *rule;
  stack_word caller[] = {pair(from.port, from.ip[0]), pair(from.ip[1], from.ip[2]), pair(from.ip[3], 0)};
  const __u32* number = override_of(packet);
  if (number) {
    guarded[0] = pair(8 * sizeof from, *number);
    const __u32* milder = lookup(&guards, guarded);
    if (milder) verdict = *milder;
  }
  if (verdict == GUARD_PASS) return SK_PASS;
  increment(&outsiders, caller);
  return verdict == GUARD_COUNT ? SK_PASS : SK_DROP;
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
  else return SK_PASS;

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
