#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::kv_tombstones_test {

using model::KvOp;

struct Store : Applier {
  explicit Store(std::uint32_t level) {
    model::InitCommand init = first_init();
    init.level = level;
    run(init);
    for (const char* key : {"config/a", "config/b", "idle/a"}) run(kv_command(KvOp::Set, key, "v"));
    run(kv_command(KvOp::Delete, "config/b"));
    run(kv_command(KvOp::Set, "other", "v"));
  }

  [[nodiscard]] State restarted() const {
    State loaded;
    for (model::RowCursor cursor; !cursor.done;)
      for (const model::RowChange& row : state().next_rows(cursor, 1 << 20))
        REQUIRE(loaded.change(row, 0).ok());
    loaded.loaded_at(index);
    REQUIRE_EQ(loaded.hash(), state().hash());
    return loaded;
  }

  void expect_same_indexes() const {
    const State loaded = restarted();
    for (const char* key : {"", "config/", "config/b", "idle/", "never/", "other"}) {
      EXPECT_EQ(loaded.kv().index_below(key), state().kv().index_below(key));
      EXPECT_EQ(loaded.kv().index_of(key), state().kv().index_of(key));
    }
  }
};

TEST_CASE("a restart changes no index of a key or prefix") {
  Store store(model::kKvTombstonesLevel);
  EXPECT_EQ(store.restarted().kv().index_below("config/"), store.index - 1);
  store.expect_same_indexes();
  store.run(kv_command(KvOp::Set, "config/b", "again"));
  store.expect_same_indexes();
  store.run(kv_command(KvOp::DeleteTree, "config/"));
  store.expect_same_indexes();
}

TEST_CASE("deletions below the level of tombstones count as the snapshot's, and then as the level change's") {
  Store store(model::kKvTombstonesLevel - 1);
  EXPECT_EQ(store.state().kv_tombstones().size(), 0U);
  EXPECT_EQ(store.restarted().kv().index_below("idle/"), store.index);
  store.run(model::LevelRaiseCommand{.level = model::kKvTombstonesLevel});
  store.run(kv_command(KvOp::Set, "other", "w"));
  EXPECT_EQ(store.state().kv().index_below("config/"), store.index - 1);
  store.expect_same_indexes();
}

TEST_CASE("stored tombstones are dropped together at their limit") {
  Store store(model::kKvTombstonesLevel);
  const std::uint64_t idle = store.state().kv().index_below("idle/");
  for (std::size_t i = 0; i < KvTable::kTombstoneBytesMax / model::kKvKeyMax; ++i) {
    REQUIRE_EQ(store.state().kv().index_below("idle/"), idle);
    const std::string key = fmt::format("{:k<{}}", i, model::kKvKeyMax);
    store.run(kv_command(KvOp::Set, key));
    store.run(kv_command(KvOp::Delete, key));
  }
  EXPECT_EQ(store.state().kv_tombstones().size(), 1U);
  EXPECT_EQ(store.state().kv_tombstone_bytes(), 0U);
  EXPECT_EQ(store.state().kv().index_below("idle/"), store.index);
  store.expect_same_indexes();
}

}  // namespace mesh::server::kv_tombstones_test
