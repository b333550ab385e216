#include "agent/reports/rollout_reports.h"

#include "tests/unit/agent/rpc/fake_channel.h"
#include "tests/unit/agent/state/catalog_rows.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::rollout_reports_test {

struct Rig {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient client{loop, channel, Rng(1)};
  RolloutReports reports{loop, client};
  model::Catalog catalog;
  WatchNews news{.notice = model::ServerNotice{.leader = "a", .term = 1}};
  Bytes receipt = encode(model::RolloutReceipt{.on_request = true});

  [[nodiscard]] std::size_t calls() const { return channel.calls(model::kRolloutReportPath).size(); }
  void update() {
    reports.update(catalog, news);
    for (const auto& call : channel.calls(model::kRolloutReportPath)) FakeChannel::answer(*call, receipt);
  }
  void change(model::RowChange row) {
    catalog = catalog.with_changes({catalog.index() + 1, {std::move(row)}}).value();
    update();
  }
  void add_token() {
    const model::AclObject token{.id = std::to_string(catalog.index())};
    change(catalog_row(model::kTableAcl, model::acl_key(token.kind, token.id), token));
  }
};

TEST_CASE("rollout reports: tokens are reported once for each request of the leader") {
  Rig rig;
  for (int n = 0; n < 50; ++n) rig.add_token();
  EXPECT_EQ(rig.calls(), 1U);
  rig.news.notice->rollout_index = rig.catalog.index();
  rig.update();
  rig.add_token();
  EXPECT_EQ(rig.calls(), 2U);
  const Bytes last = rig.channel.calls(model::kRolloutReportPath).back()->request;
  EXPECT_EQ(decode<model::RolloutReport>(last)->index, 50U);
}

TEST_CASE("rollout reports: a request that overtakes its change is met when the change arrives") {
  Rig rig;
  rig.add_token();
  rig.news.notice->rollout_index = 2;
  rig.update();
  EXPECT_EQ(rig.calls(), 1U);
  rig.add_token();
  EXPECT_EQ(rig.calls(), 2U);
}

TEST_CASE("rollout reports: other changes and new terms need no request, but a leader") {
  Rig rig;
  rig.add_token();
  rig.change(catalog_row(model::kTableCluster, "", model::Cluster{.id = "c"}));
  EXPECT_EQ(rig.calls(), 2U);
  rig.news.notice = model::ServerNotice{.term = 2};
  rig.update();
  EXPECT_EQ(rig.calls(), 2U);
  rig.news.notice->leader = "b";
  rig.update();
  EXPECT_EQ(rig.calls(), 3U);
}

TEST_CASE("rollout reports: an older leader or server gets every token reported") {
  for (const bool older_leader : {false, true}) {
    Rig rig;
    if (older_leader) rig.receipt = encode(model::CommandResult{.code = 1, .index = 9, .applied = true});
    if (!older_leader) rig.news.notice.reset();
    for (int n = 0; n < 3; ++n) rig.add_token();
    EXPECT_EQ(rig.calls(), 3U);
  }
}

}  // namespace mesh::agent::rollout_reports_test
