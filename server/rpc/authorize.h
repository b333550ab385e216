// Who may do what: functions of the caller, the state, the wish and, as tokens expire, the clock. Any thread.
//
//   Local    the server's own process: everything but what only servers make
//   Server   as Local, and where itself is to be found; a call that it passes on for somebody is decided by that somebody (model::ForwardRequest)
//   Agent    its own node's registrations, of services that its join token allows; reading the catalog; certificates for
//            its node and services; results of external checks; leaving. Beside that what the anonymous token may
//   Joining  the Join call
//   Sibling  what both the peering's role and the remote caller's token allow (server/forwarding)
//
// A call with a token is somebody's who asked one of these: it may what the token may (model/acl/rights.h), and nothing else. A member that
// was revoked may do nothing but ask for that again.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "model/catalog/catalog.h"
#include "model/rpc/command.h"
#include "model/cluster/member.h"
#include "model/rpc/protocol.h"
#include "model/acl/rights.h"
#include "net/rpc/rpc.h"
#include "server/state/state.h"

namespace mesh::server {

struct Caller {
  net::RpcPeer::Kind kind = net::RpcPeer::Kind::Joining;
  std::string node_id;                    // proven by the transport; empty for Joining and, at the server itself, for Local
  const model::Member* member = nullptr;  // of that node; null: none
  model::Rights rights{};                 // of the token that came with the call, else of such a caller
  bool for_token = false;                 // one came
  const model::Peering* peering = nullptr;  // for a sibling
};

// The caller as the state knows it. `token`: the secret that came with the call, or nothing. Errors: Denied (check_key, rights_of). The
// result points into the state.
[[nodiscard]] Result<Caller> caller_of(const State& state, const net::RpcPeer& peer, std::string_view token);

// The caller of a forwarded request, whose token field holds a model::Delegation.
[[nodiscard]] Result<Caller> sibling_caller(const State& state, std::string_view peering_id, std::string_view token);

// The secret that counts for a call: the one that came with it, or what stands for such a caller.
[[nodiscard]] std::string_view secret_for(const net::RpcPeer& peer, std::string_view token);

// Of the token with this secret; empty: all. Denied: nobody knows it, and the mode is deny. In other modes it counts as none: clients
// send what they have.
[[nodiscard]] Result<model::Rights> rights_of(const State& state, std::string_view secret);

// Whose secret this is; none: nobody's.
[[nodiscard]] std::optional<model::TokenCheckResponse> find_token(const State& state, std::string_view secret);

enum class Wish : std::uint8_t {
  Join,
  Sign,          // for the caller's own node; which services: check_leaf
  ReadCatalog,   // barrier, status, watch; and to ask for keys and sessions, of which each is decided by itself
  CheckToken,
  ManageTokens,  // make and list join tokens
  HaveGossipKeys,  // those in force, as a member
  ReportTraffic,   // what became of the requests of its programs, who called them
  ShareRates,      // a part of the limits of its services
  ReadKeyring,
  ManageKeyring,
  ManageRoots,
  SaveState,     // all of it, with what is nobody else's to read
  LeadCluster,   // say which server leads
  ServeSibling,
  Forward,
};

// The denial for a host that has not joined.
[[nodiscard]] Error not_joined();
// Errors: Denied, with what would help.
[[nodiscard]] Status authorize(Caller caller, Wish wish);
// caller_of(), if that one may.
[[nodiscard]] Result<Caller> authorized(const State& state, const net::RpcPeer& peer, std::string_view token, Wish wish);
// REQUIRES is_whole().
[[nodiscard]] Status authorize(Caller caller, const State& state, const model::Command& command);

// What it needs to see, renew or end a session. Borrowed from the state.
[[nodiscard]] model::Need need_of(const State& state, const model::Session& session, model::AclAccess access);

}  // namespace mesh::server
