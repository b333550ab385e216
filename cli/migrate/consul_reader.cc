#include "cli/migrate/consul_reader.h"

#include <algorithm>

#include "base/text/base64.h"
#include "cli/client.h"
#include "model/policy/service_intentions.h"

namespace mesh::cli {
namespace {

// An older Consul, or the community edition, does not have the endpoint.
bool lacks_endpoint(const Result<ConsulResponse>& response) {
  return !response.ok() && response.error().code == Code::NotFound;
}

constexpr std::string_view kReplacementCharacter = "\xef\xbf\xbd";  // U+FFFD

Status add_listed_key(KeyMap& keys, const JsonValue& entry) {
  MESH_TRY(value, base64_decode(entry.string_at("Value")));
  add_consul_key(keys, entry, std::move(value));
  return {};
}

}  // namespace

Status ConsulReader::read_settings() {
  MESH_TRY(self, consul_.get("agent/self"));
  const JsonValue& config = self.body.at("DebugConfig");
  const JsonValue& resolver =
      config.find("ACLResolverSettings") != nullptr ? config.at("ACLResolverSettings") : config;
  if (config.find("RaftProtocol") == nullptr || config.find("ACLsEnabled") == nullptr)
    return error(Code::Invalid, "{} is not an agent of Consul 1.5 or later; check --consul", consul_.name());
  ConsulPolicy policy;
  policy.acls_enabled = config.at("ACLsEnabled").boolean() != false;
  // A client's ACL settings can differ from those that the servers enforce.
  if (self.body.at("Config").at("Server").boolean() != true)
    return error(Code::Invalid, "{} is a Consul client; specify the address of a Consul server",
                 consul_.name());
  policy.api_denies = policy.acls_enabled && resolver.string_at("ACLDefaultPolicy") != "allow";
  const std::string traffic = config.string_at("DefaultIntentionPolicy");
  policy.traffic_denies = traffic.empty() ? policy.api_denies : traffic != "allow";
  policy.key_list_policy = policy.acls_enabled && config.at("ACLEnableKeyListPolicy").boolean() == true;
  data_.policy = policy;
  data_.source = consul_.name();
  data_.datacenter = self.body.at("Config").string_at("Datacenter");
  primary_ = config.string_at("PrimaryDatacenter");
  if (version_ != config.string_at("Version")) {
    unknown_kinds_.clear();
    has_read_templates_ = false;
  }
  version_ = config.string_at("Version");
  return policy.acls_enabled ? check_token() : Status();
}

// Consul silently omits what a token cannot read, and a second policy could deny something.
Status ConsulReader::check_token() {
  MESH_TRY(token, consul_.get("acl/token/self"));
  const JsonList& policies = token.body.at("Policies").items();
  if (policies.size() == 1 && policies[0].string_at("ID") == model::kManagementPolicyId &&
      token.body.at("Roles").items().empty())
    return {};
  return error(
      Code::Denied,
      "the Consul token must have the policy global-management and no other; see --consul-token-file");
}

Status ConsulReader::read_keys() {
  MESH_TRY(top, consul_.get("kv/?keys&separator=/"));
  if (data_.keys != nullptr && top.index == data_.key_index) return {};
  MESH_TRY(all, consul_.get("kv/?recurse"));
  KeyMap keys;
  std::map<std::string, std::size_t> ambiguous;
  for (const JsonValue& entry : all.body.items()) {
    if (const std::string name = entry.string_at("Key");
        name.find(kReplacementCharacter) != std::string::npos)
      ++ambiguous[name];
    else
      MESH_TRY_STATUS(add_listed_key(keys, entry));
  }
  MESH_TRY_STATUS(read_ambiguous_keys(ambiguous, keys));
  data_.keys = std::make_shared<const KeyMap>(std::move(keys));
  data_.key_index = all.index;
  return {};
}

// Consul's JSON replaces bytes that are not UTF-8 with U+FFFD, so several keys can be listed under one name.
// Only a key that can be read by that name really has it. The others are added without a name, which the plan
// reports as unsupported.
Status ConsulReader::read_ambiguous_keys(const std::map<std::string, std::size_t>& listed, KeyMap& keys) {
  std::vector<std::string> unreadable;
  for (const auto& [name, count] : listed) {
    auto response = consul_.get("kv/" + url_escape(name, "/"));
    if (!response.ok() && response.error().cause == ErrorCause::UnusablePath) response = ConsulResponse();
    MESH_TRY(exact, std::move(response));
    for (const JsonValue& entry : exact.body.items()) MESH_TRY_STATUS(add_listed_key(keys, entry));
    unreadable.insert(unreadable.end(), count - (keys.contains(name) ? 1U : 0U), name);
  }
  std::size_t number = 0;
  for (const std::string& name : unreadable)
    for (bool added = false; !added;)
      added = keys.try_emplace(fmt::format("{} (#{})", name, ++number)).second;
  return {};
}

// Lists omit secrets, rules and configuration, so each object is read separately.
Status ConsulReader::read_acl(model::AclKind kind, std::string_view list_path, std::string_view id_field) {
  // Tokens then come from the primary, so their policies must too: the local copies may lag or be missing.
  const bool remote =
      !data_.acl_datacenter.empty() && (kind == model::AclKind::Policy || kind == model::AclKind::Role);
  const std::string query = remote ? "?dc=" + url_escape(data_.acl_datacenter) : "";
  auto listed = consul_.get(fmt::format("{}{}", list_path, query));
  // A secondary datacenter without token replication cannot have auth methods or binding rules.
  if (kind == model::AclKind::AuthMethod || kind == model::AclKind::BindingRule) {
    const bool has_no_tokens = failed_with(listed, "Token replication is required");
    data_.acl_datacenter = has_no_tokens ? primary_ : "";
    if (has_no_tokens) listed = ConsulResponse();
  }
  MESH_TRY(list, std::move(listed));
  std::map<std::string, const JsonValue*> known;
  for (const JsonValue& object : data_.acl[kind]) known[object.string_at(id_field)] = &object;
  JsonList objects;
  for (const JsonValue& stub : list.body.items()) {
    const std::string id = stub.string_at(id_field);
    if (const JsonValue* cached = known[id];
        cached != nullptr && cached->unsigned_at("ModifyIndex") == stub.unsigned_at("ModifyIndex")) {
      objects.push_back(*cached);
      continue;
    }
    auto full = consul_.get(fmt::format("acl/{}/{}{}", enum_text(kind), url_escape(id), query));
    if (full.ok() ? full->body.is_null() : failed_with(full, "ACL not found")) continue;  // just deleted
    if (!full.ok()) return full.error();
    objects.push_back(std::move(full->body));
  }
  data_.acl[kind] = std::move(objects);
  return {};
}

Status ConsulReader::read_templates() {
  if (has_read_templates_) return {};
  auto listed = consul_.get("acl/templated-policies");
  if (lacks_endpoint(listed)) listed = ConsulResponse();
  MESH_TRY(list, std::move(listed));
  data_.templates.clear();
  for (const auto& [name, one] : list.body.members()) data_.templates[name] = one.string_at("Template");
  has_read_templates_ = true;
  return {};
}

Status ConsulReader::read_rules() {
  constexpr std::string_view kKinds[] = {"proxy-defaults",
                                         "service-defaults",
                                         "service-resolver",
                                         "service-splitter",
                                         "service-router",
                                         "service-intentions",
                                         "jwt-provider",
                                         "ingress-gateway",
                                         "terminating-gateway",
                                         "api-gateway",
                                         "http-route",
                                         "tcp-route",
                                         "mesh",
                                         "inline-certificate",
                                         "file-system-certificate",
                                         "sameness-group",
                                         "exported-services",
                                         "control-plane-request-limit",
                                         "rate-limit"};
  data_.entries.clear();
  bool has_intentions = false;
  for (const std::string_view kind : kKinds) {
    if (unknown_kinds_.contains(kind)) continue;
    const auto list = consul_.get(fmt::format("config/{}", kind));
    if (!list.ok()) {
      if (!failed_with(list, "invalid config entry kind")) return list.error();
      unknown_kinds_.insert(kind);
      continue;
    }
    const JsonList& entries = list->body.items();
    data_.entries.insert(data_.entries.end(), entries.begin(), entries.end());
    has_intentions = has_intentions || (kind == model::kServiceIntentions && !entries.empty());
  }
  auto listed = has_intentions ? ConsulResponse() : consul_.get("connect/intentions");
  if (failed_with(listed, kConnectDisabled)) listed = ConsulResponse();
  MESH_TRY(intentions, std::move(listed));
  data_.intentions = intentions.body.items();
  MESH_TRY(queries, consul_.get("query"));
  data_.queries = queries.body.items();
  return {};
}

Status ConsulReader::read_nodes() {
  MESH_TRY(nodes, consul_.get("catalog/nodes"));
  MESH_TRY(services, consul_.get("catalog/services"));
  if (const std::pair indexes(nodes.index, services.index); indexes != catalog_indexes_) {
    std::map<std::string, ConsulNode> fresh;
    for (const JsonValue& listed : nodes.body.items()) {
      MESH_TRY(full, consul_.get("catalog/node/" + url_escape(listed.string_at("Node"))));
      if (full.body.is_null()) continue;
      ConsulNode& node = fresh[listed.string_at("Node")];
      node.node = full.body.at("Node");
      for (const auto& [id, service] : full.body.at("Services").members()) node.services.push_back(service);
    }
    data_.nodes = std::move(fresh);
    catalog_indexes_ = indexes;
  }
  // Checks come last, so that a new instance is never copied without its checks.
  MESH_TRY(checks, consul_.get("health/state/any"));
  for (auto& [name, node] : data_.nodes) node.checks.clear();
  for (const JsonValue& check : checks.body.items())
    if (const auto node = data_.nodes.find(check.string_at("Node")); node != data_.nodes.end())
      node->second.checks.push_back(check);
  // An agent that left during these reads has no checks, and would pass for a healthy external node.
  if (std::ranges::none_of(data_.nodes, [](const auto& node) { return node.second.checks.empty(); }))
    return {};
  MESH_TRY(remaining, consul_.get("catalog/nodes"));
  std::set<std::string> names;
  for (const JsonValue& listed : remaining.body.items()) names.insert(listed.string_at("Node"));
  std::erase_if(data_.nodes, [&names](const auto& node) { return !names.contains(node.first); });
  return {};
}

Status ConsulReader::read_all() {
  using model::AclKind;
  MESH_TRY_STATUS(read_settings());
  if (data_.policy->acls_enabled) {
    // An object is read before those that it links to, so a new deny policy cannot be missed.
    MESH_TRY_STATUS(read_acl(AclKind::Token, "acl/tokens", "AccessorID"));
    MESH_TRY_STATUS(read_acl(AclKind::BindingRule, "acl/binding-rules", "ID"));
    MESH_TRY_STATUS(read_acl(AclKind::AuthMethod, "acl/auth-methods", "Name"));
    MESH_TRY_STATUS(read_acl(AclKind::Role, "acl/roles", "ID"));
    MESH_TRY_STATUS(read_acl(AclKind::Policy, "acl/policies", "ID"));
    MESH_TRY_STATUS(read_templates());
  }
  MESH_TRY_STATUS(read_rules());
  MESH_TRY_STATUS(read_keys());
  return read_nodes();
}

void ConsulReader::read_inventory() {
  ConsulInventory found;
  const auto read = [&](std::string_view path) {
    auto response = consul_.get(path);
    if (response.ok()) return std::move(response->body);
    if (!lacks_endpoint(response) && !failed_with(response, kConnectDisabled) &&
        !failed_with(response, "peering must be enabled"))
      found.errors.push_back(response.error().message);
    return JsonValue();
  };
  const JsonValue datacenters = read("catalog/datacenters");
  for (const JsonValue& name : datacenters.items()) found.datacenters.emplace(name.string().value_or(""));
  const JsonValue peerings = read("peerings");
  for (const JsonValue& peering : peerings.items()) found.peerings.insert(peering.string_at("Name"));
  for (const char* kind : {"namespace", "partition"}) {
    const JsonValue tenants = read(fmt::format("{}s", kind));
    for (const JsonValue& tenant : tenants.items())
      if (const std::string name = tenant.string_at("Name"); name != "default")
        found.tenants.insert(fmt::format("{} {}", kind, name));
  }
  found.sessions = read("session/list").items().size();
  const JsonValue ca = read("connect/ca/configuration");
  found.ca_provider = ca.string_at("Provider");
  found.leaf_ttl = consul_leaf_ttl(ca);
  data_.inventory = std::move(found);
}

}  // namespace mesh::cli
