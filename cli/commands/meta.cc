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
  const std::string format = run.flag("format", "bash");
  const auto script = completion_script(format);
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
           .details = "The scripts complete commands and flags, and the names of services, nodes and\n"
                      "config entries if the agent responds within 500ms. The package installs them.",
           .flags = {format},
           .examples = {{"meshctl completion > /etc/bash_completion.d/meshctl", "install Bash completion for all users"},
                        {"meshctl completion --format fish > ~/.config/fish/completions/meshctl.fish", "install fish completion for this user"}},
           .run = completion}};
}

}  // namespace mesh::cli
