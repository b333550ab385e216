// Recognizes the queries of a resolver on this host. dnsmasq, for one, finds the agent in /etc/resolv.conf
// and uses it as a name server, so forwarding its queries back to it would loop.
//
// A resolver is recognized by the cgroup of its listening socket. Its user may have changed since it opened
// that. Loop thread.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "net/address.h"
#include "net/host/socket_owner.h"

namespace mesh::dns {

class ResolverSenders {
 public:
  enum class Sender : std::uint8_t {
    Other,
    // Root, in a cgroup that the resolver shares even with the agent, as on a host without systemd. That is
    // rarely the resolver, because resolvers drop their privileges.
    ProbablyOther,
    MaybeResolver,  // also if the kernel does not tell
    Resolver,       // an unprivileged process in the resolver's separate cgroup
  };

  // `client` has sent a query to this host's 127.128.0.53.
  [[nodiscard]] Sender identify(std::span<const net::Address> resolvers, const net::Address& client,
                                bool over_tcp);

 private:
  void open();

  std::optional<net::SocketOwner> sockets_;
  std::optional<std::uint64_t> own_cgroup_;
};

}  // namespace mesh::dns
