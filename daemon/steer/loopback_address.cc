#include "daemon/steer/loopback_address.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <linux/netlink.h>
#include <linux/rtnetlink.h>

#include <cerrno>

#include "daemon/steer/nft/netlink.h"
#include "net/host/own_address.h"
#include "net/mesh_range.h"

namespace mesh::steer {

namespace {

struct HostAddresses {
  bool ipv4 = false;  // other than 127.0.0.1 and ours
  bool ipv6 = false;  // other than ::1
  bool ours = false;
};

Result<HostAddresses> host_addresses() {
  MESH_TRY(all, net::assigned_addresses());
  HostAddresses found;
  for (const net::AssignedAddress& own : all) {
    if (own.ip == net::IpAddress::v4(net::kMeshNetwork))
      found.ours = true;
    else if (own.ip.is_v4())
      found.ipv4 |= own.ip != net::IpAddress::loopback();
    else
      found.ipv6 |= !own.ip.is_loopback();
  }
  return found;
}

Status change_address(std::uint16_t operation) {
  constexpr std::uint32_t kLoopbackIndex = 1;  // in every network namespace
  struct {
    nlmsghdr header;
    ifaddrmsg address;
    rtattr attribute;
    std::uint32_t ip;
  } request{};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = operation;
  request.header.nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
  request.address = {.ifa_family = AF_INET,
                     .ifa_prefixlen = 32,
                     .ifa_flags = 0,
                     .ifa_scope = RT_SCOPE_HOST,
                     .ifa_index = kLoopbackIndex};
  request.attribute = {.rta_len = RTA_LENGTH(sizeof request.ip), .rta_type = IFA_LOCAL};
  request.ip = htonl(net::kMeshNetwork);
  const int cause = netlink_request(NETLINK_ROUTE, std::as_bytes(std::span(&request, 1)));
  if (cause == 0) return {};
  return io_error(
      operation == RTM_NEWADDR ? "adding 127.128.0.0/32 to lo" : "removing 127.128.0.0/32 from lo", cause);
}

}  // namespace

Status update_loopback_address() {
  MESH_TRY(host, host_addresses());
  const bool needed = host.ipv6 && !host.ipv4;
  if (needed == host.ours) return {};
  return change_address(needed ? RTM_NEWADDR : RTM_DELADDR);
}

Status remove_loopback_address() {
  MESH_TRY(host, host_addresses());
  return host.ours ? change_address(RTM_DELADDR) : Status();
}

}  // namespace mesh::steer
