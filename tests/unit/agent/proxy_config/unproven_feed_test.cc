#include "agent/proxy_config/proxy_feed.h"
#include "tests/test.h"

namespace mesh::agent::unproven_feed_test {

TEST_CASE("a local instance is unproven until its checks and the node's have passed once") {
  const model::Catalog catalog;
  LocalState local{model::Node{}};
  model::ServiceDefinition db;
  db.name = "db";
  db.id = "db-1";
  db.port = 5432;
  REQUIRE(local.add_service(db, {}).ok());
  ProxyFeed feed;
  const auto unproven = [&] {
    return proxy::find_instance(*feed.update({catalog, local, "dc1", "uuid.mesh"}), "db-1")->unproven;
  };
  REQUIRE(local.begin_maintenance("db-1", "").ok());
  EXPECT_FALSE(unproven());
  for (const std::string service : {"db-1", ""}) {
    model::CheckDefinition check;
    check.check_id = check.name = "role" + service;
    check.service_id = service;
    check.ttl = seconds(10);
    REQUIRE(local.add_check(check, Source::Api).ok());
    EXPECT(unproven());
    for (const auto status : {model::CheckStatus::Passing, model::CheckStatus::Critical}) {
      REQUIRE(local.report_check(check.check_id, status, "").ok());
      EXPECT_FALSE(unproven());
    }
    REQUIRE(local.add_check(check, Source::Api).ok());
    EXPECT_FALSE(unproven());
  }
}

}  // namespace mesh::agent::unproven_feed_test
