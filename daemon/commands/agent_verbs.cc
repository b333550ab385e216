#include "daemon/commands/agent_verbs.h"

#include "agent/checks/delegated_run.h"
#include "daemon/commands/command_line.h"
#include "daemon/commands/node.h"

namespace mesh::daemon {
namespace {

JoinWish join_wish(const cli::Parsed& parsed) {
  JoinWish wish{flag_of(parsed, "token-file"), flag_of(parsed, "timeout"), {}, flag_of(parsed, "jwt-file")};
  if (const auto names = parsed.flags.find("server-address"); names != parsed.flags.end()) wish.server_names = names->second;
  return wish;
}

Status run(const cli::Parsed& parsed, char** environment, OpenServerFolder open_folder) {
  if (parsed.command->path == "agent") return run_agent([&] { return config_of(parsed, environment); });
  if (parsed.command->path == "check") return agent::serve_delegated_run();
  MESH_TRY(config, config_of(parsed, environment));
  if (parsed.command->path == "join") return run_join(std::move(config), join_wish(parsed), open_folder);
  if (parsed.command->path == "reset") return run_reset(config, open_folder);
  if (parsed.command->path == "claim") return run_claim(std::move(config));
  if (parsed.flags.contains("dry-run")) return run_leave_preview(config);
  return run_leave(std::move(config), open_folder);
}

}  // namespace

std::optional<int> run_agent_verb(const cli::Parsed& parsed, char** environment, OpenServerFolder open_folder) {
  const std::string_view verb = parsed.command->path;
  if (verb != "agent" && verb != "check" && verb != "join" && verb != "leave" && verb != "reset" && verb != "claim") return std::nullopt;
  const Status status = run(parsed, environment, open_folder);
  return status.ok() ? 0 : fail(status.error());
}

}  // namespace mesh::daemon
