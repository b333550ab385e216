// Which servers there are and where, for the transport: from the state, or from a log when there is no state yet. Pure.
#pragma once

#include <span>
#include <vector>

#include "gossip/member.h"
#include "raft/types.h"
#include "server/consensus/rpc_transport.h"
#include "server/state/state.h"

namespace mesh::server {

[[nodiscard]] std::vector<RaftPeer> raft_peers(const State& state);

// As the commands of this log leave them, committed or not: hints, because a server proves who it is. A log that does not reach
// back to the beginning tells less, or nothing.
[[nodiscard]] std::vector<RaftPeer> raft_peers_in(std::span<const raft::Entry> log);

// The RPC address of a member that gossips as a server; default if it is none, or has left or was forgotten.
[[nodiscard]] net::Endpoint gossiped_rpc_address(const gossip::MemberEvent& event);

}  // namespace mesh::server
