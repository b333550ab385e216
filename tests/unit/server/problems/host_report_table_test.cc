#include "server/problems/host_report_table.h"

#include "server/problems/rejected_hosts.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::host_report_table_test {

using Names = std::vector<std::string>;

constexpr WallTime kNow(hours(2));

// A cluster whose only live member is the agent "a".
struct Cluster : Applier {
  explicit Cluster(std::uint32_t agent_level) {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    REQUIRE_EQ(run(init).code, 0);
    model::JoinTokenPutCommand put;
    put.token.id = "token";
    put.token.secret_hash = "hash";
    put.token.services = {"*"};
    put.token.uses_left = 100;
    put.token.expires_at = kNow;
    REQUIRE_EQ(run(put).code, 0);
    join(id, "a", agent_level);
  }

  void join(const model::NodeId& node, const std::string& name, std::uint32_t agent_level) {
    model::AdmitCommand admit{.token_id = "token", .secret_hash = "hash", .command_level = agent_level};
    admit.member.node_id = node;
    admit.member.name = name;
    admit.leaf = {.serial = "f1" + name, .node_id = node, .not_after = kNow};
    REQUIRE_EQ(run(admit).code, 0);
    model::RegisterCommand web = registration(name, "web");
    web.node.id = node;
    REQUIRE_EQ(run(web).code, 0);
  }

  bool report(WallTime now, Duration uptime = hours(1)) {
    return hosts.add(*state().member(id.text()), {.enabled = true, .uptime = uptime}, now);
  }
  Names unreported(WallTime now) { return hosts.read(state(), now).unreported_nodes; }

  model::NodeId id{"00000001-0000-4000-8000-000000000000"};
  HostReportTable hosts;
};

TEST_CASE("a live host is unreported until it reaches the leader, and once it falls silent") {
  Cluster cluster(model::kCommandLevel);
  EXPECT_EQ(cluster.unreported(kNow), Names{"a"});
  cluster.report(kNow);
  EXPECT(cluster.unreported(kNow + kHostSilenceMax).empty());
  EXPECT_EQ(cluster.unreported(kNow + kHostSilenceMax + seconds(1)), Names{"a"});
  EXPECT_EQ(cluster.unreported(kNow + hours(1)), Names{"a"});
  cluster.report(kNow + hours(1));
  EXPECT(cluster.unreported(kNow + hours(1)).empty());
}

TEST_CASE("a host's resources are known while it reports them, and need no evaluation") {
  Cluster cluster(model::kCommandLevel);
  const model::Member member = *cluster.state().member(cluster.id.text());
  const model::HostReport report{.enabled = true, .uptime = hours(1), .resources = {{"web", 3, {}}}};
  const auto known = [&](WallTime now) { return cluster.hosts.read(cluster.state(), now).resources; };
  cluster.report(kNow);
  EXPECT(!cluster.hosts.add(member, report, kNow));
  REQUIRE(known(kNow).contains("a"));
  EXPECT(*known(kNow).find("a") == model::HostResources{kNow, report.resources});
  EXPECT(known(kNow + kHostSilenceMax + seconds(1)).empty());
  cluster.report(kNow + seconds(1));  // after a downgrade
  EXPECT(known(kNow + seconds(1)).empty());

  model::Member successor = member;
  successor.node_id = model::NodeId("00000002-0000-4000-8000-000000000000");
  cluster.hosts.add(successor, report, kNow + hours(1));
  cluster.hosts.forget_stale(kNow + hours(1));
  EXPECT(known(kNow + hours(1)).contains("a"));
}

TEST_CASE("a host's report needs no evaluation if it repeats that all is well") {
  Cluster cluster(model::kCommandLevel);
  const auto changes = [&cluster](Duration after) { return cluster.report(kNow + after, hours(1) + after); };
  EXPECT(changes({}));
  EXPECT(!changes(model::kHostReportRefresh));
  const HostReportTable copy = cluster.hosts;
  EXPECT(changes(minutes(1)));  // it had fallen silent
  EXPECT_EQ(copy.read(cluster.state(), kNow + minutes(1)).unreported_nodes, Names{"a"});
  EXPECT(cluster.report(kNow + seconds(70), seconds(1)));  // it restarted
}

TEST_CASE("the hosts of a large cluster report less often, and may be silent for longer") {
  EXPECT(host_report_refresh(500) == model::kHostReportRefresh);
  const Duration refresh = host_report_refresh(5000);
  EXPECT(refresh == model::kHostReportRefreshMax);
  Cluster cluster(model::kCommandLevel);
  cluster.hosts.add(*cluster.state().member(cluster.id.text()), {.enabled = true}, kNow, refresh);
  EXPECT(cluster.unreported(kNow + 2 * refresh).empty());
  EXPECT_EQ(cluster.unreported(kNow + 2 * refresh + seconds(1)), Names{"a"});
}

TEST_CASE("a live host that is not a member is a problem until it joins or stops") {
  Cluster cluster(model::kCommandLevel);
  const model::NodeId late("00000002-0000-4000-8000-000000000000");
  const MonoTime start(hours(1));
  RejectedHosts rejected;
  const auto gossips = [&](const model::NodeId& id, const char* name, gossip::MemberState state) {
    gossip::MemberEvent event;
    event.member.id = Uuid::parse(id.text()).value();
    event.member.attributes.name = name;
    event.member.state = state;
    rejected.on_member(event, cluster.state(), start);
  };
  const auto named = [&](Duration after) {
    return rejected.problem(start + after, kNow).value_or(model::Problem()).named_nodes;
  };
  gossips(cluster.id, "a", gossip::MemberState::Alive);
  gossips(late, "late", gossip::MemberState::Alive);
  EXPECT(named(kHostRejectedAfter - seconds(1)).empty());
  EXPECT_EQ(named(kHostRejectedAfter), Names{"late"});
  SUBCASE("it stops") { gossips(late, "late", gossip::MemberState::Failed); }
  SUBCASE("this server had not applied its admission yet") {
    cluster.join(late, "late", model::kCommandLevel);
    rejected.recheck(late.text(), cluster.state(), start);
  }
  EXPECT(named(hours(1)).empty());

  model::MemberRevokeCommand revoke;
  revoke.node_id = cluster.id;
  REQUIRE_EQ(cluster.run(revoke).code, 0);
  rejected.recheck_all(cluster.state(), start);
  EXPECT_EQ(named(hours(1)), Names{"a"});
}

TEST_CASE("a host reports the restarts of its own instances only") {
  Cluster cluster(model::kCommandLevel);
  cluster.hosts.add(*cluster.state().member(cluster.id.text()),
                    {.enabled = true, .uptime = hours(1), .restarts = {{"web", seconds(5)}, {"db", {}}}},
                    kNow);
  std::vector<model::ProblemEvent> restarts = cluster.hosts.read(cluster.state(), kNow).restarts;
  std::erase_if(restarts, [](const model::ProblemEvent& event) { return event.name == "a"; });  // the agent's
  REQUIRE_EQ(restarts.size(), 1U);
  EXPECT_EQ(restarts[0].name, "a/web");
  EXPECT(restarts[0].time == kNow - seconds(5));
}

TEST_CASE("release 0.1 is unreported and not awaited, and release 0.2 is the opposite") {
  Cluster first(2);
  EXPECT_EQ(first.unreported(kNow), Names{"a"});
  EXPECT(first.hosts.covers_step(first.state(), kNow));
  Cluster second(3);
  EXPECT(second.unreported(kNow).empty());
  EXPECT(!second.hosts.covers_step(second.state(), kNow));
}

TEST_CASE("a traffic step is not covered if a host connected after it or restarted during it") {
  Cluster cluster(model::kCommandLevel);
  const auto covers = [&cluster](int second) {
    return cluster.hosts.covers_step(cluster.state(), kNow + seconds(second));
  };
  EXPECT(!covers(0));
  cluster.report(kNow + seconds(11));
  EXPECT(!covers(0));
  EXPECT(covers(10));
  cluster.report(kNow + seconds(15), seconds(1));
  EXPECT(!covers(10));
  EXPECT(covers(20));
}

TEST_CASE("findings beyond the limit mark the contents as truncated") {
  Cluster cluster(model::kCommandLevel);
  model::HostReport report{.enabled = true, .uptime = hours(1)};
  report.findings.resize(model::kHostFindingsMax);
  for (model::ReportedFinding& reported : report.findings)
    reported.finding.level = model::FindingLevel::Error;
  for (std::size_t i = 0; i <= kProblemFindingsMax / model::kHostFindingsMax; ++i) {
    REQUIRE(!cluster.hosts.read(cluster.state(), kNow).truncated);
    const model::NodeId node(fmt::format("00000002-0000-4000-8000-{:012}", i));
    cluster.join(node, fmt::format("b{:03}", i), model::kCommandLevel);
    cluster.hosts.add(*cluster.state().member(node.text()), report, kNow);
  }
  const HostReportTable::Contents contents = cluster.hosts.read(cluster.state(), kNow);
  EXPECT_EQ(contents.findings.size(), kProblemFindingsMax);
  EXPECT(contents.truncated);
}

}  // namespace mesh::server::host_report_table_test
