// The rpc loop's view of the replicated state. It takes the steps of a StateFeed and shows them to its
// observers.
//
// Thread: the rpc loop. Destroy it only after both loops have stopped.
#pragma once

#include <map>

#include "server/frontend/state_feed.h"
#include "server/rpc/read_service.h"

namespace mesh::server {

class StateReplica final : public StateSource {
 public:
  StateReplica(net::Loop& loop, net::LoopRef raft_loop);

  [[nodiscard]] const std::shared_ptr<FeedQueue>& queue() const { return queue_; }
  // Before connect(). It is told of changes and loads.
  void add_observer(Service& observer) { others_.push_back(&observer); }
  // Before the loops run. `feed` fills queue(), and is used only on the raft loop.
  void connect(StateFeed& feed, ReadService& observer);

  void catch_up() override;
  [[nodiscard]] const State& state() const override { return state_; }
  [[nodiscard]] RaftStatus status() const override;
  void read(model::ReadMode mode, MonoTime deadline, RaftHost::OnIndex on_index) override;

 private:
  struct ReadBatch {
    MonoTime deadline{};  // the latest
    std::vector<RaftHost::OnIndex> callbacks{};
  };

  void apply(FeedStep step);
  void send_reads();
  void finish_reads(std::uint64_t id, const Result<raft::Index>& index);
  void on_turn_end();

  net::Loop& loop_;
  net::LoopRef raft_loop_;
  std::shared_ptr<FeedQueue> queue_ = std::make_shared<FeedQueue>();
  StateFeed* feed_ = nullptr;
  ReadService* observer_ = nullptr;
  std::vector<Service*> others_;
  State state_;
  mutable FeedStatus status_;  // never ahead of the steps that the observer has seen
  std::uint64_t observed_index_ = 0;
  bool applying_ = false;
  std::map<std::pair<model::ReadMode, bool>, ReadBatch>
      gathering_;  // by mode and whether the deadline is short
  std::map<std::uint64_t, ReadBatch> sent_;
  std::uint64_t last_batch_ = 0;
  std::size_t pending_reads_ = 0;
  net::TurnHook turn_end_;
};

}  // namespace mesh::server
