#include "server/problems/join_token_problems.h"

#include "model/problems/problem_list.h"
#include "server/problems/cluster_problems.h"
#include "server/problems/problem_finder.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::join_token_problems_test {

constexpr Duration kDay = hours(24);

struct Provisioning : Applier {
  Provisioning() {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    REQUIRE_EQ(run(init).code, 0);
  }

  void create(model::JoinToken token, Duration life = 30 * kDay) {
    token.secret_hash = "hash";
    token.services = {"web-*"};
    token.expires_at = time + life;
    REQUIRE_EQ(run(model::JoinTokenPutCommand{token}).code, 0);
  }
  void join(const std::string& token, int count = 1) {
    for (int i = 0; i < count; ++i) {
      model::AdmitCommand admit{
          .token_id = token, .secret_hash = "hash", .command_level = model::kCommandLevel};
      admit.member.node_id = admit.leaf.node_id = model::NodeId(fmt::format("node-{}", ++hosts));
      admit.member.name = admit.leaf.serial = fmt::format("host-{}", hosts);
      REQUIRE_EQ(run(admit).code, 0);
    }
  }
  std::vector<model::Problem> problems() {
    std::vector<model::Problem> found;
    watch.add_to(found, state(), rejected, time);
    keep_starts(found, starts);
    return found;
  }
  std::string title() { return problems().empty() ? "" : problems().front().title; }

  JoinTokenProblems watch;
  ProblemStarts starts;
  RejectedJoins rejected;
  int hosts = 0;
};

struct Pool : Provisioning {
  Pool() {
    create({.id = "pool", .uses_left = 10, .description = "spot; pool", .ephemeral = true});
    join("pool");
  }
};

TEST_CASE("an autoscaler's join token is a problem from a week before its expiry until a week after") {
  Pool pool;
  pool.time += 22 * kDay;
  EXPECT_EQ(pool.title(), "");
  pool.time += kDay;
  REQUIRE_EQ(pool.title(), "Join token pool expires soon");
  const model::Problem warning = pool.problems().front();
  EXPECT(warning.severity == model::ProblemSeverity::Warning);
  EXPECT_EQ(
      warning.actions.at(0).command,
      R"(meshctl token join --ephemeral --uses 10 --life 720h --services=web-\* --description=spot\;\ pool)");
  pool.time += 7 * kDay;
  EXPECT_EQ(pool.title(), "Join token pool has expired");
  EXPECT(pool.problems().front().since == warning.since);
  pool.time += kJoinTokenNotice;
  EXPECT_EQ(pool.title(), "");
  pool.rejected.add("pool", pool.time);
  EXPECT(pool.problems().at(0).severity == model::ProblemSeverity::Critical);
  pool.time += kRejectedJoinMemory;
  EXPECT_EQ(pool.title(), "");
}

TEST_CASE("an autoscaler's join token that runs out of uses is a problem until it is replaced or revoked") {
  Pool pool;
  pool.join("pool", 6);
  EXPECT_EQ(pool.title(), "");
  pool.join("pool");
  EXPECT_EQ(pool.title(), "Join token pool is nearly used up");
  pool.join("pool", 2);
  pool.time += minutes(1);
  pool.create({.id = "other", .uses_left = 10, .description = "another pool", .ephemeral = true});
  pool.join("other");
  pool.create({.id = "next", .uses_left = 10, .description = "spot; pool", .ephemeral = true});
  EXPECT_EQ(pool.title(), "Join token pool is used up");
  SUBCASE("a host joins with its successor") { pool.join("next"); }
  SUBCASE("it is revoked") { pool.run(model::JoinTokenDeleteCommand{"pool"}); }
  EXPECT_EQ(pool.title(), "");
}

TEST_CASE("a join token for one host or one batch ends quietly, unlike one that is used for days") {
  Provisioning site;
  site.create({.id = "unused", .uses_left = 5}, kDay);
  site.create({.id = "single", .uses_left = 1});
  site.create({.id = "batch", .uses_left = 2});
  site.create({.id = "template", .uses_left = 2});
  for (const char* token : {"single", "batch", "batch", "template"}) site.join(token);
  site.rejected.add("single", site.time);
  EXPECT_EQ(site.title(), "");
  site.rejected.add("batch", site.time);
  EXPECT(site.problems().at(0).severity == model::ProblemSeverity::Warning);
  site.time += 2 * kDay;
  site.join("template");
  REQUIRE_EQ(site.problems().size(), 1U);
  EXPECT_EQ(site.title(), "Join token template is used up");
}

TEST_CASE("only those who may list join tokens see which one ends") {
  Pool pool;
  pool.join("pool", 9);
  const auto seen_with = [&pool](model::AclResource resource, model::AclAccess access) {
    model::Rights rights = model::Rights::of_rules({{resource, access, ""}});
    return visible_problems(pool.problems(), rights);
  };
  EXPECT_EQ(seen_with(model::AclResource::Acl, model::AclAccess::Write).at(0).rule, "join-token");
  EXPECT(seen_with(model::AclResource::Operator, model::AclAccess::Write).empty());
  const model::Problem reduced = seen_with(model::AclResource::Acl, model::AclAccess::Read).at(0);
  EXPECT_EQ(reduced.title, "A join token needs to be replaced");
  EXPECT_EQ(encode(reduced).find("pool"), Bytes::npos);
}

TEST_CASE("the leader remembers the rejected joins of a limited number of tokens") {
  RejectedJoins rejected;
  const WallTime start(kDay);
  for (int i = 0; i <= static_cast<int>(kRejectedJoinTokensMax); ++i)
    for (int again = 0; again < 2; ++again) rejected.add(std::to_string(i), start + seconds(i));
  EXPECT(rejected.recent("0", start) == nullptr);
  EXPECT_EQ(rejected.recent("1", start)->count, 2U);
}

TEST_CASE("a join that is rejected for a used-up token is a problem, and one with a wrong secret is not") {
  Fixture f;
  const model::JoinTicket ticket = f.rig.ticket({"*"}, 2);
  REQUIRE(f.rig.join(f.rig.join_request(ticket)).ok());
  REQUIRE(f.rig.join(f.rig.join_request(ticket, kOther, "host-b")).ok());
  model::JoinRequest late = f.rig.join_request(ticket, "33333333-0000-4000-8000-000000000000", "host-c");
  REQUIRE_FALSE(f.rig.join(late).ok());
  late.secret[0] = static_cast<char>(late.secret[0] ^ 1);
  REQUIRE_FALSE(f.rig.join(late).ok());
  model::ProblemsRequest request;
  request.viewer.unrestricted = true;
  model::ProblemList list;
  for (const MonoTime end = f.rig.loop.now() + kPatience; list.problems.empty() && f.rig.loop.now() < end;) {
    (void)f.rig.loop.run_until([] { return false; }, milliseconds(100));
    list = f.rig.call<model::ProblemList>(model::kProblemsPath, request).value();
  }
  REQUIRE_EQ(list.problems.size(), 1U);
  EXPECT(list.problems[0].evidence.at(0).starts_with("Joins that the leader rejected: 1,"));
}

}  // namespace mesh::server::join_token_problems_test
