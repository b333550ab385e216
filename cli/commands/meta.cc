// Commands that need no agent: version, completion.
#include "base/version.h"
#include "cli/commands/commands.h"
#include "cli/completion.h"
#include "cli/help.h"
#include "cli/invocation.h"

namespace mesh::cli {
namespace {

Status show_version(Invocation& run) {
  run.show(JsonValue(JsonMembers{{"Version", JsonValue(std::string(version()))}}), fmt::format("meshctl {}\n", version()));
  return {};
}

Status completion(Invocation& run) {
  const bool names_shell = run.argument_count() > 0;
  if (names_shell && run.has("format"))
    return error(Code::Invalid, "'completion' has both SHELL and --format; specify only one");
  const std::string format = names_shell ? run.argument(0) : run.flag("format", "bash");
  const auto script = completion_script(format);
  if (names_shell && !script)
    return error(Code::Invalid, "there is no completion for the shell '{}'; choose from {}", format, fmt::join(kCompletionShells, ", "));
  run.print(script ? std::string(*script) : completion_text(meshctl(), format));
  return {};
}

}  // namespace

std::vector<Command> version_commands() {
  return {{.path = "version",
           .summary = "Print the version of meshctl",
           .examples = {{"meshctl version", "print the version number"}},
           .run = show_version}};
}

std::vector<Command> completion_commands() {
  Flag format = completion_format();
  format.choices.insert(format.choices.begin() + 1, {"zsh", "fish"});
  return {{.path = "completion",
           .summary = "Generate shell completion, the man page or a reference",
           .details = "The scripts complete commands, flags and running systemd units. If the agent\n"
                      "responds within 500ms, they also complete services, nodes, keys and config\n"
                      "entries. The package installs them.",
           .arguments = {{.name = "SHELL", .help = "bash, zsh or fish; the same as --format", .optional = true}},
           .flags = {format},
           .examples = {{"meshctl completion > /etc/bash_completion.d/meshctl", "install Bash completion for all users"},
                        {"meshctl completion fish > ~/.config/fish/completions/meshctl.fish", "install fish completion for this user"}},
           .run = completion}};
}

}  // namespace mesh::cli
