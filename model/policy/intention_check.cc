#include "model/policy/intention_check.h"

#include "base/text/regex_scope.h"
#include "base/uuid.h"
#include "model/policy/authorize.h"
#include "model/policy/rule_source.h"
#include "model/routing/http_match.h"
#include "model/names.h"
#include "model/service/service.h"

namespace mesh::model {

namespace {

Status check_permission(const Permission& permission) {
  if (permission.action == IntentionAction::Audit)
    return error(Code::Invalid, "a permission's action must be allow or deny; audit applies only to a whole intention");
  if (!permission.http.query_param.empty() || permission.http.case_insensitive)
    return error(Code::Invalid, "permissions do not support QueryParam or CaseInsensitive, because applications parse requests differently");
  if (permission.jwt && permission.action != IntentionAction::Allow) return error(Code::Invalid, "JWT is valid only in allow permissions: a caller could bypass a deny by omitting the token");
  if (permission.jwt) MESH_TRY_STATUS(check_requirement(*permission.jwt));
  return check_http_match(permission.http).context("reading a permission");
}

Status check_rule_name(std::string_view role, std::string_view written, std::string_view name) {
  const bool pattern = name.find('*') != std::string_view::npos;
  const std::string_view fault = pattern ? "is a pattern" : name_fault(name);
  if (fault.empty()) return {};
  return error(Code::Invalid, "the {} \"{}\" can match nothing because the name {}; use a service name{} or *", role,
               written.substr(0, kServiceNameMax), fault, role == "source" ? ", node/NAME, node/*" : "");
}

Status check_methods_can_match(const Intention& rule) {
  for (const Permission& permission : rule.permissions)
    for (const std::string& method : permission.http.methods)
      if (method.empty() || method.find_first_of("*,|;/ \t") != std::string::npos)
        return error(Code::Invalid, "the method \"{}\" can match nothing; list each method separately, or none for all", method);
  return {};
}

bool has_same_effect(const Intention& a, const Intention& b) {
  return (a.action == b.action || !a.permissions.empty()) && a.audit == b.audit &&
         a.permissions == b.permissions && a.jwt == b.jwt;
}

Status check_protection(const Intention& rule) {
  if (!rule.protection) return {};
  if (rule.source != kAnyService || rule.destination == kAnyService)
    return error(Code::Invalid, "Protection is valid only in an intention from * to one service");
  return check_protection_exceptions(rule.protection->except);
}

}  // namespace

Status check_protection_exceptions(const std::vector<std::string>& networks) {
  if (networks.size() > kExposureExceptMax)
    return error(Code::Invalid, "a service can have at most {} exceptions; combine them into networks", kExposureExceptMax);
  for (const std::string& network : networks)
    if (!is_network(network))
      return error(Code::Invalid, "the exception \"{}\" is not an IP address or a network such as 10.9.0.0/16", network.substr(0, kServiceAddressMax));
  return {};
}

EarlierAction earlier_action_of(const Intention& rule) {
  if (rule.audit) return EarlierAction::Audit;
  return rule.action == IntentionAction::Allow ? EarlierAction::Allow : EarlierAction::Deny;
}

void settle_protection(Intention& rule, const Intention* stored, WallTime now) {
  const Protection* before = stored != nullptr && stored->protection ? &*stored->protection : nullptr;
  if (!rule.protection) {
    if (before == nullptr || rule.source != kAnyService || !same_name(rule.destination, stored->destination)) return;
    rule.protection = *before;
    if (!has_same_effect(rule, *stored)) rule.protection->earlier_action = earlier_action_of(rule);
  } else if (rule.protection->stage == ProtectionStage::Open) {
    rule.protection.reset();
  } else {
    rule.protection->since = before != nullptr ? before->since : now;
  }
}

Status check_rule(const Intention& intention) {
  RegexScope bounded(kEntryRegexCostMax);
  MESH_TRY_STATUS(check_protection(intention));
  if (intention.action == IntentionAction::Audit || (intention.audit && intention.action != IntentionAction::Allow))
    return error(Code::Invalid, "an audit intention allows traffic: set Action to allow and Audit to true");
  if (intention.permissions.size() > kPermissionsMax)
    return error(Code::Invalid, "an intention can have at most {} permissions", kPermissionsMax);
  for (const Permission& permission : intention.permissions) MESH_TRY_STATUS(check_permission(permission));
  if (intention.jwt && (intention.audit || (intention.permissions.empty() && intention.action != IntentionAction::Allow)))
    return error(Code::Invalid, "JWT is valid only in an intention that allows traffic");
  return intention.jwt ? check_requirement(*intention.jwt) : Status();
}

Status check_can_match(std::string_view source, std::string_view destination) {
  const RuleSource parsed = RuleSource::parse(source);
  if (!parsed.sameness_group.empty() && is_node_source(parsed.name))
    return error(Code::Invalid, "a sameness group matches only services; write a peer's node as peer/PEER/node/ID");
  const std::string_view name = parsed.name.substr(is_node_source(parsed.name) ? kNodeSourcePrefix.size() : 0);
  if (!parsed.peer.empty() && is_node_source(parsed.name) && name != kAnyService && !Uuid::parse(name).ok())
    return error(Code::Invalid, "a peer's node is identified by its ID, not by \"{}\"; use the ID or peer/{}/node/*",
                 name.substr(0, kServiceNameMax), parsed.peer);
  if (is_principal_source(source) && source != kAnyPerson) MESH_TRY_STATUS(check_principal_name(source));
  if (!is_principal_source(source) && name != kAnyService) MESH_TRY_STATUS(check_rule_name("source", source, name));
  return destination == kAnyService ? Status() : check_rule_name("destination", destination, destination);
}

Status prepare_write(Intention& rule, const Intention* stored) {
  const bool unchanged = stored != nullptr && has_same_effect(rule, *stored);
  if (!unchanged) {
    MESH_TRY_STATUS(check_can_match(rule.source, rule.destination));
    MESH_TRY_STATUS(check_methods_can_match(rule));
    MESH_TRY_STATUS(check_regex_budget(regexes_of(&rule, check_rule), regexes_of(stored, check_rule), kEntryRegexCostMax));
  }
  const std::optional<bool> requested = std::exchange(rule.all_nodes, std::nullopt);
  if (rule.source != kAnyNode || (requested == false && !denies_everything(rule))) return {};
  if (unchanged && requested != true) {
    rule.all_nodes = stored->all_nodes;
    return {};
  }
  if (!requested.has_value() && stored != nullptr && is_inactive(*stored) && !denies_everything(rule))
    return error(Code::Conflict, "cannot edit an inactive rule: {}", inactive_rule_text(*stored));
  rule.all_nodes = true;
  return {};
}

std::string inactive_rule_text(const Intention& rule) {
  return fmt::format(
      "node/* -> {} was stored by a release that ignored node/*, and still has no effect; to activate it, "
      "delete it and create it again",
      rule.destination);
}

}  // namespace mesh::model
