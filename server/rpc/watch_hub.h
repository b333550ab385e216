// WatchHub: the watch streams of all subscribed agents (docs/internals/formats/watch.md). Each change of the catalog is
// encoded once and its bytes are shared by all subscribers; a snapshot is made in pieces, as each stream
// drains, from the immutable version of the time of the subscription. In a large cluster, agents that name
// their topics get only those (topic_router.h).
//
// Thread: its loop. Ownership: the hub owns the streams; the loop outlives it; destroying it ends all
// streams. Limits: kSubscribersMax streams; a subscriber with more than kQueueDeltasMax messages or
// kQueueBytesMax waiting is cut off and subscribes again; the newest deltas are kept up to kHistoryBytesMax
// for those who resume.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/monitor.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "model/rpc/protocol.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "net/loop/timer.h"
#include "server/rpc/delta_pacer.h"
#include "server/rpc/topic_router.h"

namespace mesh::server {

class WatchHub {
 public:
  static constexpr std::size_t kSubscribersMax = 20'000;
  static constexpr std::size_t kQueueDeltasMax = 4096;
  static constexpr std::size_t kQueueBytesMax = std::size_t{8} << 20;
  static constexpr std::size_t kHistoryBytesMax = std::size_t{8} << 20;
  static constexpr std::size_t kSnapshotPieceBytes = std::size_t{256} << 10;
  static constexpr std::size_t kQueueSnapshotsMax = 4;
  // Snapshots for all streams together pause after this many bytes, so that they cannot delay Raft.
  static constexpr std::size_t kSnapshotBurstBytes = std::size_t{512} << 10;
  static constexpr Duration kSnapshotPause = milliseconds(1);
  static constexpr std::size_t kIndexSliceRows = 2048;
  static constexpr Duration kHeartbeatInterval = model::kWatchHeartbeatMin;
  // The interval grows by a second for each this many streams, for the agents that accept that.
  static constexpr std::size_t kHeartbeatsPerSecond = 200;

  struct Limits {
    std::size_t queue_deltas = kQueueDeltasMax;
    std::size_t queue_bytes = kQueueBytesMax;
    std::size_t history_bytes = kHistoryBytesMax;
    std::size_t snapshot_piece_bytes = kSnapshotPieceBytes;
    std::size_t snapshot_burst_bytes = kSnapshotBurstBytes;
    std::size_t subscriptions_threshold = model::kSubscriptionsThreshold;
    std::size_t index_slice_rows = kIndexSliceRows;
    std::size_t heartbeats_per_second = kHeartbeatsPerSecond;
  };

  // What heartbeats tell, and who hears that a subscriber's side ended its stream (it may be gone).
  struct Source {
    std::function<std::uint64_t()> applied_index;
    std::function<Duration()> leader_contact;
    std::function<void(const std::string& node_id)> on_stream_end = nullptr;
    std::function<model::ServerNotice()> notice = nullptr;  // all but the heartbeat interval; null: none are sent
  };

  WatchHub(net::Loop& loop, Source source, MetricRegistry* metrics = nullptr);
  ~WatchHub();
  WatchHub(const WatchHub&) = delete;
  WatchHub& operator=(const WatchHub&) = delete;

  // Smaller ones, for tests: what they bound works at any size. Before the first subscription.
  void set_limits(const Limits& limits) { limits_ = limits; }

  // Keeps the current catalog in `slot` for the agent in this process, which then needs no rows.
  void share_with(std::shared_ptr<Monitor<model::Catalog>> slot);

  // Sets Source::notice. Before the first subscription.
  void set_notice_source(std::function<model::ServerNotice()> notice) { source_.notice = std::move(notice); }

  // The whole catalog was replaced: every stream ends (Unavailable) and its agent subscribes again.
  void on_loaded(const model::Catalog& catalog);
  // `changes` led to `catalog`. Rows of other tables are left out. A new generation of the cluster is as on_loaded.
  // A DeltaPacer may delay them.
  void on_changes(const model::ChangeSet& changes, const model::Catalog& catalog);

  // Refused by ending the stream: Unsupported (version), Overloaded, Unavailable (this server knows less than
  // the agent).
  void subscribe(const model::WatchRequest& request, std::unique_ptr<net::RpcServerStream> stream);

  // Ends the streams of this node with Denied: it is no member any more.
  void drop(std::string_view node_id);

  // Sees to it that every complete replica is told soon that its catalog is that of `index` or later.
  // Partial replicas ask for the index that they need.
  void announce(std::uint64_t index);
  // Another hub serves the remote agents, and gets each announcement. This one keeps no history or topics.
  void delegate(std::function<void(std::uint64_t index)> announce);

  // The index of the last change of the catalog: a replica that has reached it lacks nothing so far.
  [[nodiscard]] std::uint64_t changed_at() const { return changed_at_; }
  [[nodiscard]] std::size_t subscribers() const { return subscribers_.size(); }
  [[nodiscard]] bool has_waiters() const { return !waiting_.empty(); }

 private:
  class Subscriber;
  using StreamId = TopicRouter::StreamId;
  enum class Feed : std::uint8_t { Complete, Topics, Heartbeats };
  struct Delta {
    std::uint64_t index;
    std::vector<model::TableHash> hashes;  // after it
    net::SharedBytes bytes;
  };

  [[nodiscard]] static std::size_t memory_of(const Delta& delta);
  [[nodiscard]] net::SharedBytes heartbeat(Feed feed, std::uint64_t index) const;
  void on_timer();
  [[nodiscard]] std::uint64_t current_tick() const;
  [[nodiscard]] Duration heartbeat_interval() const;
  [[nodiscard]] std::uint64_t next_slot(StreamId id, Duration period) const;
  void schedule_heartbeat(Subscriber& subscriber);
  void set_heartbeat_tick(Subscriber& subscriber, std::uint64_t tick);
  void send_due_heartbeats();
  void arm_timer();
  [[nodiscard]] model::WatchMessage heartbeat_message(Feed feed, std::uint64_t index) const;
  void refresh_notice();
  void notify_members(const model::ChangeSet& changes);
  void send_changes(const model::ChangeSet& changes, const model::Catalog& catalog);
  void send_held_changes();
  // As the source's, but without the changes that are held.
  [[nodiscard]] std::uint64_t applied_index() const;
  [[nodiscard]] Duration leader_contact() const;
  void set_catalog(const model::Catalog& catalog);
  void update_mode();
  void deliver(const TopicRouter::Deliveries& deliveries);
  void release_waiting(std::uint64_t index);
  void resume_snapshots();
  // False if too many snapshots are queued.
  [[nodiscard]] bool send_topics(Subscriber& subscriber, model::WatchRequest request);
  void continue_indexing();
  [[nodiscard]] Status check(const model::WatchRequest& request) const;
  [[nodiscard]] Status update(Subscriber& subscriber, ByteView bytes);
  void end_if(const std::function<bool(const Subscriber&)>& matches, const Error& why);
  void keep(Delta delta);
  [[nodiscard]] bool can_resume(const model::WatchRequest& request) const;
  void closed(Subscriber& subscriber);
  // Takes it out of the list and destroys it after the callback in progress.
  void remove(Subscriber& subscriber);

  net::Loop& loop_;
  Source source_;
  Limits limits_;
  model::Catalog catalog_;
  std::uint64_t changed_at_ = 0;
  std::uint64_t announced_ = 0;  // index of the last message that went to all
  std::deque<Delta> history_;
  std::size_t history_bytes_ = 0;
  std::uint64_t history_from_ = 0;       // history_ holds every change behind this index
  std::vector<model::TableHash> history_from_hashes_;  // at that index
  std::map<StreamId, std::unique_ptr<Subscriber>> subscribers_;
  StreamId last_id_ = 0;
  std::set<StreamId> complete_;                  // the streams that hear of every change
  std::optional<TopicRouter> router_;            // has the others; present while subscriptions are on
  bool prefers_topics_ = false;                  // also for agents that have a complete catalog
  std::map<StreamId, std::uint64_t> waiting_;    // for an index that is not applied yet
  std::deque<StreamId> paused_;                  // in a snapshot, until the next burst
  std::map<StreamId, model::WatchRequest> deferred_;  // until the address index is complete
  std::size_t burst_bytes_ = 0;
  TablePieces table_pieces_;
  std::shared_ptr<Monitor<model::Catalog>> shared_;
  std::optional<model::ServerNotice> notice_;
  MonoTime started_ = loop_.now();  // heartbeats are due at whole ticks after it
  // By tick. A stream that has ended or been rescheduled stays listed until that tick.
  std::map<std::uint64_t, std::vector<StreamId>> heartbeats_;
  std::multimap<std::string, StreamId, std::less<>> by_node_;
  std::function<void(std::uint64_t)> delegate_;
  Gauge streams_;
  Counter cut_off_;
  net::Timer timer_;
  net::Timer burst_timer_;
  net::Timer index_timer_;
  DeltaPacer pacer_;
  net::Timer pace_timer_{loop_, [this] { send_held_changes(); }};
};

}  // namespace mesh::server
