#include "model/policy/authorize.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/ascii.h"
#include "base/text/jwt.h"
#include "base/text/regex_scope.h"
#include "model/catalog/catalog.h"
#include "model/names.h"
#include "model/policy/matching_rules.h"
#include "model/policy/rule_source.h"
#include "model/routing/path_readings.h"

namespace mesh::model {

namespace {

void make_key(std::string& key, std::string_view source, std::string_view destination) {
  key.resize(destination.size() + 1 + source.size());
  const auto fold = [](char c) { return to_lower(c); };
  char* const separator = std::transform(destination.begin(), destination.end(), key.data(), fold);
  *separator = '\0';
  std::transform(source.begin(), source.end(), separator + 1, fold);
}

// Returns the first result of find(key) that is not null, in order of precedence.
template <class Find>
auto match_by_precedence(std::string_view source, std::string_view destination, Find find) {
  std::string key;
  const auto find_pair = [&](std::string_view from, std::string_view to) {
    make_key(key, from, to);
    return find(key);
  };
  auto rule = find_pair(source, destination);
  if (rule != nullptr) return rule;
  const std::string any = wildcard_for(source);
  rule = find_pair(any, destination);
  if (rule == nullptr) rule = find_pair(source, kAnyService);
  if (rule == nullptr) rule = find_pair(any, kAnyService);
  return rule;
}

bool is_group_rule(const Intention* intention) { return !RuleSource::parse(intention->source).sameness_group.empty(); }

std::vector<const Grant*> grants_in_force(const Catalog& catalog, WallTime now) {
  std::vector<const Grant*> grants = catalog.grants();
  std::erase_if(grants, [now](const Grant* grant) { return !is_in_force(*grant, now); });
  return grants;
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
  const std::string name = fmt::to_string(fmt::join(missing->path, "."));
  const bool was_split = missing->path.size() > 1 && (*claims)->find(name) != nullptr;
  return TokenFault{ReasonCode::ClaimsNotAllowed, true, fmt::format("the token from {} lacks the required claim {}{}", accepted.name, name,
                                                                    was_split ? "; the intention requires nested claims, but the token has one claim with that whole name" : "")};
}

int nearness(const TokenFault& fault) {
  if (fault.reason == ReasonCode::ClaimsNotAllowed) return 3;
  return fault.reason == ReasonCode::NoTokenKeys ? 2 : fault.given ? 1 : 0;
}

}  // namespace

std::string node_source(std::string_view node_name) { return std::string(kNodeSourcePrefix) + std::string(node_name); }

bool is_node_source(std::string_view source) { return source.starts_with(kNodeSourcePrefix); }

bool is_service_source(std::string_view source) { return !is_principal_source(source) && !is_node_source(RuleSource::parse(source).name); }

std::string wildcard_for(std::string_view source) {
  if (is_principal_source(source)) return std::string(kAnyPerson);
  const std::string_view name = RuleSource::parse(source).name;
  source.remove_suffix(name.size());
  return std::string(source).append(is_node_source(name) ? kAnyNode : kAnyService);
}

IntentionRules::IntentionRules(const std::vector<const Intention*>& intentions, IntentionAction default_action,
                               const std::vector<const Grant*>& grants, const Catalog* sites)
    : default_action_(default_action) {
  add_rules(intentions);
  set_grants(grants);
  if (sites == nullptr) return;
  principals_ = sites->principals();
  set_exports(*sites);
  add_group_rules(*sites, intentions);
}

IntentionRules IntentionRules::updated(const Catalog& catalog, const Catalog& older, WallTime now) const {
  const std::vector<Bytes> entries = catalog.keys_changed_since(older, kTableExtendedConfig);
  const auto has_changed = [&entries](ConfigKind kind) {
    return std::ranges::any_of(entries, [prefix = config_key(kind, {})](const Bytes& key) { return key.starts_with(prefix); });
  };
  IntentionRules next = *this;
  next.default_action_ = catalog.default_action();
  next.principals_ = catalog.principals();
  next.set_grants(grants_in_force(catalog, now));
  next.update_intentions(catalog, older);
  const bool groups_changed = has_changed(ConfigKind::SamenessGroup);
  if (groups_changed)
    for (const auto& [destination, unused] : group_destinations_) next.update_group_rules(catalog, destination);
  if (groups_changed || has_changed(ConfigKind::ExportedServices) || catalog.table_hash(kTablePeerings) != older.table_hash(kTablePeerings))
    next.set_exports(catalog);
  return next;
}

void IntentionRules::update_intentions(const Catalog& catalog, const Catalog& older) {
  std::string key;
  std::set<std::string> group_destinations;
  for (const Bytes& id : catalog.keys_changed_since(older, kTableIntentions)) {
    for (const Intention* changed : {older.intention(id), catalog.intention(id)}) {
      if (changed == nullptr) continue;
      if (is_group_rule(changed)) group_destinations.insert(fold_name(changed->destination));
      make_key(key, changed->source, changed->destination);
      rules_.erase(key);
      add_rules(catalog.intentions_between(changed->source, changed->destination));
    }
  }
  for (const std::string& destination : group_destinations) update_group_rules(catalog, destination);
}

// Groups overlap, so the rules of all groups for one destination are expanded together.
void IntentionRules::update_group_rules(const Catalog& catalog, const std::string& destination) {
  std::string prefix;
  make_key(prefix, {}, destination);
  const Table before = group_rules_;
  for (auto it = before.lower_bound(prefix); it != before.end() && it->first.starts_with(prefix); ++it) group_rules_.erase(it->first);
  group_destinations_.erase(destination);
  add_group_rules(catalog, catalog.intentions_to(destination, kSamenessGroupPrefix));
}

void IntentionRules::add_rules(const std::vector<const Intention*>& intentions) {
  std::string key;
  for (const Intention* intention : intentions) {
    if (is_inactive(*intention) || is_group_rule(intention)) continue;
    make_key(key, intention->source, intention->destination);
    SharedRule rule = compile(*intention);
    // The state machine keeps the pair unique; should it ever not be, the one that denies counts.
    if (rule->action == IntentionAction::Deny || !rules_.contains(key)) rules_.set(key, std::move(rule));
  }
}

// Among groups, the strictest rule wins.
void IntentionRules::add_group_rules(const Catalog& sites, std::vector<const Intention*> intentions) {
  std::erase_if(intentions, [](const Intention* intention) { return !is_group_rule(intention); });
  std::stable_sort(intentions.begin(), intentions.end(), decides_before);
  std::string key;
  for (const Intention* intention : intentions) {
    const RuleSource source = RuleSource::parse(intention->source);
    const SharedRule rule = compile(*intention);
    group_destinations_.set(fold_name(intention->destination), true);
    for (std::string& peer : sameness_members(sites, source.sameness_group)) {
      make_key(key, ServiceKey{std::move(peer), std::string(source.name)}.text(), intention->destination);
      if (!group_rules_.contains(key)) group_rules_.set(key, rule);
    }
  }
}

void IntentionRules::set_grants(const std::vector<const Grant*>& grants) {
  grants_.clear();
  until_ = WallTime::max();
  std::string key;
  for (const Grant* grant : grants) {
    if (is_inactive(*grant)) continue;
    make_key(key, grant->source, grant->destination);
    if (!grants_.contains(key)) grants_.set(key, std::make_shared<const Rule>(Rule{.id = grant->id}));
    until_ = std::min(until_, grant->until);
  }
}

void IntentionRules::set_exports(const Catalog& sites) {
  Exports exports;
  for (const Peering* peering : sites.peerings()) exports.emplace(peering->name, ExportPolicy::of(sites, *peering));
  exports_ = std::make_shared<const Exports>(std::move(exports));
}

IntentionRules::SharedRule IntentionRules::compile(const Intention& intention) {
  RegexScope owner(fold_name(intention.destination));
  RegexScope deferred(0);
  std::vector<CompiledPermission> out;
  for (const Permission& permission : intention.permissions) {
    auto matcher = HttpMatcher::compile(permission.http);
    out.push_back({permission.action, permission.jwt, matcher.ok() ? std::optional(std::move(*matcher)) : std::nullopt});
  }
  const IntentionAction action = intention.audit ? IntentionAction::Audit : intention.action;
  const bool by_path = std::ranges::any_of(intention.permissions, [](const Permission& one) { return tests_path(one.http); });
  return std::make_shared<const Rule>(Rule{intention.id, action, std::move(out), intention.jwt, by_path});
}

// A rule that names a site overrides a group's rule for the same pair.
const IntentionRules::Rule* IntentionRules::find_rule(const std::string& key) const {
  const SharedRule* found = rules_.find(key);
  if (found == nullptr && !group_rules_.empty()) found = group_rules_.find(key);
  return found == nullptr ? nullptr : found->get();
}

const IntentionRules::Rule* IntentionRules::find_pair(const Table& table, std::string_view source, std::string_view destination) {
  std::string key;
  make_key(key, source, destination);
  const SharedRule* found = table.find(key);
  return found == nullptr ? nullptr : found->get();
}

const IntentionRules::Rule* IntentionRules::match_rule(std::string_view source, std::string_view destination) const {
  if (size() == 0) return nullptr;
  return match_by_precedence(source, destination, [this](const std::string& key) { return find_rule(key); });
}

const IntentionRules::Rule* IntentionRules::match_grant(std::string_view source, std::string_view destination) const {
  if (grants_.empty()) return nullptr;
  const SharedRule* found = match_by_precedence(source, destination, [this](const std::string& key) { return grants_.find(key); });
  return found == nullptr ? nullptr : found->get();
}

const ExportPolicy* IntentionRules::exports_for(std::string_view peer) const {
  if (exports_ == nullptr) return nullptr;
  const auto found = exports_->find(peer);
  return found == exports_->end() ? nullptr : &found->second;
}

// Of a node that no rule names. What lets services in says nothing about it.
const IntentionRules::Rule* IntentionRules::audit_of_nodes(std::string_view destination) const {
  std::string key;
  for (const std::string_view to : {destination, kAnyService}) {
    make_key(key, kAnyService, to);
    const Rule* rule = find_rule(key);
    if (rule == nullptr || rule->action == IntentionAction::Allow) continue;
    return rule->action == IntentionAction::Audit ? rule : nullptr;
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
  if (is_principal_source(source)) return decide_person(source, destination, request);
  if (const Rule* grant = match_grant(source, destination)) return {true, ReasonCode::Connected, grant->id, true};
  if (const Rule* rule = match_rule(source, destination)) return by_rule(*rule, request, default_action_);
  if (default_action_ == IntentionAction::Allow) return {true, ReasonCode::Connected, {}};
  const Rule* audit = is_node_source(source) ? audit_of_nodes(destination) : nullptr;
  if (audit != nullptr) return {true, ReasonCode::DeniedByDefault, audit->id};
  return {false, ReasonCode::DeniedByDefault, {}};
}

bool IntentionRules::is_compiled_for(std::string_view source, std::string_view destination) const {
  const auto is_compiled = [](const Rule* rule) {
    return std::ranges::all_of(rule->permissions, [](const CompiledPermission& one) { return !one.match || one.match->is_compiled(); });
  };
  if (is_principal_source(source)) return std::ranges::all_of(match_person(rules_, source, destination), is_compiled);
  if (!decide(source, destination).by_request) return true;
  const Rule* rule = match_rule(source, destination);
  if (rule == nullptr) rule = match_rule(RuleSource::parse(source).name, destination);  // a sibling's service
  return rule == nullptr || is_compiled(rule);
}

bool IntentionRules::allows_any(std::string_view source, std::string_view destination) const {
  const Decision decision = decide(source, destination);
  if (!decision.by_request) return decision.allowed;
  const auto allows_some = [](const Rule* rule) {
    return rule->permissions.empty() || std::ranges::count(rule->permissions, IntentionAction::Allow, &CompiledPermission::action) != 0;
  };
  if (is_principal_source(source)) return std::ranges::any_of(match_person(rules_, source, destination), allows_some);
  const Rule* rule = match_rule(source, destination);
  return rule == nullptr ? decision.allowed : default_action_ == IntentionAction::Allow || allows_some(rule);
}

bool IntentionRules::exports_to(std::string_view source, std::string_view destination) const {
  if (!is_peer_key(source)) return true;
  const ExportPolicy* policy = exports_for(RuleSource::parse(source).peer);
  return policy != nullptr && policy->exports(destination);
}

Decision IntentionRules::decide_remote(std::string_view source, std::string_view destination,
                                       const HttpFacts* request) const {
  const RuleSource caller = RuleSource::parse(source);
  const bool is_node = is_node_source(caller.name);
  // The peer chooses the name, so it must not be able to pass for another site's caller.
  if (!is_node && !name_fault(caller.name).empty() && caller.name != kAnyService) return {};
  const ExportPolicy* policy = exports_for(caller.peer);
  if (policy == nullptr || !policy->exports(destination)) return {};
  const bool like_local = policy->is_sibling() && !is_node;
  if (const Rule* grant = match_grant(source, destination)) return {true, ReasonCode::Connected, grant->id, true};
  if (const Rule* rule = match_rule(source, destination))
    return by_rule(*rule, request, like_local ? default_action_ : IntentionAction::Deny);
  return like_local ? decide(caller.name, destination, request) : Decision{};
}

IntentionRules rules_at(const Catalog& catalog, WallTime now) {
  return {catalog.intentions(), catalog.default_action(), grants_in_force(catalog, now), &catalog};
}

IntentionRules rules_for(const Catalog& catalog, std::string_view destination, WallTime now) {
  std::vector<const Intention*> intentions = catalog.intentions_to(kAnyService);
  if (destination != kAnyService) std::ranges::copy(catalog.intentions_to(destination), std::back_inserter(intentions));
  return {intentions, catalog.default_action(), grants_in_force(catalog, now), &catalog};
}

}  // namespace mesh::model
