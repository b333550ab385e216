// The agent's copy of the catalog, fed by one watch stream from a server (docs/internals/formats/watch.md). Subscribes, applies
// snapshot and deltas, proves itself by the hash in each message, resumes after a broken stream with what it has, and
// backs off with jitter while no server answers. What it holds stays readable meanwhile; its age is told. While no server
// is reached the channel refuses at once and costs nobody anything, so that the pause stays short: a server that comes
// back is followed soon. That it is not reached is logged when the stream breaks and then every kReplicaRetryMax.
//
// Thread: the agent loop. on_change is called from the loop, never from inside a call to the replica; it may not
// destroy the replica. The channel must outlive it.
//
// Limits: a snapshot of more than kReplicaBytesMax is given up (Overloaded, logged, tried again after the longest pause).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "agent/rpc/watch_news.h"
#include "base/function.h"
#include "base/monitor.h"
#include "base/rng.h"
#include "base/time.h"
#include "model/catalog/catalog_loader.h"
#include "model/rpc/protocol.h"
#include "net/rpc/rpc.h"
#include "net/loop/timer.h"

namespace mesh::net {
class Loop;
}

namespace mesh::agent {

inline constexpr Duration kReplicaRetryMin = milliseconds(50);
inline constexpr Duration kReplicaRetryMax = seconds(10);
inline constexpr Duration kReplicaUnreachedRetryMax = milliseconds(500);
inline constexpr Duration kReplicaSilenceMax = seconds(10);  // twice the longest heartbeat interval
inline constexpr std::size_t kReplicaBytesMax = std::size_t{256} << 20;
// A change of subscriptions costs the server time for every topic, so changes are spaced accordingly.
inline constexpr Duration kTopicUpdatePause = microseconds(100);

class Replica final : private net::RpcStreamObserver {
 public:
  Replica(net::Loop& loop, net::RpcChannel& channel, Rng rng, std::string node_id, UniqueFunction<void()> on_change);
  ~Replica() override;
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  // What was known before the process began, current at fresh_at: ready() and readable at once. Before start().
  void restore(model::Catalog catalog, MonoTime fresh_at);
  // Follows only servers that have reached this index. Before start().
  void set_index_floor(std::uint64_t index) { index_floor_ = index; }
  // Takes each version from the server in this process instead of building a copy. Before start().
  void share(std::shared_ptr<const Monitor<model::Catalog>> source) { shared_ = std::move(source); }
  // Lets servers send only these topics; none means the complete catalog. Before start().
  void set_topic_source(UniqueFunction<model::TopicSet()> source) { wanted_topics_ = std::move(source); }
  // Subscribes; once.
  void start();

  // The topic source may now give another result.
  void topics_changed();
  // See CatalogDemand::await_index.
  void await_index(std::uint64_t index);

  [[nodiscard]] const model::Catalog& catalog() const { return catalog_; }
  [[nodiscard]] bool ready() const { return ready_; }          // has been whole once
  [[nodiscard]] bool connected() const { return connected_; }  // the stream stands and has delivered
  // Why the last stream ended; none while connected. A change of this alone is announced only for reverted servers.
  [[nodiscard]] const std::optional<Error>& failure() const { return failure_; }
  // The catalog was current on the leader at this time, as far as is known.
  [[nodiscard]] MonoTime fresh_at() const { return fresh_at_; }
  [[nodiscard]] const WatchNews& news() const { return news_; }
  // As the server has announced it; zero if it has not.
  [[nodiscard]] Duration heartbeat_interval() const { return news_.notice ? news_.notice->heartbeat_interval : Duration{}; }

 private:
  void subscribe();
  void on_message(ByteView message) override;
  void on_end(Status status) override;
  [[nodiscard]] Status take(model::WatchMessage message);
  [[nodiscard]] Status take_delta(model::WatchMessage message);
  [[nodiscard]] Status take_snapshot_rows(const model::WatchMessage& message);
  [[nodiscard]] Status take_snapshot_end(const model::WatchMessage& message);
  [[nodiscard]] Status take_heartbeat(const model::WatchMessage& message);
  void take_notice(const model::WatchMessage& message);
  void schedule_update();
  void send_topics();
  void send_awaited_index();
  void drop_stream(const Error& why);

  net::Loop& loop_;
  net::RpcChannel& channel_;
  Rng rng_;
  std::string node_id_;
  UniqueFunction<void()> on_change_;
  model::Catalog catalog_;
  std::shared_ptr<const Monitor<model::Catalog>> shared_;
  std::uint64_t restored_index_ = 0;
  std::uint64_t index_floor_ = 0;
  UniqueFunction<model::TopicSet()> wanted_topics_;
  model::TopicSet sent_topics_;
  bool topics_stale_ = false;
  bool loading_ = false;  // the server has yet to respond to sent_topics_
  MonoTime next_update_{};
  std::uint64_t awaited_index_ = 0;
  std::uint64_t sent_index_ = 0;
  std::optional<model::CatalogLoader> snapshot_;
  std::size_t snapshot_bytes_ = 0;
  bool ready_ = false;
  bool connected_ = false;
  bool distrust_ = false;  // the hash did not agree: ask for everything
  std::optional<Error> failure_;
  MonoTime fresh_at_{};
  WatchNews news_;
  bool awaits_notice_ = false;  // the stream is new
  bool moving_ = false;         // it replaces a working stream, and has not delivered yet
  Duration backoff_ = kReplicaRetryMin;
  MonoTime told_at_{};  // of the last warning
  net::Timer update_;
  net::Timer retry_;
  net::Timer silence_;
  std::unique_ptr<net::RpcStream> stream_;
  std::uint64_t stream_generation_ = 0;
};

}  // namespace mesh::agent
