#include "agent/drain/closed_connections.h"

#include <linux/filter.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstddef>

#include "model/service/drain_evidence.h"

namespace mesh::agent {
namespace {

constexpr Duration kCloseEventsInterval = milliseconds(20);
constexpr int kCloseEventsPerTurn = 1'024;
constexpr int kCloseEventsBufferBytes = 1 << 20;
constexpr std::size_t kCloseEventBytesMax = 2'048;
constexpr std::size_t kFilteredPortsMax = 512;  // with more, the kernel passes on every notification

}  // namespace

ClosedConnectionLog::ClosedConnectionLog(net::Loop& loop)
    : loop_(loop), timer_(loop, [this] { on_timer(); }) {}

Status ClosedConnectionLog::subscribe() {
  UniqueFd fd(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG));
  sockaddr_nl groups{};
  groups.nl_family = AF_NETLINK;
  groups.nl_groups = 1U << (SKNLGRP_INET_TCP_DESTROY - 1) | 1U << (SKNLGRP_INET6_TCP_DESTROY - 1);
  if (!fd || ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&groups), sizeof groups) != 0)
    return io_error("subscribing to closed TCP connections", errno);
  (void)::setsockopt(fd.get(), SOL_SOCKET, SO_RCVBUF, &kCloseEventsBufferBytes,
                     sizeof kCloseEventsBufferBytes);
  socket_ = std::move(fd);
  timer_.start_after(kCloseEventsInterval);
  return {};
}

Status ClosedConnectionLog::filter_ports() const {
  constexpr std::uint32_t kLocalPortOffset = sizeof(nlmsghdr) + offsetof(inet_diag_msg, id.idiag_sport);
  constexpr sock_filter kAccept{BPF_RET | BPF_K, 0, 0, UINT32_MAX};
  std::vector<sock_filter> code{{BPF_LD | BPF_H | BPF_ABS, 0, 0, kLocalPortOffset}};
  if (ports_.size() > kFilteredPortsMax) {
    code.push_back(kAccept);
  } else {
    for (const auto& [port, until] : ports_)
      code.insert(code.end(), {sock_filter{BPF_JMP | BPF_JEQ | BPF_K, 0, 1, port}, kAccept});
    code.push_back({BPF_RET | BPF_K, 0, 0, 0});
  }
  const sock_fprog program{static_cast<std::uint16_t>(code.size()), code.data()};
  if (::setsockopt(socket_.get(), SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) != 0)
    return io_error("filtering closed TCP connections", errno);
  return {};
}

void ClosedConnectionLog::read() {
  const MonoTime now = loop_.now();
  std::array<char, kCloseEventBytesMax> message{};
  for (int count = 0; count < kCloseEventsPerTurn; ++count) {
    const ssize_t size = ::recv(socket_.get(), message.data(), message.size(), 0);
    if (size < 0) {
      if (errno != EAGAIN) incomplete_until_ = now + model::kLongDrainQuietPeriod;
      return;
    }
    const auto closed = parse_diag_message({message.data(), static_cast<std::size_t>(size)});
    if (!closed || closed->remote.ip.is_loopback() || !ports_.contains(closed->local.port)) continue;
    const std::pair key(closed->local, closed->remote.ip);
    if (closed_.size() < kClosedConnectionsMax || closed_.contains(key))
      closed_[key] = now;
    else
      incomplete_until_ = now + model::kLongDrainQuietPeriod;
  }
}

void ClosedConnectionLog::on_timer() {
  read();
  std::erase_if(ports_, [now = loop_.now()](const auto& port) { return now >= port.second; });
  if (!ports_.empty()) return timer_.start_after(kCloseEventsInterval);
  socket_ = UniqueFd();
  closed_.clear();
}

Result<std::vector<TcpConnection>> ClosedConnectionLog::watch(const std::set<std::uint16_t>& ports) {
  std::vector<TcpConnection> found;
  if (ports.empty()) return found;
  if (!socket_) MESH_TRY_STATUS(subscribe());
  const MonoTime now = loop_.now();
  for (const std::uint16_t port : ports) ports_[port] = now + model::kDrainWatchTime;
  MESH_TRY_STATUS(filter_ports());
  read();
  std::erase_if(closed_, [now](const auto& row) { return now - row.second >= model::kDrainWatchTime; });
  if (now < incomplete_until_)
    return error(Code::Overloaded, "too many connections have closed to record them all");
  for (const auto& [ends, time] : closed_)
    if (ports.contains(ends.first.port))
      found.push_back({.local = ends.first,
                       .remote = {ends.second, 0},
                       .stage = TcpStage::Closed,
                       .closed_ago = now - time});
  return found;
}

}  // namespace mesh::agent
