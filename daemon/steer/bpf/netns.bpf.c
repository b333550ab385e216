// Steering inside a container's network namespace: TCP to a mesh address goes to the namespace's listener.
// Must pass the verifier of kernels from 5.10.
#include <linux/bpf.h>
#include <linux/in.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "daemon/steer/bpf/stack.bpf.h"

#define MESH_NETWORK 0x7f800000u  // 127.128.0.0
#define MESH_NETMASK 0xffc00000u  // /10
#define MESH_DNS 0x7f800035u      // 127.128.0.53
#define FAMILY_IPV4 2
#define LOOPBACK_OCTET 127

struct {
  __uint(type, BPF_MAP_TYPE_SOCKMAP);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} listener SEC(".maps");

// If it contains port 0, all ports that it does not contain are closed to other namespaces.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, 256);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, __u32);
  __type(value, __u32);
} open_ports SEC(".maps");

// A connection within the namespace goes to a loopback address or comes from the address that it calls. The
// kernel discards IPv4 packets from outside that look like this, and a forged IPv6 source gets no response.
static __always_inline int is_internal(const volatile struct bpf_sk_lookup* packet) {
  if (packet->family == FAMILY_IPV4)
    return bpf_ntohl(packet->local_ip4) >> 24 == LOOPBACK_OCTET || packet->local_ip4 == packet->remote_ip4;
  return ((packet->local_ip6[0] ^ packet->remote_ip6[0]) | (packet->local_ip6[1] ^ packet->remote_ip6[1]) |
          (packet->local_ip6[2] ^ packet->remote_ip6[2]) | (packet->local_ip6[3] ^ packet->remote_ip6[3])) ==
         0;
}

SEC("sk_lookup")
int steer_netns(struct bpf_sk_lookup* packet) {
  if (packet->protocol != IPPROTO_TCP) {
    // UDP is not carried from here. A local listener might forward it to the same address again.
    const __u32 to = bpf_ntohl(packet->local_ip4);  // 0 for IPv6
    return (to & MESH_NETMASK) != MESH_NETWORK || (to == MESH_DNS && packet->local_port == 53) ? SK_PASS
                                                                                               : SK_DROP;
  }
  if (!is_internal(packet)) {
    if (!lookup32(&open_ports, 0)) return SK_PASS;
    return lookup32(&open_ports, packet->local_port) ? SK_PASS : SK_DROP;
  }
  if (packet->family != FAMILY_IPV4) return SK_PASS;
  const __u32 address = bpf_ntohl(packet->local_ip4);
  if ((address & MESH_NETMASK) != MESH_NETWORK) return SK_PASS;
  if (address == MESH_DNS && packet->local_port == 53) return SK_PASS;  // has an ordinary listener
  struct bpf_sock* socket = lookup32(&listener, 0);
  if (!socket) return SK_DROP;
  // After a restart of the helper, two programs are attached for a moment. The newer one runs last.
  const long failure = bpf_sk_assign(packet, socket, BPF_SK_LOOKUP_F_REPLACE | BPF_SK_LOOKUP_F_NO_REUSEPORT);
  bpf_sk_release(socket);
  return failure ? SK_DROP : SK_PASS;
}

char program_license[] SEC("license") = "Apache-2.0";
