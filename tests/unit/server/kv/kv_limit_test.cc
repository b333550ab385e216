#include "server/kv/kv_limit.h"

#include "tests/test.h"

#include "tests/unit/server/command_maker.h"

namespace mesh::server::kv_limit_test {

using model::KvOp;

constexpr std::uint64_t kLimit = 10'000;

// A store whose one key "k" leaves `left` bytes; nothing but raising the limit makes it less than 0.
struct Store {
  Applier a;
  KvLimit limit{kLimit, nullptr};

  explicit Store(std::int64_t left) {
    const auto taken = static_cast<std::size_t>(static_cast<std::int64_t>(kLimit) - left);
    a.run(kv_command(KvOp::Set, "k", std::string(taken - KvRow::kOverheadBytes - 1, 'v')));
    REQUIRE_EQ(a.state().kv().bytes(), taken);
  }
  bool accepts(KvOp op, const char* key, std::size_t bytes) const {
    return limit.check(a.state().kv(), model::make_command(kv_command(op, key, std::string(bytes, 'x')))).ok();
  }
};

TEST_CASE("new keys are accepted as long as there is room for them") {
  const Store store(1000);
  for (const KvOp op : {KvOp::Set, KvOp::Cas, KvOp::Lock}) {
    EXPECT(store.accepts(op, "new", 1000 - KvRow::kOverheadBytes - 3));
    EXPECT(!store.accepts(op, "new", 1000 - KvRow::kOverheadBytes - 2));
  }
}

TEST_CASE("a full store takes deletions, values that are not longer, and all that is no key") {
  const Store store(-100);
  EXPECT(!store.accepts(KvOp::Set, "new", 0));
  EXPECT(store.accepts(KvOp::Set, "k", 100));
  EXPECT(!store.accepts(KvOp::Set, "k", 2 * kLimit));
  EXPECT(store.accepts(KvOp::Delete, "k", 0));
  EXPECT(store.accepts(KvOp::DeleteTree, "", 0));
  EXPECT(store.accepts(KvOp::Unlock, "k", 0));
  EXPECT(store.limit.check(store.a.state().kv(), model::make_command(registration("host-a", "web"))).ok());
}

TEST_CASE("the size of the store is that of its rows, however they came and went") {
  Applier a;
  Rng rng(7);
  for (int i = 0; i < 500; ++i) a.run(random_command(rng));
  std::uint64_t bytes = 0;
  for (const KvRow* row : a.state().kv().list("")) bytes += KvRow::kOverheadBytes + row->key().size() + row->value().size() + row->session().size();
  EXPECT(bytes > 0);
  EXPECT_EQ(a.state().kv().bytes(), bytes);
}

}  // namespace mesh::server::kv_limit_test
