#include "server/rpc/topic_router.h"

#include "model/catalog/catalog_loader.h"
#include "model/catalog/topic_changes.h"
#include "tests/sim/mesh/partial_catalog.h"
#include "tests/test.h"
#include "tests/unit/server/peering_maker.h"

namespace mesh::server::topic_router_test {

using model::Presence;
using model::Topic;

struct Rig {
  explicit Rig(std::size_t journal_bytes = TopicRouter::kJournalBytesMax)
      : router(applier.catalog(), journal_bytes) {}

  Applier applier;
  TopicRouter router;
  std::size_t resumptions = 0;
  TablePieces pieces;  // never expired, so that a stale piece would show
  std::map<TopicRouter::StreamId, model::Catalog> replicas;

  void verify(const model::Catalog& replica, const model::WatchMessage& message) const {
    EXPECT(replica.agrees_with(message.hashes));
    for (const model::TopicHash& sent : message.topic_hashes)
      EXPECT_EQ(replica.topic_hash(sent.topic), sent.hash);
    REQUIRE_EQ(sim::replica_fault(replica, applier.catalog()), "");
  }

  model::WatchMessage next(WatchSnapshot& snapshot) {
    return *decode<model::WatchMessage>(snapshot.next(100, pieces).encoded());
  }

  // Returns the number of rows sent.
  std::size_t load(TopicRouter::StreamId id, WatchSnapshot::Plan plan) {
    WatchSnapshot snapshot(std::move(plan), applier.index);
    model::WatchMessage message = next(snapshot);
    std::size_t rows = message.rows.size();
    if (message.kind == model::WatchKind::Delta) {
      ++resumptions;
      replicas[id] = *apply_delta(replicas[id], {message.index, message.rows});
      verify(replicas[id], message);
      message = next(snapshot);
    }
    model::CatalogLoader loader(replicas[id], message.index, message.kept_tables);
    while (message.kind != model::WatchKind::SnapshotEnd) {
      message = next(snapshot);
      rows += message.rows.size();
      REQUIRE(loader.add(message.rows).ok());
    }
    replicas[id] = *loader.finish();
    EXPECT_EQ(replicas[id].topic_count(), message.topic_hashes.size());
    verify(replicas[id], message);
    return rows;
  }

  std::size_t subscribe(TopicRouter::StreamId id, std::vector<Topic> topics) {
    model::WatchRequest request;
    request.topics = std::move(topics);
    request.known_hashes = replicas[id].table_hashes();
    for (const Topic& topic : replicas[id].topics())
      request.known_topics.push_back({topic, replicas[id].topic_hash(topic)});
    router.remove(id);
    return load(id, router.add(id, request));
  }

  template <class Body>
  TopicRouter::Deliveries run(Body body) {
    const model::Catalog before = applier.catalog();
    applier.run(std::move(body));
    model::WatchMessage delta;
    delta.kind = model::WatchKind::Delta;
    delta.index = applier.index;
    delta.rows = applier.catalog().changes_since(before);
    TopicRouter::Deliveries deliveries = router.route(delta, applier.catalog());
    for (const auto& [id, bytes] : deliveries) {
      const model::WatchMessage message = *decode<model::WatchMessage>(*bytes);
      EXPECT_EQ(message.kind, model::WatchKind::Delta);
      replicas[id] = *apply_delta(replicas[id], {message.index, message.rows});
      verify(replicas[id], message);
    }
    return deliveries;
  }
};

TEST_CASE("a change reaches only the subscribers of its topics, in one shared message") {
  Rig rig;
  rig.run(registration("a", "web"));
  rig.run(registration("b", "db"));
  rig.subscribe(1, {Topic::service("WEB"), Topic::service("typo")});
  rig.subscribe(2, {Topic::service("web")});
  EXPECT(rig.run(registration("a", "db")).empty());
  const auto deliveries = rig.run(registration("a", "web", "web-2"));
  REQUIRE_EQ(deliveries.size(), 2);
  EXPECT(deliveries[0].second == deliveries[1].second);

  const model::Catalog& replica = rig.replicas[1];
  EXPECT_EQ(replica.instance_count(), 2);
  EXPECT(replica.service_presence("web") == Presence::Found);
  EXPECT(replica.service_presence("typo") == Presence::Absent);
  EXPECT(replica.service_presence("db") == Presence::NotLoaded);
  EXPECT(replica.node_presence("B") == Presence::NotLoaded);
  EXPECT(replica.node_presence("c") == Presence::Absent);
}

TEST_CASE("snapshots share the encoded pieces of a table, until it changes or they expire") {
  Rig rig;
  for (int i = 0; i < 20; ++i) rig.run(registration(fmt::format("host-{}", i), fmt::format("web-{}", i)));
  const std::vector topics{Topic::service("web-1")};
  const std::size_t rows = rig.subscribe(1, topics);
  const std::size_t bytes = rig.pieces.shared_bytes();
  EXPECT_GT(bytes, 0U);
  EXPECT_EQ(rig.subscribe(2, topics), rows);
  EXPECT_EQ(rig.pieces.shared_bytes(), bytes);
  rig.run(registration("new", "db"));
  EXPECT_EQ(rig.subscribe(3, topics), rows + 2);  // the names of the node and the service
  rig.pieces.expire(MonoTime() + TablePieces::kSharedTime);
  EXPECT_EQ(rig.pieces.shared_bytes(), 0U);
}

TEST_CASE("without retained changes, a resumed stream receives only the topics that changed") {
  Rig rig(0);
  rig.run(registration("a", "web"));
  rig.run(registration("b", "db"));
  const std::vector topics{Topic::service("web"), Topic::service("db")};
  rig.subscribe(1, topics);
  EXPECT_EQ(rig.subscribe(1, topics), 0);
  rig.router.remove(1);
  rig.run(registration("b", "db", "db-2"));
  const std::uint64_t web_index = rig.replicas[1].service_health_index("web");
  EXPECT_EQ(rig.subscribe(1, topics), 4);  // the topic, its node and two instances
  EXPECT_EQ(rig.replicas[1].service_health_index("web"), web_index);
}

TEST_CASE("a resumed stream receives each missed row once, whatever the size of its topics and tables") {
  Rig rig;
  for (int i = 0; i < 20; ++i) rig.run(registration(fmt::format("host-{}", i), "web"));
  const std::vector topics{Topic::service("web")};
  rig.subscribe(1, topics);
  rig.router.remove(1);
  for (const char* tag : {"a", "b", "c"}) {
    model::RegisterCommand change = registration("host-3", "web");
    change.services.at(0).tags = {tag};
    rig.run(change);
  }
  EXPECT_EQ(rig.subscribe(1, topics), 1U);

  rig.router.remove(1);
  rig.run(registration("new", "web"));
  model::DeregisterCommand removal;
  removal.node = "host-4";
  rig.run(removal);
  EXPECT_EQ(rig.subscribe(1, topics), 6U);  // the node, name and instance of both hosts
  EXPECT_EQ(rig.resumptions, 2U);
}

TEST_CASE("a replica that no retained version matches gets a snapshot") {
  Rig rig;
  rig.run(registration("a", "web"));
  Rig other;
  other.run(registration("a", "web", "web-9"));
  other.subscribe(1, {Topic::service("web")});
  rig.replicas[1] = other.replicas[1];
  rig.run(registration("b", "web"));
  rig.subscribe(1, {Topic::service("web")});
  EXPECT_EQ(rig.resumptions, 0U);
}

TEST_CASE("the journal forgets its oldest changes, and limits what one agent resumes") {
  const TopicJournal::Subject subject{model::kTableAcl, {}};
  const auto resumes = [&subject](const TopicJournal& journal, std::uint64_t hash) {
    MissedRows missed;
    return journal.collect(subject, hash, missed);
  };
  TopicJournal small(4096), many(std::size_t{8} << 20), large(4096);
  const std::vector<model::RowChange> deletion{{model::kTableAcl, "key", std::nullopt}};
  for (std::uint64_t hash = 0; hash < 5000; ++hash)
    for (TopicJournal* journal : {&small, &many}) journal->add(subject, hash, deletion);
  EXPECT(resumes(small, 4995));
  EXPECT(!resumes(small, 4900));
  EXPECT(resumes(many, 1000));
  EXPECT(!resumes(many, 0));
  const std::vector<model::RowChange> update{{model::kTableAcl, "key", Bytes(600'000, 'x')}};
  for (const std::uint64_t hash : {1U, 2U}) large.add(subject, hash, update);
  EXPECT(resumes(large, 2));
  EXPECT(!resumes(large, 1));
}

TEST_CASE("a service that vanished while it was not loaded wakes its blocking queries") {
  Rig rig;
  rig.run(registration("a", "web"));
  rig.subscribe(1, {Topic::service("web")});
  const std::uint64_t seen = rig.replicas[1].service_health_index("web");
  REQUIRE(rig.router.index_addresses(100));
  rig.subscribe(1, {Topic::addresses()});
  model::DeregisterCommand removal;
  removal.node = "a";
  rig.run(removal);
  rig.subscribe(1, {Topic::service("web")});
  EXPECT(rig.replicas[1].service_health_index("web") > seen);
}

TEST_CASE("topics are validated and limited") {
  EXPECT(Topic::service("peer/west/" + std::string(255, 's')).is_valid());
  EXPECT(!Topic::service("peer/west/" + std::string(256, 's')).is_valid());
  EXPECT(!Topic::service("peer/west/peer/east/web").is_valid());
  EXPECT(check_topics(std::vector(model::kTopicsMax, Topic::service("web"))).ok());
  EXPECT(!check_topics(std::vector(model::kTopicsMax + 1, Topic::service("web"))).ok());
  for (const std::string& key :
       std::vector<std::string>{"", "x", "ab", "sWEB", {"sa\0b", 4}, std::string(257, 's')})
    EXPECT(!check_topics(std::vector{Topic{key}}).ok());
}

std::vector<Topic> draw_topics(Rng& rng, const model::Catalog& catalog) {
  std::vector<Topic> topics;
  for (std::uint64_t left = 1 + rng.below(3); left > 0; --left)
    topics.push_back(Topic::service(fmt::format("s{}", rng.below(5))));
  for (const model::Node* node : catalog.nodes())
    if (rng.below(4) == 0) topics.push_back(Topic::node(node->id));
  for (const char* alias : RandomPeers::kAliases)
    for (std::uint64_t left = rng.below(3); left > 0; --left)
      topics.push_back(Topic::service(fmt::format("peer/{}/s{}", alias, rng.below(5))));
  if (rng.below(3) == 0) topics.push_back(Topic::addresses());
  return topics;
}

TEST_CASE("replicas hold exactly their topics through random changes, subscriptions and outages") {
  Rng rng(7);
  Rig rig(10'000);  // some outages outlast the journal
  for (int step = 0; step < 50; ++step) rig.run(random_command(rng));
  while (!rig.router.index_addresses(1)) rig.run(random_command(rng));
  std::set<TopicRouter::StreamId> connected;
  RandomPeers peers;
  rig.run(first_init());
  for (int step = 0; step < 600; ++step) {
    rig.run(random_command(rng));
    if (step % 2 == 0) rig.run(peers.next(rng, rig.applier.catalog()));
    const TopicRouter::StreamId id = rng.below(3);
    const std::uint64_t action = rng.below(12);
    if (action < 2) {
      connected.erase(id);
      rig.router.remove(id);
      if (action == 0) rig.load(id, WatchSnapshot::complete(rig.applier.catalog()));
    } else if (action < 6 && connected.insert(id).second) {
      rig.subscribe(id, draw_topics(rng, rig.applier.catalog()));
    } else if (action < 6) {
      rig.load(id, rig.router.set_topics(id, draw_topics(rng, rig.applier.catalog())));
    }
    for (const TopicRouter::StreamId each : connected)
      REQUIRE_EQ(sim::replica_fault(rig.replicas[each], rig.applier.catalog()), "");
  }
  EXPECT(rig.resumptions > 10);
}

}  // namespace mesh::server::topic_router_test
