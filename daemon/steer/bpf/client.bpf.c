// Shows an application the address of the client for which the agent connects to it
// (docs/internals/formats/steer.md). Must pass the verifier of kernels from 5.10.
//
// The addresses move from the agent's table to `handshakes` when its end of the connection is established,
// and from there into the accepted socket. They then last as long as that socket, whatever the agent does.
#include "daemon/steer/bpf/client.bpf.h"

#include "daemon/steer/bpf/client_udp.bpf.h"

#define HANDSHAKES_MAX 16384

// Both ends know the sequence numbers. Unlike addresses, they are unpredictable, differ between network
// namespaces and survive NAT.
struct handshake {
  __u32 client_sequence;
  __u32 server_sequence;
};

// An entry stays only while the listener delays the handshake, as with TCP_DEFER_ACCEPT or a full queue.
struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, HANDSHAKES_MAX);
  __type(key, struct handshake);
  __type(value, struct shown);
} handshakes SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_SK_STORAGE);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, int);
  __type(value, struct shown);
} accepted SEC(".maps");

static __always_inline void on_connected(volatile struct bpf_sock_ops* socket) {
  if (socket->family == FAMILY_IPV4 ? !is_placeholder4(socket->local_ip4)
                                    : !is_placeholder6(socket->local_ip6[0], socket->local_ip6[1],
                                                       socket->local_ip6[2], socket->local_ip6[3]))
    return;
  const __u64 cookie = bpf_get_socket_cookie((void*)socket);
  stack_word handshake = pair(socket->snd_una, socket->rcv_nxt);
#pragma unroll
  for (__u32 probe = 0; probe < SLOT_PROBES; ++probe) {
    const struct slot* slot = probe_slot(cookie, probe);
    if (!slot || slot->cookie != cookie) continue;
    bpf_map_update_elem(&handshakes, (const void*)&handshake, &slot->shown, BPF_ANY);
    return;
  }
}

static __always_inline void on_accepted(volatile struct bpf_sock_ops* socket) {
  if (socket->family == FAMILY_IPV4 ? !is_placeholder4(socket->remote_ip4)
                                    : !is_placeholder6(socket->remote_ip6[0], socket->remote_ip6[1],
                                                       socket->remote_ip6[2], socket->remote_ip6[3]))
    return;
  stack_word handshake = pair(socket->rcv_nxt, socket->snd_nxt);
  struct shown* shown = lookup(&handshakes, &handshake);
  if (!shown) return;
  struct bpf_sock* storage = socket->sk;
  if (storage) bpf_sk_storage_get(&accepted, storage, shown, BPF_SK_STORAGE_GET_F_CREATE);
  bpf_map_delete_elem(&handshakes, (const void*)&handshake);
}

SEC("sockops")
int established(struct bpf_sock_ops* socket) {
  const __u32 event = socket->op;
  if (event == BPF_SOCK_OPS_ACTIVE_ESTABLISHED_CB) on_connected(socket);
  if (event == BPF_SOCK_OPS_PASSIVE_ESTABLISHED_CB) on_accepted(socket);
  return 1;
}

static __always_inline const struct shown* shown_on(struct bpf_sock_addr* call) {
  return bpf_sk_storage_get(&accepted, call->sk, 0, 0);
}

// These two also run in accept().
SEC("cgroup/getpeername4")
int client4(struct bpf_sock_addr* call) {
  if (!is_placeholder4(call->user_ip4)) return 1;
  if (call->protocol == IPPROTO_UDP) return datagram_from4(call);
  const struct shown* shown = shown_on(call);
  if (shown) call->user_ip4 = shown->client_v4;
  return 1;
}

SEC("cgroup/getpeername6")
int client6(struct bpf_sock_addr* call) {
  if (!is_placeholder6(call->user_ip6[0], call->user_ip6[1], call->user_ip6[2], call->user_ip6[3])) return 1;
  if (call->protocol == IPPROTO_UDP) return datagram_from6(call);
  const struct shown* shown = shown_on(call);
  if (shown) show6(call, shown->client);
  return 1;
}

SEC("cgroup/getsockname4")
int server4(struct bpf_sock_addr* call) {
  const struct shown* shown = shown_on(call);
  if (shown && is_mapped(shown->server[0], shown->server[1], shown->server[2]))
    call->user_ip4 = shown->server[3];
  return 1;
}

SEC("cgroup/getsockname6")
int server6(struct bpf_sock_addr* call) {
  const struct shown* shown = shown_on(call);
  if (shown && (shown->server[0] | shown->server[1] | shown->server[2] | shown->server[3]) != 0)
    show6(call, shown->server);
  return 1;
}

char program_license[] SEC("license") = "Apache-2.0";
