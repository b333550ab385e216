// Which local process stands at the other end of a loopback connection, and who listens on a port: asked of the kernel
// (sock_diag(7)), not of the peer. One netlink socket per object; one object per loop, used on that loop only.
//
// What the answers mean:
// - uid is the effective user of the process that made the socket. It is missing when the kernel no longer knows it:
//   the process has closed its end, and kernels before 6.16 then say 0, which must not pass for root.
// - cgroup_id is that of the process that made the socket, for the socket's life, whoever holds the descriptor now;
//   it equals the inode of the cgroup's folder. Missing on kernels before 5.8 and without cgroups.
// - A socket in TIME-WAIT or gone proves nothing: NotFound, and the caller refuses the connection.
// - Every call returns Unsupported if the kernel lacks the protocol's module, tcp_diag or udp_diag.
// - Only sockets of this process's own network namespace are seen. A caller from elsewhere (a container, another host
//   past a route_localnet setting) is NotFound.
//
// Cost: two system calls, about 1.5 us, without blocking (the kernel answers inside the first). No allocation. Asked
// for each connection; nothing is cached, since ports are used again. sockets() alone costs some 1 us and 250 bytes a socket.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"
#include "net/address.h"

namespace mesh::net {

inline constexpr std::uint32_t kLoopbackDevice = 1;

struct SocketFacts {
  std::optional<std::uint32_t> uid{};
  std::uint64_t inode = 0;  // 0: no process holds the socket any more
  std::optional<std::uint64_t> cgroup_id{};
  bool wildcard = false;  // it is bound to 0.0.0.0 or ::
  bool accept_queue_full = false;  // of a listener
  std::uint32_t accept_queue = 0;  // likewise: the connections that wait to be accepted
  std::uint32_t receive_queue = 0;   // from sender_of() only: the bytes in use
  std::uint32_t receive_buffer = 0;  // and their limit
  std::uint32_t device = 0;  // the index of the interface that it is bound to (SO_BINDTODEVICE); 0: none

  [[nodiscard]] bool excludes_loopback() const { return device > kLoopbackDevice; }
};

// A TCP or UDP socket of this host that is bound to a port.
struct SocketEntry {
  Address local;
  Address remote;  // of a listener 0.0.0.0:0 or [::]:0
  bool listening = false;  // UDP: it is not connected
  bool v6_only = false;  // a listener at :: that takes no IPv4
  SocketFacts facts{};
};

class SocketOwner {
 public:
  // Errors: Io, Denied when the system allows no netlink socket; the mesh then cannot prove any caller.
  [[nodiscard]] static Result<SocketOwner> open();
  SocketOwner(SocketOwner&&) noexcept = default;
  SocketOwner& operator=(SocketOwner&&) noexcept = default;

  // Both ends as the client sees them: the address it came from (remote() of the accepted stream) and the one it
  // dialled (local() of the accepted stream; the mesh address where it was redirected, see original_destination.h).
  struct Ends {
    Address client;
    Address dialled;
  };
  // The client's socket. NotFound: gone, in TIME-WAIT, or not of this host; Io otherwise.
  [[nodiscard]] Result<SocketFacts> client_of(const Ends& ends);
  // The UDP socket that would receive the reply to a datagram between these ends.
  [[nodiscard]] Result<SocketFacts> sender_of(const Ends& ends);

  // The socket that would accept a connection from this host to `where`, a wildcard listener included. Of several that
  // share the port by SO_REUSEPORT, one. NotFound: nobody listens.
  [[nodiscard]] Result<SocketFacts> listener_at(const Address& where);

  // All of them but those in TIME-WAIT, also while they are being connected. Not one moment's picture: what opens or closes
  // meanwhile may be missing.
  [[nodiscard]] Result<std::vector<SocketEntry>> sockets();  // TCP
  [[nodiscard]] Result<std::vector<SocketEntry>> udp_sockets();
  [[nodiscard]] Result<std::vector<SocketEntry>> listeners();  // TCP; its cost does not depend on connections

 private:
  struct Question;
  explicit SocketOwner(UniqueFd fd) : fd_(std::move(fd)) {}
  [[nodiscard]] Result<SocketFacts> ask(const Question& question);
  [[nodiscard]] Status list(std::uint8_t protocol, std::uint8_t family, std::vector<SocketEntry>& into, bool only_listeners = false);

  UniqueFd fd_;
  std::uint32_t sequence_ = 0;
};

}  // namespace mesh::net
