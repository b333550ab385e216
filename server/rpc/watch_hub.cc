#include "server/rpc/watch_hub.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/telemetry/log.h"
#include "base/mutant.h"
#include "base/token_bucket.h"
#include "model/policy/rollout.h"

namespace mesh::server {

namespace {

constexpr DecodeLimits kWatchUpdateLimits{.size_max = std::size_t{2} << 20, .memory_max = std::size_t{2} << 20};

// Each update is charged time, always less than an agent pauses after it. A stream may run this far ahead.
constexpr Duration kWatchUpdateBurst = seconds(1);

constexpr Duration kHeartbeatTick = milliseconds(100);

Duration cost_of_update(std::size_t topics, std::size_t bytes) {
  return microseconds(static_cast<std::int64_t>(10 + 50 * topics + bytes / 10));
}

net::SharedBytes shared(const model::WatchMessage& message) {
  return std::make_shared<const Bytes>(encode(message));
}

std::uint64_t generation_of(const model::Catalog& catalog) {
  return catalog.cluster() == nullptr ? 0 : catalog.cluster()->generation;
}

}  // namespace

// One stream, with its queue of messages and snapshots.
class WatchHub::Subscriber final : public net::RpcServerStreamObserver {
 public:
  Subscriber(WatchHub& hub, const model::WatchRequest& request, Feed kind, std::unique_ptr<net::RpcServerStream> stream)
      : id(++hub.last_id_), feed(kind), has_topics(!request.topics.empty()), reads_notices(request.reads_notices),
        node_id(request.node_id), hub_(hub), stream_(std::move(stream)) {
    stream_->set_observer(this);
  }
  ~Subscriber() override { stop_observing(); }
  void stop_observing() { stream_->set_observer(nullptr); }

  // False from both: too much is waiting.
  [[nodiscard]] bool push(WatchSnapshot::Plan plan) {
    ++snapshots_;
    queue_.push_back({nullptr, std::make_unique<WatchSnapshot>(std::move(plan), hub_.applied_index())});
    pump();
    return snapshots_ <= kQueueSnapshotsMax;
  }
  [[nodiscard]] bool push(net::SharedBytes message) {
    queued_bytes_ += message->size();
    queue_.insert(MESH_MUTANT(WatchDeltaFirst) && snapshots_ != 0 ? queue_.begin() : queue_.end(), {std::move(message), nullptr});
    pump();
    return queue_.size() - snapshots_ <= hub_.limits_.queue_deltas && queued_bytes_ <= hub_.limits_.queue_bytes;
  }

  void resume() {
    paused_ = false;
    pump();
  }
  void end(Error why) { stream_->end(std::move(why)); }

  void on_message(ByteView message) override {
    const Status status = hub_.update(*this, message);
    if (status.ok()) return;
    end(status.error());
    hub_.remove(*this);
  }
  void on_writable() override {
    if (MESH_MUTANT(WatchNotResumed)) return;
    writable_ = true;
    pump();
  }
  void on_closed() override { hub_.closed(*this); }

  const StreamId id;
  const Feed feed;
  const bool has_topics;
  const bool reads_notices;
  const std::string node_id;
  std::uint64_t heartbeat_tick = 0;  // when the next one is due
  TokenBucket update_budget{kWatchUpdateBurst};

 private:
  struct Item {
    net::SharedBytes message;
    std::unique_ptr<WatchSnapshot> snapshot;
  };

  void pump() {
    while (writable_ && !paused_ && !queue_.empty()) {
      const bool piece = queue_.front().snapshot != nullptr;
      if (piece && hub_.burst_bytes_ >= hub_.limits_.snapshot_burst_bytes) {
        paused_ = true;
        hub_.paused_.push_back(id);
      } else {
        writable_ = stream_->send(piece ? next_piece() : pop());
      }
    }
  }

  net::SharedBytes next_piece() {
    WatchSnapshot::Message piece = queue_.front().snapshot->next(hub_.limits_.snapshot_piece_bytes, hub_.table_pieces_);
    model::WatchMessage& message = piece.fields;
    if (message.kind == model::WatchKind::Delta) message.leader_contact = hub_.leader_contact();
    if (message.kind == model::WatchKind::SnapshotEnd) {
      message.leader_contact = hub_.leader_contact();
      message.notice = hub_.notice_;
      queue_.pop_front();
      --snapshots_;
    }
    net::SharedBytes bytes = std::make_shared<const Bytes>(piece.encoded());
    hub_.burst_bytes_ += bytes->size();
    if (hub_.burst_bytes_ >= hub_.limits_.snapshot_burst_bytes) hub_.burst_timer_.start_after(kSnapshotPause);
    return bytes;
  }

  net::SharedBytes pop() {
    net::SharedBytes message = std::move(queue_.front().message);
    queue_.pop_front();
    queued_bytes_ -= message->size();
    return message;
  }

  WatchHub& hub_;
  std::unique_ptr<net::RpcServerStream> stream_;
  std::deque<Item> queue_;
  std::size_t queued_bytes_ = 0;
  std::size_t snapshots_ = 0;
  bool writable_ = true;
  bool paused_ = false;
};

WatchHub::WatchHub(net::Loop& loop, Source source, MetricRegistry* metrics)
    : loop_(loop), source_(std::move(source)), timer_(loop, [this] { on_timer(); }), burst_timer_(loop, [this] { resume_snapshots(); }),
      index_timer_(loop, [this] { continue_indexing(); }) {
  if (metrics != nullptr) {
    streams_ = metrics->gauge({"meshd_watch_streams", "Agents watching the catalog on this server"});
    cut_off_ = metrics->counter({"meshd_watch_cut_off_total", "Watch streams closed because the agent was too slow"});
  }
  timer_.start_after(kHeartbeatInterval);
}

WatchHub::~WatchHub() {
  for (auto& [id, subscriber] : subscribers_) subscriber->end(error(Code::Unavailable, "the server is stopping"));
}

// --- changes

void WatchHub::share_with(std::shared_ptr<Monitor<model::Catalog>> slot) {
  shared_ = std::move(slot);
  set_catalog(catalog_);
}

void WatchHub::set_catalog(const model::Catalog& catalog) {
  catalog_ = catalog;
  if (shared_ == nullptr) return;
  shared_->change([&](model::Catalog& slot) {
    if (catalog.index() >= slot.index()) slot = catalog;  // the agent keeps its catalog if the server loses its state
  });
}

// Between half the threshold and the threshold, each agent keeps its mode, on whichever server it subscribes.
void WatchHub::update_mode() {
  if (delegate_) return;
  const model::Replication setting = catalog_.settings().replication;
  const auto is_on_above = [&](std::size_t count) {
    return setting == model::Replication::Subscriptions || (setting == model::Replication::Auto && catalog_.instance_count() + catalog_.imported_instance_count() > count);
  };
  const auto end_streams = [this](Feed feed) {
    end_if([feed](const Subscriber& each) { return each.has_topics && each.feed == feed; },
           error(Code::Conflict, "the replication mode changed: subscribe again"));
  };
  if (is_on_above(limits_.subscriptions_threshold / 2)) {
    if (!router_) router_.emplace(catalog_, limits_.history_bytes);
  } else if (router_) {
    end_streams(Feed::Topics);
    router_.reset();
  }
  const bool preferred = std::exchange(prefers_topics_, is_on_above(limits_.subscriptions_threshold));
  if (prefers_topics_ && !preferred) end_streams(Feed::Complete);
}

void WatchHub::on_loaded(const model::Catalog& catalog) {
  end_if([](const Subscriber&) { return true; }, error(Code::Unavailable, "the server's state was replaced: subscribe again"));
  pacer_.clear();
  pace_timer_.stop();
  set_catalog(catalog);
  router_.reset();
  update_mode();
  announced_ = changed_at_ = catalog.index();
  history_.clear();
  history_bytes_ = 0;
  history_from_ = catalog.index();
  history_from_hashes_ = catalog.table_hashes();
}

void WatchHub::on_changes(const model::ChangeSet& changes, const model::Catalog& catalog) {
  // A saved state came back: as large a change as the catalog.
  if (generation_of(catalog_) != 0 && generation_of(catalog) != generation_of(catalog_)) return on_loaded(catalog);
  if (pacer_.is_full(changes)) send_held_changes();
  if (std::ranges::any_of(changes.rows, model::is_catalog_table, &model::RowChange::table_id)) changed_at_ = changes.index;
  if (!pacer_.hold(changes, catalog, loop_.now())) return send_changes(changes, catalog);
  if (pace_timer_.deadline() == kNever) pace_timer_.start_at(pacer_.due());
}

void WatchHub::send_held_changes() {
  pace_timer_.stop();
  if (!pacer_.held()) return;
  const DeltaPacer::Held held = pacer_.release(catalog_);
  send_changes(held.changes, held.catalog);
  if (announced_ >= held.changes.index) return;
  announced_ = held.changes.index;  // the changes have cancelled each other, but a reader may wait for their index
  const net::SharedBytes bytes = heartbeat(Feed::Complete, announced_);
  for (const StreamId id : complete_) (void)subscribers_.at(id)->push(bytes);
}

std::uint64_t WatchHub::applied_index() const { return pacer_.held() ? pacer_.held()->first_index - 1 : source_.applied_index(); }

Duration WatchHub::leader_contact() const {
  return source_.leader_contact() + (pacer_.held() ? loop_.now() - pacer_.held()->since : Duration());
}

void WatchHub::send_changes(const model::ChangeSet& changes, const model::Catalog& catalog) {
  model::WatchMessage message;
  for (const model::RowChange& row : changes.rows) {
    if (model::is_catalog_table(row.table_id)) message.rows.push_back(row);
  }
  if (message.rows.empty()) {
    notify_members(changes);
    return release_waiting(changes.index);
  }
  set_catalog(catalog);
  message.kind = model::WatchKind::Delta;
  message.index = changes.index;
  message.hashes = catalog.table_hashes();
  message.leader_contact = leader_contact();
  Delta delta{changes.index, message.hashes, shared(message)};
  announced_ = changes.index;
  TopicRouter::Deliveries deliveries = router_ ? router_->route(message, catalog) : TopicRouter::Deliveries();
  for (const StreamId id : complete_)
    deliveries.emplace_back(id, subscribers_.at(id)->feed == Feed::Complete ? delta.bytes : heartbeat(Feed::Heartbeats, changes.index));
  keep(std::move(delta));
  pacer_.charge(deliveries.size(), loop_.now());
  deliver(deliveries);
  notify_members(changes);
  release_waiting(changes.index);
  update_mode();
}

void WatchHub::deliver(const TopicRouter::Deliveries& deliveries) {
  for (const auto& [id, message] : deliveries) {
    Subscriber& subscriber = *subscribers_.at(id);
    if (subscriber.push(message)) continue;
    cut_off_.add();
    LOG_WARN("closed a watch stream because the agent is too slow", {"node", subscriber.node_id});
    subscriber.end(error(Code::Overloaded, "too many changes are waiting: subscribe again"));
    remove(subscriber);
  }
}

void WatchHub::resume_snapshots() {
  burst_bytes_ = 0;
  while (!paused_.empty() && burst_bytes_ < limits_.snapshot_burst_bytes) {
    const auto next = subscribers_.find(paused_.front());
    paused_.pop_front();
    if (next != subscribers_.end()) next->second->resume();
  }
}

// Of a small change, what stands beside its bytes is more than they are.
std::size_t WatchHub::memory_of(const Delta& delta) {
  return sizeof delta + delta.hashes.capacity() * sizeof(model::TableHash) + sizeof(Bytes) + delta.bytes->capacity();
}

void WatchHub::keep(Delta delta) {
  history_bytes_ += memory_of(delta);
  history_.push_back(std::move(delta));
  while (history_bytes_ > limits_.history_bytes) {
    Delta& oldest = history_.front();
    history_bytes_ -= memory_of(oldest);
    history_from_ = oldest.index;
    history_from_hashes_ = std::move(oldest.hashes);
    history_.pop_front();
  }
}

// --- heartbeats

model::WatchMessage WatchHub::heartbeat_message(Feed feed, std::uint64_t index) const {
  model::WatchMessage message;
  message.kind = model::WatchKind::Heartbeat;
  message.index = index;
  if (feed != Feed::Heartbeats) message.hashes = feed == Feed::Topics ? router_->table_hashes() : catalog_.table_hashes();
  message.leader_contact = leader_contact();
  message.notice = notice_;
  return message;
}

net::SharedBytes WatchHub::heartbeat(Feed feed, std::uint64_t index) const { return shared(heartbeat_message(feed, index)); }

std::uint64_t WatchHub::current_tick() const { return static_cast<std::uint64_t>((loop_.now() - started_) / kHeartbeatTick); }

Duration WatchHub::heartbeat_interval() const { return notice_ ? notice_->heartbeat_interval : kHeartbeatInterval; }

// Once heartbeats are slowed, each stream has its own place in the period. That also spreads the calls with which
// agents react to a notice.
std::uint64_t WatchHub::next_slot(StreamId id, Duration period) const {
  const auto ticks = static_cast<std::uint64_t>(period / kHeartbeatTick);
  const std::uint64_t now = current_tick();
  return now + ticks - (now + (heartbeat_interval() > kHeartbeatInterval ? id : 0)) % ticks;
}

void WatchHub::schedule_heartbeat(Subscriber& subscriber) {
  const Duration period = subscriber.reads_notices ? heartbeat_interval() : kHeartbeatInterval;
  set_heartbeat_tick(subscriber, next_slot(subscriber.id, period));
}

void WatchHub::set_heartbeat_tick(Subscriber& subscriber, std::uint64_t tick) {
  subscriber.heartbeat_tick = tick;
  heartbeats_[tick].push_back(subscriber.id);
}

void WatchHub::on_timer() {
  table_pieces_.expire(loop_.now());
  refresh_notice();
  send_due_heartbeats();
  arm_timer();
}

// A small cluster with a leader has nothing to do between its heartbeats.
void WatchHub::arm_timer() {
  const bool every_tick = notice_ && !subscribers_.empty() &&
                          (notice_->leader.empty() || heartbeat_interval() > kHeartbeatInterval ||
                           catalog_.node_count() > model::kEagerRolloutMembersMax);
  const std::uint64_t tick = every_tick ? current_tick() + 1 : next_slot(0, kHeartbeatInterval);
  timer_.start_at(std::min(timer_.deadline(), started_ + kHeartbeatTick * static_cast<std::int64_t>(tick)));
}

// A new leader waits for slowed heartbeats, because every agent then calls it several times.
void WatchHub::refresh_notice() {
  if (!source_.notice) return;
  model::ServerNotice next = source_.notice();
  const std::size_t steps = (subscribers_.size() + limits_.heartbeats_per_second - 1) / limits_.heartbeats_per_second;
  next.heartbeat_interval = std::clamp(kHeartbeatInterval * static_cast<std::int64_t>(steps), kHeartbeatInterval, model::kWatchHeartbeatMax);
  const bool slowed = next.heartbeat_interval > kHeartbeatInterval;
  const bool urgent = notice_ && (next.rollout_index != notice_->rollout_index || (!slowed && next.leader != notice_->leader));
  notice_ = std::move(next);
  if (!urgent) return;
  for (const auto& [id, subscriber] : subscribers_) {
    const std::uint64_t tick = slowed ? next_slot(id, kHeartbeatInterval) : 0;
    if (subscriber->reads_notices && tick < subscriber->heartbeat_tick) set_heartbeat_tick(*subscriber, tick);
  }
}

// A heartbeat that would overfill a queue is not worth cutting its subscriber off: the next delta decides
// that.
void WatchHub::send_due_heartbeats() {
  const std::uint64_t now = current_tick();
  net::SharedBytes complete, partial;
  std::vector<StreamId> due;
  while (!heartbeats_.empty() && heartbeats_.begin()->first <= now)
    std::ranges::copy(heartbeats_.extract(heartbeats_.begin()).mapped(), std::back_inserter(due));
  for (const StreamId id : due) {
    const auto found = subscribers_.find(id);
    if (found == subscribers_.end() || found->second->heartbeat_tick > now) continue;
    Subscriber* const subscriber = found->second.get();
    schedule_heartbeat(*subscriber);
    const bool is_partial = subscriber->feed == Feed::Topics;
    if (is_partial && !router_->has(id)) continue;
    net::SharedBytes& bytes = is_partial ? partial : complete;
    if (bytes == nullptr) bytes = heartbeat(is_partial ? Feed::Topics : Feed::Complete, applied_index());
    (void)subscriber->push(bytes);
  }
}

// Call it after the delta of these changes has been queued.
void WatchHub::notify_members(const model::ChangeSet& changes) {
  TopicRouter::Deliveries due;
  std::set<StreamId> notified;
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id != model::kTableMembers) continue;
    for (auto [each, end] = by_node_.equal_range(row.key); each != end; ++each) {
      const Subscriber& subscriber = *subscribers_.at(each->second);
      if (!subscriber.reads_notices || (subscriber.feed == Feed::Topics && !router_->has(subscriber.id))) continue;
      if (!notified.insert(subscriber.id).second) continue;
      model::WatchMessage message = heartbeat_message(subscriber.feed, changes.index);
      message.member_changed = true;
      due.emplace_back(subscriber.id, shared(message));
    }
  }
  deliver(due);
}

void WatchHub::delegate(std::function<void(std::uint64_t index)> announce) {
  delegate_ = std::move(announce);
  limits_.history_bytes = 0;
  on_loaded(catalog_);
}

void WatchHub::announce(std::uint64_t index) {
  if (delegate_) delegate_(index);
  if (announced_ >= index || pacer_.held()) return;
  announced_ = std::max(announced_, applied_index());
  const net::SharedBytes bytes = heartbeat(Feed::Complete, applied_index());
  for (const StreamId id : complete_) (void)subscribers_.at(id)->push(bytes);
}

void WatchHub::release_waiting(std::uint64_t index) {
  TopicRouter::Deliveries due;
  std::erase_if(waiting_, [&](const auto& entry) {
    if (entry.second > index || !router_->has(entry.first)) return false;
    due.emplace_back(entry.first, heartbeat(Feed::Topics, index));
    return true;
  });
  deliver(due);
}

// --- subscriptions

bool WatchHub::can_resume(const model::WatchRequest& request) const {
  if (request.known_index == 0 || request.known_index < history_from_) return false;
  const std::vector<model::TableHash>* hashes = &history_from_hashes_;
  for (const Delta& delta : history_) {
    if (delta.index > request.known_index) break;
    hashes = &delta.hashes;
  }
  return !request.known_hashes.empty() &&
         std::all_of(request.known_hashes.begin(), request.known_hashes.end(), [&](const model::TableHash& known) {
           return model::hash_in(*hashes, known.table_id) == known.hash;
         });
}

Status WatchHub::check(const model::WatchRequest& request) const {
  if (request.version != model::kWatchVersion) {
    return error(Code::Unsupported, "unsupported watch protocol version {}; this server supports version {}", request.version, model::kWatchVersion);
  }
  if (subscribers_.size() >= kSubscribersMax) return error(Code::Overloaded, "too many watch streams (limit {})", kSubscribersMax);
  if (request.known_index > applied_index() && !MESH_MUTANT(WatchServerBehind)) {
    return error(Code::Unavailable, "this server is at index {}, behind the agent at {}", applied_index(), request.known_index);
  }
  std::vector<model::Topic> known;
  for (const model::TopicHash& held : request.known_topics) known.push_back(held.topic);
  MESH_TRY_STATUS(check_topics(known));
  return check_topics(request.topics);
}

void WatchHub::subscribe(const model::WatchRequest& request, std::unique_ptr<net::RpcServerStream> stream) {
  if (request.known_index > applied_index()) send_held_changes();
  if (Status valid = check(request); !valid.ok()) return stream->end(std::move(valid));
  const bool partial = router_ && !request.topics.empty() && (prefers_topics_ || !request.known_topics.empty());
  const Feed feed = request.shares_catalog ? Feed::Heartbeats : partial ? Feed::Topics : Feed::Complete;
  auto owned = std::make_unique<Subscriber>(*this, request, feed, std::move(stream));
  Subscriber& subscriber = *owned;
  subscribers_.emplace(subscriber.id, std::move(owned));
  by_node_.emplace(subscriber.node_id, subscriber.id);
  refresh_notice();
  schedule_heartbeat(subscriber);
  arm_timer();
  streams_.add(1);
  if (feed == Feed::Topics) return (void)send_topics(subscriber, request);
  complete_.insert(subscriber.id);
  if (feed == Feed::Complete && !can_resume(request)) {
    (void)subscriber.push(WatchSnapshot::complete(catalog_));
  } else if (feed == Feed::Complete) {
    const std::uint64_t known = request.known_index + (MESH_MUTANT(WatchDeltaDropped) ? 10 : 0);
    for (const Delta& delta : history_) {
      if (delta.index > known) (void)subscriber.push(delta.bytes);
    }
  }
  (void)subscriber.push(heartbeat(feed, applied_index()));
}

bool WatchHub::send_topics(Subscriber& subscriber, model::WatchRequest request) {
  const bool needs_index = std::ranges::count(request.topics, model::Topic::addresses()) != 0;
  if (needs_index && !router_->index_addresses(deferred_.empty() ? limits_.index_slice_rows : 0)) {
    if (deferred_.empty()) index_timer_.start_after(kSnapshotPause);
    deferred_[subscriber.id] = std::move(request);
    return true;
  }
  return subscriber.push(router_->has(subscriber.id) ? router_->set_topics(subscriber.id, std::move(request.topics))
                                                     : router_->add(subscriber.id, request));
}

// The deferred streams are then served in slices too.
void WatchHub::continue_indexing() {
  if (deferred_.empty()) return;
  index_timer_.start_after(kSnapshotPause);
  if (!router_->index_addresses(limits_.index_slice_rows)) return;
  for (std::size_t topics = 0; topics < limits_.index_slice_rows && !deferred_.empty();) {
    auto next = deferred_.extract(deferred_.begin());
    topics += next.mapped().topics.size();
    Subscriber& subscriber = *subscribers_.at(next.key());
    if (send_topics(subscriber, std::move(next.mapped()))) continue;
    subscriber.end(error(Code::Overloaded, "too many requests are waiting: subscribe again"));
    remove(subscriber);
  }
  release_waiting(applied_index());
}

Status WatchHub::update(Subscriber& subscriber, ByteView bytes) {
  if (subscriber.feed != Feed::Topics) return {};
  MESH_TRY(request, decode<model::WatchUpdate>(bytes, kWatchUpdateLimits));
  MESH_TRY_STATUS(check_topics(request.topics));
  if (!subscriber.update_budget.try_take(loop_.now(), cost_of_update(request.topics.size(), bytes.size())))
    return error(Code::Overloaded, "subscription updates are too frequent: subscribe again");
  bool room = true;
  if (!request.topics.empty() && deferred_.contains(subscriber.id)) {
    deferred_.at(subscriber.id).topics = std::move(request.topics);
  } else if (!request.topics.empty()) {
    model::WatchRequest change;
    change.topics = std::move(request.topics);
    room = send_topics(subscriber, std::move(change));
  }
  if (request.index > (router_->has(subscriber.id) ? applied_index() : 0)) {
    waiting_[subscriber.id] = request.index;
  } else if (request.index != 0) {
    room = room && subscriber.push(heartbeat(Feed::Topics, applied_index()));
  }
  return room ? Status() : error(Code::Overloaded, "too many requests are waiting: subscribe again");
}

void WatchHub::end_if(const std::function<bool(const Subscriber&)>& matches, const Error& why) {
  for (auto it = subscribers_.begin(); it != subscribers_.end();) {
    Subscriber& subscriber = *(it++)->second;
    if (!matches(subscriber)) continue;
    subscriber.end(why);
    remove(subscriber);
  }
}

void WatchHub::drop(std::string_view node_id) {
  for (auto named = by_node_.find(node_id); named != by_node_.end(); named = by_node_.find(node_id)) {
    Subscriber& subscriber = *subscribers_.at(named->second);
    subscriber.end(model::node_removed("this node"));
    remove(subscriber);
  }
}

void WatchHub::closed(Subscriber& subscriber) {
  if (source_.on_stream_end) source_.on_stream_end(subscriber.node_id);
  remove(subscriber);
}

void WatchHub::remove(Subscriber& subscriber) {
  subscriber.stop_observing();
  auto named = by_node_.lower_bound(subscriber.node_id);
  while (named->second != subscriber.id) ++named;
  by_node_.erase(named);
  complete_.erase(subscriber.id);
  waiting_.erase(subscriber.id);
  deferred_.erase(subscriber.id);
  if (router_) router_->remove(subscriber.id);
  loop_.destroy_later(std::move(subscribers_.extract(subscriber.id).mapped()));
  streams_.add(-1);
}

}  // namespace mesh::server
