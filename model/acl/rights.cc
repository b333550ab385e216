#include "model/acl/rights.h"

#include <algorithm>
#include <tuple>

#include "base/text/utf8.h"
#include "model/kv/kv.h"
#include "model/names.h"

namespace mesh::model {
namespace {

bool name_begins(AclResource resource, std::string_view name, std::string_view prefix) {
  if (resource == AclResource::Key || resource == AclResource::Event) return name.starts_with(prefix);
  return same_name(name.substr(0, prefix.size()), prefix);
}

// The anonymous token begins with it in every mode.
bool is_of_discovery(const AclRule* rule) {
  const auto all = built_in_acl();
  const std::vector<AclRule>& rules = (*std::find_if(all.begin(), all.end(), [](const AclObjectPtr& one) { return one->id == kDiscoveryPolicyId; }))->rules;
  return std::any_of(rules.begin(), rules.end(), [rule](const AclRule& one) { return &one == rule; });
}

bool depends_on_datacenter(const AclObject& object) {
  const auto is_scoped = [](const auto& one) { return !one.datacenters.empty(); };
  return is_scoped(object) || !object.nodes.empty() || std::ranges::any_of(object.services, is_scoped) ||
         std::ranges::any_of(object.templated, is_scoped);
}

// For a shell.
std::string in_quotes(std::string_view name) {
  std::string out = "'";
  for (const char c : name) out += c == '\'' ? "'\\''" : std::string(1, c);
  return out + "'";
}

}  // namespace

Need intentions_to(std::string_view destination, AclAccess access) {
  if (destination != kAnyService) return {AclResource::Intention, access, destination};
  return {AclResource::Intention, access, {}, access == AclAccess::Read ? Need::Of::Some : Need::Of::All};
}

Rights::Rights(const Catalog& catalog, std::string_view accessor, WallTime now) : all_(false) {
  const AclObjectPtr own = catalog.acl_object(AclKind::Token, accessor);
  if (own == nullptr || own->has_expired(now)) return;
  mode_ = catalog.acl_mode();
  never_had_tokens_ = catalog.cluster() != nullptr && catalog.cluster()->bootstrap_open;
  migrated_ = has_migrated_acls(catalog);
  add(own);
  for (const AclLink& role : own->roles) add(catalog.acl_object(AclKind::Role, role.id));
  for (std::size_t i = 0, holders = sources_.size(); i < holders; ++i)
    for (const AclLink& policy : sources_[i]->policies) add(catalog.acl_object(AclKind::Policy, policy.id));
}

Rights Rights::in_datacenter(std::string_view peer) const {
  Rights none;
  none.all_ = false;
  if (token() != nullptr && token()->local) return none;
  Rights remote = *this;
  for (AclObjectPtr& source : remote.sources_) {
    if (!depends_on_datacenter(*source)) continue;
    auto rules = rules_of(*source, peer);
    if (!rules.ok()) return none;
    auto scoped = std::make_shared<AclObject>(*source);
    scoped->rules = std::move(*rules);
    source = std::move(scoped);
  }
  return remote;
}

Rights Rights::of_rules(std::vector<AclRule> granted) {
  auto policy = std::make_shared<AclObject>();
  policy->kind = AclKind::Policy;
  policy->rules = std::move(granted);
  Rights rights;
  rights.all_ = false;
  rights.add(std::move(policy));
  return rights;
}

Rights Rights::of_sibling(const Catalog& catalog, const AclObjectPtr& role, Rights caller) {
  Rights rights = role == nullptr ? Rights(catalog, kAnonymousAccessor, {}) : Rights();
  rights.all_ = rights.never_had_tokens_ = false;
  rights.migrated_ = has_migrated_acls(catalog);
  rights.remote_caller_ = std::make_shared<const Rights>(std::move(caller));
  if (role == nullptr) return rights;
  rights.add(role);
  for (const AclLink& policy : role->policies) rights.add(catalog.acl_object(AclKind::Policy, policy.id));
  return rights;
}

std::vector<AclRule> Rights::rules() const {
  std::vector<AclRule> all;
  for (const AclObjectPtr& source : sources_) all.insert(all.end(), source->rules.begin(), source->rules.end());
  return all;
}

void Rights::add(AclObjectPtr source) {
  if (source != nullptr && std::find(sources_.begin(), sources_.end(), source) == sources_.end()) sources_.push_back(std::move(source));
}

Status Rights::require(const Need& need) {
  const bool allowed = allows(need);
  if (allowed && (mode_ != AclMode::Migrating || !refusal_.empty() || holds(need, false))) return {};
  refusal_ = explain(need);
  if (allowed) return {};
  refused_ = true;
  const Rights& denied = remote_caller_ != nullptr && !remote_caller_->allows(need) ? *remote_caller_ : *this;
  return error(Code::Denied, "Permission denied: {}", refusal_).because(denied.token() == nullptr ? ErrorCause::TokenGone : ErrorCause::MissingPermission);
}

bool Rights::shows(const Need& need) {
  if (allows(need)) return mode_ != AclMode::Migrating || require(need).ok();
  filtered_ = true;
  return false;
}

bool Rights::holds(const Need& need, bool by_default) const {
  if (all_) return true;
  if (remote_caller_ != nullptr && !remote_caller_->allows(need)) return false;
  if (hides_gateway(need, by_default)) return false;
  by_default = by_default && (!need.by_rule || never_had_tokens_);
  const auto grants = [&](const AclRule* one) {
    if (one == nullptr || one->access == AclAccess::Deny) return one == nullptr && by_default;
    return one->access >= need.access || (by_default && (mode_ == AclMode::Migrating || is_of_discovery(one)));
  };
  const AclRule* rule = rule_for(need.resource, need.name, need.of != Need::Of::Name);
  if (rule == nullptr && (need.resource == AclResource::Mesh || need.resource == AclResource::Peering)) rule = rule_for(AclResource::Operator, {}, false);
  const bool granted = grants(rule);
  if (need.of == Need::Of::Name || granted != (need.of == Need::Of::All)) return granted;
  // One rule below the prefix that says otherwise decides.
  for (const AclObjectPtr& source : sources_) {
    for (const AclRule& below : source->rules) {
      if (below.resource != need.resource || !name_begins(need.resource, below.name, need.name) || grants(&below) == granted) continue;
      if (grants(rule_for(need.resource, below.name, below.prefix)) != granted) return !granted;
    }
  }
  return granted;
}

bool Rights::hides_gateway(const Need& need, bool by_default) const {
  return migrated_ && !need.gateway.empty() && !holds(to_read(AclResource::Service, need.gateway), by_default);
}

const AclRule* Rights::rule_for(AclResource resource, std::string_view name, bool prefixes_only) const {
  const auto weight = [](const AclRule& rule) { return std::tuple(!rule.prefix, rule.name.size(), rule.access); };
  const AclRule* best = nullptr;
  for (const AclObjectPtr& source : sources_) {
    for (const AclRule& rule : source->rules) {
      if (rule.resource != resource || (!rule.prefix && (prefixes_only || rule.name.size() != name.size()))) continue;
      if (name_begins(resource, name, rule.name) && (best == nullptr || weight(*best) < weight(rule))) best = &rule;
    }
  }
  return best;
}

// It begins with Consul's words.
std::string Rights::explain(const Need& need) const {
  if (remote_caller_ != nullptr && !remote_caller_->allows(need)) return remote_caller_->explain(need);
  if (hides_gateway(need, mode_ == AclMode::Allow)) return explain(to_read(AclResource::Service, need.gateway));
  const AclObject* own = token();
  if (own == nullptr) return acl_not_found().message;
  const bool anonymous = own->id == kAnonymousAccessor, named = has_names(need.resource), prefix = need.of != Need::Of::Name;
  const std::string permission = fmt::format("{}:{}", enum_text(need.resource), enum_text(need.access));
  std::string text = anonymous ? "anonymous token" : fmt::format("token with AccessorID '{}'", own->id);
  if (own->kind == AclKind::Role) text = fmt::format("the peering's role '{}'", own->name);
  if (own->kind == AclKind::Policy) text = "the token";
  text += fmt::format(" lacks permission '{}'", permission);
  // Errors and log fields are truncated, and a long key must not displace the remedy.
  constexpr std::size_t kAbbreviatedBytes = 200;
  const bool abbreviated = need.resource == AclResource::Key && is_long_key(need.name);
  const std::string shown = abbreviated ? fmt::format("{}...", cut_text(need.name, kAbbreviatedBytes)) : std::string(need.name);
  if (named) text += fmt::format(" on \"{}\"{}", shown, prefix ? " and all names with that prefix" : "");
  if (own->kind == AclKind::Role) return text;
  if (own->kind == AclKind::Policy) return text + "; it needs a rule that applies to the target datacenter";
  if (remote_caller_ != nullptr)
    return text + "; send a token or run as root on a server, and set 'meshctl peer update --role' in the target";
  if (anonymous) text += "; send a token (X-Consul-Token, meshctl --secret-file), or run as root or a member of group mesh on a server";
  if (anonymous && need.by_rule) return text;  // to grant it to everybody is never the way
  const std::string_view who = anonymous ? kAnonymousSecret : std::string_view(own->id);
  const AclRule* rule = rule_for(need.resource, need.name, prefix);
  if (rule != nullptr && rule->access == AclAccess::Deny) return fmt::format("{}; a rule denies it: meshctl acl token show {}", text, who);
  const std::string name = abbreviated ? " KEY" : named ? (need.name.starts_with('-') ? " -- " : " ") + in_quotes(need.name) : "";
  if (anonymous && need.access == AclAccess::Write)
    return fmt::format("{}; create a token with 'meshctl acl token create', then run: meshctl acl grant ACCESSOR {}{}{}",
                       text, permission, prefix ? " --prefix" : "", name);
  return fmt::format("{}; to grant it: meshctl acl grant {} {}{}{}", text, who, permission, prefix ? " --prefix" : "", name);
}

bool has_migrated_acls(const Catalog& catalog) {
  const Cluster* cluster = catalog.cluster();
  return cluster != nullptr && cluster->migration && cluster->migration->has_acls();
}

bool rejects_unknown_tokens(const Catalog& catalog) { return catalog.acl_mode() == AclMode::Deny || has_migrated_acls(catalog); }

Error acl_not_found() { return error(Code::Denied, "ACL not found").because(ErrorCause::UnknownToken); }

}  // namespace mesh::model
