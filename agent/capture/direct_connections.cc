#include "agent/capture/direct_connections.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <map>
#include <string_view>

#include "base/os/fd.h"
#include "net/host/own_address.h"
#include "net/host/sock_diag.h"
#include "net/socket/client_address.h"

namespace mesh::agent {
namespace {

constexpr Duration kTimeWaitLength = seconds(60);  // TCP_TIMEWAIT_LEN
constexpr std::uint32_t kHeldTcpStates = 1U << TCP_ESTABLISHED | 1U << TCP_FIN_WAIT1 | 1U << TCP_FIN_WAIT2 |
                                         1U << TCP_CLOSE_WAIT | 1U << TCP_LAST_ACK | 1U << TCP_CLOSING;

net::Address diag_address(std::uint8_t family, std::span<const __be32, 4> ip, __be16 port) {
  if (family == AF_INET) return {net::IpAddress::v4(ntohl(ip[0])), ntohs(port)};
  std::array<std::uint8_t, 16> bytes{};
  std::memcpy(bytes.data(), ip.data(), bytes.size());
  return {net::IpAddress::v6(bytes), ntohs(port)};
}

std::uint64_t diag_cgroup(std::string_view attributes) {
  std::uint64_t id = 0;
  for (rtattr head{}; attributes.size() >= sizeof head;) {
    std::memcpy(&head, attributes.data(), sizeof head);
    if (head.rta_len < sizeof head || head.rta_len > attributes.size()) break;
    if (head.rta_type == INET_DIAG_CGROUP_ID && head.rta_len >= sizeof head + sizeof id)
      std::memcpy(&id, &attributes[sizeof head], sizeof id);
    attributes.remove_prefix(std::min<std::size_t>(RTA_ALIGN(head.rta_len), attributes.size()));
  }
  return id;
}

// REQUIRES that the body holds an inet_diag_msg.
TcpConnection diag_connection(std::string_view body) {
  inet_diag_msg socket{};
  std::memcpy(&socket, body.data(), sizeof socket);
  TcpConnection out{.local = diag_address(socket.idiag_family, socket.id.idiag_src, socket.id.idiag_sport),
                    .remote = diag_address(socket.idiag_family, socket.id.idiag_dst, socket.id.idiag_dport),
                    .uid = socket.idiag_uid,
                    .cgroup = diag_cgroup(body.substr(sizeof socket))};
  if (socket.idiag_state != TCP_ESTABLISHED)
    out.stage = socket.idiag_inode != 0 ? TcpStage::HalfClosed : TcpStage::Closed;
  if (socket.idiag_state == TCP_TIME_WAIT)
    out.closed_ago = std::max(kTimeWaitLength - milliseconds(socket.idiag_expires), Duration{});
  return out;
}

}  // namespace

Result<std::vector<TcpConnection>> list_tcp_connections(
    const std::function<bool(const TcpConnection&)>& wanted, ClosedConnections closed) {
  const bool with_closed = closed == ClosedConnections::Include;
  std::vector<TcpConnection> found;
  const net::OnDiagSocket visit = [&](std::string_view socket) {
    const TcpConnection one = diag_connection(socket);
    if ((with_closed || one.stage != TcpStage::Closed) && found.size() <= kListedConnectionsMax &&
        wanted(one))
      found.push_back(one);
  };
  const UniqueFd netlink(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  if (!netlink) return io_error("listing TCP connections", errno);
  std::uint32_t sequence = 0;
  inet_diag_req_v2 query{};
  query.sdiag_protocol = IPPROTO_TCP;
  query.idiag_states = kHeldTcpStates | (with_closed ? 1U << TCP_TIME_WAIT : 0U);
  for (const int family : {AF_INET, AF_INET6}) {
    query.sdiag_family = static_cast<std::uint8_t>(family);
    MESH_TRY_STATUS(net::dump_sockets(netlink, ++sequence, query, visit));
  }
  if (found.size() > kListedConnectionsMax)
    return error(Code::Overloaded, "cannot list more than {} TCP connections", kListedConnectionsMax);
  return found;
}

std::optional<TcpConnection> parse_diag_message(std::string_view message) {
  std::optional<TcpConnection> found;
  (void)net::read_socket_dump(message, IPPROTO_TCP,
                              [&found](std::string_view socket) { found = diag_connection(socket); });
  return found;
}

Result<OwnAddresses> OwnAddresses::read() {
  MESH_TRY(assigned, net::assigned_addresses());
  std::set<net::IpAddress> ips;
  for (const net::AssignedAddress& one : assigned) ips.insert(one.ip);
  return OwnAddresses(std::move(ips));
}

bool OwnAddresses::is_other_host(const net::IpAddress& ip) const {
  return !ip.is_loopback() && !ip.is_any() && !net::is_synthetic_client(ip) && !assigned_.contains(ip);
}

std::vector<DirectClient> group_by_client(std::span<const TcpConnection> connections,
                                          const OwnAddresses& own) {
  std::map<std::pair<net::IpAddress, net::Address>, DirectClient> clients;
  for (const TcpConnection& one : connections) {
    if (!own.is_other_host(one.remote.ip) || one.remote.ip == one.local.ip) continue;
    DirectClient& client = clients[{one.remote.ip, one.local}];
    client.client = one.remote.ip;
    client.local = one.local;
    if (one.stage == TcpStage::Open) ++client.open;
    if (one.stage == TcpStage::HalfClosed) ++client.half_closed;
    if (one.stage != TcpStage::Closed) continue;
    ++client.closed;
    client.last_closed_ago = std::min(client.last_closed_ago.value_or(one.closed_ago), one.closed_ago);
  }
  std::vector<DirectClient> out;
  out.reserve(clients.size());
  for (const auto& [key, client] : clients) out.push_back(client);
  return out;
}

Result<std::vector<DirectClient>> list_direct_clients(const std::set<std::uint16_t>& ports,
                                                      ClosedConnections closed) {
  if (ports.empty()) return std::vector<DirectClient>();
  MESH_TRY(own, OwnAddresses::read());
  const auto is_direct = [&](const TcpConnection& one) {
    return ports.contains(one.local.port) && own.is_other_host(one.remote.ip);
  };
  MESH_TRY(connections, list_tcp_connections(is_direct, closed));
  return group_by_client(connections, own);
}

}  // namespace mesh::agent
