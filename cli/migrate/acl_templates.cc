#include "cli/migrate/acl_templates.h"

#include <algorithm>

namespace mesh::cli {
namespace {

using model::AclTemplatedPolicy;

// Consul's rules for the template, unless they are unknown or equal to the mesh's.
std::optional<std::string> differing_rules(const ConsulData& data, const AclTemplatedPolicy& templated) {
  constexpr std::string_view kVariable = "{{.Name}}";
  const auto found = data.templates.find(templated.name);
  const auto own_text = model::render_template(templated);
  if (found == data.templates.end() || !own_text.ok()) return std::nullopt;
  const std::string& name = templated.variables.name;
  std::string text = found->second;
  for (auto at = text.find(kVariable); at != std::string::npos; at = text.find(kVariable, at + name.size()))
    text.replace(at, kVariable.size(), name);
  const auto theirs = model::parse_acl_rules(text);
  const auto ours = model::parse_acl_rules(*own_text);
  if (theirs.ok() && ours.ok() && std::ranges::is_permutation(*theirs, *ours)) return std::nullopt;
  return text;
}

Result<model::AclObject> pinned_policy(const AclTemplatedPolicy& templated, std::string text) {
  if (text.find("{{") != std::string::npos) return error(Code::Invalid, "it has an unknown variable");
  std::string name = "consul/" + templated.name;
  if (!templated.variables.name.empty()) name += "/" + templated.variables.name;
  for (const std::string& datacenter : templated.datacenters) name += "." + datacenter;
  model::AclObject policy{.kind = model::AclKind::Policy,
                          .id = derived_id("policy " + name),
                          .name = name,
                          .description = "Consul's version of the templated policy",
                          .text = std::move(text),
                          .datacenters = templated.datacenters};
  MESH_TRY_STATUS(model::rules_of(policy, {}));
  return policy;
}

void pin_templates_of(const ConsulData& data, const std::string& name, model::AclObject& holder,
                      std::map<std::string, model::AclObject>& policies, Converted& out) {
  for (AclTemplatedPolicy& templated : std::exchange(holder.templated, {})) {
    auto text = differing_rules(data, templated);
    if (!text) {
      holder.templated.push_back(std::move(templated));
      continue;
    }
    auto policy = pinned_policy(templated, std::move(*text));
    if (holder.policies.size() == model::kAclListMax) policy = error(Code::Invalid, "too many policies");
    if (!policy.ok()) {
      out.report(MigrationSeverity::Unsupported, name,
                 fmt::format("it is copied without the templated policy {}, so link a policy instead: {}",
                             templated.name, policy.error().message));
      continue;
    }
    holder.policies.push_back({.id = policy->id});
    policies[policy->id] = *policy;
  }
}

bool binds_differing_template(const ConsulData& data, const model::AclObject& object) {
  return object.binding && object.binding->type == model::BindType::Templated &&
         differing_rules(data, {.name = object.binding->name, .variables = {"example"}}).has_value();
}

}  // namespace

void pin_templated_policies(const ConsulData& data, Converted& out) {
  std::map<std::string, model::AclObject> policies;  // by ID
  std::vector<std::string> bindings;
  bool uses_templates = false;
  for (auto& [name, item] : out.items) {
    if (!item.acl) continue;
    uses_templates = uses_templates || !item.acl->templated.empty();
    pin_templates_of(data, name, *item.acl, policies, out);
    if (binds_differing_template(data, *item.acl)) bindings.push_back(name);
  }
  for (const std::string& name : bindings) {
    out.items.erase(name);
    out.report(MigrationSeverity::Unsupported, name,
               "its templated policy has other rules in the mesh; bind a role that has the template instead");
  }
  for (auto& [id, policy] : policies) {
    out.report(MigrationSeverity::Note, "policy " + policy.name,
               "it replaces a templated policy that has other rules in the mesh than in Consul");
    out.add({.acl = std::move(policy)});
  }
  if (uses_templates && !data.policy)
    out.report(MigrationSeverity::Note, "templated policies",
               "a snapshot does not contain their rules, so the mesh's apply and may grant more; compare "
               "/v1/acl/templated-policies in both systems, or migrate from the running cluster");
}

}  // namespace mesh::cli
