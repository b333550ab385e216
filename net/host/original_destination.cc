#include "net/host/original_destination.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <linux/netfilter_ipv4.h>  // after netinet/in.h, which it else defines anew

#include "net/socket/sockets.h"

namespace mesh::net {

std::optional<Address> original_destination(int descriptor) {
  for (const int level : {SOL_IP, SOL_IPV6}) {  // the option has the same number in both
    sockaddr_in6 before{};
    socklen_t size = sizeof before;
    if (getsockopt(descriptor, level, SO_ORIGINAL_DST, &before, &size) == 0)
      return from_socket_name(reinterpret_cast<const sockaddr*>(&before), size).address();
  }
  return std::nullopt;
}

Status keep_syn_packets(int listener) {
  const int on = 1;
  if (setsockopt(listener, IPPROTO_TCP, TCP_SAVE_SYN, &on, sizeof on) != 0) return io_error("TCP_SAVE_SYN", errno);
  return {};
}

std::optional<Address> original_source(int descriptor, const Address& peer) {
  constexpr std::size_t kIpv6HeaderBytes = 40, kIpv6NextHeaderAt = 6, kFlagsAt = 13, kUrgentPointerAt = 18;
  std::array<std::uint8_t, 120> syn{};  // IP and TCP headers, 60 bytes each at most
  socklen_t size = syn.size();
  if (getsockopt(descriptor, IPPROTO_TCP, TCP_SAVED_SYN, syn.data(), &size) != 0) return std::nullopt;
  if (peer.ip.is_v6() && syn[kIpv6NextHeaderAt] != IPPROTO_TCP) return std::nullopt;
  const std::size_t at = (peer.ip.is_v6() ? kIpv6HeaderBytes : (syn[0] & 0xfU) * 4) + kUrgentPointerAt;
  if (size < at + 2) return std::nullopt;
  if ((syn[at - kUrgentPointerAt + kFlagsAt] & TH_URG) != 0) return std::nullopt;  // then the caller has chosen the pointer
  const auto port = static_cast<std::uint16_t>(syn[at] << 8 | syn[at + 1]);
  return Address{peer.ip, port == 0 ? peer.port : port};  // rules that cannot write to packets refuse changed ports
}

}  // namespace mesh::net
