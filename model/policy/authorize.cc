#include "model/policy/authorize.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/text/jwt.h"
#include "model/catalog/catalog.h"
#include "model/names.h"
#include "model/policy/matching_rules.h"
#include "model/policy/rule_source.h"
#include "model/routing/path_readings.h"

namespace mesh::model {

namespace {

void make_key(std::string& key, std::string_view source, std::string_view destination) {
  key.assign(fold_name(source));
  key += '\0';
  key += fold_name(destination);
}

std::optional<TokenFault> token_fault(const JwtAccepted& accepted, TokenFacts* tokens) {
  if (tokens == nullptr) return TokenFault{ReasonCode::TokenRequired, false, fmt::format("a token from {} is required", accepted.name)};
  const auto claims = tokens->claims(accepted.name);
  if (!claims.ok()) {
    const Code code = claims.error().code;
    return TokenFault{code == Code::Unavailable ? ReasonCode::NoTokenKeys : ReasonCode::TokenRequired, code != Code::NotFound, claims.error().message};
  }
  const JwtClaim* missing = missing_claim(**claims, accepted);
  if (missing == nullptr) return std::nullopt;
  return TokenFault{ReasonCode::ClaimsNotAllowed, true, fmt::format("the token from {} lacks the required claim {}", accepted.name, fmt::join(missing->path, "."))};
}

int nearness(const TokenFault& fault) {
  if (fault.reason == ReasonCode::ClaimsNotAllowed) return 3;
  return fault.reason == ReasonCode::NoTokenKeys ? 2 : fault.given ? 1 : 0;
}

}  // namespace

std::string node_source(std::string_view node_name) { return std::string(kNodeSourcePrefix) + std::string(node_name); }

bool is_node_source(std::string_view source) { return source.starts_with(kNodeSourcePrefix); }

std::string wildcard_for(std::string_view source) {
  const std::string_view name = RuleSource::parse(source).name;
  source.remove_suffix(name.size());
  return std::string(source).append(is_node_source(name) ? kAnyNode : kAnyService);
}

IntentionRules::IntentionRules(const std::vector<const Intention*>& intentions, IntentionAction default_action,
                               const std::vector<const Grant*>& grants, const Catalog* sites)
    : default_action_(default_action) {
  std::string key;
  std::vector<const Intention*> group_rules;
  rules_.reserve(intentions.size());
  for (const Intention* intention : intentions) {
    if (is_inactive(*intention)) continue;
    if (!RuleSource::parse(intention->source).sameness_group.empty()) {
      group_rules.push_back(intention);
      continue;
    }
    make_key(key, intention->source, intention->destination);
    const SharedRule rule = compile(*intention);
    // The state machine keeps the pair unique; should it ever not be, the one that denies counts.
    const auto [at, fresh] = rules_.try_emplace(key, rule);
    if (!fresh && rule->action == IntentionAction::Deny) at->second = rule;
  }
  for (const Grant* grant : grants) {
    if (is_inactive(*grant)) continue;
    make_key(key, grant->source, grant->destination);
    grants_.try_emplace(key, std::make_shared<const Rule>(Rule{.id = grant->id}));
    until_ = std::min(until_, grant->until);
  }
  if (sites != nullptr) add_sites(*sites, std::move(group_rules));
}

// A rule that names a site overrides a group's rule for the same pair. Among groups, the strictest wins.
void IntentionRules::add_sites(const Catalog& sites, std::vector<const Intention*> group_rules) {
  for (const Peering* peering : sites.peerings()) exports_.emplace(peering->name, ExportPolicy::of(sites, *peering));
  std::sort(group_rules.begin(), group_rules.end(), decides_before);
  std::string key;
  for (const Intention* intention : group_rules) {
    const RuleSource source = RuleSource::parse(intention->source);
    const SharedRule rule = compile(*intention);
    for (std::string& peer : sameness_members(sites, source.sameness_group)) {
      make_key(key, ServiceKey{std::move(peer), std::string(source.name)}.text(), intention->destination);
      rules_.try_emplace(key, rule);
    }
  }
}

IntentionRules::SharedRule IntentionRules::compile(const Intention& intention) {
  std::vector<CompiledPermission> out;
  for (const Permission& permission : intention.permissions) {
    auto matcher = HttpMatcher::compile(permission.http);
    out.push_back({permission.action, permission.jwt, matcher.ok() ? std::optional(std::move(*matcher)) : std::nullopt});
  }
  const IntentionAction action = intention.audit ? IntentionAction::Audit : intention.action;
  const bool by_path = std::ranges::any_of(intention.permissions, [](const Permission& one) { return tests_path(one.http); });
  return std::make_shared<const Rule>(Rule{intention.id, action, std::move(out), intention.jwt, by_path});
}

const IntentionRules::Rule* IntentionRules::match(const Table& table, std::string_view source, std::string_view destination) {
  if (table.empty()) return nullptr;
  std::string key;
  const auto find = [&](std::string_view from, std::string_view to) {
    make_key(key, from, to);
    const auto found = table.find(key);
    return found == table.end() ? nullptr : found->second.get();
  };
  if (const Rule* exact = find(source, destination)) return exact;
  const std::string any = wildcard_for(source);
  const Rule* rule = find(any, destination);
  if (rule == nullptr) rule = find(source, kAnyService);
  if (rule == nullptr) rule = find(any, kAnyService);
  return rule;
}

// Of a node that no rule names. What lets services in says nothing about it.
const IntentionRules::Rule* IntentionRules::audit_of_nodes(std::string_view destination) const {
  std::string key;
  for (const std::string_view to : {destination, kAnyService}) {
    make_key(key, kAnyService, to);
    const auto found = rules_.find(key);
    if (found == rules_.end() || found->second->action == IntentionAction::Allow) continue;
    return found->second->action == IntentionAction::Audit ? found->second.get() : nullptr;
  }
  return nullptr;
}

std::optional<TokenFault> token_fault(const JwtRequirement& requirement, TokenFacts* tokens) {
  std::optional<TokenFault> nearest;  // to what is asked for
  for (const JwtAccepted& accepted : requirement.providers) {
    auto fault = token_fault(accepted, tokens);
    if (!fault) return std::nullopt;
    if (!nearest || nearness(*fault) > nearness(*nearest)) nearest = std::move(fault);
  }
  return nearest;
}

Decision IntentionRules::by_rule(const Rule& rule, const HttpFacts* request, IntentionAction fallback) {
  const auto wanting = [&rule](TokenFault fault) { return Decision{false, fault.reason, rule.id, false, true, std::move(fault)}; };
  if (rule.action == IntentionAction::Audit) return {true, ReasonCode::DeniedByIntention, rule.id};
  if (rule.permissions.empty() && rule.action != IntentionAction::Allow) return {false, ReasonCode::DeniedByIntention, rule.id};
  if (rule.jwt)
    if (auto fault = token_fault(*rule.jwt, request == nullptr ? nullptr : request->tokens)) return wanting(std::move(*fault));
  if (rule.permissions.empty()) return {true, ReasonCode::Connected, rule.id};
  if (request == nullptr) return {false, ReasonCode::DeniedByIntention, rule.id, false, true};
  Decision decision = by_permissions(rule, *request, fallback);
  const std::string_view sent = request->sent_path();
  if (!decision.allowed || (!rule.by_path && sent != "*") || is_plain_path(sent)) return decision;
  auto denial = deny_reading(rule, *request, sent, fallback);
  if (denial && sent != request->path) {
    decision.path = Decision::Path::Normalize;
    denial = deny_reading(rule, *request, request->path, fallback);
  }
  return denial ? std::move(*denial) : decision;
}

// Returns nothing if every reading of the path is allowed.
std::optional<Decision> IntentionRules::deny_reading(const Rule& rule, HttpFacts request, std::string_view path, IntentionAction fallback) {
  Decision denial{false, ReasonCode::DeniedByDefault, rule.id, false, true};
  const auto is_allowed = [&](std::string_view reading) {
    request.path = reading;
    Decision decision = by_permissions(rule, request, fallback);
    if (decision.allowed) return true;
    denial = std::move(decision);
    return false;
  };
  if (every_reading(path, is_allowed)) return std::nullopt;
  denial.path = Decision::Path::Ambiguous;
  return denial;
}

Decision IntentionRules::by_permissions(const Rule& rule, const HttpFacts& request, IntentionAction fallback) {
  for (std::size_t n = 0; n < rule.permissions.size(); ++n) {
    const auto& [action, jwt, match] = rule.permissions[n];
    if (!(match ? match->matches(request, action) : action == IntentionAction::Deny)) continue;
    const bool allowed = action == IntentionAction::Allow;
    Decision decision{allowed, allowed ? ReasonCode::Connected : ReasonCode::DeniedByIntention, rule.id + "#" + std::to_string(n + 1), false, true};
    if (allowed && jwt) decision.token = token_fault(*jwt, request.tokens);
    if (decision.token) {
      decision.allowed = false;
      decision.reason = decision.token->reason;
    }
    return decision;
  }
  const bool allowed = fallback == IntentionAction::Allow;
  return {allowed, allowed ? ReasonCode::Connected : ReasonCode::DeniedByDefault, rule.id, false, true};
}

Decision IntentionRules::decide(std::string_view source, std::string_view destination, const HttpFacts* request) const {
  if (is_peer_key(source)) return decide_remote(source, destination, request);
  if (const Rule* grant = match(grants_, source, destination)) return {true, ReasonCode::Connected, grant->id, true};
  if (const Rule* rule = match(rules_, source, destination)) return by_rule(*rule, request, default_action_);
  if (default_action_ == IntentionAction::Allow) return {true, ReasonCode::Connected, {}};
  const Rule* audit = is_node_source(source) ? audit_of_nodes(destination) : nullptr;
  if (audit != nullptr) return {true, ReasonCode::DeniedByDefault, audit->id};
  return {false, ReasonCode::DeniedByDefault, {}};
}

bool IntentionRules::exports_to(std::string_view source, std::string_view destination) const {
  if (!is_peer_key(source)) return true;
  const auto policy = exports_.find(RuleSource::parse(source).peer);
  return policy != exports_.end() && policy->second.exports(destination);
}

Decision IntentionRules::decide_remote(std::string_view source, std::string_view destination,
                                       const HttpFacts* request) const {
  const RuleSource caller = RuleSource::parse(source);
  const bool is_node = is_node_source(caller.name);
  // The peer chooses the name, so it must not be able to pass for another site's caller.
  if (!is_node && !name_fault(caller.name).empty() && caller.name != kAnyService) return {};
  const auto policy = exports_.find(caller.peer);
  if (policy == exports_.end() || !policy->second.exports(destination)) return {};
  const bool like_local = policy->second.is_sibling() && !is_node;
  if (const Rule* grant = match(grants_, source, destination)) return {true, ReasonCode::Connected, grant->id, true};
  if (const Rule* rule = match(rules_, source, destination))
    return by_rule(*rule, request, like_local ? default_action_ : IntentionAction::Deny);
  return like_local ? decide(caller.name, destination, request) : Decision{};
}

IntentionRules rules_at(const Catalog& catalog, WallTime now) {
  std::vector<const Grant*> grants = catalog.grants();
  std::erase_if(grants, [now](const Grant* grant) { return !is_in_force(*grant, now); });
  return {catalog.intentions(), catalog.default_action(), grants, &catalog};
}

}  // namespace mesh::model
