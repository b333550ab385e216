// Servers that join and leave a running cluster: rows, Raft's configuration and those who ask, over TLS.
#include "server/state/members.h"
#include "tests/unit/server/member_rig.h"

namespace mesh::server::cluster_membership_test {

TEST_CASE("servers that join become voters by themselves, and any server tells of all") {
  MemberRig rig;
  rig.join(2);
  REQUIRE(rig.voters(2));
  rig.join(3);
  REQUIRE(rig.voters(3));
  const auto status = rig.call<model::StatusResponse>(rig.follower(), model::kLeaderStatusPath, {});
  REQUIRE(status.ok());
  REQUIRE_EQ(status->servers.size(), 3);
  int leaders = 0, heard = 0;
  for (const model::ServerStatus& server : status->servers) {
    leaders += server.role == model::ServerRole::Leader ? 1 : 0;
    heard += server.last_contact.has_value() ? 1 : 0;
  }
  EXPECT_EQ(leaders, 1);
  EXPECT_EQ(heard, 2);
  EXPECT_EQ(status->servers[1].name, "host-2");
}

TEST_CASE("a server that leaves is out of Raft when it is told so; a leader hands over first; the last one stays") {
  MemberRig rig;
  rig.join(2);
  REQUIRE(rig.voters(2));
  rig.join(3);
  REQUIRE(rig.voters(3));
  const std::uint64_t first = rig.follower();
  const auto left = rig.leave(first, first);
  REQUIRE(left.ok());
  EXPECT_EQ(left->code, 0);
  EXPECT_FALSE(rig.server(rig.leader()).host().core().configuration().contains(raft::ServerId(first)));
  rig.stop(first);
  REQUIRE(rig.voters(2));
  const std::uint64_t second = rig.leader();
  const auto led = rig.leave(second, second);
  if (!led.ok()) FAIL(led.error().message);
  EXPECT_EQ(led->code, 0);
  rig.crash(second);
  REQUIRE(rig.voters(1));
  const std::uint64_t last = rig.leader();
  const auto refused = rig.leave(last, last);
  REQUIRE_FALSE(refused.ok());
  EXPECT(refused.error().code == Code::Precondition);
}

TEST_CASE("a server that was removed while another one was away is not spoken with by it, after a snapshot too") {
  MemberRig rig;
  rig.raft.compact_bytes = ByteCount{20'000};
  rig.raft.compact_tail_bytes = ByteCount{1'000};
  rig.stop(1);
  rig.start(1);
  for (const std::uint64_t id : {2u, 3u, 4u}) {
    rig.join(id);
    REQUIRE(rig.voters(id));
  }
  const std::uint64_t leading = rig.leader();
  const std::uint64_t away = leading == 4 ? 3 : 4;
  const std::uint64_t gone = leading == 2 ? 1 : 2;
  const raft::Index known = rig.server(away).host().core().last().index;
  const std::uint16_t away_port = rig.members.at(away)->address().address().port;
  const std::uint16_t leading_port = rig.members.at(leading)->address().address().port;
  rig.stop(away);
  const auto left = rig.leave(leading, gone);
  if (!left.ok()) FAIL(left.error().message);
  for (int n = 0; n < 300; ++n) REQUIRE(rig.put(leading, fmt::format("k{}", n), std::string(200, 'v')).ok());
  rig.stop(leading);  // flushes, so that the log may be cut
  rig.start(leading, leading_port);
  const std::uint64_t now_leads = rig.leader();
  REQUIRE(rig.put(now_leads, "last", "v").ok());
  rig.start(away, away_port);
  REQUIRE(rig.wait([&] { return rig.server(away).host().core().applied() == rig.server(now_leads).host().core().last().index; }));
  EXPECT_GT(rig.server(away).host().core().base().index, known);
  EXPECT(check_speaks_as_server(rig.server(away).state(), {net::RpcPeer::Kind::Server, rig.nodes[gone]}).error().code == Code::Denied);
  const std::size_t others = rig.members.size() - 2;  // not itself, not the one that is gone and still runs
  REQUIRE(rig.wait([&] { return rig.server(away).transport().streams() == others * kRaftLanes; }));
  EXPECT_EQ(rig.server(away).transport().guests(), 0u);
}

TEST_CASE("servers that leave at the same time go one after the other, and the rest keeps a majority") {
  MemberRig rig;
  rig.join(2);
  REQUIRE(rig.voters(2));
  rig.join(3);
  REQUIRE(rig.voters(3));
  const std::uint64_t stays = rig.leader();
  std::vector<ClusterRig::Started> calls;
  for (const std::uint64_t id : {1u, 2u, 3u}) {
    if (id != stays) calls.push_back(rig.start_call(stays, model::kApplyPath, rig.leave_request(id)));
  }
  REQUIRE(rig.wait([&] { return std::all_of(calls.begin(), calls.end(), [](const auto& each) { return each.done(); }); }));
  for (const auto& each : calls) {
    if (!(*each.slot)->ok()) FAIL((*each.slot)->error().message);
    EXPECT_EQ(decode<model::CommandResult>(***each.slot)->code, 0);
  }
  EXPECT_EQ(rig.leader(), stays);
  EXPECT_EQ(rig.server(stays).host().core().configuration().voters.size(), 1u);
  EXPECT(rig.put(stays, "k", "v").ok());
}

TEST_CASE("a dead server is removed by those that are left, but not one whose end would leave no majority") {
  MemberRig rig;
  rig.join(2);
  REQUIRE(rig.voters(2));
  rig.join(3);
  REQUIRE(rig.voters(3));
  const std::uint64_t leading = rig.leader(), dead = rig.follower();
  const std::uint64_t alive = 6 - leading - dead;
  rig.crash(dead);
  REQUIRE(rig.wait([&] {
    for (const raft::FollowerView& each : rig.server(leading).host().core().followers()) {
      if (each.id == raft::ServerId(dead)) return rig.loop.now() - each.heard > MembershipPlan::kLiveWindow;
    }
    return false;
  }));
  const auto refused = rig.leave(leading, alive);
  REQUIRE_FALSE(refused.ok());
  EXPECT(refused.error().code == Code::Precondition);
  const auto done = rig.leave(leading, dead);
  REQUIRE(done.ok());
  EXPECT_EQ(done->code, 0);
  REQUIRE(rig.voters(2));
  const auto counts = [&](std::uint64_t server) {  // an alert for lost servers looks at them
    return rig.members.at(leading)->metrics->prometheus_text().find(fmt::format("meshd_raft_peer_connected{{peer=\"{}\"", server)) != std::string::npos;
  };
  EXPECT(rig.wait([&] { return !counts(dead); }));
  EXPECT(counts(alive));
}

}  // namespace mesh::server::cluster_membership_test
