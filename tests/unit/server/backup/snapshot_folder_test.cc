#include "server/backup/snapshot_folder.h"

#include "base/os/file.h"
#include "model/catalog/snapshot_file.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::snapshot_folder_test {

State some_state() {
  Applier a;
  model::InitCommand init;
  init.cluster_id = "c0000000-0000-4000-8000-000000000000";
  init.datacenter = "dc1";
  a.run(init);
  a.run(kv_command(model::KvOp::Set, "k", "v"));
  return a.state();
}

TEST_CASE("the newest states stay, other files are left alone, and what a crash left goes") {
  const TempDir dir = TempDir::make().value();
  const SnapshotFolder folder{.path = dir.file("kept"), .keep = 2, .bytes_free_min = 0};
  const State state = some_state();
  WallTime now(seconds(1'800'000'000));
  REQUIRE(keep_state(folder, state, now).ok());
  REQUIRE(write_file_atomic(folder.path + "/notes.txt", "mine").ok());
  REQUIRE(write_file_atomic(folder.path + "/mesh-20200101T000000Z.snapshot.partial", "half").ok());
  std::string last;
  for (int i = 0; i < 3; ++i) {
    now += hours(1);
    const auto kept = keep_state(folder, state, now);
    REQUIRE(kept.ok());
    last = kept->path;
  }
  const auto names = kept_states(folder.path);
  REQUIRE(names.ok());
  REQUIRE_EQ(names->size(), 2);
  EXPECT_EQ(folder.path + "/" + names->back(), last);
  EXPECT(read_file(folder.path + "/notes.txt", ByteCount(10)).ok());
  EXPECT_FALSE(read_file(folder.path + "/mesh-20200101T000000Z.snapshot.partial", ByteCount(10)).ok());

  model::SnapshotReader reader;
  reader.feed(read_file(last, ByteCount(1 << 20)).value());
  for (auto record = reader.next(); record.ok() && *record;) record = reader.next();
  EXPECT(reader.finish().ok());
}

TEST_CASE("a new snapshot displaces one that is dated in the future") {
  const TempDir dir = TempDir::make().value();
  const SnapshotFolder folder{.path = dir.file("kept"), .keep = 1, .bytes_free_min = 0};
  REQUIRE(keep_state(folder, some_state(), WallTime(seconds(1'900'000'000))).ok());
  const auto kept = keep_state(folder, some_state(), WallTime(seconds(1'800'000'000)));
  REQUIRE(kept.ok());
  EXPECT_EQ(folder.path + "/" + kept_states(folder.path)->back(), kept->path);
}

TEST_CASE("a disk with too little room is not filled") {
  const TempDir dir = TempDir::make().value();
  const SnapshotFolder folder{.path = dir.file("kept"), .keep = 2, .bytes_free_min = std::uint64_t{1} << 60};
  const auto kept = keep_state(folder, some_state(), WallTime(seconds(1)));
  REQUIRE_FALSE(kept.ok());
  EXPECT(kept.error().code == Code::Unavailable);
  EXPECT(kept_states(folder.path)->empty());
}

}  // namespace mesh::server::snapshot_folder_test
