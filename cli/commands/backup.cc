// `meshctl backup`. meshd-server does the work (daemon/commands/backup.h).
#include <cstdio>

#include "cli/commands/commands.h"
#include "cli/commands/host.h"
#include "cli/invocation.h"

namespace mesh::cli {
namespace {

Result<JsonValue> run_backup_verb(Invocation& run, std::string_view verb,
                                  std::initializer_list<std::string_view> flags) {
  std::vector<std::string> more;
  for (const std::string_view name : {"stale", "as-new-cluster", "force", "trust-clock"})
    if (run.has(name)) more.push_back(fmt::format("--{}", name));
  const std::string& file = run.argument(0);
  more.push_back(file.starts_with('-') ? "./" + file : file);
  return run_host_verb(run, verb, flags, more);
}

std::string backup_summary(const JsonValue& report) {
  return fmt::format(
      "backup       {}\ncreated      {}\ncluster      {}\ndatacenter   {}\n"
      "servers      {}\nagents       {}\n{}",
      cell(report, "File"), cell(report, "CreatedAt"), cell(report, "ClusterID"), cell(report, "Datacenter"),
      cell(report, "Servers"), cell(report, "Agents"), peering_lines(report, "peer         "));
}

Status save_backup(Invocation& run) {
  MESH_TRY(report, run_backup_verb(run, "backup", {"passphrase-file", "timeout"}));
  run.show(report, backup_summary(report) +
                       "\nCopy the backup off this host, and store the passphrase separately.\n");
  return {};
}

Status inspect_backup(Invocation& run) {
  MESH_TRY(report, run_backup_verb(run, "inspect-backup", {"passphrase-file"}));
  run.show(report, backup_summary(report) + "\nThe backup is intact.\n");
  return {};
}

Status confirm_backup_restore(const Invocation& run) {
  if (run.has("as-new-cluster")) return {};
  if (run.flag("passphrase-file") == "-" && !run.has("yes"))
    return error(Code::Invalid, "cannot prompt while the passphrase is on standard input; add --yes");
  return confirm(run,
                 "This host will replace all servers of the cluster, and all changes made since the backup "
                 "will be lost. Peers that were deleted since then regain access; 'meshctl backup inspect' "
                 "lists the peers. Continue?");
}

Status restore_backup(Invocation& run) {
  MESH_TRY_STATUS(confirm_backup_restore(run));
  MESH_TRY(report, run_backup_verb(run, "restore", {"passphrase-file", "gossip-key-file"}));
  std::string text = fmt::format("{} at {} is now the only server of cluster {}.\nIt has the data of {}.\n",
                                 cell(report, "Node"), cell(report, "Address"), cell(report, "ClusterID"),
                                 cell(report, "CreatedAt"));
  if (run.has("as-new-cluster"))
    text += fmt::format("Management token (shown only once): {}\n", cell(report, "ManagementToken"));
  else
    text +=
        "The agents in the backup reconnect automatically. Hosts that joined later must join again.\n"
        "Repeat any host removals and token or certificate revocations made since then.\n";
  if (const std::string peers = peering_lines(report, "  "); !peers.empty())
    text += "These peerings are restored, with their settings and exports of that time:\n" + peers +
            "Repeat any 'meshctl peer delete', 'peer update' or 'peer unexport' made since then.\n";
  text += "Add servers with 'meshctl token join --server'.\n";
  // The report is printed even if the unit fails, because the management token cannot be shown again.
  const Result<std::string> unit = start_server_unit(run);
  if (unit.ok()) {
    text += *unit + "\n";
  } else {
    std::fprintf(stderr, "meshctl: the backup was restored, but %s\n", unit.error().message.c_str());
    run.set_exit(Exit::Error);
  }
  run.show(report, text);
  return {};
}

}  // namespace

std::vector<Command> backup_commands() {
  const Flag passphrase{.name = "passphrase-file",
                        .value = "FILE",
                        .help = "file containing the passphrase, or - for standard input (required)"};
  const Argument existing{.name = "FILE", .help = "file written by 'backup save'"};
  std::vector<Flag> save_flags = with_host_flags(
      {passphrase, {.name = "stale", .help = "use this server's state, even without a leader"}});
  std::erase_if(save_flags, [](const Flag& flag) {
    return flag.name == "node" || flag.name == "bind" || flag.name == "no-start";
  });
  return {{.path = "backup save",
           .summary = "Write an encrypted backup from which the whole cluster can be restored",
           .details = "Run it as root on any running server. The backup contains the cluster state and\n"
                      "the CA key.",
           .arguments = {{.name = "FILE", .help = "destination, replaced atomically"}},
           .flags = save_flags,
           .examples = {{"meshctl backup save mesh.backup --passphrase-file passphrase", "on a server"}},
           .run = save_backup},
          {.path = "backup inspect",
           .summary = "Verify a backup and summarize its contents",
           .arguments = {existing},
           .flags = {passphrase},
           .examples = {{"meshctl backup inspect mesh.backup --passphrase-file passphrase", "works offline"}},
           .run = inspect_backup},
          {.path = "backup restore",
           .summary = "Restore a cluster on this host after all its servers were lost",
           .details = "Run it as root on a host that is not in a mesh. The host can have any address.\n"
                      "It becomes the only server, and the agents in the backup reconnect\n"
                      "automatically.",
           .arguments = {existing},
           .flags = with_host_flags(
               {passphrase,
                {.name = "as-new-cluster", .help = "create an independent copy with new keys and no hosts"},
                {.name = "gossip-key-file",
                 .value = "FILE",
                 .help = "an agent's gossip.key, if the key was rotated after the backup"},
                {.name = "force", .help = "restore even if an old server's address accepts connections"},
                {.name = "trust-clock", .help = "restore even if the backup is dated in the future"},
                {.name = "yes", .help = "do not prompt for confirmation"}}),
           .examples = {{"meshctl backup restore mesh.backup --passphrase-file passphrase", "on a new host"}},
           .run = restore_backup}};
}

}  // namespace mesh::cli
