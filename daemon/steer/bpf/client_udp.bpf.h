// The UDP programs of client.bpf.c. The agent has one socket per flow, bound to a placeholder, so its port
// identifies the client. An application sees the client's address with that port, and its replies return to
// the placeholder.
#pragma once

#include <linux/in.h>

#include "daemon/steer/bpf/client.bpf.h"

#define FLOW_OPEN (~0ull)
// A late reply must not go to the client's host unencrypted. Each one renews this time.
#define FLOW_LINGER_NS 120000000000ull

struct flow {
  __u32 client[4];  // as shown; IPv4 as ::ffff:a.b.c.d
  __u32 server[4];  // the address that the agent dialed
  __u64 port;       // and its port, in host order
  __u64 network;    // the agent's namespace
  __u64 until;
  // The namespace, port and cgroup that last received from this flow. The port is cleared when a direct
  // client with the same address and port sends there, so that replies go to the latest sender.
  __u64 heard_in;
  __u32 heard_at;
  __u32 direct_at;  // another port of that cgroup, to which such a direct client has sent since
  __u64 heard_by;
};

// By the port of the agent's socket, in network order.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, 1 << 16);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, __u32);
  __type(value, struct flow);
} flows SEC(".maps");

// A socket's key in `flows`, for the hook that cannot read its port.
struct {
  __uint(type, BPF_MAP_TYPE_SK_STORAGE);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, int);
  __type(value, __u32);
} flow_ports SEC(".maps");

// An address in two words, which fit in registers.
struct peer {
  __u64 high, low;
};

static __always_inline struct peer peer4(__u32 ip) { return (struct peer){0, pair(bpf_htonl(0xffff), ip)}; }

static __always_inline struct peer peer6(const volatile __u32* ip) {
  return (struct peer){pair(ip[0], ip[1]), pair(ip[2], ip[3])};
}

static __always_inline int is_same_peer(struct peer one, struct peer other) {
  return ((one.high ^ other.high) | (one.low ^ other.low)) == 0;
}

static __always_inline int is_flow4(const struct flow* flow) {
  return is_mapped(flow->server[0], flow->server[1], flow->server[2]);
}

// Runs when a socket that is bound to a placeholder connects. 0: the port is taken in the other family, or
// there is no memory.
static __always_inline int open_flow(struct bpf_sock_addr* call, struct peer server, const int v4) {
  const __u64 cookie = bpf_get_socket_cookie(call);
  stack_word port = pair(bpf_htons((__u16)call->sk->src_port), 0);
  const __u64 dialed = bpf_ntohs((__u16)call->user_port);
  stack_word flow[] = {0, 0, server.high, server.low, dialed, bpf_get_netns_cookie(call), FLOW_OPEN, 0, 0, 0};
#pragma unroll
  for (__u32 probe = 0; probe < SLOT_PROBES; ++probe) {
    const struct slot* slot = probe_slot(cookie, probe);
    if (!slot || slot->cookie != cookie) continue;
    const struct peer client = v4 ? peer4(slot->shown.client_v4) : peer6(slot->shown.client);
    flow[0] = client.high;
    flow[1] = client.low;
  }
  if ((flow[0] | flow[1]) == 0) return 1;  // not the agent's socket
  const struct flow* before = lookup(&flows, &port);
  if (before) {
    if (before->until == FLOW_OPEN && is_flow4(before) != v4) return 0;
    // A socket that connects again resumes its flow, to which the application may be sending.
    if (call->sk->state == BPF_TCP_ESTABLISHED) {
      flow[7] = before->heard_in;
      flow[8] = pair(before->heard_at, before->direct_at);
      flow[9] = before->heard_by;
    }
  }
  if (!bpf_sk_storage_get(&flow_ports, call->sk, (void*)&port, BPF_SK_STORAGE_GET_F_CREATE)) return 0;
  return bpf_map_update_elem(&flows, (const void*)&port, (const void*)flow, BPF_ANY) == 0;
}

SEC("cgroup/sock_release")
int close_flow(struct bpf_sock* socket) {
  if (socket->protocol != IPPROTO_UDP) return 1;
  const __u32* port = bpf_sk_storage_get(&flow_ports, socket, 0, 0);
  if (!port) return 1;
  struct flow* flow = lookup32(&flows, *port);
  if (flow) flow->until = bpf_ktime_get_ns() + FLOW_LINGER_NS;
  return 1;
}

// A reply from another port of the same unit cannot be delivered, but must not leave the host either.
static __always_inline int is_heard_by(const struct flow* flow, struct bpf_sock_addr* call) {
  if (flow->heard_at == 0 || flow->heard_in != bpf_get_netns_cookie(call)) return 0;
  const __u32 port = call->sk->src_port;
  if (flow->direct_at != 0 && flow->direct_at == port) return 0;
  return flow->heard_at == port || flow->heard_by == bpf_get_current_cgroup_id();
}

// Whether the application is sending to `to` because of what it received from this flow.
static __always_inline int is_reply(const struct flow* flow, struct bpf_sock_addr* call, struct peer to) {
  return is_same_peer(peer6(flow->client), to) && is_heard_by(flow, call) && bpf_ktime_get_ns() < flow->until;
}

// The same, for a datagram that the caller then redirects.
static __always_inline int take_reply(struct flow* flow, struct bpf_sock_addr* call, struct peer to) {
  if (!is_reply(flow, call, to)) return 0;
  if (flow->until != FLOW_OPEN) flow->until = bpf_ktime_get_ns() + FLOW_LINGER_NS;
  return 1;
}

// Other namespaces can forge the placeholder, so they count only until one has received, as a container does.
static __always_inline int may_receive(const struct flow* flow, struct bpf_sock_addr* call) {
  const __u64 network = bpf_get_netns_cookie(call);
  if (network == flow->network) return call->sk->src_port == flow->port;
  return flow->heard_in == 0 || flow->heard_in == network;
}

// For a datagram from `from`, at the flow's port. Returns whether it is the flow's.
static __always_inline int hear(struct flow* flow, struct bpf_sock_addr* call, struct peer from, int v4) {
  const struct peer placeholder =
      v4 ? peer4(bpf_htonl(PLACEHOLDERS | 1))
         : (struct peer){pair(bpf_htonl(0x01000000), bpf_htonl(1)), pair(0, bpf_htonl(1))};
  if (!is_same_peer(from, placeholder)) {
    // Another unit may have the same port at another address.
    if (!is_reply(flow, call, from) || flow->heard_by != bpf_get_current_cgroup_id()) return 0;
    if (flow->heard_at == call->sk->src_port)
      flow->heard_at = flow->direct_at = 0;
    else
      flow->direct_at = call->sk->src_port;
    return 0;
  }
  if (flow->until != FLOW_OPEN || !may_receive(flow, call)) return 0;
  flow->heard_at = call->sk->src_port;
  flow->direct_at = 0;
  flow->heard_in = bpf_get_netns_cookie(call);
  flow->heard_by = bpf_get_current_cgroup_id();
  return 1;
}

static __always_inline int datagram_from4(struct bpf_sock_addr* call) {
  struct flow* flow = lookup32(&flows, call->user_port);
  if (flow && is_flow4(flow) && hear(flow, call, peer4(call->user_ip4), 1)) call->user_ip4 = flow->client[3];
  return 1;
}

static __always_inline int datagram_from6(struct bpf_sock_addr* call) {
  struct flow* flow = lookup32(&flows, call->user_port);
  if (flow && hear(flow, call, peer6(call->user_ip6), is_flow4(flow))) show6(call, flow->client);
  return 1;
}

SEC("cgroup/recvmsg4")
int receive4(struct bpf_sock_addr* call) { return datagram_from4(call); }

SEC("cgroup/recvmsg6")
int receive6(struct bpf_sock_addr* call) { return datagram_from6(call); }

static __always_inline void to_placeholder6(volatile struct bpf_sock_addr* call, int v4) {
  call->user_ip6[0] = v4 ? 0 : bpf_htonl(0x01000000);
  call->user_ip6[1] = v4 ? 0 : bpf_htonl(1);
  call->user_ip6[2] = v4 ? bpf_htonl(0xffff) : 0;
  call->user_ip6[3] = v4 ? bpf_htonl(PLACEHOLDERS | 1) : bpf_htonl(1);
}

// A reply must come from the address that the agent dialed, which the route would not choose. No socket may
// borrow the placeholder through IP_PKTINFO, because it could then pose as a flow. IPv6 sockets also pass
// here when they send to IPv4.
SEC("cgroup/sendmsg4")
int send4(struct bpf_sock_addr* call) {
  const __u32 source = call->msg_src_ip4;
  if (is_placeholder4(source)) return source == call->sk->src_ip4;
  struct flow* flow = lookup32(&flows, call->user_port);
  if (!flow || !is_flow4(flow) || !take_reply(flow, call, peer4(call->user_ip4))) return 1;
  call->user_ip4 = bpf_htonl(PLACEHOLDERS | 1);
  if (source == 0 && flow->heard_in == flow->network) call->msg_src_ip4 = flow->server[3];
  return 1;
}

SEC("cgroup/sendmsg6")
int send6(struct bpf_sock_addr* context) {
  volatile struct bpf_sock_addr* call = context;
  const __u32 first = call->msg_src_ip6[0], second = call->msg_src_ip6[1];
  const __u32 third = call->msg_src_ip6[2], last = call->msg_src_ip6[3];
  if (is_placeholder6(first, second, third, last))
    return is_same_peer(peer6(call->msg_src_ip6), peer6(context->sk->src_ip6));
  struct flow* flow = lookup32(&flows, call->user_port);
  if (!flow || is_flow4(flow) || !take_reply(flow, context, peer6(call->user_ip6))) return 1;
  to_placeholder6(call, 0);
  if ((first | second | third | last) != 0 || flow->heard_in != flow->network) return 1;
  call->msg_src_ip6[0] = flow->server[0];
  call->msg_src_ip6[1] = flow->server[1];
  call->msg_src_ip6[2] = flow->server[2];
  call->msg_src_ip6[3] = flow->server[3];
  return 1;
}

// These also serve an application that connects its socket to the client that it has just heard.
SEC("cgroup/connect4")
int connect_udp4(struct bpf_sock_addr* call) {
  if (call->protocol != IPPROTO_UDP) return 1;
  if (is_placeholder4(call->sk->src_ip4)) return open_flow(call, peer4(call->user_ip4), 1);
  struct flow* flow = lookup32(&flows, call->user_port);
  if (flow && is_flow4(flow) && take_reply(flow, call, peer4(call->user_ip4)))
    call->user_ip4 = bpf_htonl(PLACEHOLDERS | 1);
  return 1;
}

SEC("cgroup/connect6")
int connect_udp6(struct bpf_sock_addr* call) {
  if (call->protocol != IPPROTO_UDP) return 1;
  const volatile __u32* own = call->sk->src_ip6;
  if (is_placeholder6(own[0], own[1], own[2], own[3])) return open_flow(call, peer6(call->user_ip6), 0);
  struct flow* flow = lookup32(&flows, call->user_port);
  if (!flow || !take_reply(flow, call, peer6(call->user_ip6))) return 1;
  if (is_flow4(flow))
    to_placeholder6(call, 1);
  else
    to_placeholder6(call, 0);
  return 1;
}
