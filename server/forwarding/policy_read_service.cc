#include "server/forwarding/policy_read_service.h"

#include "server/forwarding/policy_rows.h"

namespace mesh::server {

PolicyReadService::PolicyReadService(ServiceParts parts)
    : parts_(std::move(parts)), timer_(parts_.loop, [this] { respond_to_next(); }) {}

void PolicyReadService::serve(RpcService& rpc) {
  rpc.add<model::PolicyReadRequest>({model::kPolicyReadPath,
                                     {Wish::ServeSibling, Freshness::Recheck},
                                     retry_safe,
                                     rpc.any_server(),
                                     model::kSiblingDecodeLimits},
                                    this, &PolicyReadService::start);
}

void PolicyReadService::start(Request<model::PolicyReadRequest>& request, net::RpcReply reply) {
  const Status permitted = permit_policy_read(request.caller.rights, request.message);
  if (!permitted.ok()) return reply.finish(permitted.error());
  FairQuota::Slot slot = quota_.acquire(request.peer.id);
  if (slot == nullptr) return reply.finish(error(Code::Overloaded, "too many pending reads; retry later"));
  const std::uint64_t id = ++last_id_;
  reply.on_cancelled([this, id] { reads_.erase(id); });
  reads_[id] = std::make_shared<Read>(Read{request.peer, request.message, std::move(reply), std::move(slot)});
  auto on_fresh = [this, id, weak = std::weak_ptr(reads_[id])](const Result<raft::Index>& index) {
    const auto read = weak.lock();
    if (read == nullptr) return;
    if (!index.ok()) {
      reads_.erase(id);
      return read->reply.finish(index.error());
    }
    read->due = parts_.loop.now() + std::clamp(read->request.wait, Duration{}, model::kSiblingRequestTimeMax);
    schedule();
  };
  parts_.calls.read(request.message.mode, request.deadline, std::move(on_fresh));
}

void PolicyReadService::schedule() {
  if (!reads_.empty()) timer_.start_at(std::max(parts_.loop.now(), pause_until_));
}

// Pauses after each response, so that these reads take at most a fifth of the Raft loop.
void PolicyReadService::respond_to_next() {
  const MonoTime now = parts_.loop.now();
  MonoTime next = kNever;
  const auto ready = std::ranges::find_if(reads_, [&](const auto& entry) {
    const Read& read = *entry.second;
    next = std::min(next, read.due);
    const bool changed =
        policy_index(parts_.state().catalog(), read.request.subject) > read.request.min_index;
    return read.due <= now || (changed && read.due != kNever);
  });
  if (ready == reads_.end()) return timer_.start_at(next);
  const auto read = std::move(reads_.extract(ready).mapped());
  read->reply.finish(response_to(*read));
  pause_until_ = now + 5 * (parts_.loop.now() - now);
  schedule();
}

Result<Bytes> PolicyReadService::response_to(const Read& read) const {
  // The role may have changed during the wait.
  MESH_TRY(caller, caller_of(parts_.state(), read.peer, read.request.token));
  MESH_TRY_STATUS(permit_policy_read(caller.rights, read.request));
  model::PolicyReadResponse response;
  response.rows = policy_rows(parts_.state().catalog(), caller.rights, read.request);
  response.filtered = caller.rights.filtered();
  response.known_leader = parts_.host.core().leader() != raft::kNoServer;
  if (read.request.mode == model::ReadMode::Stale) response.last_contact = parts_.host.leader_contact();
  return encode(response);
}

}  // namespace mesh::server
