#include "net/host/sock_diag.h"

#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>

#include "base/clock.h"
#include "base/os/uninitialized.h"
#include "net/host/netlink_error.h"
#include "net/socket/sockets.h"

namespace mesh::net {
namespace {

constexpr std::size_t kSocketDumpPartBytes = std::size_t{32} * 1024;  // the kernel's limit
constexpr Duration kDiagProbeInterval = seconds(5);
constexpr std::string_view kListingSockets = "cannot list sockets";

// All zeros if there is no header.
nlmsghdr leading_netlink_header(std::string_view bytes) {
  nlmsghdr head{};
  if (bytes.size() >= sizeof head) std::memcpy(&head, bytes.data(), sizeof head);
  return head;
}

Error socket_dump_error(std::uint8_t protocol, int failure) {
  if (failure != ENOENT) return socket_error(kListingSockets, failure);
  return error(Code::Unsupported, "the kernel module {0} is not loaded; run 'modprobe {0}'",
               protocol == IPPROTO_UDP ? "udp_diag" : "tcp_diag");
}

}  // namespace

Result<bool> read_socket_dump(std::string_view part, std::uint8_t protocol, const OnDiagSocket& visit) {
  do {
    const nlmsghdr head = leading_netlink_header(part);
    if (head.nlmsg_len < sizeof head || head.nlmsg_len > part.size())
      return socket_dump_error(protocol, EBADMSG);
    const std::string_view payload = part.substr(sizeof head, head.nlmsg_len - sizeof head);
    if (head.nlmsg_type == NLMSG_DONE || head.nlmsg_type == NLMSG_ERROR) {
      if (const int failure = netlink_errno(payload); failure != 0)
        return socket_dump_error(protocol, failure);
      return true;
    }
    if (head.nlmsg_type != SOCK_DIAG_BY_FAMILY || payload.size() < sizeof(inet_diag_msg))
      return socket_dump_error(protocol, EBADMSG);
    visit(payload);
    part.remove_prefix(std::min<std::size_t>(NLMSG_ALIGN(head.nlmsg_len), part.size()));
  } while (!part.empty());
  return false;
}

// The kernel prepares each part while the previous one is read, so this never waits.
Status dump_sockets(const UniqueFd& netlink, std::uint32_t sequence, const inet_diag_req_v2& query,
                    const OnDiagSocket& visit) {
  struct {
    nlmsghdr head;
    inet_diag_req_v2 body;
  } request{.head = {}, .body = query};
  request.head.nlmsg_len = sizeof request;
  request.head.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.head.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
  request.head.nlmsg_seq = sequence;
  if (::send(netlink.get(), &request, sizeof request, MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
    return socket_error(kListingSockets, errno);
  MESH_UNINITIALIZED std::array<char, kSocketDumpPartBytes> buffer;
  for (;;) {
    const ssize_t size = ::recv(netlink.get(), buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (size < 0) return socket_error(kListingSockets, errno);
    const std::string_view part(buffer.data(), static_cast<std::size_t>(size));
    if (leading_netlink_header(part).nlmsg_seq != sequence) continue;
    MESH_TRY(complete, read_socket_dump(part, query.sdiag_protocol, visit));
    if (complete) return {};
  }
}

Status check_diag_support(const UniqueFd& netlink, std::uint32_t sequence, std::uint8_t protocol) {
  // A module counts as missing until its next probe, which is kNever once it is loaded.
  static std::array<std::atomic<MonoTime>, UINT8_MAX + 1> next_probes{};
  std::atomic<MonoTime>& next_probe = next_probes[protocol];
  const MonoTime due = next_probe.load(std::memory_order_relaxed);
  if (due == kNever) return {};
  if (mono_now() < due) return socket_dump_error(protocol, ENOENT);
  inet_diag_req_v2 query{};  // matches no state
  query.sdiag_family = AF_INET;
  query.sdiag_protocol = protocol;
  Status listed = dump_sockets(netlink, sequence, query, [](std::string_view) {});
  if (listed.ok())
    next_probe.store(kNever, std::memory_order_relaxed);
  else if (listed.error().code == Code::Unsupported)
    next_probe.store(mono_now() + kDiagProbeInterval, std::memory_order_relaxed);
  return listed;
}

}  // namespace mesh::net
