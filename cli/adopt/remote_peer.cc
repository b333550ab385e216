#include "cli/adopt/remote_peer.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <optional>

namespace mesh::cli {
namespace {

// The state of the connection with these ends, or TCP_CLOSE if there is none. Nothing: the kernel did not
// say.
std::optional<int> tcp_state_of(int fd, const net::SocketEntry& ends) {
  struct {
    nlmsghdr head;
    inet_diag_req_v2 body;
  } request{};
  request.head.nlmsg_len = sizeof request;
  request.head.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.head.nlmsg_flags = NLM_F_REQUEST;
  request.body.sdiag_family = ends.local.ip.is_v4() ? AF_INET : AF_INET6;
  request.body.sdiag_protocol = IPPROTO_TCP;
  inet_diag_sockid& id = request.body.id;
  id.idiag_sport = htons(ends.local.port);
  id.idiag_dport = htons(ends.remote.port);
  std::memcpy(id.idiag_src, ends.local.ip.bytes().data(), sizeof id.idiag_src);
  std::memcpy(id.idiag_dst, ends.remote.ip.bytes().data(), sizeof id.idiag_dst);
  id.idiag_if = ends.facts.device;
  id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  if (::send(fd, &request, sizeof request, MSG_NOSIGNAL) < 0) return std::nullopt;

  // The kernel has responded by now, with one message. Its attributes are truncated.
  struct {
    nlmsghdr head;
    inet_diag_msg body;
  } response{};
  if (::recv(fd, &response, sizeof response, 0) < static_cast<ssize_t>(sizeof response)) return std::nullopt;
  if (response.head.nlmsg_type == SOCK_DIAG_BY_FAMILY)  // the lookup falls back to a listener
    return response.body.idiag_state == TCP_LISTEN ? int{TCP_CLOSE} : int{response.body.idiag_state};
  int failure = 0;
  std::memcpy(&failure, &response.body, sizeof failure);
  if (response.head.nlmsg_type == NLMSG_ERROR && failure == -ENOENT) return TCP_CLOSE;
  return std::nullopt;
}

}  // namespace

Result<RemotePeerTest> RemotePeerTest::open() {
  UniqueFd fd(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG));
  if (!fd) return io_error("while opening a netlink socket for sock_diag", errno);
  return RemotePeerTest(std::move(fd));
}

bool RemotePeerTest::is_remote(const net::SocketEntry& accepted) const {
  // This device also finds a socket that is bound to none.
  const net::SocketEntry peer{
      .local = accepted.remote, .remote = accepted.local, .facts = {.device = net::kLoopbackDevice}};
  return tcp_state_of(fd_.get(), peer) == int{TCP_CLOSE} &&
         tcp_state_of(fd_.get(), accepted) == int{TCP_ESTABLISHED};
}

}  // namespace mesh::cli
