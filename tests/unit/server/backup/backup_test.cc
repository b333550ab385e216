#include <filesystem>

#include "base/clock.h"
#include "net/crypto/passphrase_key.h"
#include "server/backup/backup_restore.h"
#include "server/backup/offline_state.h"
#include "server/backup/saved_state.h"
#include "tests/unit/server/server_rig.h"

namespace mesh::server::backup_test {

constexpr std::string_view kPassphrase = "correct horse battery";

Backup backup_of_new_cluster(const TempDir& dir) {
  const std::string folder = new_cluster(dir);
  ServerRig rig(folder);
  REQUIRE(rig.apply(kv_command(model::KvOp::Set, "k", "saved")).ok());
  Backup backup;
  backup.manifest.ca_key = read_ca_key(folder).value()->text();
  SavedState saved(rig.server->state());
  for (Bytes piece = saved.next(); !piece.empty(); piece = saved.next()) backup.snapshot += piece;
  return backup;
}

TEST_CASE("key derivation matches the PBKDF2 test vector of RFC 7914") {
  EXPECT_EQ(to_hex(net::derive_key("passwd", {.salt = "salt", .iterations = 1})),
            "55ac046e56e3089fec1691c22544b605f94185216dde0465e68b9d57c20dacbc");
}

TEST_CASE("a backup round-trips, and every truncation and changed byte is rejected") {
  const Backup backup{{WallTime(seconds(7)), "secret key", {"10.0.0.1:8301"}}, "secret state"};
  const Bytes file = encrypt_backup(backup, kPassphrase, 2);
  EXPECT(file.find("secret") == Bytes::npos);
  EXPECT(file != encrypt_backup(backup, kPassphrase, 2));
  const Backup decrypted = decrypt_backup(file, kPassphrase).value();
  EXPECT(decrypted.manifest == backup.manifest);
  EXPECT_EQ(decrypted.snapshot, backup.snapshot);
  EXPECT_EQ(outcome_of(decrypt_backup(file, "another passphrase")), Code::Invalid);
  EXPECT_EQ(outcome_of(decrypt_backup(file, kPassphrase, 1)), Code::Unsupported);
  for (std::size_t at = 0; at < file.size(); ++at) {
    Bytes changed = file;
    ++changed[at];
    EXPECT(!decrypt_backup(changed, kPassphrase).ok());
    EXPECT(!decrypt_backup(file.substr(0, at), kPassphrase).ok());
  }
}

TEST_CASE("a passphrase file is read the same way whichever editor saved it") {
  for (const char* prefix : {"", "\xEF\xBB\xBF", "\n "})
    for (const char* suffix : {"", "\n", " \r\n\r\n"})
      EXPECT_EQ(parse_passphrase(fmt::format("{}{}{}", prefix, kPassphrase, suffix)).value(), kPassphrase);
  for (const char* bad : {"", "\n", "too short\n", "the first line\nthe second line"})
    EXPECT(!parse_passphrase(bad).ok());
}

TEST_CASE("restoring the same backup again resumes beyond all writes since the first restore") {
  const WallTime now{seconds(1'800'000'000)};
  const std::uint64_t first = recovery_index(raft::Index(500), now).value();
  EXPECT(recovery_index(raft::Index(500), now + seconds(10)).value() > first + 500'000);
  EXPECT(recovery_index(raft::Index(500), now + hours(100 * 365 * 24)).value() < (std::uint64_t{1} << 53));
  EXPECT_EQ(recovery_index(raft::Index(first), WallTime{}).value(), first + kIndexGap);
}

TEST_CASE("an interrupted restore can be repeated, and a completed one is never overwritten") {
  const TempDir dir = TempDir::make().value();
  const ClusterImage image = open_backup(backup_of_new_cluster(dir)).value();
  Status saving = error(Code::Io, "disk full");
  const RestoreTarget target{dir.file("restored"), "server", "127.0.0.1:8300",
                             [&](const CreatedCluster&) { return saving; }};
  EXPECT_EQ(outcome_of(restore_server(image, target, wall_now())), Code::Io);
  saving = {};
  REQUIRE(restore_server(image, target, wall_now()).ok());
  EXPECT_EQ(outcome_of(restore_server(image, target, wall_now())), Code::Conflict);
  ServerRig rig(target.data_dir);
  EXPECT_EQ(rig.kv("k")->entries.at(0).value, "saved");
  EXPECT_EQ(rig.server->state().servers().size(), 1);
  EXPECT(rig.server->state().catalog().removal(image.state.catalog().servers().front()->node_id) != nullptr);
}

TEST_CASE("a snapshot is not accepted as a backup") {
  EXPECT(error_text(decrypt_backup(model::kSnapshotMagic, kPassphrase)).starts_with("this is a snapshot"));
}

TEST_CASE("a backup without a CA is corrupt") {
  Backup backup;
  backup.manifest.ca_key = CaKey::make().text();
  State state;
  REQUIRE(
      state.change({model::kTableCluster, {}, encode(model::Cluster{.id = std::string(kCluster)})}, 1).ok());
  state.loaded_at(1);
  SavedState saved(state);
  for (Bytes piece = saved.next(); !piece.empty(); piece = saved.next()) backup.snapshot += piece;
  EXPECT_EQ(error_text(open_backup(backup)), "the snapshot does not contain a cluster with a CA");
}

TEST_CASE("a restore under an agent's name or with an expired CA writes nothing") {
  const TempDir dir = TempDir::make().value();
  ClusterImage image = open_backup(backup_of_new_cluster(dir)).value();
  const model::Node agent{.id = model::NodeId("11111111-0000-4000-8000-000000000000"), .name = "agent"};
  REQUIRE(image.state.change({model::kTableNodes, agent.id.text(), encode(agent)}, 9).ok());
  const auto restore = [&](std::string name, WallTime now) {
    const RestoreTarget target{dir.file("restored"), std::move(name), "127.0.0.1:8300",
                               [](const CreatedCluster&) { return Status(); }};
    return outcome_of(restore_server(image, target, now));
  };
  EXPECT_EQ(restore("", wall_now()), Code::Invalid);
  EXPECT_EQ(restore("agent", wall_now()), Code::Conflict);
  EXPECT_EQ(restore("server", image.state.catalog().roots().front()->not_after), Code::Precondition);
  EXPECT(!std::filesystem::exists(dir.file("restored")));
}

TEST_CASE("a new cluster shares no key and no member with the original") {
  const TempDir dir = TempDir::make().value();
  Backup backup = backup_of_new_cluster(dir);
  const ClusterImage original = open_backup(backup).value();
  const ClusterImage copy = copy_as_new_cluster(original.state, wall_now()).value();
  EXPECT(copy.gossip_keys != original.gossip_keys);
  EXPECT(copy.root_key_pem != original.root_key_pem);
  EXPECT_EQ(copy.state.catalog().roots().size(), 1);
  EXPECT(copy.state.sealed_key(original.state.catalog().roots().front()->id) == nullptr);
  EXPECT_EQ(copy.state.members().size() + copy.state.servers().size() + copy.state.leaf_count(), 0);
  backup.manifest.ca_key = copy.ca_key.text();
  EXPECT_EQ(outcome_of(open_backup(backup)), Code::Corrupt);
}

TEST_CASE("a new cluster has no ACME certificate, and needs the HMAC key again") {
  using model::ConfigKind;
  const TempDir dir = TempDir::make().value();
  State state = open_backup(backup_of_new_cluster(dir)).value().state;
  model::ConfigEntry gateway{.kind = ConfigKind::ApiGateway, .name = "edge"};
  gateway.listeners.emplace_back().tls.acme.emplace().external_account = {"id", "", "abcdef", "sealed"};
  for (const auto& entry : {gateway, {.kind = ConfigKind::AcmeCertificate, .name = "a.test"}})
    REQUIRE(
        state.change({config_table(entry.kind), config_key(entry.kind, entry.name), encode(entry)}, 9).ok());
  const model::Catalog copy = copy_as_new_cluster(state, wall_now()).value().state.catalog();
  REQUIRE_EQ(copy.config_count(), 1);
  EXPECT(copy.config_entry(gateway.kind, "edge")->listeners.front().tls.acme->external_account ==
         model::AcmeExternalAccount{.key_id = "id"});
}

TEST_CASE("a new cluster has no inline certificate and no query that belongs to a session") {
  using model::ConfigKind;
  const TempDir dir = TempDir::make().value();
  State state = open_backup(backup_of_new_cluster(dir)).value().state;
  for (const ConfigKind kind : {ConfigKind::InlineCertificate, ConfigKind::HttpRoute}) {
    const model::ConfigEntry entry{.kind = kind, .name = "shop"};
    REQUIRE(state.change({config_table(kind), config_key(kind, entry.name), encode(entry)}, 9).ok());
  }
  for (const std::string session : {"", "held"}) {
    model::PreparedQuery query;
    query.id = "query" + session;
    query.session = session;
    REQUIRE(state.change({model::kTableQueries, query.id, encode(query)}, 9).ok());
  }
  const model::Catalog copy = copy_as_new_cluster(state, wall_now()).value().state.catalog();
  EXPECT(copy.config_entry(ConfigKind::InlineCertificate, "shop") == nullptr);
  EXPECT(copy.config_entry(ConfigKind::HttpRoute, "shop") != nullptr);
  EXPECT(copy.queries().find("queryheld") == nullptr);
  EXPECT(copy.queries().find("query") != nullptr);
}

}  // namespace mesh::server::backup_test
