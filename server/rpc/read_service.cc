#include "server/rpc/read_service.h"

#include <algorithm>

#include "model/problems/reverted_servers.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr Duration kSaveBeginTime = seconds(7);  // to obtain the read index
// Longer than an election. A lock holder that waits on an isolated server must learn of it.
constexpr Duration kLeaderSilenceMax = seconds(2);
constexpr Duration kContactCheckInterval = seconds(1);
constexpr Duration kAgentAheadCheckTime = seconds(1);  // the agent may find a better server meanwhile

// Any member may send a read. KvReads checks the token for each key.
Result<Caller> authorize_kv_read(const State& state, const AnyRequest& request) {
  return authorized(state, request.peer, {}, Wish::ReadCatalog);
}

}  // namespace

ReadService::ReadService(net::Loop& loop, StateSource& source, MetricRegistry* metrics,
                         std::function<void(const std::string& node_id)> on_stream_end)
    : loop_(loop),
      source_(source),
      watches_(loop_,
               {[this] { return source_.status().applied; }, [this] { return source_.status().state_age; },
                std::move(on_stream_end)},
               metrics),
      kv_reads_(
          loop_, [this]() -> const State& { return source_.state(); },
          [this](model::KvReadResponse& response) {
            response.known_leader = source_.status().leader != raft::kNoServer;
            response.last_contact = source_.status().leader_contact;
          }),
      saves_(loop_),
      contact_timer_(loop_, [this] { check_leader_contact(); }) {}

void ReadService::serve(RpcService& rpc) {
  using enum Freshness;
  Destination& any = rpc.any_server();
  rpc.add<model::BarrierRequest>({model::kBarrierPath, {Wish::ReadCatalog, Recheck}, retry_safe, any}, this,
                                 &ReadService::barrier);
  rpc.add<model::KvReadRequest>({model::kKvReadPath, {authorize_kv_read, Recheck}, retry_safe, any}, this,
                                &ReadService::kv_read);
  rpc.add<model::HistoryRequest>({model::kHistoryPath, {Wish::ReadCatalog, Current}, retry_safe, any}, this,
                                 &ReadService::history);
  rpc.add<model::WatchRequest>({model::kWatchPath, {Wish::ReadCatalog, Recheck}, retry_safe, any}, this,
                               &ReadService::watch);
  rpc.add<model::SaveRequest>({model::kSavePath, {Wish::SaveState, Recheck}, retry_safe, any}, this,
                              &ReadService::save);
}

void ReadService::barrier(const Request<model::BarrierRequest>& request, net::RpcReply reply) {
  auto respond = [this, reply = std::move(reply)](const Result<raft::Index>& index) mutable {
    if (!index.ok()) return reply.finish(index.error());
    model::BarrierResponse response;
    response.index = watches_.changed_at();  // later entries up to *index changed nothing that agents hold
    reply.finish(encode(response));
  };
  source_.read(request.message.mode, request.deadline, std::move(respond));
}

void ReadService::kv_read(Request<model::KvReadRequest>& request, net::RpcReply reply) {
  request.message.token = std::string(secret_for(request.peer, request.message.token));
  request.message.peering_id = request.caller.peering != nullptr ? request.peer.id : std::string();
  // Released agents repeat a read with its full wait, but keep their first deadline.
  const Duration left = request.deadline - loop_.now();
  request.message.wait = std::min(request.message.wait, left - left / 16);
  const model::ReadMode mode = request.message.mode;
  auto respond = [this, query = std::move(request.message), node_id = request.peer.id,
                  reply = std::move(reply)](const Result<raft::Index>& index) mutable {
    if (!index.ok()) return reply.finish(index.error());
    kv_reads_.read(std::move(query), std::move(reply), node_id);
    if (kv_reads_.waiting() != 0 && contact_timer_.deadline() == kNever)
      contact_timer_.start_after(kContactCheckInterval);
  };
  source_.read(mode, request.deadline, std::move(respond));
}

void ReadService::check_leader_contact() {
  if (source_.status().leader_contact > kLeaderSilenceMax) kv_reads_.on_leader_lost();
  if (kv_reads_.waiting() != 0) contact_timer_.start_after(kContactCheckInterval);
}

Result<model::HistoryResponse> ReadService::history(const Request<model::HistoryRequest>& request) const {
  return source_.state().history().page(request.message);
}

void ReadService::watch(Request<model::WatchRequest>& request, PendingStream pending) {
  if (!request.peer.id.empty()) request.message.node_id = request.peer.id;  // proven, not claimed
  const std::uint64_t known = request.message.known_index;
  const RaftStatus status = source_.status();
  const bool has_leader = status.leader != raft::kNoServer && status.leader_contact <= kLeaderSilenceMax;
  if (has_leader && known > status.applied) return reject_agent_ahead(known, std::move(pending));
  if (auto stream = pending.take()) watches_.subscribe(request.message, std::move(stream));
}

// Agents hold only committed changes, and a consistent read covers all of those. If the agent is still ahead
// after one, this server is not merely lagging: the cluster has lost changes.
void ReadService::reject_agent_ahead(std::uint64_t known, PendingStream pending) {
  auto reject = [this, known, pending = std::move(pending)](const Result<raft::Index>& index) mutable {
    if (!index.ok() || known <= std::max(index->value(), source_.status().applied))
      return pending.finish(error(Code::Unavailable, "this server was behind the agent at index {}", known));
    pending.finish(
        error(model::kServersRevertedCode,
              "the servers were reverted to an older copy and lost later changes: they are at index {}, "
              "behind the agent at {}",
              source_.status().applied, known));
  };
  source_.read(model::ReadMode::Consistent, loop_.now() + kAgentAheadCheckTime, std::move(reject));
}

void ReadService::save(const Request<model::SaveRequest>& request, PendingStream pending) {
  const model::ReadMode mode = request.message.mode;
  auto begin = [this, mode, pending = std::move(pending)](const Result<raft::Index>& index) mutable {
    if (!index.ok()) return pending.finish(index.error());
    model::SaveOpening opening;
    opening.index = source_.state().catalog().index();
    opening.known_leader = source_.status().leader != raft::kNoServer;
    if (mode == model::ReadMode::Stale) opening.last_contact = source_.status().leader_contact;
    if (auto stream = pending.take()) saves_.begin(source_.state(), opening, std::move(stream));
  };
  source_.read(mode, loop_.now() + kSaveBeginTime, std::move(begin));
}

void ReadService::on_changes(const model::ChangeSet& changes) {
  for (const model::RowChange& row : changes.rows)
    if (row.table_id == model::kTableMembers && is_removed(source_.state(), row.key)) watches_.drop(row.key);
  watches_.on_changes(changes, source_.state().catalog());
  kv_reads_.on_changes(changes);
}

void ReadService::on_loaded() {
  watches_.on_loaded(source_.state().catalog());  // closes all watch streams, so each is authorized again
  kv_reads_.on_loaded();
}

void ReadService::on_state_lost() {
  watches_.on_loaded({});
  kv_reads_.on_state_lost();
}

}  // namespace mesh::server
