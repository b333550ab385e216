// Carries the replicated state from the raft loop to the rpc loop, as immutable versions.
//
// A change is queued before its command is acknowledged. Changes of keys alone are skipped unless the rpc
// loop waits for them, because holding a version makes each key-value write copy its path through the tables.
#pragma once

#include <atomic>
#include <deque>

#include "base/monitor.h"
#include "net/loop/turn_hook.h"
#include "server/rpc/service_parts.h"
#include "server/rpc/state_source.h"

namespace mesh::server {

inline constexpr std::size_t kFeedBytesMax = std::size_t{64} << 20;  // a longer queue becomes one Loaded step
inline constexpr Duration kFeedSkipMax = seconds(1);                 // an old version pins deleted keys

struct FeedStep {
  enum class Kind : std::uint8_t { Changed, Loaded, Lost };

  Kind kind = Kind::Changed;
  model::ChangeSet changes{};
  State state{};  // afterwards
  std::size_t bytes = 0;
  bool missed_keys = false;  // changes of keys were skipped although a read waited for them
};

// The raft loop's status at the end of a turn.
struct FeedStatus {
  RaftStatus raft{};
  MonoTime at{};
  bool leads = false;
  bool alone = false;  // its loop may then sleep indefinitely

  // The ages grow while the raft loop is silent.
  [[nodiscard]] RaftStatus as_of(MonoTime now) const;
};

// What the two loops share.
struct FeedQueue {
  struct Contents {
    std::deque<FeedStep> steps{};
    std::size_t bytes = 0;
    FeedStatus status{};  // after the steps
    std::uint64_t announced = 0;
    bool notified = false;
  };

  Monitor<Contents> contents;
  std::atomic<bool> wants_all{false};  // the rpc loop waits for keys or for an index
  std::function<void()> notify;        // called on the raft loop when there is something to take
};

// Thread: the raft loop. It must be the first service, so that no other one reveals a change earlier.
class StateFeed final : public Service {
 public:
  StateFeed(ServiceParts parts, std::shared_ptr<FeedQueue> queue);

  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { push(FeedStep::Kind::Loaded, {}); }
  void on_state_lost() override { push(FeedStep::Kind::Lost, {}); }

  // See WatchHub::announce.
  void announce(std::uint64_t index);
  // As LeaderCalls::read. The state of that index is queued before `on_index` is called.
  void read(model::ReadMode mode, MonoTime deadline, RaftHost::OnIndex on_index);

 private:
  void push(FeedStep::Kind kind, model::ChangeSet changes);
  void push_skipped();
  // Updates the status, after `change` has modified the contents and returned whether to notify.
  template <class Change>
  void publish(Change change);

  ServiceParts parts_;
  RaftSource source_;
  std::shared_ptr<FeedQueue> queue_;
  bool backlogged_ = false;  // then changes of keys are skipped, so that they cannot fill the queue
  bool missed_keys_ = false;
  net::Timer skip_timer_;  // runs while the last queued state is outdated
  net::TurnHook turn_end_;
};

}  // namespace mesh::server
