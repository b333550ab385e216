#include "server/rpc/rule_log.h"

#include <fmt/format.h>

#include <optional>

namespace mesh::server {
namespace {

std::string logged_action(const model::Intention& rule) {
  const std::string action(enum_text(rule.audit ? model::IntentionAction::Audit : rule.action));
  return rule.permissions.empty() || rule.audit ? action : "HTTP rules";
}

std::optional<model::Intention> rule_in_history(const std::optional<Bytes>& row) {
  if (!row) return std::nullopt;
  auto rule = decode<model::Intention>(*row);
  return rule.ok() ? std::optional(std::move(*rule)) : std::nullopt;
}

}  // namespace

std::string rule_change_text(const model::Intention* before, const model::Intention& after) {
  const bool gains_rules = before != nullptr && before->permissions.empty() && !after.permissions.empty();
  return gains_rules ? fmt::format("{} -> {}", logged_action(*before), logged_action(after))
                     : logged_action(after);
}

std::vector<RuleChange> rule_changes(const HistoryTable& history, WallTime since, std::uint64_t index) {
  const Bytes part = model::history_key(model::HistoryPart::Policy);
  const auto& rows = history.rows().rows();
  std::vector<RuleChange> changes;
  for (auto row = rows.lower_bound(model::history_key(model::HistoryPart::Policy, since, 0, 0));
       row != rows.end() && row->first.starts_with(part); ++row) {
    const model::HistoryEntry& entry = *row->second.value;
    if (entry.index != index || entry.table_id != model::kTableIntentions) continue;
    const auto before = rule_in_history(entry.before), after = rule_in_history(entry.after);
    if (after) {
      changes.push_back({rule_change_text(before ? &*before : nullptr, *after), after->source,
                         after->destination, after->id});
    } else if (before) {
      changes.push_back({"delete", before->source, before->destination, before->id});
    }
  }
  return changes;
}

}  // namespace mesh::server
