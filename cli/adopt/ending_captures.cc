#include "cli/adopt/ending_captures.h"

#include <fmt/ranges.h>

#include "cli/commands/commands.h"
#include "cli/output.h"

namespace mesh::cli {

void warn_of_ending_captures(Invocation& run) {
  const auto text = run_capture_verb(run, {"capture", "status", "--json"});
  run.set_failure_exit(std::nullopt);  // the command continues, and a later failure has its own status
  if (!text.ok()) return;
  const auto status = parse_json(*text);
  if (!status.ok()) return;
  std::vector<std::string> targets;
  for (const JsonValue& capture : status->at("Captures").items())
    targets.push_back(printable(capture.string_at("Target")));
  if (targets.empty()) return;
  print_warnings({fmt::format(
      "the calls of {} fail while the host leaves; to avoid that, run 'meshctl capture off' for each first",
      fmt::join(targets, ", "))});
}

}  // namespace mesh::cli
