// meshd-server: server and agent in one process.
#include <unistd.h>

#include "daemon/commands/agent_verbs.h"
#include "daemon/commands/backup.h"
#include "daemon/commands/command_line.h"
#include "daemon/commands/dev.h"
#include "daemon/commands/membership.h"
#include "daemon/commands/node.h"
#include "daemon/commands/server_folder.h"
#include "daemon/process/burst_memory.h"
#include "daemon/process/crash_handler.h"

namespace mesh::daemon {
namespace {

Status run(const cli::Parsed& parsed) {
  if (parsed.command->path == "server") return run_server([&parsed] { return config_of(parsed, environ); });
  if (parsed.command->path == "inspect-backup") return run_inspect_backup(parsed);
  MESH_TRY(config, config_of(parsed, environ));
  if (parsed.command->path == "init") return run_init(std::move(config), flag_of(parsed, "default", "deny"));
  if (parsed.command->path == "recover") return run_recover(config, {flag_of(parsed, "snapshot"), parsed.flags.contains("commit")});
  if (parsed.command->path == "backup") return run_backup(config, parsed);
  if (parsed.command->path == "restore") return run_restore(std::move(config), parsed);
  CHECK(parsed.command->path == "dev", "no handler for {}", parsed.command->path);
  return run_dev(config);
}

}  // namespace
}  // namespace mesh::daemon

int main(int argc, char** argv) {
  mesh::daemon::install_crash_handler();
  mesh::daemon::configure_allocator();
  const auto line = mesh::daemon::read_command_line(argc, argv);
  if (line.exit_status) return *line.exit_status;
  if (const auto exit_status = mesh::daemon::run_agent_verb(line.parsed, environ, mesh::daemon::open_server_folder)) return *exit_status;
  const mesh::Status status = mesh::daemon::run(line.parsed);
  return status.ok() ? 0 : mesh::daemon::fail(status.error());
}
