// Keys of more than 512 bytes: their command level, older agents and the store's budgets.
#include "server/state/long_keys.h"

#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::long_keys_test {

using model::KvOp;

std::string long_key() { return fmt::format("{:k<513}", ""); }

std::vector<model::Command> writes_of(const std::string& key) {
  const model::KvEntry entry{.key = key};
  return {
      model::make_command(kv_command(KvOp::Set, key)), model::make_command(kv_command(KvOp::Cas, key)),
      model::make_command(kv_command(KvOp::Lock, key)),
      model::make_command(model::TxnCommand{.ops = {{.verb = model::TxnVerb::Set, .row = {.kv = entry}}}}),
      model::make_command(model::MigrateCommand{.keys = {entry}})};
}

std::string message_of(const Status& status) { return status.ok() ? "" : status.error().message; }

struct Cluster : Applier {
  explicit Cluster(std::uint32_t level) {
    model::InitCommand init = first_init();
    init.level = level;
    REQUIRE_EQ(run(init).code, 0);
    model::JoinTokenPutCommand body;
    body.token.id = "token";
    body.token.secret_hash = "hash";
    body.token.uses_left = 9;
    body.token.expires_at = WallTime(hours(24));
    REQUIRE_EQ(run(body).code, 0);
  }

  // Returns the error message.
  std::string join(std::uint32_t level) {
    const model::NodeId id("00000002-0000-4000-8000-000000000000");
    model::AdmitCommand body{.token_id = "token", .secret_hash = "hash", .command_level = level};
    body.member.node_id = id;
    body.member.name = "host-x";
    body.leaf = {.serial = "f2", .node_id = id, .not_after = WallTime(hours(24))};
    return run(body).message;
  }
};

TEST_CASE("a command with a key of more than 512 bytes needs level 4") {
  const Cluster pinned(3);
  for (const std::string& key : {std::string(512, 'k'), long_key()}) {
    std::vector<model::Command> commands = writes_of(key);
    const model::ChangeSet rows{.rows = {{model::kTableKv, key, encode(model::KvEntry{.key = key})}}};
    commands.push_back(model::make_command(model::RestoreCommand{.rows = encode(rows)}));
    commands.push_back(model::make_command(kv_command(KvOp::DeleteTree, key)));
    for (const model::Command& command : commands) {
      EXPECT_EQ(command.level == 4, key == long_key());
      EXPECT_EQ(
          message_of(check_long_key_write(pinned.state(), command)).starts_with("a key exceeds 512 bytes"),
          key == long_key());
    }
  }
}

TEST_CASE("an older member blocks new long keys, but not changes to stored ones") {
  Cluster mixed(4);
  REQUIRE_EQ(mixed.join(3), "");
  for (const model::Command& command : writes_of(long_key()))
    EXPECT(message_of(check_long_key_write(mixed.state(), command)).find("host-x") != std::string::npos);
  EXPECT(check_long_key_write(mixed.state(), model::make_command(kv_command(KvOp::Delete, long_key()))).ok());
  EXPECT(check_restored_keys(mixed.state()).ok());

  mixed.run(kv_command(KvOp::Set, long_key()));
  for (const model::Command& command : writes_of(long_key()))
    EXPECT(check_long_key_write(mixed.state(), command).ok());
  EXPECT(message_of(check_restored_keys(mixed.state())).find("host-x") != std::string::npos);
}

TEST_CASE("an older host cannot join while a long key is stored") {
  Cluster cluster(4);
  for (const char* value : {"first", "second"}) cluster.run(kv_command(KvOp::Set, long_key(), value));
  EXPECT(cluster.join(3).starts_with("host-x runs an older release"));
  EXPECT(check_long_key_join(cluster.state(), "host-x", 4).ok());
  cluster.run(kv_command(KvOp::DeleteTree, "k"));
  EXPECT_EQ(cluster.join(3), "");
}

TEST_CASE("a long key counts for at least its size in a snapshot") {
  Applier store;
  const std::string key(model::kKvKeyMax, 'k');
  store.run(kv_command(KvOp::Set, key));
  EXPECT(store.state().kv().bytes() >= key.size() + encode(store.state().kv().entry(key).value()).size());
}

TEST_CASE("the tombstones of long keys are limited by size") {
  KvTable table;
  std::uint64_t index = 1;
  const auto create_and_delete = [&](std::size_t number) {
    const std::string key = fmt::format("{:k<{}}", number, model::kKvKeyMax);
    REQUIRE(table.change({model::kTableKv, key, encode(model::KvEntry{.key = key})}, ++index).ok());
    REQUIRE(table.change({model::kTableKv, key, std::nullopt}, ++index).ok());
  };
  const std::size_t kept = KvTable::kTombstoneBytesMax / model::kKvKeyMax;
  for (std::size_t number = 0; number < kept; ++number) create_and_delete(number);
  create_and_delete(0);
  EXPECT_EQ(table.index_of("other"), 1U);
  create_and_delete(kept);
  EXPECT_EQ(table.index_of("other"), index);
}

}  // namespace mesh::server::long_keys_test
