// Records the TCP connections that close on some local ports, from the kernel's sock_diag notifications, as
// `ss --events` does. The socket table shows a closed connection only on the host that closed it first.
//
// It needs no privilege. While it listens, the kernel does extra work for each socket that closes in the
// network namespace, so it stops model::kDrainWatchTime after the last request. One loop.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "agent/capture/direct_connections.h"
#include "base/os/fd.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr std::size_t kClosedConnectionsMax = 4'096;  // pairs of a client and a local address

class ClosedConnectionLog {
 public:
  explicit ClosedConnectionLog(net::Loop& loop);

  // The latest closed connection of each client of these ports. Starts or prolongs the recording. Fails if
  // recent connections may be missing.
  [[nodiscard]] Result<std::vector<TcpConnection>> watch(const std::set<std::uint16_t>& ports);

 private:
  [[nodiscard]] Status subscribe();
  [[nodiscard]] Status filter_ports() const;
  void read();
  void on_timer();

  net::Loop& loop_;
  UniqueFd socket_;
  std::map<std::uint16_t, MonoTime> ports_;  // and until when each is watched
  std::map<std::pair<net::Address, net::IpAddress>, MonoTime> closed_;
  MonoTime incomplete_until_{};
  net::Timer timer_;
};

}  // namespace mesh::agent
