#include "agent/checks/udp_run.h"

#include <sys/socket.h>

#include <cerrno>

#include "agent/checks/target.h"
#include "base/os/file.h"
#include "net/socket/sockets.h"

namespace mesh::agent {

UdpRun::UdpRun(const RunParts& parts, OnDone on_done)
    : loop_(parts.loop), where_(parts.check.udp), deadline_(parts.deadline), on_done_(std::move(on_done)), timer_(loop_, [this] { finish(); }) {
  const auto target = parse_host_port(where_);
  if (!target.ok()) {
    outcome_ = target.error();
    timer_.start_after({});
    return;
  }
  resolve_.emplace(loop_, target->host, deadline_, [this, port = target->port](const Result<std::vector<net::IpAddress>>& addresses) {
    const Status sent = send(addresses, port);
    if (!sent.ok()) outcome_ = sent.error();
    sent.ok() ? timer_.start_at(deadline_) : finish();
  });
}

// Only a socket that is connected hears of a refusal.
Status UdpRun::send(const Result<std::vector<net::IpAddress>>& addresses, std::uint16_t port) {
  constexpr std::string_view kProbe = "meshd health check";
  if (!addresses.ok()) return addresses.error();
  const net::SocketName to = net::to_socket_name(net::Endpoint(addresses->front(), port));
  socket_ = UniqueFd(socket(to.storage.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket_ || connect(socket_.get(), to.get(), to.size) != 0 || ::send(socket_.get(), kProbe.data(), kProbe.size(), 0) < 0)
    return io_error("while sending", errno);
  MESH_TRY(readable, net::Readable::watch(loop_, socket_.get(), [this] { receive(); }));
  readable_ = std::move(readable);
  return {};
}

void UdpRun::receive() {
  char byte = 0;
  if (recv(socket_.get(), &byte, 1, 0) >= 0) outcome_ = std::string_view("answered");
  else if (errno == EAGAIN) return;
  else outcome_ = io_error("while receiving", errno);
  finish();
}

void UdpRun::finish() {
  timer_.stop();
  readable_.reset();
  if (outcome_.ok()) on_done_({model::CheckStatus::Passing, fmt::format("UDP {}: {}", where_, *outcome_)});
  else on_done_({model::CheckStatus::Critical, fmt::format("UDP {}: {}", where_, outcome_.error().message)});
}

}  // namespace mesh::agent
