// Which address a local program dialled, for an accepted connection that may have been redirected. Any thread.
#pragma once

#include <optional>

#include "base/result.h"
#include "net/address.h"

namespace mesh::net {

// The destination before nftables' redirect, IPv4 or IPv6, whatever it is. Nothing: the connection is not tracked.
[[nodiscard]] std::optional<Address> original_destination(int descriptor);

// A redirect changes the source port if another tracked connection to the listener has it. The caller's socket cannot be found
// by the new port, but a stranger's might. So meshd-steer's rules copy the port into the unused urgent pointer of the SYN
// (docs/internals/decisions/nftables-capture.md), and the listener keeps SYNs for original_source(). Errors: Io.
[[nodiscard]] Status keep_syn_packets(int listener);
// The client's own address, given the peer address of a redirected connection. Works once per connection. Nothing: no SYN was
// kept (SYN cookies), so the client cannot be identified.
[[nodiscard]] std::optional<Address> original_source(int descriptor, const Address& peer);

}  // namespace mesh::net
