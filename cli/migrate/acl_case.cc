#include "cli/migrate/acl_case.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "cli/migrate/mirror.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

using model::AclAccess;
using model::AclResource;
using model::AclRule;
using RuleRefs = std::vector<const AclRule*>;

// The resource whose names a rule refers to.
AclResource named_resource(AclResource resource) {
  if (resource == AclResource::Agent || resource == AclResource::Session) return AclResource::Node;
  return resource == AclResource::Intention ? AclResource::Service : resource;
}

bool grants_other_spellings(const AclRule& rule) {
  return rule.access != AclAccess::Deny && !rule.name.empty() && rule.resource != AclResource::Key &&
         rule.resource != AclResource::Event;
}

bool rule_covers(const AclRule& rule, std::string_view name, bool ignore_case) {
  if (rule.prefix) name = name.substr(0, rule.name.size());
  return ignore_case ? model::same_name(name, rule.name) : name == rule.name;
}

std::string rule_label(const AclRule& rule) {
  return fmt::format("{}{} \"{}\"", enum_text(rule.resource), rule.prefix ? "_prefix" : "", rule.name);
}

// Both systems prefer an exact rule, then the longest prefix.
const AclRule* deciding_rule(const RuleRefs& rules, AclResource resource, std::string_view name,
                             bool ignore_case) {
  const auto weight = [](const AclRule* rule) {
    return std::tuple(!rule->prefix, rule->name.size(), rule->access);
  };
  const AclRule* best = nullptr;
  for (const AclRule* rule : rules)
    if (rule->resource == resource && rule_covers(*rule, name, ignore_case) &&
        (best == nullptr || weight(best) < weight(rule)))
      best = rule;
  return best;
}

class AclCaseCheck {
 public:
  AclCaseCheck(const ConsulData& data, const model::Catalog& mesh, const MigrationItems& items)
      : default_denies_(!data.policy || data.policy->api_denies) {
    for (const auto& [name, node] : data.nodes) {
      add_name(AclResource::Node, name);
      for (const JsonValue& service : node.services)
        add_name(AclResource::Service, service.string_at("Service"));
    }
    add_mesh_names(mesh);
    for (const model::AclObjectPtr& object : model::built_in_acl())
      sources_[model::acl_key(object->kind, object->id)] = *object;
    for (const auto& [name, item] : items) {
      if (item.query) add_name(AclResource::Query, item.query->name);
      if (item.intention) add_intention_names(*item.intention);
      if (item.acl) add_source(*item.acl, mesh.cluster()->datacenter);
    }
  }

  [[nodiscard]] const std::vector<AclRule>& own_rules(const model::AclObject& object) const {
    return sources_.at(model::acl_key(object.kind, object.id)).rules;
  }

  // Describes the first access that the object gains, with its roles and policies. Empty if there is none.
  [[nodiscard]] std::string gained_access(const model::AclObject& object) {
    RuleRefs rules, denied_prefixes;
    collect(object.kind, object.id, rules);
    for (const AclRule* rule : rules)
      if (rule->prefix && rule->access == AclAccess::Deny && !rule->name.empty())
        denied_prefixes.push_back(rule);
    for (const AclRule* rule : rules) {
      if (!grants_other_spellings(*rule)) continue;
      std::vector<std::string> names = other_spellings(*rule);
      for (const AclRule* denied : denied_prefixes)
        if (rule_covers(*denied, rule->name, true) && !rule_covers(*denied, rule->name, false))
          names.push_back(denied->name + rule->name.substr(denied->name.size()) + (rule->prefix ? "*" : ""));
      for (const std::string& name : names)
        if (widens(rules, *rule, name))
          return fmt::format("{} would also grant {} access to \"{}\"", rule_label(*rule),
                             enum_text(rule->access), name);
    }
    return {};
  }

 private:
  void add_name(AclResource resource, const std::string& name) {
    names_[named_resource(resource)].emplace(model::fold_name(name), name);
  }

  void add_intention_names(const model::Intention& intention) {
    add_name(AclResource::Service, intention.source);
    add_name(AclResource::Service, intention.destination);
  }

  // Copies are skipped, because Consul may have renamed or deleted their originals.
  void add_mesh_names(const model::Catalog& mesh) {
    for (const model::Node* node : mesh.nodes()) {
      if (!migration_origin(*node).empty()) continue;
      add_name(AclResource::Node, node->name);
      for (const model::ServiceInstance& service : registration_of(mesh, *node).services)
        add_name(AclResource::Service, service.name);
    }
    for (const model::Intention* intention : mesh.intentions())
      if (!intention->imported) add_intention_names(*intention);
    mesh.queries().each({}, [this](const Bytes&, const model::PreparedQuery& query) {
      if (!query.imported) add_name(AclResource::Query, query.name);
    });
  }

  void add_source(const model::AclObject& object, std::string_view datacenter) {
    model::AclObject& source = sources_[model::acl_key(object.kind, object.id)] = object;
    source.rules = model::rules_of(object, datacenter).value();  // validated by convert_rules()
    for (const AclRule& rule : source.rules)
      if (rule.access == AclAccess::Deny) add_name(rule.resource, rule.name);
  }

  void collect(model::AclKind kind, std::string_view id, RuleRefs& rules) const {
    const auto found = sources_.find(model::acl_key(kind, id));
    if (found == sources_.end()) return;
    for (const AclRule& rule : found->second.rules) rules.push_back(&rule);
    if (kind == model::AclKind::Policy) return;
    for (const model::AclLink& link : found->second.policies) collect(model::AclKind::Policy, link.id, rules);
    if (kind == model::AclKind::Role) return;
    for (const model::AclLink& link : found->second.roles) collect(model::AclKind::Role, link.id, rules);
  }

  // The known names that the rule covers only in the mesh. Cached, because many tokens share a policy.
  const std::vector<std::string>& other_spellings(const AclRule& rule) {
    const auto [cached, added] = spellings_.try_emplace(&rule);
    if (!added) return cached->second;
    const auto& known = names_[named_resource(rule.resource)];
    for (auto name = known.lower_bound({model::fold_name(rule.name), ""});
         name != known.end() && rule_covers(rule, name->second, true); ++name)
      if (!rule_covers(rule, name->second, false)) cached->second.push_back(name->second);
    return cached->second;
  }

  [[nodiscard]] bool widens(const RuleRefs& rules, const AclRule& rule, std::string_view name) const {
    if (deciding_rule(rules, rule.resource, name, true) != &rule) return false;
    const AclRule* before = deciding_rule(rules, rule.resource, name, false);
    return before == nullptr ? default_denies_
                             : before->access == AclAccess::Deny || before->access < rule.access;
  }

  bool default_denies_;
  std::map<Bytes, model::AclObject> sources_;  // by acl_key(), with parsed rules
  std::map<AclResource, std::set<std::pair<std::string, std::string>>> names_;  // folded and original
  std::map<const AclRule*, std::vector<std::string>> spellings_;
};

// The datacenter lists of a policy, or of the identities and templated policies of a token or role.
std::vector<std::vector<std::string>> datacenter_lists(const model::AclObject& object) {
  std::vector<std::vector<std::string>> lists;
  lists.push_back(object.datacenters);
  for (const auto& service : object.services) lists.push_back(service.datacenters);
  for (const auto& templated : object.templated) lists.push_back(templated.datacenters);
  for (const auto& node : object.nodes) lists.emplace_back().push_back(node.datacenter);
  return lists;
}

}  // namespace

void check_datacenter_case(Converted& out) {
  for (const auto& [name, item] : out.items) {
    if (!item.acl) continue;
    std::set<std::string> unmatched;
    for (const std::vector<std::string>& list : datacenter_lists(*item.acl))
      for (const std::string& datacenter : list)
        if (std::ranges::count(list, model::fold_name(datacenter)) == 0) unmatched.insert(datacenter);
    for (const std::string& datacenter : unmatched)
      out.report(MigrationSeverity::Blocker, name,
                 fmt::format("the datacenter \"{}\" matches none in Consul, but would match {} because the "
                             "mesh ignores case; write it in lowercase, or delete the policy or identity",
                             datacenter, model::fold_name(datacenter)));
  }
}

void check_acl_case(const ConsulData& data, const model::Catalog& mesh, Converted& out) {
  AclCaseCheck check(data, mesh, out.items);
  bool has_lowercase_rules = false;
  for (const auto& [name, item] : out.items) {
    if (!item.acl) continue;
    if (const std::string gained = check.gained_access(*item.acl); !gained.empty()) {
      out.report(MigrationSeverity::Blocker, name,
                 gained + ", because the mesh ignores case; change the rule or the name");
      continue;
    }
    for (const AclRule& rule : check.own_rules(*item.acl)) {
      if (!grants_other_spellings(rule) || rule.resource == AclResource::Intention) continue;
      if (const std::string folded = model::fold_name(rule.name); folded != rule.name)
        out.report(MigrationSeverity::Note, name,
                   fmt::format("{} will also match \"{}\", because the mesh ignores case", rule_label(rule),
                               folded));
      else
        has_lowercase_rules = true;
    }
  }
  if (has_lowercase_rules)
    out.report(
        MigrationSeverity::Note, "ACL rules",
        "rules for lowercase service, node and query names will also match those names in any other case");
}

}  // namespace mesh::cli
