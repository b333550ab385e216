#include "net/host/socket_owner.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <net/if.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <map>

#include "base/clock.h"
#include "base/os/uninitialized.h"
#include "net/host/netlink_error.h"
#include "net/host/own_address.h"
#include "net/host/sock_diag.h"
#include "net/socket/sockets.h"

namespace mesh::net {

namespace {

constexpr std::size_t kAnswerBytesMax = 8192;  // one socket with its attributes takes some 300
constexpr int kStaleAnswersMax = 16;

struct DiagRequest {
  nlmsghdr head;
  inet_diag_req_v2 body;
};

// The kernel's form of one end: IPv4 in the first word, else all four.
void put_ip(__be32 (&out)[4], const IpAddress& ip) {
  static_assert(sizeof out == 16);
  std::memcpy(out, ip.bytes().data(), ip.is_v4() ? 4 : 16);
}

IpAddress ip_of(unsigned family, const __be32 (&words)[4]) {
  std::array<std::uint8_t, 16> bytes{};
  std::memcpy(bytes.data(), words, bytes.size());
  if (family == AF_INET6) return IpAddress::v6(bytes);  // a v4-mapped one becomes IPv4
  return IpAddress::v4(ntohl(words[0]));
}

// The attribute's value; 0: it is not there.
template <class Value>
Value attribute_of(int type, const char* attributes, std::size_t size) {
  Value value{};
  while (size >= sizeof(rtattr)) {
    rtattr attribute;
    std::memcpy(&attribute, attributes, sizeof attribute);
    if (attribute.rta_len < sizeof attribute || attribute.rta_len > size) break;
    if (attribute.rta_type == type && attribute.rta_len >= RTA_LENGTH(sizeof value)) std::memcpy(&value, attributes + RTA_LENGTH(0), sizeof value);
    const std::size_t step = std::min<std::size_t>(RTA_ALIGN(attribute.rta_len), size);
    attributes += step;
    size -= step;
  }
  return value;
}

SocketFacts facts_of(const inet_diag_msg& found, const char* attributes, std::size_t size) {
  SocketFacts facts;
  facts.inode = found.idiag_inode;
  facts.wildcard = ip_of(found.idiag_family, found.id.idiag_src).is_any();
  facts.device = found.id.idiag_if;
  facts.accept_queue_full = found.idiag_state == TCP_LISTEN && found.idiag_rqueue > found.idiag_wqueue;
  if (found.idiag_state == TCP_LISTEN) facts.accept_queue = found.idiag_rqueue;
  // Of a socket that no process holds, older kernels say uid 0.
  if (found.idiag_inode != 0 || found.idiag_uid != 0) facts.uid = found.idiag_uid;
  if (const auto id = attribute_of<std::uint64_t>(INET_DIAG_CGROUP_ID, attributes, size); id != 0) facts.cgroup_id = id;
  const auto memory = attribute_of<std::array<std::uint32_t, SK_MEMINFO_RCVBUF + 1>>(INET_DIAG_SKMEMINFO, attributes, size);
  facts.receive_queue = memory[SK_MEMINFO_RMEM_ALLOC];
  facts.receive_buffer = memory[SK_MEMINFO_RCVBUF];
  return facts;
}

bool holds_a_process(unsigned state) {
  return state == TCP_ESTABLISHED || state == TCP_FIN_WAIT1 || state == TCP_FIN_WAIT2 || state == TCP_CLOSE_WAIT ||
         state == TCP_LAST_ACK || state == TCP_CLOSING;
}

constexpr std::uint32_t kListedStates = 1u << TCP_LISTEN | 1u << TCP_SYN_SENT | 1u << TCP_ESTABLISHED | 1u << TCP_FIN_WAIT1 | 1u << TCP_FIN_WAIT2 |
                                        1u << TCP_CLOSE_WAIT | 1u << TCP_LAST_ACK | 1u << TCP_CLOSING;

// From one message's body of that size.
SocketEntry entry_of(const char* body, std::size_t size) {
  inet_diag_msg found;
  std::memcpy(&found, body, sizeof found);
  const std::size_t before = std::min<std::size_t>(NLMSG_ALIGN(sizeof found), size);
  const unsigned family = found.idiag_family;
  return {.local = {ip_of(family, found.id.idiag_src), ntohs(found.id.idiag_sport)},
          .remote = {ip_of(family, found.id.idiag_dst), ntohs(found.id.idiag_dport)},
          .listening = found.idiag_state == TCP_LISTEN || found.idiag_state == TCP_CLOSE,  // only UDP is listed in the latter
          .v6_only = attribute_of<std::uint8_t>(INET_DIAG_SKV6ONLY, body + before, size - before) != 0,
          .facts = facts_of(found, body + before, size - before)};
}

// The interface on which this host's own packets to `ip` arrive. A lookup without it misses a socket that is bound to it.
std::uint32_t arrival_device(const IpAddress& ip) {
  if (ip.is_loopback() || ip.is_any()) return kLoopbackDevice;
  thread_local std::vector<AssignedAddress> addresses;
  thread_local std::map<std::string, std::uint32_t> devices;
  thread_local MonoTime expires{};
  if (const MonoTime now = mono_now(); now >= expires) {
    expires = now + seconds(1);
    if (auto assigned = assigned_addresses(); assigned.ok()) addresses = std::move(*assigned);
    devices.clear();
  }
  const auto own = std::ranges::find(addresses, ip, &AssignedAddress::ip);
  if (own == addresses.end()) return kLoopbackDevice;
  std::uint32_t& device = devices[own->interface];
  if (device == 0) device = if_nametoindex(own->interface.c_str());
  return device;
}

}  // namespace

struct SocketOwner::Question {
  Address near;       // the socket looked for
  Address far;        // its peer; for a listener 0.0.0.0:0
  bool listening = false;
  bool udp = false;

  [[nodiscard]] std::string what() const {
    return listening ? fmt::format("a listener at {}", near.to_string())
                     : fmt::format("a socket from {} to {}", near.to_string(), far.to_string());
  }
  [[nodiscard]] DiagRequest request(std::uint32_t sequence) const {
    DiagRequest out{};
    out.head.nlmsg_len = sizeof out;
    out.head.nlmsg_type = SOCK_DIAG_BY_FAMILY;
    out.head.nlmsg_flags = NLM_F_REQUEST;
    out.head.nlmsg_seq = sequence;
    out.body.sdiag_family = near.ip.is_v4() ? AF_INET : AF_INET6;
    out.body.sdiag_protocol = IPPROTO_TCP;
    out.body.id.idiag_sport = htons(near.port);
    out.body.id.idiag_dport = htons(far.port);
    put_ip(out.body.id.idiag_src, near.ip);
    put_ip(out.body.id.idiag_dst, far.ip);
    if (udp || listening) out.body.id.idiag_if = arrival_device(near.ip);
    if (udp) {  // this lookup takes the ends of an incoming datagram
      out.body.sdiag_protocol = IPPROTO_UDP;
      out.body.idiag_ext = 1U << (INET_DIAG_SKMEMINFO - 1);
      std::swap(out.body.id.idiag_sport, out.body.id.idiag_dport);
      std::swap(out.body.id.idiag_src, out.body.id.idiag_dst);
    }
    out.body.id.idiag_cookie[0] = INET_DIAG_NOCOOKIE;
    out.body.id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
    return out;
  }
  // The kernel falls back to a listener when the connection is gone, and shows TIME-WAIT sockets as owned by root.
  [[nodiscard]] bool answered_by(const inet_diag_msg& found) const {
    if (ntohs(found.id.idiag_sport) != near.port) return false;
    if (udp) return true;
    if (listening) return found.idiag_state == TCP_LISTEN;
    return holds_a_process(found.idiag_state) && ntohs(found.id.idiag_dport) == far.port &&
           ip_of(found.idiag_family, found.id.idiag_src) == near.ip &&
           ip_of(found.idiag_family, found.id.idiag_dst) == far.ip;
  }
};

Result<SocketOwner> SocketOwner::open() {
  UniqueFd fd(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG));
  if (!fd) return socket_error("netlink socket for sock_diag", errno);
  // Errors come without the request that caused them.
  const int on = 1;
  setsockopt(fd.get(), SOL_NETLINK, NETLINK_CAP_ACK, &on, sizeof on);
  return SocketOwner(std::move(fd));
}

Result<SocketFacts> SocketOwner::client_of(const Ends& ends) {
  return ask({.near = ends.client, .far = ends.dialled});
}

Result<SocketFacts> SocketOwner::sender_of(const Ends& ends) {
  return ask({.near = ends.client, .far = ends.dialled, .udp = true});
}

Result<SocketFacts> SocketOwner::listener_at(const Address& where) {
  const IpAddress none = where.ip.is_v4() ? IpAddress() : IpAddress::v6({});
  return ask({.near = where, .far = {none, 0}, .listening = true});
}

Result<SocketFacts> SocketOwner::ask(const Question& question) {
  MESH_TRY_STATUS(check_diag_support(fd_, ++sequence_, question.udp ? IPPROTO_UDP : IPPROTO_TCP));
  const DiagRequest request = question.request(++sequence_);
  if (::send(fd_.get(), &request, sizeof request, MSG_DONTWAIT | MSG_NOSIGNAL) < 0) return socket_error("sock_diag", errno);
  alignas(nlmsghdr) MESH_UNINITIALIZED std::array<char, kAnswerBytesMax> answer;
  for (int n = 0; n < kStaleAnswersMax; ++n) {
    const ssize_t size = ::recv(fd_.get(), answer.data(), answer.size(), MSG_DONTWAIT);
    if (size < 0) return socket_error("sock_diag", errno);
    nlmsghdr head;
    if (static_cast<std::size_t>(size) < sizeof head) return error(Code::Io, "sock_diag: the response has no header");
    std::memcpy(&head, answer.data(), sizeof head);
    if (head.nlmsg_seq != sequence_) continue;
    const std::size_t length = std::min<std::size_t>(head.nlmsg_len, static_cast<std::size_t>(size));
    if (head.nlmsg_type == NLMSG_ERROR && length >= NLMSG_LENGTH(sizeof(int))) {
      const int failure = netlink_errno({answer.data() + NLMSG_HDRLEN, length - NLMSG_HDRLEN});
      if (failure == ENOENT) return error(Code::NotFound, "cannot find {} on this host", question.what());
      return socket_error("sock_diag", failure);
    }
    inet_diag_msg found;
    if (head.nlmsg_type != SOCK_DIAG_BY_FAMILY || length < NLMSG_LENGTH(sizeof found))
      return error(Code::Io, "sock_diag: unexpected response of type {} and {} bytes", head.nlmsg_type, length);
    std::memcpy(&found, answer.data() + NLMSG_HDRLEN, sizeof found);
    if (!question.answered_by(found)) return error(Code::NotFound, "{} no longer exists on this host", question.what());
    const std::size_t before = NLMSG_LENGTH(NLMSG_ALIGN(sizeof found));
    return facts_of(found, answer.data() + std::min(before, length), length - std::min(before, length));
  }
  return error(Code::Io, "sock_diag: received only stale responses");
}

Result<std::vector<SocketEntry>> SocketOwner::sockets() {
  std::vector<SocketEntry> all;
  MESH_TRY_STATUS(list(IPPROTO_TCP, AF_INET, all));
  MESH_TRY_STATUS(list(IPPROTO_TCP, AF_INET6, all));
  return all;
}

Result<std::vector<SocketEntry>> SocketOwner::udp_sockets() {
  std::vector<SocketEntry> all;
  MESH_TRY_STATUS(list(IPPROTO_UDP, AF_INET, all));
  MESH_TRY_STATUS(list(IPPROTO_UDP, AF_INET6, all));
  return all;
}

Result<std::vector<SocketEntry>> SocketOwner::listeners() {
  std::vector<SocketEntry> all;
  MESH_TRY_STATUS(list(IPPROTO_TCP, AF_INET, all, true));
  MESH_TRY_STATUS(list(IPPROTO_TCP, AF_INET6, all, true));
  return all;
}

Status SocketOwner::list(std::uint8_t protocol, std::uint8_t family, std::vector<SocketEntry>& into, bool only_listeners) {
  inet_diag_req_v2 query{};
  query.sdiag_family = family;
  query.sdiag_protocol = protocol;
  query.idiag_states = protocol == IPPROTO_UDP ? 1u << TCP_CLOSE | 1u << TCP_ESTABLISHED : kListedStates;
  if (only_listeners) query.idiag_states = 1u << TCP_LISTEN;
  return dump_sockets(fd_, ++sequence_, query,
                      [&into](std::string_view socket) { into.push_back(entry_of(socket.data(), socket.size())); });
}

}  // namespace mesh::net
