// What a program's connections may do. Transparent capture: one to the registered address of a service goes to the service's mesh
// address instead, and getpeername still tells the address that was dialled. Egress policies: one that leaves the mesh is refused
// or counted (docs/internals/formats/steer.md). Compiled by clang -target bpf; must pass the verifier of kernels from 5.10.
#include <linux/bpf.h>
#include <linux/errno.h>
#include <linux/in.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/capture_hosts.bpf.h"
#include "daemon/steer/bpf/stack.bpf.h"

// The same numbers stand in capture_programs.cc.
#define ADDRESSES_MAX 66000
#define CAPTURES_MAX 64
#define CALLERS_MAX (2 * CAPTURES_MAX + 4)
#define CGROUPS_MAX 16384  // each instance of a template has an entry
#define CGROUP_LEVELS_MAX 32
#define CAPTURE_ONLY 0x10000  // in the port of a key of `addresses`: egress policies do not allow the address
#define CAPTURE_UDP 0x20000   // likewise: it is a UDP port
#define UDP_PEERS_MAX 8192
#define CAPTURE_NEVER 1  // of a caller_rule
#define CAPTURE_ALWAYS 2

// The same numbers stand in egress_guard.cc.
#define EGRESS_NETWORKS_MAX 4096
#define DESTINATIONS_MAX 1024

struct address {
  __u32 ip[4];  // network order; IPv4 as ::ffff:a.b.c.d
  __u32 port;   // network order, in the low half, as in struct bpf_sock_addr
};

struct mesh_address {
  __u32 ip;  // 0: a known address that nobody is led from
  __u32 port;
};

struct led {
  struct address dialled;
  struct mesh_address to;
};

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, ADDRESSES_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct address);
  __type(value, struct mesh_address);
} addresses SEC(".maps");

// What is said of the programs of a control group or user. 0: nothing.
struct caller_rule {
  __u32 capture;
  __u32 egress;  // number of a policy; one that there is not lets all through
};

// By id of the control group. Of those that hold a program the deepest that says something decides, before its user.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, CGROUPS_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, __u64);
  __type(value, struct caller_rule);
} cgroups SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, CALLERS_MAX);
  __type(key, __u32);
  __type(value, struct caller_rule);
} users SEC(".maps");

// The network namespace whose mesh addresses are steered: programs in others are left alone. 0: not known yet.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} network SEC(".maps");

// The cookie of a socket of meshd-steer. Its connect() fills `network` on kernels without SO_NETNS_COOKIE.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} network_probe SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} captured_total SEC(".maps");

// Those of captured_total that were sent to port 0, where the kernel refuses them. A separate map, because
// a pinned one cannot change its size.
struct {
  __uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} refused_total SEC(".maps");

// Lives and dies with the socket.
struct {
  __uint(type, BPF_MAP_TYPE_SK_STORAGE);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, int);
  __type(value, struct led);
} led_sockets SEC(".maps");

struct udp_peer {
  __u64 cookie;
  struct mesh_address mesh;
};

// The addresses that unconnected UDP sockets were redirected from, for the source of replies.
struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, UDP_PEERS_MAX);
  __type(key, struct udp_peer);
  __type(value, struct mesh_address);
} udp_peers SEC(".maps");

struct policy {
  __u64 refuses;  // else it counts
  __u64 connections;
};

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, CAPTURES_MAX);
  __type(key, __u32);
  __type(value, struct policy);
} policies SEC(".maps");

// Where a policy lets through: the longest match decides, and its value is 1.
struct egress_network {
  __u32 bits;  // that count: the policy's 32, and those of the network
  __u32 policy;
  __u32 ip[4];
};

struct {
  __uint(type, BPF_MAP_TYPE_LPM_TRIE);
  __uint(max_entries, EGRESS_NETWORKS_MAX);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct egress_network);
  __type(value, __u32);
} egress_networks SEC(".maps");

struct destination {
  __u32 policy;
  __u32 protocol;
  struct address address;
};

// Connections that were refused or counted. The one seen least lately makes room.
struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, DESTINATIONS_MAX);
  __type(key, struct destination);
  __type(value, __u64);
} destinations SEC(".maps");

static __always_inline void learn_network(struct bpf_sock_addr* call) {
  const __u64* probe = lookup32(&network_probe, 0);
  if (!probe || *probe == 0 || *probe != bpf_get_socket_cookie(call)) return;
  __u64* ours = lookup32(&network, 0);
  if (ours) *ours = bpf_get_netns_cookie(call);
}

static __always_inline int in_this_network(struct bpf_sock_addr* call) {
  const __u64* ours = lookup32(&network, 0);
  return ours && (*ours == 0 || *ours == bpf_get_netns_cookie(call));
}

static __always_inline void override(struct caller_rule* rule, const struct caller_rule* found) {
  if (!found) return;
  if (found->capture) rule->capture = found->capture;
  if (found->egress) rule->egress = found->egress;
}

static __always_inline struct caller_rule rule_of_caller(void) {
  struct caller_rule rule = {0, 0};
  override(&rule, lookup32(&users, (__u32)bpf_get_current_uid_gid()));
#pragma unroll
  for (int level = 0; level < CGROUP_LEVELS_MAX; ++level) {
    const __u64 group = bpf_get_current_ancestor_cgroup_id(level);
    if (group == 0) break;
    stack_word key = group;
    override(&rule, lookup(&cgroups, &key));
  }
  return rule;
}

// Mesh addresses are of this kind; so is none at all, by which the kernel means loopback.
static __always_inline int is_loopback(const struct address* to) {
  if (to->ip[0] | to->ip[1]) return 0;
  if (to->ip[2] == bpf_htonl(0xffff)) return to->ip[3] == 0 || bpf_ntohl(to->ip[3]) >> 24 == 127;
  return to->ip[2] == 0 && (to->ip[3] == 0 || to->ip[3] == bpf_htonl(1));
}

static __always_inline void lead(struct bpf_sock_addr* call, const struct address* dialled, const struct mesh_address* to) {
  struct bpf_sock* socket = call->sk;
  if (socket) {
    struct led* led = bpf_sk_storage_get(&led_sockets, socket, 0, BPF_SK_STORAGE_GET_F_CREATE);
    if (led) {
#pragma unroll
      for (int n = 0; n < 4; ++n) led->dialled.ip[n] = dialled->ip[n];
      led->dialled.port = dialled->port;
      led->to = *to;
    }
  }
  __u64* total = lookup32(&captured_total, 0);
  if (total) ++*total;
  if (to->port != 0) return;
  __u64* refused = lookup32(&refused_total, 0);
  if (refused) ++*refused;
}

static __always_inline int is_allowed_network(const struct address* dialled, __u32 number) {
  stack_word egress_network[] = {pair(8 * (sizeof number + sizeof dialled->ip), number), pair(dialled->ip[0], dialled->ip[1]),
                                 pair(dialled->ip[2], dialled->ip[3])};
  const __u32* allowed = lookup(&egress_networks, egress_network);
  return allowed && *allowed;
}

// The agent connects directly if the port turns out to be another application's, unless the policy refuses that.
static __always_inline void capture_range(const struct address* dialled, __u32 egress, struct mesh_address* to) {
  stack_word ip = range_address(dialled->ip, dialled->port);
  if (ip == 0) return;
  const struct policy* policy = lookup32(&policies, egress);
  if (policy && policy->refuses && !is_allowed_network(dialled, egress)) ip |= RANGE_CAPTURE_MESH_ONLY;
  to->ip = bpf_htonl(ip);
  to->port = dialled->port;
}

static __always_inline int may_leave(const struct bpf_sock_addr* call, const struct address* dialled, __u32 number) {
  struct policy* policy = lookup32(&policies, number);
  if (!policy) return 1;
  if (is_allowed_network(dialled, number)) return 1;
  const __u64 high = pair(dialled->ip[0], dialled->ip[1]), low = pair(dialled->ip[2], dialled->ip[3]);
  __sync_fetch_and_add(&policy->connections, 1);
  stack_word destination[] = {pair(number, call->protocol), high, low, pair(dialled->port, 0)};
  increment(&destinations, destination);
  if (!policy->refuses) return 1;
#ifdef HAVE_SET_RETVAL
  // What programs know how to bear: they try the next address, or later. Older kernels say EPERM.
  bpf_set_retval(-ECONNREFUSED);
#endif
  return 0;
}

static __always_inline const struct mesh_address* udp_target(const struct address* dialled) {
  stack_word key[] = {pair(dialled->ip[0], dialled->ip[1]), pair(dialled->ip[2], dialled->ip[3]),
                      pair(dialled->port | CAPTURE_UDP, 0)};
  return lookup(&addresses, key);
}

// 0: refused. Else `to` is where the call shall go instead; unchanged: where it wants to.
static __always_inline int judge(struct bpf_sock_addr* call, const struct address* dialled, struct mesh_address* to) {
  if (is_range_address(dialled->ip)) return !in_this_network(call);
  if (is_loopback(dialled) || !in_this_network(call)) return 1;
  const struct caller_rule rule = rule_of_caller();
  stack_word address[] = {pair(dialled->ip[0], dialled->ip[1]), pair(dialled->ip[2], dialled->ip[3]),
                          pair(dialled->port, 0)};
  if (call->protocol == IPPROTO_UDP) {
    const struct mesh_address* registered = udp_target(dialled);
    if (registered) {
      if (rule.capture == CAPTURE_ALWAYS) *to = *registered;
      if (to->ip) lead(call, dialled, to);
      return 1;
    }
  }
  const struct mesh_address* known = lookup(&addresses, address);
  const int captured = rule.capture == CAPTURE_ALWAYS && call->protocol == IPPROTO_TCP;
  if (known) {
    if (captured) *to = *known;
  } else {
    address[2] = pair(dialled->port | CAPTURE_ONLY, 0);
    if (captured) {
      const struct mesh_address* secondary = lookup(&addresses, address);
      if (secondary) *to = *secondary;
      else capture_range(dialled, rule.egress, to);
    }
    if (!to->ip) return rule.egress ? may_leave(call, dialled, rule.egress) : 1;
  }
  if (to->ip) lead(call, dialled, to);
  return 1;
}

SEC("cgroup/connect4")
int connect4(struct bpf_sock_addr* call) {
  if (call->protocol == IPPROTO_UDP) learn_network(call);
  const struct address dialled = {{0, 0, bpf_htonl(0xffff), call->user_ip4}, call->user_port};
  struct mesh_address to = {0, 0};
  if (!judge(call, &dialled, &to)) return 0;
  if (to.ip) {
    call->user_ip4 = to.ip;
    call->user_port = to.port;
  }
  return 1;
}

SEC("cgroup/connect6")
int connect6(struct bpf_sock_addr* call) {
  const struct address dialled = {{call->user_ip6[0], call->user_ip6[1], call->user_ip6[2], call->user_ip6[3]}, call->user_port};
  struct mesh_address to = {0, 0};
  if (!judge(call, &dialled, &to)) return 0;
  if (to.ip) {
    call->user_ip6[0] = 0;
    call->user_ip6[1] = 0;
    call->user_ip6[2] = bpf_htonl(0xffff);
    call->user_ip6[3] = to.ip;
    call->user_port = to.port;
  }
  return 1;
}

// What the socket dialled, if it is connected to where it was led: it may have been connected anew since.
static __always_inline const struct address* dialled_by(struct bpf_sock_addr* call, __u32 ip) {
  if (!call->sk) return 0;
  const struct led* led = bpf_sk_storage_get(&led_sockets, call->sk, 0, 0);
  return led && led->to.ip == ip && led->to.port == call->user_port ? &led->dialled : 0;
}

static __always_inline int restore4(struct bpf_sock_addr* call) {
  const struct address* dialled = dialled_by(call, call->user_ip4);
  if (dialled) {
    call->user_ip4 = dialled->ip[3];
    call->user_port = dialled->port;
  }
  return 1;
}

static __always_inline int restore6(struct bpf_sock_addr* call) {
  const struct address* dialled = dialled_by(call, call->user_ip6[3]);
  if (dialled) {
    call->user_ip6[0] = dialled->ip[0];
    call->user_ip6[1] = dialled->ip[1];
    call->user_ip6[2] = dialled->ip[2];
    call->user_ip6[3] = dialled->ip[3];
    call->user_port = dialled->port;
  }
  return 1;
}

SEC("cgroup/getpeername4")
int getpeername4(struct bpf_sock_addr* call) { return restore4(call); }

SEC("cgroup/getpeername6")
int getpeername6(struct bpf_sock_addr* call) { return restore6(call); }

// A redirected socket is bound to 127.0.0.1, which an application must not announce to its peer, as in active FTP.
static __always_inline const __u32* source_of(struct bpf_sock_addr* call, __u32 bound) {
  if (bound != bpf_htonl(INADDR_LOOPBACK)) return 0;
  struct bpf_sock* socket = call->sk;
  if (!socket) return 0;
  const struct led* led = bpf_sk_storage_get(&led_sockets, socket, 0, 0);
  if (!led) return 0;
  return led->to.ip == socket->dst_ip4 ? source_towards(led->dialled.ip) : 0;
}

SEC("cgroup/getsockname4")
int getsockname4(struct bpf_sock_addr* call) {
  const __u32* source = source_of(call, call->user_ip4);
  if (source) call->user_ip4 = source[3];
  return 1;
}

SEC("cgroup/getsockname6")
int getsockname6(struct bpf_sock_addr* call) {
  const __u32* source = source_of(call, call->user_ip6[3]);
  if (source) {
    call->user_ip6[0] = source[0];
    call->user_ip6[1] = source[1];
    call->user_ip6[2] = source[2];
    call->user_ip6[3] = source[3];
  }
  return 1;
}

// Also runs for IPv4-mapped destinations. The kernel cannot redirect sendto() from IPv6 to IPv4.
SEC("cgroup/sendmsg4")
int sendmsg4(struct bpf_sock_addr* call) {
  const struct address dialled = {{0, 0, bpf_htonl(0xffff), call->user_ip4}, call->user_port};
  if (is_loopback(&dialled)) {
    stack_word by_name[] = {bpf_get_socket_cookie(call), pair(dialled.ip[3], dialled.port)};
    if (lookup(&udp_peers, by_name)) bpf_map_delete_elem(&udp_peers, (const void*)by_name);
    return 1;
  }
  const struct mesh_address* to = udp_target(&dialled);
  if (!to || !to->ip || !in_this_network(call) || rule_of_caller().capture != CAPTURE_ALWAYS) return 1;
  stack_word peer[] = {bpf_get_socket_cookie(call), pair(to->ip, to->port)};
  stack_word original = pair(dialled.ip[3], dialled.port);
  bpf_map_update_elem(&udp_peers, (const void*)peer, (const void*)&original, BPF_ANY);
  call->user_ip4 = to->ip;
  call->user_port = to->port;
  return 1;
}

// What an unconnected socket dialled, if `ip` is where it was redirected.
static __always_inline const struct mesh_address* sent_to(struct bpf_sock_addr* call, __u32 ip) {
  stack_word peer[] = {bpf_get_socket_cookie(call), pair(ip, call->user_port)};
  return lookup(&udp_peers, peer);
}

SEC("cgroup/recvmsg4")
int recvmsg4(struct bpf_sock_addr* call) {
  if (bpf_ntohl(call->user_ip4) >> 24 != 127) return 1;
  const struct mesh_address* original = sent_to(call, call->user_ip4);
  if (!original) return restore4(call);
  call->user_ip4 = original->ip;
  call->user_port = original->port;
  return 1;
}

SEC("cgroup/recvmsg6")
int recvmsg6(struct bpf_sock_addr* call) {
  if (call->user_ip6[0] | call->user_ip6[1] | (call->user_ip6[2] ^ bpf_htonl(0xffff))) return 1;
  if (bpf_ntohl(call->user_ip6[3]) >> 24 != 127) return 1;
  const struct mesh_address* original = sent_to(call, call->user_ip6[3]);
  if (!original) return restore6(call);
  call->user_ip6[3] = original->ip;
  call->user_port = original->port;
  return 1;
}

char program_license[] SEC("license") = "Apache-2.0";
