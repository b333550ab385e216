#include "model/plan/intention_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/schema/message_json.h"
#include "base/text/yaml_writer.h"
#include "model/policy/intention_check.h"
#include "model/names.h"
#include "model/plan/entry_yaml.h"
#include "model/plan/prune.h"

namespace mesh::model {

namespace {

// The rule with the same source and destination as `rule`, or null.
const model::Intention* same_pair_in(const std::vector<model::Intention>& rules, const model::Intention& rule) {
  for (const model::Intention& other : rules)
    if (model::same_name(rule.source, other.source) && model::same_name(rule.destination, other.destination)) return &other;
  return nullptr;
}

std::string yaml_of(const model::Permission& permission) {
  const model::HttpMatch& http = permission.http;
  std::string match;
  const auto add = [&match](std::string_view name, std::string_view value) { match += fmt::format("{}{}: {}", match.empty() ? "" : ", ", name, value); };
  if (!http.path_exact.empty()) add("path_exact", yaml_text(http.path_exact));
  if (!http.path_prefix.empty()) add("path_prefix", yaml_text(http.path_prefix));
  if (!http.path_regex.empty()) add("path_regex", yaml_text(http.path_regex));
  std::string methods;
  for (const std::string& method : http.methods) methods += (methods.empty() ? "" : ", ") + yaml_text(method);
  if (!methods.empty()) add("methods", fmt::format("[{}]", methods));
  return fmt::format("      - {{action: {}, http: {{{}}}}}\n", enum_text(permission.action), match);
}

}  // namespace

std::string yaml_of(const std::vector<model::Intention>& intentions) {
  std::string out;
  std::string_view service;
  for (const model::Intention& intention : intentions) {
    if (intention.destination != service)
      out += fmt::format("{}kind: {}\nname: {}\nsources:\n", out.empty() ? "" : "---\n", model::kServiceIntentions,
                         yaml_text(intention.destination));
    service = intention.destination;
    out += fmt::format("  - name: {}\n", yaml_text(intention.source));
    if (intention.permissions.empty()) out += fmt::format("    action: {}\n", intention.audit ? "audit" : enum_text(intention.action));
    else out += "    permissions:\n";
    for (const model::Permission& permission : intention.permissions) out += yaml_of(permission);
  }
  return out;
}

Result<std::string> suggestion_yaml(const std::vector<Intention>& proposed, const std::vector<Intention>& stored) {
  PolicyFile file;
  file.intentions = proposed;
  for (const Intention& rule : proposed) file.complete.insert(fold_name(rule.destination));
  const std::vector<Intention> others = omitted_rules(file, stored);
  std::map<std::string, std::vector<const Intention*>, NameLess> by_destination;
  for (const Intention& rule : others) by_destination[rule.destination].push_back(&rule);
  std::string out = yaml_of(proposed);
  for (const auto& [destination, rules] : by_destination) {
    MESH_TRY(json, parse_json(to_json(service_intentions_of(rules))));
    out += "---\n# Existing intentions. 'meshctl apply' deletes those that you remove here.\n" + entry_yaml(json);
  }
  return out;
}

PolicyChange deletion_of(const Intention& stored) {
  PolicyChange change{PolicyChange::Kind::Deleted, change_of(stored, {}).lines};
  for (std::string& line : change.lines) line.front() = '-';
  return change;
}

Result<std::vector<model::Intention>> prepared_rules(std::vector<model::Intention> file,
                                                     const std::vector<model::Intention>& present) {
  for (model::Intention& rule : file) MESH_TRY_STATUS(model::prepare_write(rule, same_pair_in(present, rule)));
  return file;
}

std::vector<model::Intention> laid_over(const std::vector<model::Intention>& present, const std::vector<model::Intention>& file) {
  std::vector<model::Intention> out = file;
  for (const model::Intention& one : present)
    if (same_pair_in(file, one) == nullptr) out.push_back(one);
  return out;
}

std::vector<model::Intention> to_write(std::vector<model::Intention> file, const std::vector<model::Intention>& present) {
  for (model::Intention& one : file) {
    const model::Intention* before = same_pair_in(present, one);
    if (before == nullptr) continue;
    if (one.description.empty()) one.description = before->description;
    if (one.meta.empty()) one.meta = before->meta;
  }
  std::stable_sort(file.begin(), file.end(), [](const auto& a, const auto& b) { return specificity(a) > specificity(b); });
  return file;
}

bool asks_for_tokens(const model::Intention& intention) {
  return intention.jwt || std::any_of(intention.permissions.begin(), intention.permissions.end(), [](const model::Permission& one) { return one.jwt.has_value(); });
}

// Permissions stay or come, so that it still allows requests only.
model::Intention without_tokens(model::Intention intention) {
  if (intention.jwt && intention.permissions.empty()) intention.permissions.emplace_back().action = model::IntentionAction::Allow;
  intention.jwt.reset();
  for (model::Permission& one : intention.permissions) one.jwt.reset();
  return intention;
}

PolicyChange change_of(const model::Intention& wanted, const std::vector<model::Intention>& present) {
  const auto what_it_says = [](const model::Intention& one) {
    model::IntentionSource out{.permissions = one.permissions, .description = one.description, .jwt = one.jwt, .audit = one.audit};
    if (one.permissions.empty()) out.action = one.action;
    return to_json(out);
  };
  const model::Intention* before = same_pair_in(present, wanted);
  std::vector<std::string> lines = differences(before == nullptr ? "{}" : what_it_says(*before), what_it_says(wanted));
  std::erase_if(lines, [](const std::string& line) { return line.ends_with(" Action: null"); });  // beside permissions
  return {before == nullptr ? PolicyChange::Kind::New : lines.empty() ? PolicyChange::Kind::Same : PolicyChange::Kind::Changed, std::move(lines)};
}

}  // namespace mesh::model
