// What an application sees of a connection from a person or with preserve_client_ip, given its client's
// address and the addresses and listeners of this host. Any thread.
#pragma once

#include <optional>

#include "agent/proxy/snapshot/snapshot.h"
#include "net/host/socket_owner.h"
#include "net/socket/client_address.h"

namespace mesh::proxy {

struct ClientIp {
  enum class Origin : std::uint8_t {
    Remote,     // another host or an ingress client; it is never shown with an address of the destination
    Host,       // a process of this host; `ip` is the node's address
    Container,  // a container or pod on this host, which may be the destination itself
    Person,     // shown as a placeholder to every application, whatever its preserve_client_ip
  };
  net::IpAddress ip = net::kUnknownClientV4;
  Origin origin = Origin::Remote;
  std::uint64_t person = 0;  // a hash of the name, so that people share no HTTP connections

  friend auto operator<=>(const ClientIp&, const ClientIp&) = default;  // NOLINT(modernize-use-nullptr)
};

// Whether a client can have this address: it is not loopback, unspecified, multicast or synthetic.
[[nodiscard]] bool is_plausible_client(const net::IpAddress& ip);
// Sorted, and up to a second old. The next call on this thread may change the list.
[[nodiscard]] const std::vector<net::IpAddress>& recent_host_addresses();
// Whether an interface of this host has the address. The result may be a second old.
[[nodiscard]] bool is_host_address(const net::IpAddress& ip);

// For a connection to the instance at `to`. Empty if that is another machine, which sees this host.
[[nodiscard]] std::optional<net::ShownAddresses> shown_addresses(const ClientIpSetting& setting,
                                                                 const net::IpAddress& to,
                                                                 const ClientIp& client);

// The same for a person, and for any instance.
[[nodiscard]] std::optional<net::ShownAddresses> shown_for_person(const ProxySnapshot& snapshot,
                                                                  const net::IpAddress& to);

// The socket that would accept a connection to this address of the host. NotFound: there is none.
[[nodiscard]] Result<net::SocketFacts> find_local_listener(const net::Address& where);
// Whether the user who listens on 127.0.0.1 has a separate listener for IPv6, to which ::1 leads.
[[nodiscard]] bool has_ipv6_twin(std::uint16_t port);

}  // namespace mesh::proxy
