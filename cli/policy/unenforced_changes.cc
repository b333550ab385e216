#include "cli/policy/unenforced_changes.h"

#include "cli/client.h"
#include "cli/output.h"
#include "model/problems/reverted_servers.h"

namespace mesh::cli {

void warn_of_unenforced_changes(Invocation& run) {
  auto client = run.client();
  if (!client.ok()) return;
  const auto list = (*client)->get_json("/v1/mesh/problems");
  if (!list.ok()) return;
  for (const JsonValue& problem : list->at("Problems").items())
    if (cell(problem, "Rule") == "reverted-servers" && cell(problem, "Severity") == "critical")
      return print_warnings(
          {"changes are stored but not in effect on hosts that reject the servers' catalog, because "
           "the servers were reverted to an older copy; run 'meshctl problems' for the remedy and "
           "'meshctl rollout' for the hosts"});
}

}  // namespace mesh::cli
