#include "daemon/commands/backup.h"

#include <sys/stat.h>

#include <cstdio>
#include <list>
#include <utility>

#include "agent/membership/gossip_peers.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/secret_text.h"
#include "base/text/time_text.h"
#include "cli/client.h"
#include "cli/invocation.h"
#include "daemon/commands/command_line.h"
#include "daemon/commands/first_server_files.h"
#include "daemon/commands/membership.h"
#include "daemon/host_config.h"
#include "model/peering/history_records.h"
#include "net/loop/loop.h"
#include "net/socket/tcp.h"
#include "server/backup/backup_restore.h"
#include "server/ca/leaf_plan.h"

namespace mesh::daemon {

#define MESH_BACKUP_REPORT_FIELDS(F)                                                      \
  F(1, std::string, file, "File", "")                                                     \
  F(2, WallTime, created_at, "CreatedAt", "")                                             \
  F(3, std::string, cluster_id, "ClusterID", "")                                          \
  F(4, std::string, datacenter, "Datacenter", "")                                         \
  F(5, std::uint64_t, index, "Index", "Raft index of the snapshot")                       \
  F(6, std::uint64_t, servers, "Servers", "")                                             \
  F(7, std::uint64_t, agents, "Agents", "")                                               \
  F(8, std::string, node, "Node", "name of the restored server", kOmitEmpty)              \
  F(9, std::string, address, "Address", "of the restored server", kOmitEmpty)             \
  F(10, std::string, management_token, "ManagementToken", "of a new cluster", kOmitEmpty) \
  F(11, ListOf<model::PeeringRecord>, peerings, "Peerings", "")
struct BackupReport {
  MESH_MESSAGE(BackupReport, MESH_BACKUP_REPORT_FIELDS)
};
MESH_MESSAGE_TABLE(BackupReport, MESH_BACKUP_REPORT_FIELDS)

namespace {

constexpr Duration kOldServerTimeout = seconds(2);
constexpr ByteCount kSecretFileBytesMax{4096};

struct VerifiedBackup {
  server::BackupManifest manifest;
  server::ClusterImage image;
};

BackupReport report_of(const std::string& file, const VerifiedBackup& backup) {
  const server::State& state = backup.image.state;
  BackupReport report;
  report.file = file;
  report.created_at = backup.manifest.created_at;
  report.cluster_id = state.catalog().cluster()->id;
  report.datacenter = state.catalog().cluster()->datacenter;
  report.index = state.catalog().index();
  report.servers = state.servers().size();
  report.peerings = model::peering_records(state.catalog());
  state.members().each({}, [&](const Bytes&, const model::Member& member) {
    if (!member.revoked_at && member.kind == model::JoinKind::Agent) ++report.agents;
  });
  return report;
}

Result<std::string> read_passphrase(const cli::Parsed& parsed) {
  const std::string path = flag_of(parsed, "passphrase-file");
  if (path.empty())
    return error(Code::Invalid,
                 "backups are encrypted; specify --passphrase-file FILE, or - for standard input");
  MESH_TRY(contents, read_input_file(path == "-" ? "/dev/stdin" : path, kSecretFileBytesMax));
  return server::parse_passphrase(contents).context("in {}", path);
}

Result<VerifiedBackup> read_backup(const cli::Parsed& parsed) {
  const std::string& path = parsed.arguments.front();
  MESH_TRY(passphrase, read_passphrase(parsed));
  MESH_TRY(file, read_input_file(path, ByteCount(server::kBackupBytesMax)));
  MESH_TRY(backup, server::decrypt_backup(file, passphrase).context("in {}", path));
  free_bytes(file);
  MESH_TRY(image, server::open_backup(backup).context("in {}", path));
  return VerifiedBackup{std::move(backup.manifest), std::move(image)};
}

// --- saving

// The backup is renamed into place, which would replace a device or destroy the only copy of the passphrase.
Status check_destination(const cli::Parsed& parsed) {
  const std::string& path = parsed.arguments.front();
  struct stat destination{};
  struct stat passphrase{};
  if (lstat(path.c_str(), &destination) != 0) return {};
  if (!S_ISREG(destination.st_mode))
    return error(Code::Invalid, "{} is not a regular file; specify a file name for the backup", path);
  if (stat(flag_of(parsed, "passphrase-file").c_str(), &passphrase) == 0 &&
      passphrase.st_dev == destination.st_dev && passphrase.st_ino == destination.st_ino)
    return error(Code::Invalid, "{} is the passphrase file; specify a different file for the backup", path);
  return {};
}

// The catalog has every member's address but not its gossip port, so record some complete addresses.
Result<std::vector<std::string>> fetch_gossip_peers(cli::Client& client) {
  MESH_TRY(members, client.get_json("/v1/agent/members"));
  std::vector<std::string> peers;
  for (const JsonValue& member : members.items()) {
    const JsonValue* tags = member.find("Tags");
    const bool live_agent =
        cli::cell(member, "Status") == "1" && tags != nullptr && cli::cell(*tags, "role") == "node";
    const auto ip = net::IpAddress::parse(cli::cell(member, "Addr"));
    const JsonValue* port = member.find("Port");
    if (!live_agent || !ip.ok() || port == nullptr || peers.size() == kGossipPeersKept) continue;
    peers.push_back(
        net::Address{*ip, static_cast<std::uint16_t>(port->unsigned_integer().value_or(0))}.to_string());
  }
  return peers;
}

Result<server::Backup> collect_backup(const model::Config& config, const cli::Parsed& parsed) {
  const std::string timeout_text = flag_of(parsed, "timeout", "10m");
  const Duration timeout = parse_duration(timeout_text).value_or(Duration{});
  if (timeout <= Duration{})
    return error(Code::Invalid, "--timeout: '{}' is not a positive duration such as 10m", timeout_text);
  MESH_TRY(ca_key, server::read_ca_key(config.data_dir).context("a backup must be run as root on a server"));
  if (!ca_key)
    return error(Code::Precondition, "{}/ca.key does not exist; run the backup on a server", config.data_dir);
  MESH_TRY(client,
           cli::Client::make(
               {.address = "unix:" + config.run_dir + "/agent.sock", .timeout = timeout, .token = {}}));
  MESH_TRY(peers, fetch_gossip_peers(*client));
  server::Backup backup{{std::chrono::floor<seconds>(wall_now()), ca_key->text(), std::move(peers)}, {}};
  const auto append = [&backup](ByteView piece) -> Status {
    if (backup.snapshot.size() + piece.size() > model::kSnapshotBytesMax)
      return error(Code::Overloaded, "the state exceeds the limit of {} MiB; delete some keys",
                   model::kSnapshotBytesMax >> 20);
    backup.snapshot += piece;
    return {};
  };
  MESH_TRY_STATUS(
      client->fetch(parsed.flags.contains("stale") ? "/v1/snapshot?raw&stale" : "/v1/snapshot?raw", append));
  return backup;
}

// --- restoring

// Restoring next to a running cluster would split its agents between two sets of servers.
Status check_old_servers_down(const server::State& state) {
  net::Loop loop("restore");
  const model::Server* running = nullptr;
  std::size_t finished = 0;
  std::list<net::StreamConnect> attempts;
  for (const model::Server* old : state.catalog().servers()) {
    const auto address = net::Address::parse(old->address);
    if (!address.ok()) continue;
    attempts.emplace_back(loop, net::Endpoint(*address),
                          net::ConnectOptions{loop.now() + kOldServerTimeout, {}},
                          [&, old](const Result<std::unique_ptr<net::Stream>>& stream) {
                            ++finished;
                            if (stream.ok()) running = old;
                          });
  }
  loop.run_until([&] { return finished == attempts.size(); }, 2 * kOldServerTimeout);
  if (running == nullptr) return {};
  return error(
      Code::Conflict,
      "server {} of this cluster still accepts connections at {}; stop it first, use "
      "--as-new-cluster for a separate copy, or use --force if the address now belongs to something else",
      running->name, running->address);
}

Status prepare_same_cluster(VerifiedBackup& backup, const cli::Parsed& parsed) {
  // The new Raft index and the server's certificate both depend on the clock.
  if (wall_now() + server::kBackdated < backup.manifest.created_at && !parsed.flags.contains("trust-clock"))
    return error(Code::Precondition,
                 "this host's clock ({}) is earlier than the backup ({}); set the clock first, or add "
                 "--trust-clock if the clock was wrong when the backup was saved",
                 format_time(wall_now()), format_time(backup.manifest.created_at));
  if (const std::string path = flag_of(parsed, "gossip-key-file"); !path.empty()) {
    MESH_TRY(contents, read_input_file(path, kSecretFileBytesMax));
    std::optional<Bytes> keys = agent::parse_gossip_key_file(decode_secret_text(contents));
    if (!keys)
      return error(Code::Invalid,
                   "{} is not a gossip key file; copy gossip.key from an agent's data directory", path);
    backup.image.gossip_keys = std::move(*keys);
  }
  return parsed.flags.contains("force") ? Status() : check_old_servers_down(backup.image.state);
}

Status prepare_new_cluster(VerifiedBackup& backup, const cli::Parsed& parsed) {
  if (parsed.flags.contains("gossip-key-file"))
    return error(Code::Invalid,
                 "--gossip-key-file and --as-new-cluster are mutually exclusive; specify only one");
  MESH_TRY(copy, server::copy_as_new_cluster(backup.image.state, wall_now()));
  backup.image = std::move(copy);
  backup.manifest.peers.clear();
  return {};
}

Status write_restored_peers(const std::string& data_dir, const VerifiedBackup& backup) {
  std::vector<net::Address> peers;
  for (const std::string& text : backup.manifest.peers)
    if (const auto peer = net::Address::parse(text); peer.ok()) peers.push_back(*peer);
  MESH_TRY_STATUS(make_dirs(data_dir + "/cache"));
  return write_file_atomic(data_dir + "/cache/peers",
                           encode_gossip_peers(peers, backup.image.state.catalog().cluster()->id),
                           {.mode = 0600});
}

}  // namespace

Status run_backup(const model::Config& config, const cli::Parsed& parsed) {
  const std::string& path = parsed.arguments.front();
  MESH_TRY(passphrase, read_passphrase(parsed));
  MESH_TRY_STATUS(check_destination(parsed));
  MESH_TRY(backup, collect_backup(config, parsed));
  MESH_TRY(image, server::open_backup(backup).context("the backup would not be restorable"));
  const BackupReport report = report_of(path, {backup.manifest, std::move(image)});
  MESH_TRY_STATUS(write_file_atomic(path, server::encrypt_backup(backup, passphrase), {.mode = 0600}));
  std::puts(to_json(report).c_str());
  return {};
}

Status run_inspect_backup(const cli::Parsed& parsed) {
  MESH_TRY(backup, read_backup(parsed));
  std::puts(to_json(report_of(parsed.arguments.front(), backup)).c_str());
  return {};
}

Status run_restore(model::Config config, const cli::Parsed& parsed) {
  MESH_TRY_STATUS(complete(config));
  const agent::NodeFiles files(config.data_dir);
  MESH_TRY_STATUS(check_not_joined(files));
  MESH_TRY(backup, read_backup(parsed));
  MESH_TRY_STATUS(parsed.flags.contains("as-new-cluster") ? prepare_new_cluster(backup, parsed)
                                                          : prepare_same_cluster(backup, parsed));
  const auto save = [&](const server::CreatedCluster& identity) -> Status {
    MESH_TRY_STATUS(write_restored_peers(config.data_dir, backup));
    return write_first_server_files(files, identity, rpc_address(config));
  };
  const server::RestoreTarget target{config.data_dir, config.node, rpc_address(config), save};
  MESH_TRY(made, server::restore_server(backup.image, target, wall_now()));
  (void)bind_identity(config, made.node_id);  // a failure must not hide a new cluster's management token
  MESH_TRY_STATUS(give_to_daemon_user(config.data_dir));
  BackupReport report = report_of(parsed.arguments.front(), backup);
  report.node = made.node_name;
  report.address = config.advertise;
  report.management_token = made.management_token;
  std::puts(to_json(report).c_str());
  return {};
}

}  // namespace mesh::daemon
