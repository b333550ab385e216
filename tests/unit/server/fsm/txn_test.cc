#include "model/rpc/txn.h"

#include "tests/unit/server/command_maker.h"

namespace mesh::server::txn_test {

using enum model::TxnVerb;

model::TxnOp on_key(model::TxnVerb verb, std::string key, std::uint64_t index = 0) { return {verb, {.kv = model::KvEntry{.key = std::move(key), .value = "v"}}, index}; }

TEST_CASE("a transaction's operations see each other, and all errors are told") {
  Applier a;
  const auto done = a.run(model::TxnCommand{{on_key(Set, "a"), on_key(Get, "a"), on_key(CheckIndex, "a", 1), on_key(Delete, "b"), on_key(GetOrEmpty, "b")}});
  REQUIRE(done.applied);
  REQUIRE_EQ(done.txn->rows.size(), 4);
  EXPECT_EQ(done.txn->rows[0].kv->value, "");
  EXPECT_EQ(done.txn->rows[1].kv->value, "v");
  const auto failed = a.run(model::TxnCommand{{on_key(Set, "c"), on_key(Cas, "a", 7), on_key(Get, "x"), on_key(CheckNotExists, "c"), on_key(Lock, "a")}});
  EXPECT_FALSE(failed.applied);
  REQUIRE_EQ(failed.txn->errors.size(), 4);
  EXPECT(failed.txn->errors[0] == model::TxnError{1, "failed to set key \"a\", index is stale"});
  EXPECT(failed.txn->rows.empty());
  EXPECT(a.state().kv().find("c") == nullptr);
}

TEST_CASE("whatever a transaction that fails has done before, nothing has changed") {
  Rng rng(7);
  Applier a;
  a.run(first_init());
  int failed = 0;
  for (int i = 0; i < 2000; ++i) {
    const std::uint64_t before = a.state().hash();
    const model::CommandResult result = a.run(random_txn(rng));
    REQUIRE(result.txn.has_value());
    EXPECT_EQ(result.applied, result.txn->errors.empty());
    if (!result.applied) ++failed, EXPECT_EQ(a.state().hash(), before);
  }
  EXPECT((failed > 200 && failed < 1800));
}

TEST_CASE("a retry of a transaction is not applied again, and gets its results unless they are large") {
  Applier a;
  a.run(kv_command(model::KvOp::Set, "large", std::string(5000, 'x')));
  const model::TxnCommand small{{on_key(Cas, "a")}}, large{{on_key(Cas, "b"), on_key(Get, "large")}};
  const std::string one(16, '1'), two(16, '2');
  const model::CommandResult first = a.run(small, one);
  EXPECT(a.run(small, one) == first);
  EXPECT(a.run(large, two).txn.has_value());
  const model::CommandResult again = a.run(large, two);
  EXPECT((again.applied && !again.txn));
}

}  // namespace mesh::server::txn_test
