// A majority is lost for good: the server that is left goes on alone, and the lost ones are refused.
#include "server/bootstrap/recover.h"

#include "base/clock.h"
#include "server/backup/offline_state.h"
#include "server/backup/saved_state.h"
#include "tests/unit/server/member_rig.h"

namespace mesh::server::recover_test {

Status recover(const std::string& data_dir, Recovery& plan, const std::string& snapshot = "") {
  auto recoverer = Recoverer::open(data_dir, snapshot);
  if (!recoverer.ok()) return recoverer.error();
  const Status done = (*recoverer)->commit(wall_now());
  plan = (*recoverer)->plan();
  return done;
}

TEST_CASE("the server that is left leads alone, with all that it had, under an index that nobody has seen") {
  const TempDir dir = TempDir::make().value();
  const std::string folder = new_cluster(dir);
  std::uint64_t index = 0;
  {
    ServerRig rig(folder);
    REQUIRE(rig.apply(kv_command(model::KvOp::Set, "k", "v")).ok());
    index = rig.server->host().core().applied().value();
    const auto running = Recoverer::open(folder, "");
    REQUIRE_FALSE(running.ok());
    EXPECT(running.error().code == Code::Conflict);
  }
  Recovery plan;
  const Status done = recover(folder, plan);
  if (!done.ok()) FAIL(done.error().message);
  EXPECT(WallTime(seconds(plan.generation)) > wall_now() - minutes(10));  // an agent may have seen any that is older
  EXPECT(plan.last_index >= index);
  EXPECT(plan.lost.empty());
  EXPECT(read_file(plan.trail, ByteCount(1 << 20)).ok());
  ServerRig rig(folder);
  EXPECT(rig.server->host().core().applied().value() > index + kIndexGap);
  EXPECT_EQ(rig.kv("k")->entries.at(0).value, "v");
  EXPECT(rig.kv("k")->index > index);
  EXPECT_EQ(rig.server->state().catalog().cluster()->generation, plan.generation);
  EXPECT_EQ(rig.apply(kv_command(model::KvOp::Set, "k", "w"))->code, 0);
}

TEST_CASE("two of three are lost: one goes on, and a lost one that comes back hears why it must not") {
  MemberRig rig;
  for (const std::uint64_t id : {2u, 3u}) {
    rig.join(id);
    REQUIRE(rig.voters(id));
  }
  REQUIRE(rig.put(1, "k", "v").ok());
  REQUIRE(rig.agree());
  const std::uint64_t stays = rig.follower();
  const std::uint64_t returns = stays == 3 ? 2 : 3;
  const std::uint16_t port = rig.members.at(stays)->address().address().port;
  for (const std::uint64_t id : {1u, 2u, 3u}) rig.crash(id);
  Recovery plan;
  const Status done = recover(rig.data_dir(stays), plan);
  if (!done.ok()) FAIL(done.error().message);
  EXPECT_EQ(plan.lost.size(), 2);
  rig.start(stays, port);
  REQUIRE(rig.wait([&] { return rig.server(stays).host().serves(); }));
  EXPECT_EQ(rig.value_at(stays, "k"), "v");
  EXPECT_EQ(rig.server(stays).state().servers().size(), 1);

  std::string told;
  rig.start(returns).server->set_on_left_behind([&](const Error& why) { told = why.message; });
  rig.tell_peers(returns);
  REQUIRE(rig.wait([&] { return !told.empty(); }));
  EXPECT(told.find("the cluster goes on without it") != std::string::npos);
  EXPECT_EQ(rig.server(stays).host().core().configuration().voters.size(), 1);
  EXPECT(rig.put(stays, "k", "w").ok());
}

TEST_CASE("after the loss of everything but a server's identity a saved state brings the cluster back") {
  const TempDir dir = TempDir::make().value();
  const std::string folder = new_cluster(dir);
  const std::string file = dir.file("state");
  {
    ServerRig rig(folder);
    REQUIRE(rig.apply(kv_command(model::KvOp::Set, "k", "saved")).ok());
    Bytes bytes;
    SavedState saved(rig.server->state());
    for (Bytes piece = saved.next(); !piece.empty(); piece = saved.next()) bytes += piece;
    REQUIRE(write_file_atomic(file, bytes).ok());
    REQUIRE(rig.apply(kv_command(model::KvOp::Set, "k", "later")).ok());
  }
  const Result<std::unique_ptr<Recoverer>> elsewhere = Recoverer::open(dir.file("empty"), file);
  EXPECT_EQ(outcome_of(elsewhere), Code::Precondition);
  EXPECT(error_text(elsewhere).find("put the files of a lost server back") != std::string::npos);
  REQUIRE(remove_tree(log_folder(folder)).ok());
  REQUIRE(remove_tree(tables_folder(folder)).ok());
  Recovery plan;
  const Status alone = recover(folder, plan);
  REQUIRE_FALSE(alone.ok());
  EXPECT(alone.error().code == Code::Precondition);
  const Status done = recover(folder, plan, file);
  if (!done.ok()) FAIL(done.error().message);
  ServerRig rig(folder);
  EXPECT_EQ(rig.kv("k")->entries.at(0).value, "saved");
}

}  // namespace mesh::server::recover_test
