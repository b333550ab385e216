// Connections on which an application of this host sees another client's address.
//
// Such a connection comes from a placeholder address, which a helper routes to the loopback interface. The
// connecting process writes the addresses to show into a table that it shares with BPF programs
// (daemon/steer/bpf/client.bpf.c). Without the table the application sees the placeholder, and without the
// route the connection fails, so the application never sees a loopback address.
// The table is process-wide; any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "base/os/fd.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"

namespace mesh::net {

// The placeholders. These ranges are reserved (RFC 1112, RFC 9780), so no real client has them.
inline constexpr IpAddress kUnknownClientV4 = IpAddress::v4(0xf7000001);  // 247.0.0.1
// A container must treat the host's placeholder as foreign, because the host may connect to it too.
inline constexpr IpAddress kUnknownClientInNamespace = IpAddress::v4(0xf7000002);
[[nodiscard]] IpAddress unknown_client_v6();  // 100:0:0:1::1

// A stable address in 247.1.0.0/16 for a name.
[[nodiscard]] IpAddress pseudo_address(std::string_view name);
// A stable address in 247.128.0.0/9, for an IPv6 client on an IPv4 socket.
[[nodiscard]] IpAddress pseudo_ipv4(const IpAddress& ipv6);
// Whether this is a placeholder, or in the range of the two functions above.
[[nodiscard]] bool is_synthetic_client(const IpAddress& ip);

struct ShownAddresses {
  IpAddress client;            // for accept() and getpeername()
  IpAddress server{};          // for getsockname(); 0.0.0.0 leaves it unchanged
  bool client_is_own = false;  // it is this host's, so without a table it can be the real source
  bool is_person = false;      // it sees the placeholder itself, with or without a table
};

// Maps the BPF array. An invalid descriptor drops the current one. Either ends await_client_table().
[[nodiscard]] Status set_client_table(int descriptor);
// Connections wait while a table is on its way, because their application might reject the placeholder.
void await_client_table(bool awaited);
[[nodiscard]] bool is_client_table_awaited();
[[nodiscard]] bool has_client_table();
// Whether a helper has routed the placeholders in this network namespace.
[[nodiscard]] bool has_client_route();
// Lets a person's connection come from this host's usual source address while there is no route.
void set_person_route_optional(bool optional);

// Whether a TCP connection from the IPv4 placeholder to `to`, on this host, is dropped or rejected. Port 0
// tries a temporary listener. Blocks for up to 250 ms.
[[nodiscard]] bool is_placeholder_filtered(const Address& to);

// A non-blocking UDP socket that is connected to `to`. With `shown`, the application sees that client in
// recvfrom() for as long as the socket is open, provided that `to` can represent its address.
[[nodiscard]] Result<UniqueFd> connect_datagram_socket(const Address& to,
                                                       const std::optional<ShownAddresses>& shown,
                                                       const std::function<bool(std::uint16_t)>& is_reserved);
// A socket with the addresses that an earlier one had. It receives what the application sends to that one's
// client, but shows no client before show_datagram_client().
[[nodiscard]] Result<UniqueFd> reopen_datagram_socket(const Address& local, const Address& to);
// After a failure the application sees the placeholder.
void show_datagram_client(int socket, const Address& to, const ShownAddresses& shown);

// One entry of the table. The kernel copies it when the socket connects.
class ClientSlot {
 public:
  ClientSlot() = default;
  ~ClientSlot() { release(); }
  ClientSlot(const ClientSlot&) = delete;
  ClientSlot& operator=(const ClientSlot&) = delete;

  // Binds a socket to `placeholder` and enters it in the table. Returns 0 or an errno: ENOBUFS if the
  // table is full, EADDRNOTAVAIL without the route. The entry expires after `deadline`, in case of a crash.
  [[nodiscard]] int claim(int socket, const IpAddress& placeholder, const ShownAddresses& shown,
                          MonoTime deadline);
  // The same for a socket that is already bound. Without a table it does nothing.
  [[nodiscard]] int enter(int socket, const ShownAddresses& shown, MonoTime deadline);
  void release();

  struct Entry;

 private:
  std::shared_ptr<Entry> entry_;  // keeps the table mapped
  std::int64_t held_until_ = 0;
};

}  // namespace mesh::net
