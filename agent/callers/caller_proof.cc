#include "agent/callers/caller_proof.h"

#include "base/telemetry/log.h"
#include "net/host/cgroup_tree.h"
#include "net/host/original_destination.h"
#include "net/host/sender_records.h"
#include "net/socket/tcp.h"

namespace mesh::daemon {

Result<std::unique_ptr<KernelCallerProof>> KernelCallerProof::open(std::span<net::Loop* const> loops) {
  std::unique_ptr<KernelCallerProof> proof(new KernelCallerProof);
  for (const net::Loop* loop : loops) {
    MESH_TRY(owner, net::SocketOwner::open());
    proof->owners_.emplace(loop, std::move(owner));
  }
  return proof;
}

proxy::CallerFacts KernelCallerProof::ask(const net::Stream& accepted, const net::Endpoint& dialled) const {
  if (accepted.local().is_unix()) return proxy::SocketCallerProof().ask(accepted, dialled);
  if (const auto recorded = net::recorded_caller(accepted.descriptor()))
    return {.uid = recorded->uid, .cgroup = recorded->cgroup};
  const auto owner = owners_.find(&accepted.loop());
  if (owner == owners_.end()) return {};
  const net::Address& peer = accepted.remote().address();
  const auto client = dialled == accepted.local() ? peer : net::original_source(accepted.descriptor(), peer);
  if (!client) {
    LOG_WARN("cannot identify the caller of a redirected connection: the kernel did not save its SYN",
             {"try", "set net.ipv4.tcp_syncookies below 2; restart meshd-steer if it is older than the agent"});
    return {.foreign = true};
  }
  const auto facts = owner->second.client_of({*client, dialled.address()});
  if (!facts.ok()) return {.foreign = true};  // NotFound: its process is gone, or elsewhere; else the kernel vouches for nobody
  proxy::CallerFacts out;
  if (facts->uid) out.uid = *facts->uid;
  out.closed = !facts->uid;
  out.cgroup = facts->cgroup_id;
  return out;
}

proxy::Below KernelCallerProof::is_below(std::uint64_t cgroup, const std::string& folder) const {
  const auto answer = net::cgroup_is_below(cgroup, folder, proxy::kCgroupWalkMax);
  if (!answer) return proxy::Below::Unknown;
  return *answer ? proxy::Below::Yes : proxy::Below::No;
}

}  // namespace mesh::daemon
