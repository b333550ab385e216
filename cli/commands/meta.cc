// Commands that need no agent: version, completion.
#include "base/version.h"
#include "cli/commands/commands.h"
#include "cli/help.h"
#include "cli/invocation.h"

namespace mesh::cli {
namespace {

Status show_version(Invocation& run) {
  run.show(JsonValue(JsonMembers{{"Version", JsonValue(std::string(version()))}}), fmt::format("meshctl {}\n", version()));
  return {};
}

Status completion(Invocation& run) {
  run.print(completion_text(meshctl(), run.flag("format", "bash")));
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
  return {{.path = "completion",
           .summary = "Generate bash completion, the man page or a reference",
           .flags = {completion_format()},
           .examples = {{"meshctl completion > /etc/bash_completion.d/meshctl", "install completion for all users"}},
           .run = completion}};
}

}  // namespace mesh::cli
