#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/configured_tls.h"
#include "cli/invocation.h"
#include "model/config/config.h"

namespace mesh::cli {
namespace {

Status validate(Invocation& run) {
  const std::string& path = run.argument(0);
  MESH_TRY(config, load_config({.file = path, .directory = run.flag("conf-dir"), .environment = {}, .flags = {}, .may_be_pipe = true}));
  const std::size_t services = config.services.size();
  MESH_TRY(warnings, validation_warnings(config));
  std::string text;
  for (const std::string& warning : warnings) text += fmt::format("warning: {}\n", warning);
  run.show(JsonValue(JsonMembers{{"Valid", JsonValue(true)}, {"Services", JsonValue(services)}, {"Warnings", json_list(warnings)}}),
           fmt::format("{}{} is valid; {} service{}\n", text, path, services, services == 1 ? "" : "s"));
  return {};
}

}  // namespace

std::vector<Command> validate_commands() {
  return {{.path = "validate",
           .summary = "Validate a configuration file and report all errors",
           .arguments = {{.name = "FILE", .help = "meshd.yaml or a conf.d file"}},
           .flags = {{.name = "conf-dir", .value = "DIR", .help = "also load this directory as conf.d"}},
           .examples = {{"meshctl validate /etc/meshd/meshd.yaml", "print each error with its location and a suggested fix"}},
           .run = validate}};
}

}  // namespace mesh::cli
