// The life of a stored token secret. The state machine never decrypts one, so any bytes stand for it.
#include "model/catalog/snapshot_file.h"
#include "server/backup/saved_state.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::token_secrets_test {

using model::AclKind;
using model::SecretStorage;

constexpr std::string_view kCiphertext = "a ciphertext";

struct SecretsCluster : Applier {
  SecretsCluster() {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    run(init);
    store(SecretStorage::Readable);
  }

  void store(SecretStorage storage) { REQUIRE(run(model::AclSecretsCommand{storage}).applied); }

  std::string add_token(char hash, Duration life = {}) {
    const model::CommandResult result = run(model::AclPutCommand{
        .object = {.secret_hash = Bytes(32, hash)}, .life = life, .sealed_secret = Bytes(kCiphertext)});
    REQUIRE(result.applied);
    return result.id;
  }

  [[nodiscard]] bool has(const std::string& owner) const {
    return state().token_secrets().find(owner) != nullptr;
  }
  [[nodiscard]] bool has_token(const std::string& id) const { return has(model::token_secret_owner(id)); }

  [[nodiscard]] Bytes save() const {
    Bytes file;
    SavedState saved(state());
    for (Bytes piece = saved.next(); !piece.empty(); piece = saved.next()) file += piece;
    return file;
  }

  void restore(const Bytes& file) {
    model::SnapshotReader reader;
    reader.feed(file);
    model::RestoreCommand command{.restore_id = Bytes(16, 'r'), .cluster_id = catalog().cluster()->id};
    for (auto record = reader.next(); record.ok() && *record; record = reader.next()) {
      if ((*record)->kind != model::SnapshotKind::Rows) continue;
      command.rows = (*record)->payload;
      REQUIRE(run(command).applied);
      ++command.sequence;
    }
    command.op = model::RestoreOp::Commit;
    command.rows.clear();
    for (const model::SnapshotTable& table : reader.end().tables)
      command.hashes.push_back({table.table_id, table.hash});
    REQUIRE_EQ(run(command).message, "");
  }
};

TEST_CASE("commands with a stored secret need level 4, and those without one do not") {
  EXPECT_EQ(model::make_command(model::AclPutCommand{.secret = "s"}).level, 2U);
  EXPECT_EQ(model::make_command(model::AclPutCommand{.sealed_secret = "s"}).level, 4U);
  EXPECT_EQ(model::make_command(model::QueryPutCommand{.sealed_secret = "s"}).level, 4U);
  EXPECT_EQ(model::make_command(model::MigrateCommand{.items = {{.sealed_secret = "s"}}}).level, 4U);
}

TEST_CASE("a secret survives an update, and is erased when its token is deleted or has expired") {
  SecretsCluster cluster;
  const std::string deleted = cluster.add_token('a'), expiring = cluster.add_token('b', minutes(5));
  const model::AclPutCommand update{.object = {.id = deleted, .description = "new"}, .replace = true};
  REQUIRE(cluster.run(update).applied);
  EXPECT(cluster.has_token(deleted));
  cluster.run(model::AclDeleteCommand{AclKind::Token, deleted});
  EXPECT(!cluster.has_token(deleted));
  EXPECT(cluster.has_token(expiring));
  cluster.time += minutes(5);
  const std::string later = cluster.add_token('c');
  EXPECT(!cluster.has_token(expiring));
  EXPECT(cluster.has_token(later));
}

TEST_CASE("a rejected write does not replace a secret") {
  SecretsCluster cluster;
  const std::string id = cluster.add_token('a');
  const model::AclPutCommand other{
      .object = {.id = id, .secret_hash = Bytes(32, 'b')}, .replace = true, .sealed_secret = "other"};
  EXPECT(!cluster.run(other).applied);
  REQUIRE(cluster.has_token(id));
  EXPECT_EQ(cluster.state().token_secrets().find(model::token_secret_owner(id))->sealed, kCiphertext);
}

TEST_CASE("a query's secret stays while its hash does") {
  SecretsCluster cluster;
  model::PreparedQuery query{.token_hash = Bytes(32, 'a'), .selection = {.service = "web"}};
  query.id = cluster.run(model::QueryPutCommand{.query = query, .sealed_secret = "first"}).id;
  const std::string owner = model::query_secret_owner(query.id);
  query.name = "renamed";
  REQUIRE(cluster.run(model::QueryPutCommand{.query = query}).applied);
  EXPECT(cluster.has(owner));
  query.token_hash = Bytes(32, 'b');  // as a released agent writes it
  cluster.run(model::QueryPutCommand{.query = query});
  EXPECT(!cluster.has(owner));
  cluster.run(model::QueryPutCommand{.query = query, .sealed_secret = "second"});
  EXPECT(cluster.has(owner));
  cluster.run(model::QueryDeleteCommand{query.id});
  EXPECT(!cluster.has(owner));
}

TEST_CASE("hashed erases every secret, also one that was proposed earlier, and wakes blocking queries") {
  SecretsCluster cluster;
  const std::string id = cluster.add_token('a');
  cluster.store(SecretStorage::Hashed);
  EXPECT_EQ(cluster.catalog().acl_index(), cluster.index);
  EXPECT_EQ(cluster.catalog().queries_index(), cluster.index);
  EXPECT_EQ(cluster.catalog().table_hash(model::kTableAclSettings), 0U);
  cluster.add_token('b');
  cluster.store(SecretStorage::Readable);
  EXPECT_EQ(cluster.state().token_secrets().size(), 0U);
  EXPECT(cluster.catalog().acl_object(AclKind::Token, id) != nullptr);
}

TEST_CASE("only the table of secrets has a ciphertext, and agents do not hold that table") {
  SecretsCluster cluster;
  cluster.add_token('a');
  std::vector<model::TableId> tables;
  for (model::RowCursor cursor; !cursor.done;)
    for (const model::RowChange& row : cluster.state().next_rows(cursor, 1))
      if (row.value->find(kCiphertext) != Bytes::npos) tables.push_back(row.table_id);
  EXPECT(tables == std::vector{model::kTableTokenSecrets});
  EXPECT(!model::is_catalog_table(model::kTableTokenSecrets));
  model::RowCursor cursor;
  EXPECT(cluster.catalog().next_rows(cursor, SIZE_MAX).back().table_id == model::kTableAclSettings);
  EXPECT(cursor.done);
}

TEST_CASE("a restore brings back secrets with their tokens, but never the setting") {
  SecretsCluster cluster;
  const std::string saved = cluster.add_token('a');
  const Bytes file = cluster.save();
  cluster.run(model::AclDeleteCommand{AclKind::Token, saved});
  const std::string later = cluster.add_token('b');
  cluster.restore(file);
  EXPECT(cluster.has_token(saved));
  EXPECT(!cluster.has_token(later));

  cluster.store(SecretStorage::Hashed);
  cluster.restore(file);
  EXPECT(!cluster.catalog().has_readable_secrets());
  EXPECT_EQ(cluster.state().token_secrets().size(), 0U);
}

}  // namespace mesh::server::token_secrets_test
