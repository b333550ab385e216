#include "agent/http_api/protect/service_rules.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "model/policy/intention_check.h"
#include "model/policy/rule_source.h"
#include "model/policy/service_intentions.h"

namespace mesh::agent {
namespace {

using model::EarlierAction;
using model::Intention;
using model::IntentionAction;

const std::string kEveryService(model::kAnyService);

bool decides_by_request(const Intention& rule) { return !rule.permissions.empty() || rule.jwt; }

bool allows_everything(const Intention& rule) {
  return rule.action == IntentionAction::Allow && !decides_by_request(rule);
}

std::string_view effect_word(const Intention& rule) {
  if (rule.audit) return "audit";
  return decides_by_request(rule) ? "restrict" : enum_text(rule.action);
}

std::string added_description(const Intention& rule) {
  return fmt::format("{} rule added by meshctl protect", effect_word(rule));
}

std::string copied_description(const Intention& rule) {
  return fmt::format("{} rule copied from {} -> * by meshctl protect", effect_word(rule), rule.source);
}

void set_action(Intention& rule, IntentionAction action) {
  rule.audit = action == IntentionAction::Audit;
  rule.action = rule.audit ? IntentionAction::Allow : action;
  rule.permissions.clear();
  rule.jwt.reset();
}

Intention with_effect_of(const Intention& other, std::string source, std::string destination) {
  return {.source = std::move(source),
          .destination = std::move(destination),
          .action = other.action,
          .permissions = other.permissions,
          .audit = other.audit,
          .jwt = other.jwt};
}

std::string rule_summary(const Intention& rule) {
  std::string text = fmt::format("{} {} -> {}", effect_word(rule), rule.source, rule.destination);
  if (rule.description == copied_description(rule))
    return text + fmt::format(", as {} -> * does", rule.source);
  if (!rule.protection) return text;
  const model::Protection& protection = *rule.protection;
  if (protection.stage == model::ProtectionStage::Open) return text + ", as before the observation";
  if (protection.stage == model::ProtectionStage::Observed) return text + ", and count direct connections";
  if (protection.is_public) return text + ", and leave its ports open";
  text += ", and close its ports";
  return protection.except.empty() ? text
                                   : fmt::format("{} except to {}", text, fmt::join(protection.except, ", "));
}

auto written_fields(const Intention& rule) {
  return std::tie(rule.action, rule.audit, rule.permissions, rule.jwt, rule.description, rule.protection);
}

}  // namespace

bool admits(const model::IntentionRules& rules, std::string_view source, std::string_view service) {
  const model::Decision decision = rules.decide(source, service);
  return decision.allowed || decision.by_request;
}

// No rule can name the callers "?" and "node/?".
bool admits_every_service(const model::IntentionRules& rules, std::string_view service) {
  return rules.decide("?", service).allowed;
}

std::string_view admitted_wildcard(const model::IntentionRules& rules, std::string_view service) {
  if (rules.allows_any("?", service)) return model::kAnyService;
  return rules.allows_any("node/?", service) ? model::kAnyNode : "";
}

ServiceRules::ServiceRules(const model::Catalog& catalog, std::string service)
    : catalog_(catalog), service_(std::move(service)) {
  for (const Intention* rule : catalog.intentions_to(service_)) stored_.emplace(rule->source, *rule);
}

model::Protection ServiceRules::protection() const {
  const auto wildcard = stored_.find(kEveryService);
  return wildcard == stored_.end() ? model::Protection()
                                   : wildcard->second.protection.value_or(model::Protection());
}

bool ServiceRules::denies_by_name(const std::string& source) const {
  const Intention* rule = catalog_.intention_between(source, service_);
  if (rule == nullptr) rule = catalog_.intention_between(source, model::kAnyService);
  return rule != nullptr && denies_everything(*rule);
}

ServiceRules::Rules ServiceRules::restored() const {
  Rules rules = stored_;
  std::erase_if(rules, [](const auto& row) {
    const Intention& rule = row.second;
    if (rule.protection) return rule.protection->earlier_action == EarlierAction::None;
    const bool was_added = rule.description == added_description(rule);
    return was_added || rule.description == copied_description(rule);
  });
  const auto wildcard = rules.find(kEveryService);
  if (wildcard == rules.end() || !wildcard->second.protection) return rules;
  Intention& rule = wildcard->second;
  const EarlierAction earlier = std::exchange(rule.protection, std::nullopt)->earlier_action;
  if (decides_by_request(rule)) return rules;  // no stage changes such a rule
  set_action(rule, earlier == EarlierAction::Deny    ? IntentionAction::Deny
                   : earlier == EarlierAction::Audit ? IntentionAction::Audit
                                                     : IntentionAction::Allow);
  return rules;
}

// The rule `* -> SERVICE`, with the effect that unnamed services had before the observation.
Intention ServiceRules::wildcard_rule(const Rules& earlier, model::Protection protection) const {
  Intention rule{.source = kEveryService, .destination = service_, .action = catalog_.default_action()};
  protection.earlier_action = EarlierAction::None;
  if (const auto own = earlier.find(kEveryService); own != earlier.end()) {
    rule = own->second;
    protection.earlier_action = earlier_action_of(rule);
  } else if (const Intention* general = catalog_.intention_between(model::kAnyService, model::kAnyService)) {
    rule = with_effect_of(*general, kEveryService, service_);
  }
  rule.protection = std::move(protection);
  return rule;
}

// False if a rule restricts every service of this cluster or of a sameness group.
bool ServiceRules::only_the_default_denies() const {
  const auto restricts_all = [](const Intention* rule) {
    const model::RuleSource source = model::RuleSource::parse(rule->source);
    return source.name == model::kAnyService && source.peer.empty() && !allows_everything(*rule);
  };
  return std::ranges::none_of(catalog_.intentions_to(model::kAnyService), restricts_all) &&
         std::ranges::none_of(catalog_.intentions_to(service_, model::kSamenessGroupPrefix), restricts_all);
}

void ServiceRules::copy_overridden(Rules& rules, const Intention& wildcard) const {
  for (const Intention* general : catalog_.intentions_to(model::kAnyService)) {
    const model::RuleSource source = model::RuleSource::parse(general->source);
    const bool overridden = source.peer.empty() && source.name != wildcard.source &&
                            model::wildcard_for(source.name) == wildcard.source;
    const bool same_effect = (allows_everything(*general) && allows_everything(wildcard)) ||
                             (denies_everything(*general) && denies_everything(wildcard));
    if (!overridden || same_effect) continue;
    Intention copy = with_effect_of(*general, general->source, service_);
    copy.description = copied_description(copy);
    rules.emplace(general->source, std::move(copy));
  }
}

// For a rule `* -> SERVICE` that an operator has rewritten since the copies were made.
void ServiceRules::retain_copies(Rules& rules) const {
  for (const auto& [source, rule] : stored_)
    if (rule.description == copied_description(rule)) rules.emplace(source, rule);
}

void ServiceRules::retain_allowed(Rules& rules) const {
  for (const auto& [source, rule] : stored_)
    if (rule.description == added_description(rule) && !denies_everything(rule)) rules.emplace(source, rule);
}

ServiceRules::Rules ServiceRules::observed(model::Protection protection, bool may_audit) const {
  Rules rules = restored();
  const bool had_wildcard = rules.contains(kEveryService);
  Intention wildcard = wildcard_rule(rules, std::move(protection));
  if (!had_wildcard && may_audit && only_the_default_denies()) set_action(wildcard, IntentionAction::Audit);
  had_wildcard ? retain_copies(rules) : copy_overridden(rules, wildcard);
  if (!allows_everything(wildcard)) retain_allowed(rules);
  rules.insert_or_assign(kEveryService, std::move(wildcard));
  return rules;
}

ServiceRules::Rules ServiceRules::enforced(model::Protection protection) const {
  Rules rules = restored();
  const bool had_wildcard = rules.contains(kEveryService);
  Intention wildcard = wildcard_rule(rules, std::move(protection));
  if (!had_wildcard || !decides_by_request(wildcard)) set_action(wildcard, IntentionAction::Deny);
  had_wildcard ? retain_copies(rules) : copy_overridden(rules, wildcard);
  rules.insert_or_assign(kEveryService, std::move(wildcard));
  // "*" does not match processes that belong to no service.
  const std::string nodes(model::kAnyNode);
  if (!rules.contains(nodes) && compiled(rules).allows_any("node/?", service_)) {
    Intention denial{
        .source = nodes, .destination = service_, .action = IntentionAction::Deny, .all_nodes = true};
    denial.description = added_description(denial);
    copy_overridden(rules, denial);
    rules.emplace(nodes, std::move(denial));
  }
  retain_allowed(rules);
  return rules;
}

void ServiceRules::allow(Rules& rules, const std::string& source) const {
  Intention rule{.source = source, .destination = service_, .action = IntentionAction::Allow};
  const auto wildcard = stored_.find(kEveryService);
  if (wildcard != stored_.end() && decides_by_request(wildcard->second))
    rule = with_effect_of(wildcard->second, source, service_);
  rule.description = added_description(rule);
  rules.emplace(source, std::move(rule));
}

model::IntentionRules ServiceRules::compiled(const Rules& rules) const {
  std::vector<const Intention*> all = catalog_.intentions_to(model::kAnyService);
  for (const auto& [source, rule] : rules) all.push_back(&rule);
  return {all, catalog_.default_action(), {}, &catalog_};
}

model::IntentionBatchCommand ServiceRules::batch_to(const Rules& wanted) const {
  model::IntentionBatchCommand batch{.destination = service_,
                                     .cas = model::entry_index(catalog_.intentions_to(service_))};
  for (const auto& [source, rule] : wanted) {
    const auto before = stored_.find(source);
    if (before != stored_.end() && written_fields(before->second) == written_fields(rule)) continue;
    Intention write = rule;
    if (!write.protection && before != stored_.end() && before->second.protection) write.protection.emplace();
    batch.writes.push_back({.intention = std::move(write)});
  }
  // A plan lists exceptions before the wildcards that they override, and deletes them afterwards.
  std::ranges::stable_sort(batch.writes, {}, [](const model::IntentionUpsertCommand& write) {
    return std::pair(write.intention.source == model::kAnyService, write.intention.source == model::kAnyNode);
  });
  for (const bool wildcards : {true, false}) {
    for (const auto& [source, rule] : stored_) {
      if (wanted.contains(source) || source.ends_with('*') != wildcards) continue;
      batch.deletions.push_back({.source = source, .destination = service_});
      if (!rule.protection || rule.protection->stage != model::ProtectionStage::Protected) continue;
      // The servers delete the rule of a protected service only once its protection is removed.
      batch.writes.push_back({.intention = rule});
      batch.writes.back().intention.protection.emplace();
    }
  }
  for (model::IntentionUpsertCommand& write : batch.writes) write.intention.id.clear();
  return batch;
}

std::vector<model::PlannedChange> describe_changes(const model::IntentionBatchCommand& batch) {
  std::vector<model::PlannedChange> changes;
  for (const model::IntentionUpsertCommand& write : batch.writes) {
    const bool deleted = std::ranges::count(batch.deletions, write.intention.source,
                                            &model::IntentionDeleteCommand::source) != 0;
    changes.push_back({deleted ? "reopen the ports of " + batch.destination : rule_summary(write.intention)});
  }
  for (const model::IntentionDeleteCommand& deletion : batch.deletions)
    changes.push_back({fmt::format("delete {} -> {}", deletion.source, deletion.destination)});
  return changes;
}

}  // namespace mesh::agent
