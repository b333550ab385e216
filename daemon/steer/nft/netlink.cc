#include "daemon/steer/nft/netlink.h"

#include <sys/socket.h>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>

#include "net/host/netlink_error.h"

namespace mesh::steer {

int netlink_request(int protocol, std::span<const std::byte> message, std::span<std::byte> into) {
  struct {
    nlmsghdr header;
    std::array<char, sizeof(nlmsgerr)> payload;
  } response{};
  const UniqueFd kernel(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, protocol));
  // The kernel queues its response before send() returns.
  if (!kernel || ::send(kernel.get(), message.data(), message.size(), 0) < 0 ||
      (!into.empty() && ::recv(kernel.get(), into.data(), into.size(), MSG_PEEK) < 0) ||
      ::recv(kernel.get(), &response, sizeof response, 0) < 0)
    return errno;
  return response.header.nlmsg_type == NLMSG_ERROR ? net::netlink_errno(std::string_view(response.payload))
                                                   : 0;
}

NetlinkWatch NetlinkWatch::deleted_nft_tables() {
  return NetlinkWatch({.protocol = NETLINK_NETFILTER,
                       .groups = 1U << (NFNLGRP_NFTABLES - 1),
                       .message_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_DELTABLE});
}

NetlinkWatch NetlinkWatch::addresses() {
  return NetlinkWatch({.protocol = NETLINK_ROUTE, .groups = RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR});
}

NetlinkWatch::NetlinkWatch(const Subscription& subscription)
    : socket_(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, subscription.protocol)),
      message_type_(subscription.message_type) {
  sockaddr_nl name{};
  name.nl_family = AF_NETLINK;
  name.nl_groups = subscription.groups;
  if (socket_ && ::bind(socket_.get(), reinterpret_cast<const sockaddr*>(&name), sizeof name) != 0)
    socket_.reset();
}

bool NetlinkWatch::changed() const {
  constexpr int kReadsPerCall = 256;
  std::array<char, 16384> buffer{};
  bool relevant = false;
  for (int n = 0; n < kReadsPerCall; ++n) {
    const ssize_t size = ::recv(socket_.get(), buffer.data(), buffer.size(), 0);
    if (size < 0 && errno != ENOBUFS) break;
    if (size < 0) relevant = true;
    nlmsghdr header{};
    for (ssize_t at = 0; at + NLMSG_HDRLEN <= size; at += NLMSG_ALIGN(header.nlmsg_len)) {
      std::memcpy(&header, buffer.data() + at, sizeof header);
      if (header.nlmsg_len < sizeof header) break;
      if (message_type_ == 0 || header.nlmsg_type == message_type_) relevant = true;
    }
  }
  return relevant;
}

}  // namespace mesh::steer
