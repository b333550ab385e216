#include "agent/state/used_topics.h"

#include "agent/state/demand.h"
#include "tests/test.h"

namespace mesh::agent::used_topics_test {

using model::Topic;

model::Catalog catalog_with_web() {
  model::Name name;
  name.service = "web";
  name.address = "127.128.0.5";
  return *model::Catalog().with_changes({1, {{model::kTableNames, "web", encode(name)}}});
}

TEST_CASE("an unknown name expires after an hour, and a service after three days") {
  UsedTopics used;
  const MonoTime start{};
  EXPECT(used.add(std::vector{Topic::service("web"), Topic::service("typo")}, start));
  EXPECT(!used.trim(catalog_with_web(), start + hours(1)));
  EXPECT(used.trim(catalog_with_web(), start + hours(2)));
  EXPECT(used.topics() == model::TopicSet{Topic::service("web")});
  EXPECT(!used.add(std::vector{Topic::service("web")}, start + hours(2)));
  EXPECT(!used.trim(catalog_with_web(), start + hours(74)));
  EXPECT(used.trim(catalog_with_web(), start + hours(75)));
}

TEST_CASE("a flood of unknown names evicts neither a service nor the newest name") {
  UsedTopics used;
  MonoTime now{};
  used.add(std::vector{Topic::service("web")}, now);
  for (std::size_t i = 0; i <= kUsedTopicsMax; ++i)
    used.add(std::vector{Topic::service(std::to_string(i))}, now += milliseconds(1));
  EXPECT(used.trim(catalog_with_web(), now));
  EXPECT(!used.is_over_limit());
  EXPECT(used.topics().contains(Topic::service("web")));
  EXPECT(used.topics().contains(Topic::service(std::to_string(kUsedTopicsMax))));
}

TEST_CASE("demand wakes the agent once per batch, and is bounded") {
  int wakes = 0;
  CatalogDemand demand([&] { ++wakes; });
  demand.use(Topic::service("web"));
  demand.use(Topic::service(std::string(300, 'x')));
  demand.await_index(7);
  const CatalogDemand::Requests requests = demand.take();
  EXPECT_EQ(requests.topics.size(), 1);
  EXPECT_EQ(requests.index, 7);
  demand.use(Topic::service("WEB"));
  EXPECT_EQ(wakes, 1);
  demand.reset_reported();
  demand.use(Topic::service("web"));
  EXPECT_EQ(wakes, 2);
  for (std::size_t i = 0; i < model::kTopicsMax; ++i) demand.use(Topic::service(std::to_string(i)));
  EXPECT_EQ(demand.take().topics.size(), model::kTopicsMax);
}

}  // namespace mesh::agent::used_topics_test
