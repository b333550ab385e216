#include "model/policy/shared_refresh.h"

#include "tests/test.h"

namespace mesh::model::shared_refresh_test {

struct Leader {
  RefreshTable table;
  MonoTime now{hours(1)};

  RefreshResponse lease(const std::string& host, const Bytes& id, const Bytes& superseded = {}) {
    return table.apply({.node_id = NodeId(host), .id = id, .superseded = superseded}, now);
  }
  void finish(const std::string& host, const Bytes& id, const Bytes& result) {
    table.apply(
        {.node_id = NodeId(host), .id = id, .finished = true, .result = result, .lifetime = hours(24)}, now);
  }
};

TEST_CASE("one gateway has a refresh's lease until it finishes or is lost") {
  Leader leader;
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(leader.lease("a", "1").busy);
  leader.finish("b", "1", "");
  EXPECT(leader.lease("b", "1").busy);
  leader.finish("a", "1", "");
  EXPECT_FALSE(leader.lease("b", "1").busy);
  leader.now += kRefreshLease;
  EXPECT_FALSE(leader.lease("a", "1").busy);
}

TEST_CASE("a refresh's result is retained until the browser has used it or the session ends") {
  Leader leader;
  for (const char* id : {"used", "lost"}) leader.finish("a", id, "tokens");
  leader.lease("a", "next", "used");
  EXPECT_EQ(leader.lease("b", "used").result, "tokens");
  leader.now += hours(23);
  EXPECT_EQ(leader.lease("b", "used").result, "");
  EXPECT_EQ(leader.lease("b", "lost").result, "tokens");
  leader.now += hours(1);
  EXPECT_EQ(leader.lease("b", "lost").result, "");
}

TEST_CASE("too many refresh results displace the oldest, but no lease") {
  Leader leader;
  leader.lease("a", "held");
  for (const char* id : {"1", "2"}) leader.finish("a", id, Bytes(kRefreshTableBytesMax / 2, 'r'));
  EXPECT(leader.lease("b", "1").result.empty());
  EXPECT_FALSE(leader.lease("b", "2").result.empty());
  EXPECT(leader.lease("b", "held").busy);
}

}  // namespace mesh::model::shared_refresh_test
