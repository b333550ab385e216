// Three whole servers, one of which finds that its disk lied: what it serves is what the others have, or nothing.
#include <deque>
#include <filesystem>
#include <fstream>

#include "gossip/driver.h"
#include "server/bootstrap/server_folder.h"
#include "storage/rocks_tables.h"
#include "tests/test.h"
#include "tests/unit/server/cluster_rig.h"

namespace mesh::server::cluster_faults_test {

// A cluster whose logs do not reach back to the beginning, so that a lost state can only come from another server.
struct FaultRig : ClusterRig {
  FaultRig() {
    stop(1);
    raft.compact_bytes = ByteCount{20'000};
    raft.compact_tail_bytes = ByteCount{1'000};
    start(1);
    grow();
    for (int n = 0; n < 200; ++n) write(fmt::format("k{}", n), std::string(200, 'v'));
    for (const std::uint64_t id : {1u, 2u, 3u}) {  // a stop flushes, so that the log may be cut
      const std::uint16_t port = members.at(id)->address().address().port;
      stop(id);
      start(id, port);
      for (const auto& [other, member] : members) tell_peers(other);
      REQUIRE(agree());
    }
    for (int n = 0; n < 100; ++n) write(fmt::format("k{}", n), std::string(200, 'w'));
    REQUIRE(agree());
  }
  // With a request id, so that it outlives a change of leader.
  void write(const std::string& key, const std::string& value) {
    REQUIRE(call<model::CommandResult>(leader(), model::kApplyPath, put_request(key, value, fmt::format("{:016}", ++writes))).ok());
  }
  int writes = 0;
  void start_again(std::uint64_t id) {
    start(id);
    for (const auto& [other, member] : members) tell_peers(other);
  }
  [[nodiscard]] std::string tables(std::uint64_t id) const { return tables_folder(data_dir(id)); }
};

void spoil_files(const std::string& folder, std::string_view ending) {
  for (const auto& entry : std::filesystem::directory_iterator(folder)) {
    const std::string path = entry.path();
    if (!path.ends_with(ending)) continue;
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    const auto size = static_cast<std::streamoff>(entry.file_size());
    for (std::streamoff at = 100; at < size; at += 1000) {
      file.seekg(at);
      const int byte = file.get();
      file.seekp(at);
      file.put(static_cast<char>(byte ^ 4));
    }
  }
}

TEST_CASE("a server whose tables rotted while it was down takes its state from the leader, and keeps the old files") {
  FaultRig rig;
  const std::uint64_t victim = rig.follower();
  rig.stop(victim);
  spoil_files(rig.tables(victim), ".sst");
  rig.start_again(victim);
  EXPECT_NE(rig.value_at(victim, "k150", model::ReadMode::Stale), "nothing");  // refused until it is there
  REQUIRE(rig.agree());
  EXPECT_FALSE(rig.server(victim).host().core().state_lost());
  EXPECT_EQ(rig.value_at(victim, "k150", model::ReadMode::Stale), std::string(200, 'v'));
  EXPECT_EQ(rig.value_at(victim, "k50"), std::string(200, 'w'));
  rig.write("more", "v");
  REQUIRE(rig.agree());
}

TEST_CASE("writes that go on while a server takes the leader's state are not missing in it") {
  FaultRig rig;
  const std::uint64_t victim = rig.follower();
  rig.stop(victim);
  std::filesystem::remove_all(rig.tables(victim));
  const std::uint64_t leading = rig.leader();
  std::deque<ClusterRig::Started> calls;
  const auto write = [&] {
    while (!calls.empty() && calls.front().done()) calls.pop_front();
    if (calls.size() >= 20) return;
    const std::string id = fmt::format("{:016}", ++rig.writes);
    calls.push_back(rig.start_call(leading, model::kApplyPath, rig.put_request("during" + id, "v", id)));
  };
  write();
  rig.start_again(victim);
  const raft::Core& core = rig.server(victim).host().core();
  REQUIRE(rig.wait([&] { return write(), core.base().index > raft::Index(0) && !core.state_lost() && core.applied() > core.base().index + 100; }));
  REQUIRE(rig.wait([&] { return std::all_of(calls.begin(), calls.end(), [](const auto& call) { return call.done(); }); }));
  REQUIRE(rig.agree());
  EXPECT(rig.members.at(victim)->metrics->prometheus_text().find("meshd_raft_states_given_up_total 1") != std::string::npos);  // at the start
}

TEST_CASE("a server that lost its tables altogether does the same") {
  FaultRig rig;
  const std::uint64_t victim = rig.follower();
  rig.stop(victim);
  std::filesystem::remove_all(rig.tables(victim));
  rig.start_again(victim);
  REQUIRE(rig.agree());
  EXPECT_EQ(rig.value_at(victim, "k150", model::ReadMode::Stale), std::string(200, 'v'));
}

// Nobody has a state to give, and nobody knows where the others are: both stand in the log.
TEST_CASE("with the tables of all servers gone each finds the others and makes its state anew from the log") {
  ClusterRig rig;
  rig.grow();
  for (const auto& [id, member] : rig.members) {
    model::ServerUpdateCommand where;
    where.server_id = id;
    where.node_id = model::NodeId(rig.nodes[id]);
    where.address = member->address().to_string();
    rig.propose(model::make_command(std::move(where)));
  }
  for (int n = 0; n < 50; ++n) REQUIRE(rig.put(rig.leader(), fmt::format("k{}", n), "v").ok());
  REQUIRE(rig.agree());
  const std::uint64_t hash = rig.server(1).state().hash();
  std::map<std::uint64_t, std::uint16_t> ports;
  for (const auto& [id, member] : rig.members) ports[id] = member->address().address().port;
  for (const auto& [id, port] : ports) {
    rig.crash(id);
    std::filesystem::remove_all(tables_folder(rig.data_dir(id)));
  }
  for (const auto& [id, port] : ports) rig.start(id, port);
  REQUIRE(rig.agree());
  EXPECT_EQ(rig.server(2).state().hash(), hash);
  EXPECT_EQ(rig.value_at(rig.follower(), "k7"), "v");
}

TEST_CASE("servers that all move at once find each other by gossip, and keep three voters") {
  ClusterRig rig;
  rig.grow();
  for (const auto& [id, member] : rig.members)
    rig.propose(model::make_command(model::ServerUpdateCommand{id, model::NodeId(rig.nodes[id]), member->address().to_string()}));
  REQUIRE(rig.agree());
  for (const std::uint64_t id : {1u, 2u, 3u}) rig.stop(id);
  for (const std::uint64_t id : {1u, 2u, 3u}) rig.start(id);
  for (const auto& [id, member] : rig.members) {
    gossip::MemberEvent event;
    event.member.id = Uuid::parse(rig.nodes[id]).value();
    event.member.address = gossip::to_peer({net::IpAddress::loopback(), 8301});
    event.member.attributes.role = gossip::MemberRole::Server;
    event.member.attributes.rpc_port = member->address().address().port;
    for (const auto& [other, listener] : rig.members)
      if (other != id) listener->server->on_member(event);
  }
  REQUIRE(rig.put(rig.leader(), "moved", "v").ok());
  REQUIRE(rig.agree());
  EXPECT_EQ(rig.server(rig.leader()).host().core().configuration().voters.size(), 3u);
}

// Sound checksums, wrong content: only the comparison with the others can tell.
void change_a_value(const std::string& folder, const raft::LogBase& base) {
  storage::RocksTables tables({.folder = folder, .cluster_id = Uuid::parse(kCluster).value()});
  REQUIRE(tables.open().ok());
  const auto all = tables.snapshot();
  const auto wrong = tables.replace();
  REQUIRE((all.ok() && wrong.ok()));
  bool changed = false;
  while (true) {
    auto rows = (*all)->next(ByteCount{100'000});
    REQUIRE(rows.ok());
    if (rows->empty()) break;
    for (raft::Row& row : *rows) {
      if (changed || row.table != model::kTableKv.value() || row.key != "k150") continue;
      const std::size_t at = row.value.find("vvvv");
      REQUIRE_NE(at, Bytes::npos);
      row.value[at] = 'X';
      changed = true;
    }
    REQUIRE((*wrong)->add(std::move(*rows)).ok());
  }
  REQUIRE(changed);
  REQUIRE((*wrong)->commit(base).ok());
}

TEST_CASE("a server with another state than the others gives it up and takes theirs") {
  FaultRig rig;
  const std::uint64_t victim = rig.follower();
  const raft::Core& core = rig.server(victim).host().core();
  const raft::LogBase base{{core.applied(), core.term_at(core.applied())}, core.configuration(), {}};
  rig.stop(victim);
  change_a_value(rig.tables(victim), base);
  rig.start_again(victim);
  REQUIRE(rig.agree());
  EXPECT_EQ(rig.value_at(victim, "k150", model::ReadMode::Stale), std::string(200, 'v'));
  EXPECT(rig.members.at(victim)->metrics->prometheus_text().find("meshd_raft_states_given_up_total 1") != std::string::npos);
}

}  // namespace mesh::server::cluster_faults_test
