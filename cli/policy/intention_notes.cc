#include "cli/policy/intention_notes.h"

#include <fmt/format.h>

#include <set>

#include "cli/output.h"
#include "model/names.h"
#include "model/policy/intention_check.h"
#include "model/telemetry/flow_policy.h"

namespace mesh::cli {

std::string remaining_access(const std::string& destination, const std::vector<model::Intention>& intentions,
                             const std::vector<model::Grant>& grants, model::IntentionAction default_action) {
  const bool everywhere = destination == model::kAnyService;
  std::set<std::string> lines;
  for (const model::Intention& rule : intentions) {
    if (denies_everything(rule) || is_inactive(rule)) continue;
    if (!everywhere && model::rule_for(intentions, rule.source, destination) != &rule) continue;
    const bool partly = !rule.permissions.empty() || rule.jwt;
    lines.insert(fmt::format("{} -> {} ({})", rule.source, rule.destination,
                             rule.audit ? "audit"
                             : partly   ? "some requests"
                                        : "allow"));
  }
  for (const model::Grant& grant : grants) {
    const bool applies = everywhere || grant.destination == model::kAnyService ||
                         model::same_name(grant.destination, destination);
    if (applies && !is_inactive(grant))
      lines.insert(fmt::format("{} -> {} (temporary grant)", grant.source, grant.destination));
  }
  std::string text;
  for (const std::string& line : lines) text += fmt::format("  {}\n", printable(line));
  if (default_action == model::IntentionAction::Allow &&
      model::rule_for(intentions, model::kAnyNode, destination) == nullptr)
    text +=
        "  processes that are not services (node/*), because * matches only services and the default is "
        "allow\n"
        "To deny those processes too, run 'meshctl intentions default deny'.\n";
  return text.empty() ? "No caller can connect through the mesh.\n"
                      : "These callers can still connect:\n" + text;
}

std::string inactive_rule_notes(const std::vector<model::Intention>& intentions) {
  std::string text;
  for (const model::Intention& rule : intentions)
    if (is_inactive(rule)) text += fmt::format("warning: {}\n", printable(model::inactive_rule_text(rule)));
  return text;
}

}  // namespace mesh::cli
