#include "server/rpc/topic_router.h"

#include "model/catalog/catalog_loader.h"
#include "model/catalog/topic_changes.h"
#include "tests/sim/mesh/partial_catalog.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::topic_router_test {

using model::Presence;
using model::Topic;

struct Rig {
  Applier applier;
  TopicRouter router{applier.catalog()};
  std::map<TopicRouter::StreamId, model::Catalog> replicas;

  void verify(const model::Catalog& replica, const model::WatchMessage& message) const {
    EXPECT(replica.agrees_with(message.hashes));
    for (const model::TopicHash& sent : message.topic_hashes)
      EXPECT_EQ(replica.topic_hash(sent.topic), sent.hash);
    REQUIRE_EQ(sim::replica_fault(replica, applier.catalog()), "");
  }

  // Returns the number of rows sent.
  std::size_t load(TopicRouter::StreamId id, WatchSnapshot::Plan plan) {
    WatchSnapshot snapshot(std::move(plan), applier.index);
    model::WatchMessage message = snapshot.next(100);
    model::CatalogLoader loader(replicas[id], message.index, message.kept_tables);
    std::size_t rows = 0;
    while (message.kind != model::WatchKind::SnapshotEnd) {
      message = snapshot.next(100);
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

TEST_CASE("a resumed stream receives only the topics that changed") {
  Rig rig;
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
  if (rng.below(3) == 0) topics.push_back(Topic::addresses());
  return topics;
}

TEST_CASE("replicas hold exactly their topics through random changes, subscriptions and outages") {
  Rng rng(7);
  Rig rig;
  for (int step = 0; step < 50; ++step) rig.run(random_command(rng));
  while (!rig.router.index_addresses(1)) rig.run(random_command(rng));
  std::set<TopicRouter::StreamId> connected;
  for (int step = 0; step < 600; ++step) {
    rig.run(random_command(rng));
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
}

}  // namespace mesh::server::topic_router_test
