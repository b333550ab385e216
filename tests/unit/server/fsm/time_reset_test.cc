#include "model/config/config.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::time_reset_test {

constexpr WallTime kReal{hours(500'000)};
constexpr Duration kDay = hours(24);
constexpr WallTime kFalse = kReal + 2 * kDay;

struct Cluster : Applier {
  Cluster() {
    time = kReal;
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    REQUIRE_EQ(run(init).code, 0);
  }

  void write_at(WallTime at) {
    time = at;
    run(kv_command(model::KvOp::Set, "key"));
  }
  bool reset(WallTime to, bool provisional = false) {
    time = to;
    return run(model::TimeResetCommand{to, provisional}).applied;
  }
  // An ACL token, a join token, a grant and a peering token.
  void issue(const std::string& name, Duration life) {
    model::AclPutCommand acl;
    acl.object.kind = model::AclKind::Token;
    acl.object.id = acl.object.secret_hash = name;
    acl.life = life;
    REQUIRE_EQ(run(acl).code, 0);
    model::JoinTokenPutCommand join;
    join.token.id = name;
    join.token.expires_at = time + life;
    REQUIRE_EQ(run(join).code, 0);
    model::GrantPutCommand grant;
    grant.grant.source = name;
    grant.grant.destination = "db";
    grant.grant.created_at = time;
    grant.grant.until = time + life;
    REQUIRE_EQ(run(grant).code, 0);
    model::PeeringPutCommand peering;
    peering.name = peering.token_hash = name;
    peering.token_life = life;
    REQUIRE_EQ(run(peering).code, 0);
  }
  // Of those among the four that still exist.
  [[nodiscard]] std::vector<WallTime> expiries(const std::string& name) const {
    std::vector<WallTime> out;
    if (const auto token = catalog().acl_object(model::AclKind::Token, name))
      out.push_back(token->expires_at.value_or(WallTime()));
    if (const model::JoinToken* token = state().join_token(name)) out.push_back(token->expires_at);
    for (const model::Grant* grant : catalog().grants())
      if (grant->source == name) out.push_back(grant->until);
    const model::Peering& peering = *catalog().peering(name);
    if (!peering.token_hash.empty()) out.push_back(peering.token_expires_at.value_or(WallTime()));
    return out;
  }
};

std::vector<WallTime> all_at(WallTime time) { return {time, time, time, time}; }

TEST_CASE("a reset needs level 4, and does nothing unless the time is ahead") {
  EXPECT_EQ(model::make_command(model::TimeResetCommand{}).level, 4);
  Cluster cluster;
  cluster.issue("valid", hours(1));
  EXPECT(!cluster.reset(kReal));
  EXPECT(!cluster.reset(kReal + seconds(1), true));
  EXPECT(cluster.expiries("valid") == all_at(kReal + hours(1)));
}

TEST_CASE("what has expired at the false time does not come back") {
  for (const bool provisional : {false, true}) {
    Cluster cluster;
    cluster.issue("short", hours(1));
    cluster.issue("long", 5 * kDay);
    cluster.write_at(kFalse);
    EXPECT(cluster.reset(kReal, provisional));
    EXPECT(cluster.state().time() == kReal);
    EXPECT(cluster.state().clock().time == (provisional ? kFalse : kReal));
    EXPECT(cluster.expiries("short").empty());
    EXPECT_EQ(cluster.expiries("long").size(), 4);
    EXPECT(cluster.expiries("long").front() == kReal + 5 * kDay);
  }
}

TEST_CASE("lifetimes count from the real time after a provisional reset, and survive the final one") {
  Cluster cluster;
  cluster.write_at(kFalse);
  cluster.issue("misdated", minutes(10));
  cluster.write_at(kFalse + minutes(1));
  cluster.reset(kReal, true);
  cluster.issue("recent", hours(1));
  EXPECT(cluster.expiries("recent") == all_at(kReal + hours(1)));
  EXPECT(cluster.reset(kReal + seconds(5)));
  EXPECT(cluster.expiries("recent") == all_at(kReal + hours(1)));
  EXPECT(cluster.expiries("misdated") == all_at(kReal + seconds(5) + minutes(9)));
}

TEST_CASE("a clock that is behind for a while shortens no lifetime and leaves no trace") {
  Cluster cluster;
  cluster.issue("valid", hours(1));
  EXPECT(cluster.reset(kReal - 400 * kDay, true));
  cluster.write_at(kReal + seconds(8));
  EXPECT(cluster.expiries("valid") == all_at(kReal + hours(1)));
  EXPECT(cluster.state().clock().time == kReal + seconds(8));
  EXPECT(!cluster.state().clock().lowered);
}

TEST_CASE("the history stays in order, and has no future dates after the reset") {
  Cluster cluster;
  cluster.issue("before", 9 * kDay);
  cluster.time = kFalse;
  cluster.issue("during", 9 * kDay);
  cluster.reset(kReal + seconds(8), true);
  cluster.issue("after", 9 * kDay);
  const auto entries = [&] { return cluster.state().history().page({}).entries; };
  const std::size_t count = entries().size();
  EXPECT(std::ranges::is_sorted(entries(), {}, &model::HistoryEntry::index));
  cluster.reset(kReal + hours(1));
  cluster.issue("later", 9 * kDay);
  const auto redated = entries();
  REQUIRE(redated.size() > count);
  EXPECT(std::ranges::is_sorted(redated, {}, &model::HistoryEntry::index));
  EXPECT(std::ranges::is_sorted(redated, {}, &model::HistoryEntry::time));
  EXPECT(redated[count - 1].time == kReal + seconds(8));
  EXPECT(redated.back().time == kReal + hours(1));
}

}  // namespace mesh::server::time_reset_test
