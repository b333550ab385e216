#include "model/acl/login.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/text/filter.h"
#include "base/text/interpolate.h"
#include "base/text/regex_scope.h"
#include "base/text/time_text.h"
#include "model/acl/oidc_login.h"
#include "model/faults.h"
#include "model/policy/verified_claims.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(JwtLogin, MESH_JWT_LOGIN_FIELDS)
MESH_MESSAGE_TABLE(AuthMethod, MESH_AUTH_METHOD_FIELDS)
MESH_MESSAGE_TABLE(AclVariables, MESH_ACL_VARIABLES_FIELDS)
MESH_ENUM_TABLE(BindType, MESH_BIND_TYPE_VALUES)
MESH_MESSAGE_TABLE(BindingRule, MESH_BINDING_RULE_FIELDS)
MESH_MESSAGE_TABLE(LoginRequest, MESH_LOGIN_REQUEST_FIELDS)

namespace {

constexpr Duration kLoginLifeMax = hours(24);  // as Consul

// "${value.NAME}" by what `value_of(NAME)` gives. None: that is empty, or something else stands between ${ and }.
template <class ValueOf>
std::optional<std::string> with_values(std::string_view text, const ValueOf& value_of) {
  auto expanded = interpolate(text, [&](std::string_view name) -> std::optional<std::string_view> {
    constexpr std::string_view kScope = "value.";
    if (!name.starts_with(kScope)) return std::nullopt;
    const std::string_view value = value_of(name.substr(kScope.size()));
    return value.empty() ? std::nullopt : std::optional(value);
  });
  return expanded.ok() ? std::optional(std::move(*expanded)) : std::nullopt;
}

void auth_method_faults(const AuthMethod& method, Faults& faults) {
  const JwtLogin& config = method.config;
  if (method.type != "jwt" && method.type != "oidc") faults.add("Type: only jwt and oidc are supported");
  oidc_method_faults(method, faults);
  if (int{!config.public_keys.empty()} + !config.jwks_url.empty() + !config.discovery_url.empty() != 1)
    faults.add("Config: exactly one of JWTValidationPubKeys, JWKSURL and OIDCDiscoveryURL is required");
  if (method.token_life != Duration{} && (method.token_life < kAclTokenLifeMin || method.token_life > kLoginLifeMax))
    faults.add("MaxTokenTTL: must be from {} to {}", format_duration(kAclTokenLifeMin), format_duration(kLoginLifeMax));
  if (config.leeway < Duration{} || config.leeway > hours(1)) faults.add("ClockSkewLeeway: must be from 0s to 1h");
  for (const std::string& name : config.algorithms)
    if (!enum_from_text<JwtAlgorithm>(name)) faults.add("JWTSupportedAlgs: each must be RS256, RS384, RS512, PS256, ES256, ES384 or EdDSA");
  faults.at_most("auth method size in bytes", encode(method).size(), kAclTextBytesMax);
}

void binding_rule_faults(const BindingRule& rule, Faults& faults) {
  if (!rule.selector.empty())
    if (const auto filter = Filter::compile(rule.selector); !filter.ok()) faults.add("Selector: {}", filter.error().message);
  const auto any = [](std::string_view) { return std::string_view("x"); };
  if (rule.name.empty() || !with_values(rule.name, any) || !with_values(rule.variables.name, any)) faults.add("BindName, BindVars: a name is required, and its variables must have the form ${{value.NAME}}");
  faults.at_most("binding rule size in bytes", encode(rule).size(), 2 * kFilterBytesMax);
}

using ClaimLookup = const JsonValue* (*)(const JsonValue& object, std::string_view name);
const JsonValue* any_claim(const JsonValue& object, std::string_view name) { return object.find(name); }

// By its name, or a JSON pointer without escapes.
const JsonValue* claim_at(const JsonValue& claims, std::string_view path, ClaimLookup find) {
  if (!path.starts_with('/')) return find(claims, path);
  const JsonValue* value = &claims;
  while (value != nullptr && !path.empty()) {
    const std::string_view name = path.substr(1, path.find('/', 1) - 1);
    value = find(*value, name);
    path.remove_prefix(name.size() + 1);
  }
  return value;
}

// Numbers and booleans count as JSON writes them; anything else is empty.
JsonValue claim_text(const JsonValue* claim) {
  if (claim == nullptr || claim->is_null() || claim->is_list() || claim->is_object()) return JsonValue(std::string());
  return claim->is_string() ? *claim : JsonValue(json_text(*claim));
}

// What selectors see.
JsonValue mapped_claims(const JwtLogin& config, const JsonValue& claims, ClaimLookup find) {
  JsonMembers values, lists;
  for (const auto& [path, name] : config.values) values.push_back({name, claim_text(claim_at(claims, path, find))});
  for (const auto& [path, name] : config.lists) {
    const JsonValue* claim = claim_at(claims, path, find);
    JsonList items;
    if (claim != nullptr && !claim->is_list()) items.push_back(claim_text(claim));
    for (std::size_t i = 0; claim != nullptr && i < claim->items().size(); ++i) items.push_back(claim_text(&claim->items()[i]));
    lists.push_back({name, JsonValue(std::move(items))});
  }
  return JsonValue(JsonMembers{{"value", JsonValue(std::move(values))}, {"list", JsonValue(std::move(lists))}});
}

// A missing claim compares as empty, but `"NAME" in value` must not find it. If a selector does both with one
// missing claim, it must match under both readings.
Result<bool> selector_matches(const AclObject& rule, const JsonValue& mapped) {
  std::vector<std::string> compared;
  bool tests_presence = false;
  const auto collect = [&](std::span<const std::string> path) -> Result<Filter::Named> {
    if (path.size() == 1) tests_presence = true;
    else if (path[0] == "value") compared.push_back(path[1]);
    return Filter::Named::Key;
  };
  MESH_TRY(filter, Filter::compile(rule.binding->selector, collect));
  const auto matches_keeping = [&](const std::vector<std::string>& names) {
    JsonMembers values = mapped.find("value")->members();
    std::erase_if(values, [&](const auto& one) { return one.second.string() == "" && std::ranges::count(names, one.first) == 0; });
    return filter.matches(JsonValue(JsonMembers{{"value", JsonValue(std::move(values))}, {"list", *mapped.find("list")}}));
  };
  bool matches = tests_presence ? matches_keeping(compared) && matches_keeping({}) : filter.matches(mapped);
  // Release 0.1 treated every mapped claim as present. Its rules have no CreateTime and must not match more now.
  if (matches && tests_presence && rule.created_at == WallTime()) matches = filter.matches(mapped);
  if (filter.is_spent()) return error(Code::Denied, "the claims are too large for the selector of binding rule {}", rule.id);
  return matches;
}

// `missing` describes the first role or policy that a rule names and that does not exist.
void bind_rule(const Catalog& catalog, const BindingRule& rule, const JsonValue& values, AclObject& token, std::string& missing) {
  const auto value_of = [&values](std::string_view name) { return values.view_at(name); };
  const auto name = with_values(rule.name, value_of), variable = with_values(rule.variables.name, value_of);
  if (!name || !variable) return;
  const auto link = [&](AclKind kind, std::vector<AclLink>& links) {
    if (const AclObjectPtr found = catalog.acl_named(kind, *name)) links.push_back({.id = found->id});
    else if (missing.empty()) missing = fmt::format("; a matching rule binds the {} {}, which does not exist", kind == AclKind::Role ? "role" : "policy", json_text(JsonValue(name->substr(0, 128))));
  };
  switch (rule.type) {
    case BindType::Service: return token.services.push_back({.name = fold_name(*name)});
    case BindType::Node: return token.nodes.push_back({fold_name(*name), catalog.cluster()->datacenter});
    case BindType::Role: return link(AclKind::Role, token.roles);
    case BindType::Policy: return link(AclKind::Policy, token.policies);
    case BindType::Templated: return token.templated.push_back({.name = *name, .variables = {*variable}});
  }
}

}  // namespace

void login_faults(const AclObject& object, Faults& faults) {
  const bool is_method = object.kind == AclKind::AuthMethod, is_rule = object.kind == AclKind::BindingRule;
  if (object.method.has_value() != is_method || object.binding.has_value() != is_rule) faults.add("the request sets a field that is not valid for a {}", enum_text(object.kind));
  if (object.kind != AclKind::Token && object.auth_method.empty() == is_rule) faults.add("AuthMethod: required in a binding rule and not allowed elsewhere");
  if (object.method) auth_method_faults(*object.method, faults);
  if (object.binding) binding_rule_faults(*object.binding, faults);
}

Status check_claims(const JwtLogin& config, const JsonWebToken& token, WallTime now) {
  const auto& algorithms = config.algorithms;
  if (!algorithms.empty() && std::find(algorithms.begin(), algorithms.end(), enum_text(token.algorithm)) == algorithms.end())
    return error(Code::Unauthenticated, "{} is not in JWTSupportedAlgs", enum_text(token.algorithm));
  if (token.claims.find("exp") == nullptr) return error(Code::Unauthenticated, "the token has no exp claim");
  if (config.audiences.empty() && token.claims.find("aud") != nullptr) return error(Code::Unauthenticated, "the token has an audience, but the auth method has no BoundAudiences");
  MESH_TRY(times, times_of(token.claims, leeway_of(config)));
  MESH_TRY_STATUS(check_times(times, now));
  return check_issuer(token.claims, config.issuer.empty() ? config.discovery_url : config.issuer, config.audiences);
}

Status check_selector(const JwtLogin& config, std::string_view selector) {
  if (selector.empty()) return {};
  const auto schema = [&config](std::span<const std::string> path) -> Result<Filter::Named> {
    if (path.size() == 1 && path[0] == "value") return Filter::Named::Key;  // "NAME" in value
    if (path.size() == 2 && (path[0] == "value" || path[0] == "list")) {
      for (const auto& [claim, name] : path[0] == "value" ? config.values : config.lists)
        if (name == path[1]) return Filter::Named::Key;
    }
    return error(Code::Invalid, "{} is not in the auth method's ClaimMappings or ListClaimMappings",
                 fmt::join(path, "."));
  };
  RegexScope bounded(kInlineRegexCost);
  const auto filter = Filter::compile(selector, schema);
  return filter.ok() ? Status() : error(Code::Invalid, "Selector: {}", filter.error().message);
}

std::vector<std::string> mapped_list(const JwtLogin& config, const JsonValue& claims, std::string_view name) {
  const JsonValue mapped = mapped_claims(config, claims, verified_claim);
  std::vector<std::string> values;
  if (const JsonValue* list = mapped.find("list")->find(name))
    for (const JsonValue& item : list->items()) values.emplace_back(item.string().value_or(""));
  return values;
}

bool has_mapped_claims(const JwtLogin& config, const JsonValue& claims) {
  const auto is_present = [&claims](const auto& mapping) {
    const JsonValue* claim = claim_at(claims, mapping.first, any_claim);
    // Some providers report only in UserInfo whether an address is verified.
    return claim != nullptr && (claim != claims.find("email") || claims.find("email_verified") != nullptr);
  };
  return std::ranges::all_of(config.values, is_present) && std::ranges::all_of(config.lists, is_present);
}

std::string login_description(std::string_view source, const MapOf<std::string>& meta) {
  std::string text = fmt::format("token created via {}", source);
  for (const auto& [key, value] : meta) text += fmt::format(", {}={}", key, value);
  return text;
}

Result<AclObject> bound_token(const Catalog& catalog, const AclObject& method, const JsonValue& claims, AclObject bare) {
  const JsonValue mapped = mapped_claims(method.method->config, claims, verified_claim);
  const JsonValue claimed = mapped_claims(method.method->config, claims, any_claim);
  bare.local = method.method->locality != "global";
  bare.auth_method = method.name;
  AclObject token = bare;
  std::string missing;
  for (const AclObjectPtr& rule : catalog.acl_objects(AclKind::BindingRule)) {
    if (!same_name(rule->auth_method, method.name)) continue;
    if (!rule->binding->selector.empty()) {
      MESH_TRY(matches, selector_matches(*rule, mapped));
      // Hiding an unverified address must not get it past a selector that excludes it.
      MESH_TRY(matches_claimed, selector_matches(*rule, claimed));
      if (!matches || !matches_claimed || !check_selector(method.method->config, rule->binding->selector).ok()) continue;
    }
    bind_rule(catalog, *rule->binding, *mapped.find("value"), token, missing);
  }
  if (token == bare) return error(Code::Denied, "no binding rule of {} grants permissions for the token's claims{}", method.name, missing);
  return token;
}

}  // namespace mesh::model
