// ReadService: Barrier, KvRead, History, Watch and Save. A follower serves them from its own state once it
// has reached the leader's read index, so blocking queries put no load on the leader.
//
// Thread: the loop of its StateSource. The rpc loop has one instance for agents, and the raft loop one for
// the agent in this process and for siblings.
#pragma once

#include "server/backup/save_streams.h"
#include "server/kv/kv_reads.h"
#include "server/rpc/service_parts.h"
#include "server/rpc/watch_hub.h"

namespace mesh::server {

class ReadService final : public Service {
 public:
  // `on_stream_end` is called when an agent closes its watch stream.
  ReadService(net::Loop& loop, StateSource& source, MetricRegistry* metrics,
              std::function<void(const std::string& node_id)> on_stream_end);

  void serve(RpcService& rpc) override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override;
  void on_state_lost() override;
  [[nodiscard]] WatchHub& watches() { return watches_; }
  // Any key may have changed without a call of on_changes().
  void recheck_keys() { kv_reads_.on_loaded(); }
  // Whether a request waits for a change of keys, or for an index.
  [[nodiscard]] bool has_waiters() const { return kv_reads_.waiting() != 0 || watches_.has_waiters(); }

 private:
  void barrier(const Request<model::BarrierRequest>& request, net::RpcReply reply);
  void kv_read(Request<model::KvReadRequest>& request, net::RpcReply reply);
  [[nodiscard]] Result<model::HistoryResponse> history(const Request<model::HistoryRequest>& request) const;
  void watch(Request<model::WatchRequest>& request, PendingStream pending);
  void reject_agent_ahead(std::uint64_t known, PendingStream pending);
  void save(const Request<model::SaveRequest>& request, PendingStream pending);
  void check_leader_contact();

  net::Loop& loop_;
  StateSource& source_;
  WatchHub watches_;
  KvReads kv_reads_;
  SaveStreams saves_;
  net::Timer contact_timer_;  // runs while KV reads wait
};

}  // namespace mesh::server
