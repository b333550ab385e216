#include "server/rpc/watch_hub.h"

#include "tests/test.h"

#include "tests/unit/server/command_maker.h"

namespace mesh::server::watch_hub_test {

// What the other end of a stream saw.
struct Seen {
  std::vector<net::SharedBytes> messages;
  std::optional<Status> end;
  net::RpcServerStreamObserver* observer = nullptr;
  bool writable = true;

  [[nodiscard]] std::vector<model::WatchKind> kinds() const {
    std::vector<model::WatchKind> out;
    for (const net::SharedBytes& bytes : messages) out.push_back(decode<model::WatchMessage>(*bytes)->kind);
    return out;
  }
  [[nodiscard]] model::WatchMessage at(std::size_t i) const {
    return *decode<model::WatchMessage>(*messages.at(i));
  }
};

class SeenSink final : public net::RpcStreamSink {
 public:
  explicit SeenSink(std::shared_ptr<Seen> seen) : seen_(std::move(seen)) {}
  bool send(net::SharedBytes message) override {
    seen_->messages.push_back(std::move(message));
    return seen_->writable;
  }
  void end(Status status) override { seen_->end = std::move(status); }
  void set_observer(net::RpcServerStreamObserver* observer) override { seen_->observer = observer; }
  void pause() override {}
  void resume() override {}

 private:
  std::shared_ptr<Seen> seen_;
};

struct HubRig : StateObserver {
  net::Loop loop{"test"};
  MetricRegistry metrics;
  Applier applier;
  std::unique_ptr<WatchHub> hub;
  std::vector<std::string> ended;

  HubRig() {
    hub = std::make_unique<WatchHub>(
        loop, WatchHub::Source{[this] { return applier.index; }, [] { return Duration(); },
                               [this](const std::string& node_id) { ended.push_back(node_id); }},
        &metrics);
    hub->on_loaded(applier.catalog());
    applier.machine.set_observer(this);
  }
  ~HubRig() override { hub.reset(); }
  void on_changes(const model::ChangeSet& changes, const State& state) override {
    hub->on_changes(changes, state.catalog());
  }
  void on_loaded(const State& state) override { hub->on_loaded(state.catalog()); }

  std::shared_ptr<Seen> subscribe(std::uint64_t index = 0, std::vector<model::TableHash> known = {}, bool writable = true) {
    model::WatchRequest request;
    request.known_index = index;
    request.known_hashes = std::move(known);
    return open(request, writable);
  }
  std::shared_ptr<Seen> subscribe_to(std::string_view service, bool writable = true) {
    model::WatchRequest request;
    request.topics = {model::Topic::service(service)};
    return open(request, writable);
  }
  std::shared_ptr<Seen> open(model::WatchRequest request, bool writable = true) {
    auto seen = std::make_shared<Seen>();
    seen->writable = writable;
    request.version = model::kWatchVersion;
    request.node_id = "node-1";
    hub->subscribe(request, std::make_unique<net::RpcServerStream>(std::make_unique<SeenSink>(seen)));
    return seen;
  }
  void turn() {
    int turns = 0;
    loop.run_until([&] { return ++turns > 2; }, seconds(5));
  }
};

using model::WatchKind;
using Kinds = std::vector<WatchKind>;

TEST_CASE("a subscriber gets the catalog, then each change, and can rebuild it") {
  HubRig rig;
  rig.applier.run(registration("host-a", "web"));
  const auto seen = rig.subscribe();
  rig.applier.run(registration("host-b", "web"));
  EXPECT_EQ(seen->kinds(), (Kinds{WatchKind::SnapshotBegin, WatchKind::SnapshotRows, WatchKind::SnapshotEnd,
                                  WatchKind::Heartbeat, WatchKind::Delta}));
  const Result<model::Catalog> loaded = model::Catalog().with_snapshot(seen->at(2).index, seen->at(1).rows);
  REQUIRE(loaded.ok());
  EXPECT(loaded->agrees_with(seen->at(2).hashes));
  const Result<model::Catalog> after = loaded->with_changes({seen->at(4).index, seen->at(4).rows});
  REQUIRE(after.ok());
  EXPECT_EQ(after->hash(), rig.applier.catalog().hash());
  EXPECT(after->agrees_with(seen->at(4).hashes));
}

TEST_CASE("a change is encoded once for all subscribers") {
  HubRig rig;
  const auto a = rig.subscribe();
  const auto b = rig.subscribe();
  rig.applier.run(registration("host-a", "web"));
  EXPECT_EQ(a->messages.back().get(), b->messages.back().get());
}

TEST_CASE("writes of the key-value store are not sent, but announced when asked for") {
  HubRig rig;
  const auto seen = rig.subscribe();
  const std::size_t before = seen->messages.size();
  rig.applier.run(kv_command(model::KvOp::Set, "k", "v"));
  EXPECT_EQ(seen->messages.size(), before);
  rig.hub->announce(rig.applier.index);
  REQUIRE_EQ(seen->messages.size(), before + 1);
  EXPECT_EQ(seen->at(before).index, rig.applier.index);
  rig.hub->announce(rig.applier.index);
  EXPECT_EQ(seen->messages.size(), before + 1);
}

TEST_CASE("who knows a recent state gets only what changed since") {
  HubRig rig;
  rig.applier.run(registration("host-a", "web"));
  const std::uint64_t index = rig.applier.index;
  const std::vector<model::TableHash> known = rig.applier.catalog().table_hashes();
  rig.applier.run(kv_command(model::KvOp::Set, "k", "v"));
  rig.applier.run(registration("host-b", "web"));
  const Kinds resumed{WatchKind::Delta, WatchKind::Heartbeat};
  EXPECT_EQ(rig.subscribe(index, known)->kinds(), resumed);
  EXPECT_EQ(rig.subscribe(index + 1, known)->kinds(), resumed);
  EXPECT_EQ(rig.subscribe(index, {})->kinds()[0], WatchKind::SnapshotBegin);
  auto other = known;
  other[0].hash += 1;
  EXPECT_EQ(rig.subscribe(index, other)->kinds()[0], WatchKind::SnapshotBegin);
}

TEST_CASE("an agent of another release resumes by the tables that it holds") {
  HubRig rig;
  rig.applier.run(registration("host-a", "web"));
  const std::uint64_t index = rig.applier.index;
  const std::vector<model::TableHash> known = rig.applier.catalog().table_hashes();
  rig.applier.run(registration("host-b", "web"));
  const Kinds resumed{WatchKind::Delta, WatchKind::Heartbeat};
  SUBCASE("an older one, without the tables that came later") {
    EXPECT_EQ(rig.subscribe(index, {known.begin(), known.begin() + 3})->kinds(), resumed);
  }
  SUBCASE("a newer one, with a table that this server does not know and that is empty") {
    auto more = known;
    more.push_back({model::kTableLast + 1, 0});
    EXPECT_EQ(rig.subscribe(index, more)->kinds(), resumed);
  }
  SUBCASE("a newer one that holds rows of such a table starts anew, to lose them") {
    auto more = known;
    more.push_back({model::kTableLast + 1, 1});
    EXPECT_EQ(rig.subscribe(index, more)->kinds()[0], WatchKind::SnapshotBegin);
  }
}

TEST_CASE("a subscriber of the wrong version, or that knows more than this server, is refused") {
  HubRig rig;
  const auto ahead = rig.subscribe(99);
  REQUIRE(ahead->end.has_value());
  EXPECT(outcome_of(*ahead->end) == Code::Unavailable);
  auto seen = std::make_shared<Seen>();
  rig.hub->subscribe({}, std::make_unique<net::RpcServerStream>(std::make_unique<SeenSink>(seen)));
  REQUIRE(seen->end.has_value());
  EXPECT(outcome_of(*seen->end) == Code::Unsupported);
  EXPECT_EQ(rig.hub->subscribers(), 0);
}

TEST_CASE("a slow subscriber is cut off, the others are not") {
  HubRig rig;
  const auto slow = rig.subscribe(0, {}, false);
  const auto quick = rig.subscribe();
  for (std::size_t i = 0; i <= WatchHub::kQueueDeltasMax; ++i) {
    rig.applier.run(registration("host-a", fmt::format("s{}", i % 7), fmt::format("{}", i % 50)));
    rig.applier.run(registration("host-a", fmt::format("t{}", i % 7), fmt::format("{}", i % 50)));
    if (slow->end) break;
  }
  REQUIRE(slow->end.has_value());
  EXPECT(outcome_of(*slow->end) == Code::Overloaded);
  EXPECT_FALSE(quick->end.has_value());
  EXPECT_EQ(rig.hub->subscribers(), 1);
  EXPECT(rig.metrics.prometheus_text().find("meshd_watch_cut_off_total 1\n") != std::string::npos);
  EXPECT(rig.metrics.prometheus_text().find("meshd_watch_streams 1\n") != std::string::npos);
  rig.turn();
}

TEST_CASE("a snapshot goes out as the stream drains, and changes follow it in order") {
  HubRig rig;
  rig.applier.run(registration("host-a", "web"));
  const auto seen = rig.subscribe(0, {}, false);
  EXPECT_EQ(seen->kinds(), (Kinds{WatchKind::SnapshotBegin}));
  rig.applier.run(registration("host-b", "web"));
  EXPECT_EQ(seen->messages.size(), 1);
  seen->writable = true;
  seen->observer->on_writable();
  EXPECT_EQ(seen->kinds(), (Kinds{WatchKind::SnapshotBegin, WatchKind::SnapshotRows, WatchKind::SnapshotEnd,
                                  WatchKind::Heartbeat, WatchKind::Delta}));
  EXPECT_EQ(seen->at(1).rows.size(), 3);
}

TEST_CASE("a stream that closes is forgotten, and a replaced state ends all") {
  HubRig rig;
  const auto closed = rig.subscribe();
  const auto stays = rig.subscribe();
  closed->observer->on_closed();
  EXPECT_EQ(rig.hub->subscribers(), 1);
  EXPECT_EQ(rig.ended, std::vector<std::string>{"node-1"});
  rig.applier.machine.begin_load();
  REQUIRE(rig.applier.machine.end_load(raft::Index(50)).ok());
  REQUIRE(stays->end.has_value());
  EXPECT(outcome_of(*stays->end) == Code::Unavailable);
  EXPECT_EQ(rig.hub->subscribers(), 0);
  EXPECT_EQ(rig.ended.size(), 1);  // those that end here say nothing of the agent
  rig.turn();
}

TEST_CASE("heartbeats tell the index while nothing changes") {
  HubRig rig;
  const auto seen = rig.subscribe();
  const std::size_t before = seen->messages.size();
  rig.applier.run(kv_command(model::KvOp::Set, "k", "v"));
  REQUIRE(rig.loop.run_until([&] { return seen->messages.size() > before; }, seconds(20)));
  EXPECT(seen->at(before).kind == WatchKind::Heartbeat);
  EXPECT_EQ(seen->at(before).index, rig.applier.index);
}

TEST_CASE("auto turns subscriptions on above the threshold and off at half of it, only for agents with topics") {
  HubRig rig;
  rig.hub->set_limits({.subscriptions_threshold = 2});
  const auto released = rig.subscribe();
  const auto complete = rig.subscribe_to("web");
  for (const char* node : {"a", "b", "c"}) rig.applier.run(registration(node, "db"));
  EXPECT(!complete->end);  // an upgraded cluster has not opted in
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Auto});
  EXPECT(complete->end.has_value());
  const auto partial = rig.subscribe_to("web");
  EXPECT_EQ(partial->at(partial->messages.size() - 1).topic_hashes.size(), 1);
  model::DeregisterCommand removal;
  for (const char* node : {"a", "b"}) {
    EXPECT(!partial->end);
    removal.node = node;
    rig.applier.run(removal);
  }
  EXPECT(partial->end.has_value());
  EXPECT(!released->end);
}

TEST_CASE("between the two thresholds, an agent keeps its mode on a restarted server") {
  HubRig rig;
  rig.hub->set_limits({.subscriptions_threshold = 2});
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Auto});
  for (const char* node : {"a", "b"}) rig.applier.run(registration(node, "db"));
  rig.hub->on_loaded(rig.applier.catalog());
  model::WatchRequest request;
  request.topics = {model::Topic::service("web")};
  EXPECT(rig.open(request)->at(2).topic_hashes.empty());
  request.known_topics = {{request.topics[0], 0}};
  EXPECT_EQ(rig.open(request)->at(2).topic_hashes.size(), 1);
}

TEST_CASE("a partial replica resumes with one delta on a server that had no subscribers") {
  HubRig first, second;
  for (HubRig* rig : {&first, &second}) {
    rig->applier.run(model::ReplicationPutCommand{model::Replication::Subscriptions});
    for (const char* node : {"a", "b", "c"}) rig->applier.run(registration(node, "web"));
  }
  const auto loaded = first.subscribe_to("web");
  std::vector<model::RowChange> rows;
  for (std::size_t i = 0; i < loaded->messages.size(); ++i) std::ranges::copy(loaded->at(i).rows, std::back_inserter(rows));
  const model::Catalog replica = model::Catalog().with_snapshot(first.applier.index, rows).value();
  second.applier.run(registration("a", "web", "web-2"));

  const model::Topic topic = model::Topic::service("web");
  const auto seen = second.open(
      {.known_index = replica.index(), .known_hashes = replica.table_hashes(), .topics = {topic}, .known_topics = {{topic, replica.topic_hash(topic)}}});
  REQUIRE_EQ(seen->kinds(), (Kinds{WatchKind::Delta, WatchKind::SnapshotBegin, WatchKind::SnapshotEnd}));
  const model::WatchMessage delta = seen->at(0);
  EXPECT_EQ(delta.rows.size(), 1u);
  const model::Catalog resumed = replica.with_changes({delta.index, delta.rows}).value();
  EXPECT(resumed.agrees_with(delta.hashes));
  EXPECT_EQ(resumed.topic_hash(topic), delta.topic_hashes.at(0).hash);
}

// Checks each message against a replica of the catalog, and counts the deltas.
static std::size_t replay_deltas(const Seen& seen, model::Catalog& replica) {
  std::size_t deltas = 0;
  for (std::size_t i = 0; i < seen.messages.size(); ++i) {
    const model::WatchMessage message = seen.at(i);
    if (message.kind == WatchKind::Delta) replica = replica.with_changes({message.index, message.rows}).value();
    deltas += message.kind == WatchKind::Delta ? 1 : 0;
    EXPECT(replica.agrees_with(message.hashes));
    for (const model::TopicHash& topic : message.topic_hashes) EXPECT_EQ(replica.topic_hash(topic.topic), topic.hash);
  }
  return deltas;
}

TEST_CASE("a burst of changes for many streams is merged, and nothing claims a held index") {
  HubRig rig;
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Subscriptions});
  rig.applier.run(registration("host-a", "web"));
  const auto partial = rig.subscribe_to("web");
  std::vector<model::RowChange> rows;
  for (std::size_t i = 0; i < partial->messages.size(); ++i) std::ranges::copy(partial->at(i).rows, std::back_inserter(rows));
  model::Catalog partial_replica = model::Catalog().with_snapshot(rig.applier.index, rows).value();
  model::Catalog replica = rig.applier.catalog();
  std::vector<std::shared_ptr<Seen>> complete;
  for (int i = 0; i < 4000; ++i) complete.push_back(rig.subscribe(replica.index(), replica.table_hashes()));
  const Seen& seen = *complete.back();
  partial->messages.clear();

  std::size_t changes = 0;
  const auto change = [&] { rig.applier.run(registration(fmt::format("host-{}", ++changes), "web")); };
  const auto heard = [&] { return seen.at(seen.messages.size() - 1).index; };
  do change(); while (heard() == rig.applier.index && changes < 100);
  const std::uint64_t sent = heard();
  for (int i = 0; i < 5; ++i) change();
  EXPECT_EQ(heard(), sent);
  EXPECT_EQ(rig.hub->changed_at(), rig.applier.index);
  const auto late = rig.subscribe();
  EXPECT_EQ(late->at(late->messages.size() - 1).index, sent);

  SUBCASE("until their time has come") { REQUIRE(rig.loop.run_until([&] { return heard() == rig.applier.index; }, seconds(60))); }
  SUBCASE("until an agent has already seen them elsewhere") {
    EXPECT_FALSE(rig.subscribe(rig.applier.index, rig.applier.catalog().table_hashes())->end.has_value());
  }
  EXPECT_EQ(replay_deltas(seen, replica), changes - 5);
  EXPECT_EQ(replica.table_hashes(), rig.applier.catalog().table_hashes());
  EXPECT_EQ(replay_deltas(*partial, partial_replica), changes - 5);
  EXPECT_EQ(partial_replica.instance_count(), changes + 1);
}

TEST_CASE("a partial replica hears of an unrelated index only when it asks") {
  HubRig rig;
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Subscriptions});
  rig.applier.run(registration("a", "db"));
  const auto seen = rig.subscribe_to("web");
  seen->messages.clear();
  rig.applier.run(registration("a", "db", "db-2"));
  rig.hub->announce(rig.applier.index + 1);
  EXPECT(seen->messages.empty());
  seen->observer->on_message(encode(model::WatchUpdate{{}, rig.applier.index}));
  seen->observer->on_message(encode(model::WatchUpdate{{}, rig.applier.index + 1}));
  EXPECT_EQ(seen->kinds(), Kinds{WatchKind::Heartbeat});
  rig.applier.run(registration("a", "db", "db-3"));
  EXPECT_EQ(seen->at(1).index, rig.applier.index);
}

TEST_CASE("an invalid update, or too many unread snapshots, ends the stream") {
  HubRig rig;
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Subscriptions});
  const auto invalid = rig.subscribe_to("web");
  invalid->observer->on_message(encode(model::WatchUpdate{{model::Topic{"?"}}, 0}));
  EXPECT(invalid->end->error().code == Code::Invalid);
  const auto stalled = rig.subscribe_to("web", false);
  for (std::size_t i = 0; i < WatchHub::kQueueSnapshotsMax; ++i)
    stalled->observer->on_message(encode(model::WatchUpdate{{model::Topic::service("db")}, 0}));
  EXPECT(stalled->end->error().code == Code::Overloaded);
  EXPECT_EQ(rig.hub->subscribers(), 0);
}

TEST_CASE("snapshots yield to the loop between bursts") {
  HubRig rig;
  rig.hub->set_limits({.snapshot_burst_bytes = 1});
  rig.applier.run(registration("a", "web"));
  const auto first = rig.subscribe(), second = rig.subscribe();
  EXPECT_EQ(first->messages.size() + second->messages.size(), 1);
  EXPECT(rig.loop.run_until([&] { return first->messages.size() >= 4 && second->messages.size() >= 4; }, seconds(30)));
}

TEST_CASE("the agent in the server's process shares its rows, and keeps them if the server loses its state") {
  HubRig rig;
  const auto slot = std::make_shared<Monitor<model::Catalog>>();
  rig.hub->share_with(slot);
  model::WatchRequest request;
  request.shares_catalog = true;
  const auto seen = rig.open(request);
  rig.applier.run(registration("a", "web"));
  EXPECT_EQ(seen->kinds(), (Kinds{WatchKind::Heartbeat, WatchKind::Heartbeat}));
  rig.hub->on_loaded({});
  EXPECT(slot->read([](const model::Catalog& shared) { return shared.node_by_name("a"); }) == rig.applier.catalog().node_by_name("a"));
}

TEST_CASE("the address index is built in slices and sent only when complete") {
  HubRig rig;
  rig.hub->set_limits({.index_slice_rows = 1});
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Subscriptions});
  for (const char* node : {"a", "b", "c"}) rig.applier.run(registration(node, "db"));
  model::WatchRequest request;
  request.topics = {model::Topic::addresses()};
  const auto fresh = rig.open(request);
  const auto updated = rig.subscribe_to("web");
  updated->observer->on_message(encode(model::WatchUpdate{request.topics, 0}));
  fresh->observer->on_message(encode(model::WatchUpdate{{}, rig.applier.index}));
  rig.applier.run(registration("d", "db"));
  EXPECT(fresh->messages.empty());
  const auto indexed = [](const Seen& seen) {
    std::ptrdiff_t rows = 0;
    for (std::size_t i = 0; i < seen.messages.size(); ++i)
      rows += std::ranges::count(seen.at(i).rows, model::kTableAddresses, &model::RowChange::table_id);
    return rows;
  };
  const auto nodes = std::ssize(rig.applier.catalog().nodes());
  REQUIRE(rig.loop.run_until([&] { return indexed(*fresh) == nodes && indexed(*updated) == nodes; }, seconds(30)));
  EXPECT_EQ(fresh->kinds().back(), WatchKind::Heartbeat);
}

TEST_CASE("excessive updates end the stream") {
  HubRig rig;
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Subscriptions});
  const auto seen = rig.subscribe_to("web");
  const Bytes update = encode(model::WatchUpdate{std::vector(model::kTopicsMax, model::Topic::service("db")), 0});
  int sent = 0;
  for (; sent < 100 && !seen->end; ++sent) seen->observer->on_message(update);
  EXPECT(sent > 4);
  REQUIRE(seen->end.has_value());
  EXPECT(seen->end->error().message.starts_with("subscription updates are too frequent"));
}

TEST_CASE("a mutated update ends its stream if and only if it is invalid, and affects no other") {
  HubRig rig;
  rig.applier.run(model::ReplicationPutCommand{model::Replication::Subscriptions});
  rig.applier.run(registration("a", "db"));
  const auto bystander = rig.subscribe_to("db");
  Rng rng(11);
  for (int step = 0; step < 200; ++step) {
    Bytes bytes = encode(model::WatchUpdate{{model::Topic::service("db"), model::Topic::addresses()}, 1});
    bytes[rng.below(bytes.size())] = static_cast<char>(rng.below(256));
    if (rng.below(4) == 0) bytes.resize(rng.below(bytes.size()));
    const auto decoded = decode<model::WatchUpdate>(bytes);
    const bool valid = decoded.ok() && check_topics(decoded->topics).ok();
    const auto seen = rig.subscribe_to("db");
    seen->observer->on_message(bytes);
    REQUIRE_EQ(seen->end.has_value(), !valid);
    if (valid) seen->observer->on_closed();
  }
  EXPECT_EQ(rig.hub->subscribers(), 1);
  rig.applier.run(registration("a", "db", "db-2"));
  EXPECT_EQ(bystander->kinds().back(), WatchKind::Delta);
}

TEST_CASE("heartbeats carry the notice, and tell an agent when its own member row changes") {
  HubRig rig;
  model::ServerNotice notice;
  rig.hub->set_notice_source([&] { return notice; });
  const auto seen = rig.open({.reads_notices = true});
  const auto last = [&] { return seen->at(seen->messages.size() - 1); };
  EXPECT(last().notice == model::ServerNotice{.heartbeat_interval = WatchHub::kHeartbeatInterval});
  notice = {.leader = "10.0.0.1:8300", .term = 2};
  REQUIRE(rig.loop.run_until([&] { return last().notice->term == 2; }, seconds(20)));
  EXPECT_EQ(last().notice->leader, notice.leader);

  const auto released = rig.subscribe();
  const std::size_t before = seen->messages.size(), released_before = released->messages.size();
  rig.hub->on_changes({1, {{model::kTableMembers, "node-2", "row"}}}, rig.applier.catalog());
  EXPECT_EQ(seen->messages.size(), before);
  rig.hub->on_changes({2, {{model::kTableMembers, "node-1", "row"}}}, rig.applier.catalog());
  EXPECT(last().member_changed);
  EXPECT_EQ(last().index, 2U);
  EXPECT_EQ(released->messages.size(), released_before);
}

TEST_CASE("many streams slow the heartbeats of the agents that accept it, but not a request for reports") {
  HubRig rig;
  model::ServerNotice notice{.leader = "a"};
  rig.hub->set_notice_source([&] { return notice; });
  rig.hub->set_limits({.heartbeats_per_second = 1});
  for (int n = 0; n < 8; ++n) rig.subscribe();
  const MonoTime start = rig.loop.now();
  const auto released = rig.subscribe(), slowed = rig.open({.reads_notices = true});
  EXPECT(slowed->at(slowed->messages.size() - 1).notice->heartbeat_interval == model::kWatchHeartbeatMax);
  released->messages.clear();
  slowed->messages.clear();
  REQUIRE(rig.loop.run_until([&] { return released->messages.size() == 2; }, seconds(20)));
  EXPECT_LE(static_cast<std::int64_t>(slowed->messages.size()), 1 + (rig.loop.now() - start) / model::kWatchHeartbeatMax);

  notice.rollout_index = 9;
  slowed->messages.clear();
  REQUIRE(rig.loop.run_until([&] { return !slowed->messages.empty(); }, seconds(20)));
  EXPECT_EQ(slowed->at(0).notice->rollout_index, 9U);
  EXPECT_LE(released->messages.size(), 4U);
}

}  // namespace mesh::server::watch_hub_test
