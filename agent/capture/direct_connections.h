// Lists the TCP connections that bypass the mesh, from the kernel's socket table (sock_diag(7)).
//
// A listing walks every socket of the network namespace, at about 1 us each. Run it on a net::WorkQueue,
// never on the agent loop. Any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "net/address.h"

namespace mesh::agent {

inline constexpr std::size_t kListedConnectionsMax = 262'144;  // that match; a listing fails beyond it

enum class TcpStage : std::uint8_t {
  Open,        // established
  HalfClosed,  // one end has finished sending, and a process of this host still holds the socket
  Closed,      // the kernel remembers it for a minute, but only on the host that closed first
};

struct TcpConnection {
  net::Address local{};
  net::Address remote{};
  TcpStage stage = TcpStage::Open;
  std::uint32_t uid = 0;     // of the process that created the socket; unknown once it is closed
  std::uint64_t cgroup = 0;  // likewise; 0: unknown
  Duration closed_ago{};     // 0 unless the socket is in TIME-WAIT
};

enum class ClosedConnections : std::uint8_t { Omit, Include };

// The connections for which `wanted` is true, in either direction. Errors: Io, Overloaded, Unsupported.
[[nodiscard]] Result<std::vector<TcpConnection>> list_tcp_connections(
    const std::function<bool(const TcpConnection&)>& wanted,
    ClosedConnections closed = ClosedConnections::Omit);

// One sock_diag message, with its netlink header. Empty if it describes no socket. Pure.
[[nodiscard]] std::optional<TcpConnection> parse_diag_message(std::string_view message);

// Tells other hosts' addresses from this host's. The agent connects to an application from one of the
// latter, or with preserve_client_ip from a placeholder, whatever address the application is shown.
class OwnAddresses {
 public:
  explicit OwnAddresses(std::set<net::IpAddress> assigned) : assigned_(std::move(assigned)) {}
  [[nodiscard]] static Result<OwnAddresses> read();

  [[nodiscard]] bool is_other_host(const net::IpAddress& ip) const;

 private:
  std::set<net::IpAddress> assigned_;
};

// The connections from one address of another host to one local address and port.
struct DirectClient {
  net::IpAddress client{};
  net::Address local{};
  std::uint32_t open = 0;
  std::uint32_t half_closed = 0;
  std::uint32_t closed = 0;
  std::optional<Duration> last_closed_ago{};  // set if `closed` is not 0

  friend bool operator==(const DirectClient&, const DirectClient&) = default;
};

// Groups inbound connections, and omits those from this host. Sorted by client. Pure.
[[nodiscard]] std::vector<DirectClient> group_by_client(std::span<const TcpConnection> connections,
                                                        const OwnAddresses& own);

// The other hosts that are connected to these local ports. It misses connections that NAT forwards to a
// container, because they have no socket here. Errors: Io, Overloaded.
[[nodiscard]] Result<std::vector<DirectClient>> list_direct_clients(
    const std::set<std::uint16_t>& ports, ClosedConnections closed = ClosedConnections::Omit);

}  // namespace mesh::agent
