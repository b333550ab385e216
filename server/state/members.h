// Who may be a member and which certificates may be signed: the rules of docs/internals/formats/state.md ("Identity") as functions
// of the state. The leader asks them before it proposes, so that a refusal costs no log entry; the state machine asks them
// again when the command is applied. Pure; any thread.
#pragma once

#include "base/result.h"
#include "base/time.h"
#include "model/rpc/command.h"
#include "net/rpc/rpc.h"
#include "raft/configuration.h"
#include "server/state/state.h"

namespace mesh::server {

// Rows of servers at most; fewer than Raft's configuration has room for, because a server that left may still be in it.
inline constexpr std::size_t kServersMax = 16;
static_assert(kServersMax < raft::kServersMax);

inline constexpr Duration kLeafLife = model::kLeafTtlMax;
// How long a replaced root stays trusted: a leaf's lifetime, and a day for clock skew.
inline constexpr Duration kRootKept = kLeafLife + hours(24);
// How long the record of a removed agent is retained: long after its last certificate has expired.
inline constexpr Duration kRevokedAgentRetention = hours(30 * 24);

// What a wrong token is answered with, whichever part was wrong.
[[nodiscard]] Error bad_join_token();

// Errors: Denied (revoked; bad_join_token), Conflict (the node id has another key; the name is that of a member that is no dead agent),
// Precondition (no room for a further server).
// The hash of the secret is compared in constant time.
[[nodiscard]] Status check_admit(const State& state, const model::AdmitCommand& body, WallTime time);

// The member that loses its place to this admission: an agent of that name whose host is dead, by gossip's judgement. It was
// installed anew, and its old key went with the disk. Null: none.
[[nodiscard]] const model::Member* replaced_by(const State& state, const model::AdmitCommand& body);

// The node's membership was revoked.
[[nodiscard]] bool is_removed(const State& state, std::string_view node_id);
// The node's serfHealth check is critical, or the node is not in the catalog.
[[nodiscard]] bool is_down(const State& state, const model::NodeId& node_id);
// An agent that is down and not revoked. Servers are never reaped.
[[nodiscard]] bool is_reapable(const State& state, const model::Member& member);
// Whether command time has recently jumped, so that a wrong clock may make things look old.
[[nodiscard]] bool follows_time_jump(const State& state, WallTime now);
// An agent that has left the catalog by reaping, and may still return.
[[nodiscard]] bool is_reaped(const State& state, const model::Member& member);
// Whether the record of a removed agent may be deleted. That of a server never may: other servers trust one that they do not know.
[[nodiscard]] bool is_record_expired(const State& state, const model::Member& member, WallTime now);

// Replaces the name in the command, if any, with that member's node ID. Errors: NotFound.
[[nodiscard]] Status resolve_member_name(const State& state, model::MemberRevokeCommand& body);

// Whether this admission repeats one that was applied: same node, key and token.
[[nodiscard]] bool is_admitted(const State& state, const model::AdmitCommand& body);

// Precondition: the node is the only server, so that there would be no cluster without it.
[[nodiscard]] Status check_not_last_server(const State& state, const model::NodeId& node_id);

// Denied: the certificate is for another key than the one that the member joined with. Whoever could sign (a root's key was stolen) can name
// any node in a certificate, but has no node's key.
[[nodiscard]] Status check_key(const model::Member& member, const net::RpcPeer& peer);

// Whether the node may speak as a server: Denied if it was removed, joined as something else, or shows another key. A server whose state is
// behind knows few members; it believes what the certificate says, unless that is of a root that was replaced: who has joined since has
// one of the next.
[[nodiscard]] Status check_speaks_as_server(const State& state, const net::RpcPeer& peer);

// Errors: Denied, NotFound, Conflict, Invalid, as the page says.
[[nodiscard]] Status check_leaf(const State& state, const model::LeafIssuedCommand& body);

// The part of check_leaf that needs no key: whether the node may have such a certificate at all.
[[nodiscard]] Status check_may_have_leaf(const State& state, const model::NodeId& node_id, std::string_view service,
                                         bool on_demand = false);

// The root that signs; null: none.
[[nodiscard]] const model::CaRoot* active_root(const std::vector<const model::CaRoot*>& roots);

}  // namespace mesh::server
