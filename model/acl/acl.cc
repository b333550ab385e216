#include "model/acl/acl.h"

#include <algorithm>

#include <fmt/ranges.h>

#include "base/ascii.h"
#include "base/text/hcl.h"
#include "base/near_miss.h"
#include "base/uuid.h"
#include "model/faults.h"
#include "model/acl/login.h"
#include "model/names.h"
#include "model/policy/principal.h"

namespace mesh::model {

MESH_ENUM_TABLE(AclMode, MESH_ACL_MODE_VALUES)
MESH_ENUM_TABLE(AclResource, MESH_ACL_RESOURCE_VALUES)
MESH_ENUM_TABLE(AclAccess, MESH_ACL_ACCESS_VALUES)
MESH_ENUM_TABLE(AclKind, MESH_ACL_KIND_VALUES)
MESH_MESSAGE_TABLE(AclRule, MESH_ACL_RULE_FIELDS)
MESH_MESSAGE_TABLE(AclLink, MESH_ACL_LINK_FIELDS)
MESH_MESSAGE_TABLE(AclServiceIdentity, MESH_ACL_SERVICE_IDENTITY_FIELDS)
MESH_MESSAGE_TABLE(AclNodeIdentity, MESH_ACL_NODE_IDENTITY_FIELDS)
MESH_MESSAGE_TABLE(AclTemplatedPolicy, MESH_ACL_TEMPLATED_POLICY_FIELDS)
MESH_MESSAGE_TABLE(AclObject, MESH_ACL_OBJECT_FIELDS)

namespace {

constexpr std::size_t kAclNameBytesMax = 256;
constexpr std::size_t kAclDescriptionBytesMax = 4096;
constexpr std::string_view kTemplateVariable = "{{.Name}}";

constexpr AclTemplate kAclTemplates[] = {
    {"builtin/api-gateway", "Allows a gateway to register, discover services and read their routes.",
     "mesh = \"read\"\nnode_prefix \"\" { policy = \"read\" }\nservice_prefix \"\" { policy = \"read\" }\nservice \"{{.Name}}\" { policy = \"write\" }\n"},
    {"builtin/dns", "Allows all DNS lookups.",
     "node_prefix \"\" { policy = \"read\" }\nservice_prefix \"\" { policy = \"read\" }\nquery_prefix \"\" { policy = \"read\" }\n"},
    {"builtin/node", "Allows a node to register and discover services.", "node \"{{.Name}}\" { policy = \"write\" }\nservice_prefix \"\" { policy = \"read\" }\n"},
    {"builtin/nomad-client", "Grants the permissions that a Nomad client needs.",
     "agent_prefix \"\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"write\" }\nservice_prefix \"\" { policy = \"write\" }\nkey_prefix \"\" { policy = \"read\" }\n"},
    {"builtin/nomad-server", "Grants the permissions that a Nomad server needs.",
     "acl = \"write\"\nmesh = \"write\"\nagent_prefix \"\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"write\" }\nservice_prefix \"\" { policy = \"write\" }\n"},
    {kPersonTemplate, "In a binding rule of single sign-on, makes the user a person whom intentions can name. Grants no API access.", ""},
    {"builtin/service", "Allows a service to register and discover other services.",
     "service \"{{.Name}}\" { policy = \"write\" }\nservice \"{{.Name}}-sidecar-proxy\" { policy = \"write\" }\n"
     "service_prefix \"\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"read\" }\n"},
};

// Such a name can stand in a text of rules.
bool is_acl_name(std::string_view name) {
  const auto good = [](char c) { return is_letter(c) || is_digit(c) || c == '-' || c == '_' || c == '.' || c == '/'; };
  return !name.empty() && name.size() <= kAclNameBytesMax && std::all_of(name.begin(), name.end(), good);
}

// Consul treats an empty access level as an omitted one.
bool is_unset(const YamlNode& value) { return value.kind == YamlNode::Kind::Scalar && value.scalar.empty(); }

// A token's description appears in logs and in the history, so it must be one short line.
std::string acl_description_fault(const AclObject& object) {
  if (object.kind == AclKind::Token) return text_fault(object.description, kAclNameBytesMax);
  std::string line = object.description;
  std::replace_if(line.begin(), line.end(), [](char c) { return c == '\n' || c == '\t'; }, ' ');
  return text_fault(line, kAclDescriptionBytesMax);
}

// Turns the tree of a policy's text into rules.
class AclRuleReader {
 public:
  std::vector<AclRule> rules;
  std::vector<YamlFinding> findings;

  void resource(const YamlNode::Entry& entry) {
    constexpr std::string_view kPrefix = "_prefix";
    const bool prefix = entry.name.ends_with(kPrefix);
    const auto which = enum_from_text<AclResource>(std::string_view(entry.name).substr(0, entry.name.size() - (prefix ? kPrefix.size() : 0)));
    if (!which || *which == AclResource::Intention || (prefix && !has_names(*which))) return unknown(entry);
    for (const YamlNode* block : blocks_of(entry.value)) {
      if (!has_names(*which) && is_unset(*block)) continue;
      if (!has_names(*which)) add({.resource = *which}, *block);
      else if (block->kind != YamlNode::Kind::Map) find(block->mark, entry.name + " needs a name and a block", entry.name + " \"NAME\" { policy = \"read\" }");
      for (const YamlNode::Entry& named : block->entries)
        for (const YamlNode* body : blocks_of(named.value)) rule({.resource = *which, .name = named.name, .prefix = prefix}, *body);
    }
  }

 private:
  void rule(AclRule next, const YamlNode& body) {
    const bool service = next.resource == AclResource::Service;
    for (const YamlNode::Entry& part : body.entries)
      if (part.name != "policy" && !(service && part.name == "intentions")) find(part.mark, part.name + " is not a valid field in this rule", {});
    const YamlNode* policy = body.find("policy");
    if (policy == nullptr) return find(body.mark, "the rule has no policy", "{ policy = \"read\" }");
    if (!add(next, *policy) || !service) return;
    next.resource = AclResource::Intention;
    next.access = rules.back().access == AclAccess::Deny ? AclAccess::Deny : AclAccess::Read;
    const YamlNode* intentions = body.find("intentions");
    if (intentions != nullptr && !is_unset(*intentions)) add(std::move(next), *intentions);
    else rules.push_back(std::move(next));
  }

  bool add(AclRule next, const YamlNode& value) {
    const auto access = enum_from_text<AclAccess>(value.scalar);
    if (!access || (*access == AclAccess::List && next.resource != AclResource::Key))
      return find(value.mark, value.describe() + " is not a valid access level", "read, write or deny; key rules also accept list"), false;
    next.access = *access;
    rules.push_back(std::move(next));
    return true;
  }

  void unknown(const YamlNode::Entry& entry) {
    static constexpr std::string_view kKnown[] = {"acl", "agent", "agent_prefix", "event", "event_prefix", "key", "key_prefix", "keyring", "mesh", "node",
                                                  "node_prefix", "operator", "peering", "query", "query_prefix", "service", "service_prefix", "session", "session_prefix"};
    const auto near = near_miss(entry.name, kKnown);
    find(entry.mark, entry.name + " is not a known resource", near ? fmt::format("did you mean {}?", *near) : "");
  }

  void find(YamlMark mark, std::string message, std::string hint) {
    constexpr std::size_t kShown = 5;
    if (findings.size() < kShown) findings.push_back({"Rules", mark, std::move(message), std::move(hint)});
  }
};

// access: to all that is not named in `without`.
AclObjectPtr built_in_policy(std::string_view id, std::string name, std::string description, std::string_view access, std::vector<AclResource> without) {
  AclObject policy{.kind = AclKind::Policy, .id = std::string(id), .name = std::move(name), .description = std::move(description)};
  for (const EnumRow& row : enum_table(AclResource{}).rows) {
    const auto resource = static_cast<AclResource>(row.value);
    if (resource == AclResource::Intention || std::find(without.begin(), without.end(), resource) != without.end()) continue;
    if (!has_names(resource)) policy.text += fmt::format("{} = \"{}\"\n", row.text, access);
    else if (resource == AclResource::Service) policy.text += fmt::format("service_prefix \"\" {{ policy = \"{0}\", intentions = \"{0}\" }}\n", access);
    else policy.text += fmt::format("{}_prefix \"\" {{ policy = \"{}\" }}\n", row.text, access);
  }
  policy.rules = parse_acl_rules(policy.text).value();
  policy.create_index = policy.modify_index = 1;
  return std::make_shared<const AclObject>(std::move(policy));
}

std::vector<AclObjectPtr> make_built_in_acl() {
  AclObject anonymous{.id = std::string(kAnonymousAccessor), .description = "Anonymous Token", .policies = {{.id = std::string(kDiscoveryPolicyId)}}};
  anonymous.create_index = anonymous.modify_index = 1;
  return {std::make_shared<const AclObject>(std::move(anonymous)),
          built_in_policy(kManagementPolicyId, "global-management", "May do everything", "write", {}),
          built_in_policy("00000000-0000-0000-0000-000000000002", "builtin/global-read-only", "May read everything", "read", {}),
          built_in_policy(kDiscoveryPolicyId, "builtin/discovery", "May read what runs where, and how the mesh is set up", "read",
                          {AclResource::Acl, AclResource::Keyring, AclResource::Key, AclResource::Session})};
}

void acl_shape_faults(const AclObject& object, Faults& faults) {
  const bool token = object.kind == AclKind::Token, policy = object.kind == AclKind::Policy;
  if (!object.id.empty() && (!Uuid::parse(object.id).ok() || object.id != fold_name(object.id))) faults.add("the ID must be a lowercase UUID");
  const bool rule = object.kind == AclKind::BindingRule;
  if (!token && !rule && !is_acl_name(object.name)) faults.add("Name: must be 1 to {} letters, digits or - _ . /", kAclNameBytesMax);
  if (const std::string fault = acl_description_fault(object); !fault.empty()) faults.add("Description {}", fault);
  if (object.text.size() > kAclTextBytesMax) faults.add("Rules: exceed {} bytes; split them into several policies", kAclTextBytesMax);
  if (!policy && (!object.text.empty() || !object.datacenters.empty())) faults.add("Rules, Datacenters: valid only in a policy");
  if (token ? !object.name.empty() : !object.roles.empty() || !object.secret_hash.empty() || object.expires_at) faults.add("the request sets a field that is not valid for a {}", enum_text(object.kind));
  const std::size_t longest = std::max({object.policies.size(), object.roles.size(), object.services.size(), object.nodes.size(), object.templated.size()});
  if (policy && longest != 0) faults.add("a policy can grant permissions only through Rules");
  if (object.kind > AclKind::Role && longest != 0) faults.add("an auth method or binding rule cannot have permissions attached");
  login_faults(object, faults);
  faults.at_most("a list", std::max(longest, object.datacenters.size()), kAclListMax);
}

// Identities are templated policies, too.
std::vector<AclTemplatedPolicy> templated_policies_of(const AclObject& object) {
  std::vector<AclTemplatedPolicy> all = object.templated;
  for (const AclServiceIdentity& service : object.services) all.push_back({"builtin/service", {service.name}, service.datacenters});
  for (const AclNodeIdentity& node : object.nodes) {
    all.push_back({"builtin/node", {node.name}, {}});
    if (!node.datacenter.empty()) all.back().datacenters.push_back(node.datacenter);
  }
  return all;
}

bool counts_in(const std::vector<std::string>& datacenters, std::string_view ours) {
  return datacenters.empty() || std::any_of(datacenters.begin(), datacenters.end(), [ours](const std::string& one) { return !one.empty() && same_name(one, ours); });
}

}  // namespace

std::span<const AclObjectPtr> built_in_acl() {
  static const std::vector<AclObjectPtr> all = make_built_in_acl();
  return all;
}

Bytes acl_key(AclKind kind, std::string_view id) { return static_cast<char>(kind) + fold_name(id); }

std::span<const AclTemplate> acl_templates() { return kAclTemplates; }

Result<std::string> render_template(const AclTemplatedPolicy& policy) {
  const auto found = std::find_if(std::begin(kAclTemplates), std::end(kAclTemplates), [&](const AclTemplate& one) { return one.name == policy.name; });
  if (found == std::end(kAclTemplates)) return error(Code::Invalid, "no templated policy \"{}\": /v1/acl/templated-policies lists them", policy.name);
  std::string text(found->text);
  for (std::size_t at = text.find(kTemplateVariable); at != text.npos; at = text.find(kTemplateVariable)) {
    if (!is_acl_name(policy.variables.name)) return error(Code::Invalid, "{} needs a name of letters, digits and - _ . /, not \"{}\"", policy.name, policy.variables.name);
    text.replace(at, kTemplateVariable.size(), policy.variables.name);
  }
  return text;
}

Result<std::vector<AclRule>> parse_acl_rules(std::string_view text) {
  AclRuleReader reader;
  const YamlNode root = parse_hcl(text, "Rules", reader.findings);
  for (const YamlNode::Entry& entry : root.entries) reader.resource(entry);
  if (!reader.findings.empty()) return findings_error(reader.findings);
  return std::move(reader.rules);
}

Result<std::vector<AclRule>> rules_of(const AclObject& object, std::string_view datacenter) {
  Faults faults;
  acl_shape_faults(object, faults);
  if (const std::vector<std::string> found = faults.take(); !found.empty()) return error(Code::Invalid, "{}", fmt::join(found, "; "));
  MESH_TRY(rules, parse_acl_rules(object.text));
  if (!counts_in(object.datacenters, datacenter)) rules.clear();
  for (const AclTemplatedPolicy& policy : templated_policies_of(object)) {
    MESH_TRY(text, render_template(policy));
    MESH_TRY(more, parse_acl_rules(text));
    if (counts_in(policy.datacenters, datacenter)) rules.insert(rules.end(), more.begin(), more.end());
  }
  return rules;
}

}  // namespace mesh::model
