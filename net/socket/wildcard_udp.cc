#include "net/socket/wildcard_udp.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "net/socket/sockets.h"

namespace mesh::net {
namespace {

constexpr std::size_t kWildcardBatchMax = 16;
constexpr std::size_t kWildcardSlotBytes = std::size_t{64} * 1024;  // only the pages in use become resident

struct PacketInfoSpace {
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(in6_pktinfo))> bytes{};
};

// A broadcast or multicast address cannot be a source. For IPv4, ipi_spec_dst already accounts for that.
ReturnPath return_path_of(const msghdr& message) {
  ReturnPath path;
  path.client =
      from_socket_name(static_cast<const sockaddr*>(message.msg_name), message.msg_namelen).address();
  const cmsghdr* option = CMSG_FIRSTHDR(&message);
  if (option == nullptr) return path;
  if (option->cmsg_level == IPPROTO_IP && option->cmsg_type == IP_PKTINFO) {
    in_pktinfo info{};
    std::memcpy(&info, CMSG_DATA(option), sizeof info);
    path.source = IpAddress::v4(ntohl(info.ipi_spec_dst.s_addr));
  } else if (option->cmsg_level == IPPROTO_IPV6 && option->cmsg_type == IPV6_PKTINFO) {
    in6_pktinfo info{};
    std::memcpy(&info, CMSG_DATA(option), sizeof info);
    std::array<std::uint8_t, sizeof info.ipi6_addr> bytes{};
    std::memcpy(bytes.data(), &info.ipi6_addr, bytes.size());
    if (const IpAddress queried = IpAddress::v6(bytes); !queried.is_multicast()) path.source = queried;
    if (path.source.is_link_local() || path.client.ip.is_link_local()) path.interface = info.ipi6_ifindex;
  }
  return path;
}

template <class Info>
void attach_packet_info(msghdr& message, PacketInfoSpace& space, int level, int type, const Info& info) {
  message.msg_control = space.bytes.data();
  message.msg_controllen = CMSG_SPACE(sizeof info);
  auto* option = static_cast<cmsghdr*>(message.msg_control);
  option->cmsg_level = level;
  option->cmsg_type = type;
  option->cmsg_len = CMSG_LEN(sizeof info);
  std::memcpy(CMSG_DATA(option), &info, sizeof info);
}

}  // namespace

WildcardUdpSocket::WildcardUdpSocket(UniqueFd socket, Counter dropped, OnDatagram on_datagram)
    : socket_(std::move(socket)),
      local_(local_endpoint(socket_.get()).address()),
      dropped_(dropped),
      on_datagram_(std::move(on_datagram)),
      buffer_(std::make_unique_for_overwrite<char[]>(kWildcardBatchMax * kWildcardSlotBytes)) {}

Result<std::unique_ptr<WildcardUdpSocket>> WildcardUdpSocket::bind(Loop& loop, const Address& where,
                                                                   const UdpOptions& options,
                                                                   OnDatagram on_datagram) {
  MESH_TRY(fd, bind_socket(where, {.type = SOCK_DGRAM, .reuse_port = options.reuse_port})
                   .context("while binding UDP {}", where.to_string()));
  const auto set = [descriptor = fd.get()](int level, int name, int value) {
    return setsockopt(descriptor, level, name, &value, sizeof value) == 0;
  };
  if (!(where.ip.is_v4() ? set(IPPROTO_IP, IP_PKTINFO, 1) : set(IPPROTO_IPV6, IPV6_RECVPKTINFO, 1)))
    return socket_error("request the destination of datagrams", errno);
  if (options.receive_buffer_bytes > 0) (void)set(SOL_SOCKET, SO_RCVBUF, options.receive_buffer_bytes);
  (void)set(SOL_SOCKET, SO_SNDBUF, static_cast<int>(kUdpQueueBytesMax));  // it is the only queue
  std::unique_ptr<WildcardUdpSocket> socket(
      new WildcardUdpSocket(std::move(fd), options.dropped, std::move(on_datagram)));
  MESH_TRY(readable,
           Readable::watch(loop, socket->socket_.get(), [self = socket.get()] { self->receive(); }));
  socket->readable_ = std::move(readable);
  return socket;
}

// Reads one batch. The loop calls again if there is more.
void WildcardUdpSocket::receive() {
  std::array<sockaddr_in6, kWildcardBatchMax> names{};
  std::array<PacketInfoSpace, kWildcardBatchMax> infos{};
  std::array<iovec, kWildcardBatchMax> slots{};
  std::array<mmsghdr, kWildcardBatchMax> messages{};
  for (std::size_t i = 0; i < kWildcardBatchMax; ++i) {
    slots[i] = {buffer_.get() + (i * kWildcardSlotBytes), kWildcardSlotBytes};
    msghdr& message = messages[i].msg_hdr;
    message.msg_name = &names[i];
    message.msg_namelen = sizeof names[i];
    message.msg_iov = &slots[i];
    message.msg_iovlen = 1;
    message.msg_control = infos[i].bytes.data();
    message.msg_controllen = infos[i].bytes.size();
  }
  const int count = recvmmsg(socket_.get(), messages.data(), kWildcardBatchMax, MSG_DONTWAIT, nullptr);
  for (std::size_t i = 0; std::cmp_less(i, count); ++i) {
    const ByteView data(static_cast<const char*>(slots[i].iov_base), messages[i].msg_len);
    on_datagram_(return_path_of(messages[i].msg_hdr), data);
  }
}

void WildcardUdpSocket::reply(const ReturnPath& path, ByteView data) {
  SocketName name = to_socket_name(path.client);
  iovec piece{const_cast<char*>(data.data()), data.size()};
  msghdr message{};
  message.msg_name = &name.storage;
  message.msg_namelen = name.size;
  message.msg_iov = &piece;
  message.msg_iovlen = 1;
  PacketInfoSpace space;
  if (local_.ip.is_v4()) {
    in_pktinfo info{};
    info.ipi_spec_dst.s_addr = htonl(path.source.v4_value());
    attach_packet_info(message, space, IPPROTO_IP, IP_PKTINFO, info);
  } else {
    in6_pktinfo info{};
    std::memcpy(&info.ipi6_addr, path.source.bytes().data(), sizeof info.ipi6_addr);
    info.ipi6_ifindex = path.interface;
    attach_packet_info(message, space, IPPROTO_IPV6, IPV6_PKTINFO, info);
  }
  if (sendmsg(socket_.get(), &message, MSG_DONTWAIT | MSG_NOSIGNAL) < 0) dropped_.add();
}

}  // namespace mesh::net
