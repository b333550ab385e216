// Sockets that outlive a process, so that nobody who connects while its successor starts is refused: bound ones, which the
// first process gives away and the second one takes where it would open them. Whoever binds (listener.h, udp.h) notices nothing.
//
// Of the process as a whole, since descriptors are; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/os/fd.h"
#include "net/address.h"
#include "net/socket/sockets.h"

namespace mesh::net {

// Copies of all bound sockets of this process: listening ones, and UDP and raw ones that are not connected.
[[nodiscard]] std::vector<UniqueFd> bound_sockets();
// Another number than before: sockets were bound or closed since. Those of one question, on any port, do not count.
[[nodiscard]] std::uint64_t bound_changes();
void count_bound_change();

// From here on what is bound belongs to the next process: closing a listener takes nothing from it.
void leave_bound_sockets();
// Reverts that, once a successor no longer shares its sockets with the process before.
void own_bound_sockets();
[[nodiscard]] bool leaves_bound_sockets();

// Those of the process before; before this one binds anything.
void set_kept_sockets(std::vector<UniqueFd> sockets);
// One that is bound to `where`. TCP port 0: to any port that the kernel chose, of this address and with these options.
[[nodiscard]] std::optional<UniqueFd> take_kept_socket(const Endpoint& where, const BindOptions& options);
// Whether take_kept_socket() would find one.
[[nodiscard]] bool has_kept_socket(const Endpoint& where, const BindOptions& options);
// Closes those that nobody took, and says which.
std::vector<Endpoint> drop_kept_sockets();

}  // namespace mesh::net
