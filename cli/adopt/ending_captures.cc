#include "cli/adopt/ending_captures.h"

#include <fmt/ranges.h>

#include "cli/commands/commands.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

Result<JsonValue> read_captures(Invocation& run) {
  MESH_TRY(text, run_capture_verb(run, {"capture", "status", "--json"}));
  return parse_json(text).context("while reading the output of meshd-steer");
}

}  // namespace

void warn_of_ending_captures(Invocation& run) {
  const auto status = read_captures(run);
  run.set_failure_exit(std::nullopt);  // the command continues, and a later failure has its own status
  if (!status.ok()) {
    if (status.error().code != Code::NotFound)
      print_warnings({"cannot list captured applications, whose calls fail while the host leaves: " +
                      status.error().message});
    return;
  }
  std::vector<std::string> targets;
  for (const JsonValue& capture : status->at("Captures").items())
    targets.push_back(printable(capture.string_at("Target")));
  if (targets.empty()) return;
  print_warnings({fmt::format(
      "the calls of {} fail while the host leaves; to avoid that, run 'meshctl capture off' for each first",
      fmt::join(targets, ", "))});
}

}  // namespace mesh::cli
