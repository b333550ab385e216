// What the raft loop and the peering thread exchange, and what the objects on that thread share.
#pragma once

#include "base/telemetry/metrics.h"
#include "model/catalog/catalog.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc_local.h"
#include "net/tls/handshake.h"

namespace mesh::server {

// In-process methods of the raft loop. No network listener serves them.
inline constexpr std::string_view kPeeringReadPath = "/local.Peering/Read";        // a consistent read
inline constexpr std::string_view kPeeringProposePath = "/local.Peering/Propose";  // takes a Command
// In-process methods of the peering thread, in addition to the status and barrier methods.
inline constexpr std::string_view kPeeringCallPath = "/local.Peering/Call";  // takes a ForwardRequest
inline constexpr std::string_view kPeeringJoinPath = "/local.Peering/Join";  // takes a PeeringWriteRequest

inline constexpr Duration kPeerCallTimeout = seconds(5);

struct PeeringView {
  model::Catalog catalog{};
  std::uint64_t leader_term = 0;  // 0 unless this server is the leader and has applied the whole log
  std::shared_ptr<const net::TlsIdentity> identity{};
  std::shared_ptr<const net::TrustBundle> trust{};
};

struct PeeringContext {
  net::Loop& loop;
  net::HandshakePool& pool;
  const net::LocalRpcListener& raft;
  std::vector<std::string_view> methods;  // of `raft`: those that a peer may call
  MetricRegistry* metrics;                // may be null
  std::function<void()> wake;             // schedules a step, which first takes the latest view
  PeeringView view{};
};

}  // namespace mesh::server
