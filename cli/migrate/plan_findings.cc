#include "cli/migrate/plan_findings.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "base/schema/message_json.h"
#include "cli/migrate/mirror.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

// Whether Consul's JSON gives the field a value.
bool is_given(const JsonValue& object, std::string_view name) {
  const JsonValue& value = object.at(name);
  return value.boolean().value_or(false) || value.real().value_or(0) != 0 ||
         !value.string().value_or("").empty() || !value.items().empty() || !value.members().empty();
}

// The rule of one policy that decides access to a node: an exact one, or else the longest prefix.
const model::AclRule* node_rule_for(const std::vector<model::AclRule>& rules, const std::string& node) {
  const auto rank = [](const model::AclRule& rule) { return std::pair(!rule.prefix, rule.name.size()); };
  const model::AclRule* best = nullptr;
  for (const model::AclRule& rule : rules) {
    const bool matches = rule.prefix ? node.starts_with(rule.name) : node == rule.name;
    if (rule.resource != model::AclResource::Node || !matches) continue;
    if (best == nullptr || rank(rule) > rank(*best) ||
        (rank(rule) == rank(*best) && rule.access == model::AclAccess::Deny))
      best = &rule;
  }
  return best;
}

bool denies_node(const std::vector<model::AclRule>& rules, const std::string& node) {
  const model::AclRule* rule = node_rule_for(rules, node);
  return rule != nullptr && rule->access == model::AclAccess::Deny;
}

class ChangeReport {
 public:
  ChangeReport(const ConsulData& data, const std::string& datacenter, Converted& out)
      : data_(data), datacenter_(datacenter), out_(out) {}

  void cluster(const ConsulInventory& inventory);
  void federation(const ConsulInventory& inventory);
  void permissions();
  void dropped_rule_fields();
  void nodes();
  void exposed_copies();
  void proxies();

 private:
  void note(std::string object, std::string message) {
    out_.report(MigrationSeverity::Note, std::move(object), std::move(message));
  }
  void dropped_fields(const std::string& object, const JsonValue& json,
                      std::initializer_list<std::string_view> names);
  void dropped_acl_fields(model::AclKind kind, const JsonValue& json);
  void remote_routes(const std::string& name, const model::ConfigEntry& entry);
  void agent(const std::string& name, const std::vector<model::AclRule>& rules);
  void external_node(const std::string& name, const ConsulNode& node);
  [[nodiscard]] std::vector<model::AclRule> restrictions_on_nodes() const;

  const ConsulData& data_;
  const std::string& datacenter_;
  Converted& out_;
};

void ChangeReport::cluster(const ConsulInventory& inventory) {
  for (const std::string& tenant : inventory.tenants)
    out_.report(MigrationSeverity::Unsupported, tenant, "only the default one is read, so its data is lost");
  for (const std::string& failure : inventory.errors) note("incomplete plan", failure);
  note("servers",
       "Consul's servers, autopilot settings and gossip keys are not copied; the service consul will list "
       "the mesh's servers");
  note("indexes", "only keys keep their indexes, and intentions get new timestamps");
  note("events", "past events are not copied, and a new event reaches only the hosts of its own system");
  if (inventory.sessions != 0)
    note("sessions", fmt::format("{} not copied; applications must create new ones after the cutover",
                                 inventory.sessions));
  if (!inventory.ca_provider.empty())
    note("CA", fmt::format("the CA (provider {}) is not copied, so the roots, the trust domain and virtual "
                           "IPs change; to use your own CA, run 'meshctl ca rotate --certificate'",
                           inventory.ca_provider));
  if (!inventory.leaf_ttl.empty())
    note("LeafCertTTL",
         fmt::format("Consul's {} is not copied, and service certificates last 168h by default; "
                     "to shorten that, set it with PUT /v1/connect/ca/configuration",
                     inventory.leaf_ttl));
  for (const std::string& peering : inventory.peerings)
    note("peering " + peering,
         "it is not copied, and neither are its imported services; migrate the peer too, then create the "
         "peering under the same name");
}

void ChangeReport::federation(const ConsulInventory& inventory) {
  bool federated = false;
  for (const std::string& other : inventory.datacenters) {
    if (other.empty() || model::same_name(other, datacenter_)) continue;
    federated = true;
    note("datacenter " + other,
         fmt::format("WAN federation is not copied; on moved hosts, ?dc={0}, DNS names and failover in {0} "
                     "fail until it has its own mesh, peered as a sibling named {0}; requests with a token "
                     "then also need 'meshctl peer update --role', and local tokens get no access",
                     other));
  }
  if (federated)
    note("replication",
         "each mesh gets its own copy of global tokens, policies, roles, intentions and entries; after the "
         "cutover, repeat every change and revocation in each mesh, and leave the primary's Consul servers "
         "running until every datacenter has cut over");
  if (!data_.acl_datacenter.empty())
    note("tokens", fmt::format("this datacenter stores none, so global tokens, policies and roles are read "
                               "from {}; its local tokens and auth methods are not copied",
                               data_.acl_datacenter));
  for (const auto& [name, item] : out_.items)
    if (item.entry) remote_routes(name, *item.entry);
}

void ChangeReport::remote_routes(const std::string& name, const model::ConfigEntry& entry) {
  std::set<std::string> sites{entry.redirect.datacenter, entry.redirect.peer};
  for (const auto& [subset, failover] : entry.failover) {
    sites.insert(failover.datacenters.begin(), failover.datacenters.end());
    for (const model::ServiceTarget& target : failover.targets)
      sites.insert({target.datacenter, target.peer});
  }
  sites.erase("");
  sites.erase(datacenter_);
  if (!sites.empty())
    note(name, fmt::format("it routes to {} once peerings with those names exist", fmt::join(sites, ", ")));
}

void ChangeReport::permissions() {
  if (data_.policy && !data_.policy->api_denies)
    note(
        "default allow",
        "even in an open mesh, certificates, agent tokens, the log, the keyring, operator writes and entries "
        "that distribute keys need a token with an explicit rule");
  if (data_.acl.empty()) return;
  note("local operators",
       "root and the group mesh need no token on an agent's Unix socket, and have every permission on a "
       "server; agent recovery tokens stop working");
  note("permissions",
       "some requests need more than in Consul: agent/host and agent/monitor (agent:write), reading "
       "gateway, proxy-defaults and mesh entries (mesh:read), intention checks (intention:read), prepared "
       "queries by ID or with acl:write alone (query rules), CA changes and peering (acl:write)");
}

void ChangeReport::dropped_fields(const std::string& object, const JsonValue& json,
                                  std::initializer_list<std::string_view> names) {
  for (const std::string_view name : names)
    if (is_given(json, name)) note(object, fmt::format("{} is not copied", name));
}

void ChangeReport::dropped_acl_fields(model::AclKind kind, const JsonValue& json) {
  using model::AclKind;
  const std::string name = json.string_at("Name");
  const std::string id = kind == AclKind::AuthMethod ? derived_id(name)
                         : kind == AclKind::Token    ? json.string_at("AccessorID")
                                                     : json.string_at("ID");
  const std::string label = fmt::format("{} {}", enum_text(kind), name.empty() ? id : name);
  const std::string method = json.string_at("AuthMethod");
  const bool lost_method = !method.empty() && !out_.items.contains("auth-method " + derived_id(method));
  if (lost_method && kind == AclKind::BindingRule)
    note(label, fmt::format("not copied, because the auth method {} is not", method));
  const auto copy = out_.items.find(fmt::format("{} {}", enum_text(kind), model::fold_name(id)));
  if (copy == out_.items.end()) return;
  if (lost_method)
    note(label, fmt::format("the auth method {} is not copied, so this token cannot log out; delete it when "
                            "it is no longer used",
                            method));
  if (copy->second.acl->description != json.string_at("Description"))
    note(label, "its Description is truncated, or its control characters are replaced");
  dropped_fields(label, json, {"TokenNameFormat"});
  dropped_fields(label, json.at("Config"), {"ExpirationLeeway", "NotBeforeLeeway"});
}

void ChangeReport::dropped_rule_fields() {
  for (const auto& [kind, objects] : data_.acl)
    for (const JsonValue& json : objects) dropped_acl_fields(kind, json);
  for (const JsonValue& json : data_.intentions)
    dropped_fields(
        fmt::format("intention {} -> {}", json.string_at("SourceName"), json.string_at("DestinationName")),
        json, {"DefaultAddr", "DefaultPort"});
  for (const auto& [name, item] : out_.items)
    if (item.query && item.query->selection.near == "_ip")
      note("query " + item.query->name, "Near _ip sorts by distance from the agent instead of the client");
}

// The rules that can withhold access to a node because of its name.
std::vector<model::AclRule> ChangeReport::restrictions_on_nodes() const {
  using model::AclResource;
  std::vector<model::AclRule> found;
  for (const auto& [name, item] : out_.items) {
    if (!item.acl || item.acl->kind != model::AclKind::Policy) continue;
    const auto rules = model::rules_of(*item.acl, datacenter_);
    for (const model::AclRule& rule : rules.value())  // validated by convert_rules()
      if (!rule.name.empty() && rule.access != model::AclAccess::Write &&
          (rule.resource == AclResource::Node || rule.resource == AclResource::Session ||
           rule.resource == AclResource::Agent))
        found.push_back(rule);
  }
  return found;
}

void ChangeReport::agent(const std::string& name, const std::vector<model::AclRule>& rules) {
  const auto covers = [&name](const model::AclRule& rule) {
    return rule.prefix ? name.starts_with(rule.name) : name == rule.name;
  };
  if (model::is_agent_name(name)) return;
  if (std::ranges::any_of(rules, covers))
    out_.report(MigrationSeverity::Blocker, "node " + name,
                fmt::format("an agent cannot keep this name, so the rules that restrict it would stop "
                            "applying; rename the node and its rules in Consul ({})",
                            model::kAgentNameRule));
  else
    note("node " + name,
         "an agent cannot keep this name, so the host joins under its hostname or --node; its DNS name "
         "changes, and rules for this name stop granting access");
}

void ChangeReport::external_node(const std::string& name, const ConsulNode& node) {
  dropped_fields("node " + name, node.node, {"Locality"});
  for (const JsonValue& service : node.services) {
    const std::string label = fmt::format("instance {} on {}", service.string_at("ID"), name);
    dropped_fields(label, service, {"SocketPath", "Locality"});
    dropped_fields(label, service.at("Connect"), {"Native"});
  }
  for (const JsonValue& check : node.checks) {
    if (!is_given(check, "Definition")) continue;
    const auto definition = from_json<model::CheckDefinition>(check.at("Definition"), {.allow_idle = true});
    if (!definition.ok())
      note(fmt::format("check {} on {}", check.string_at("CheckID"), name),
           "its Definition is not copied: " + definition.error().message);
  }
}

void ChangeReport::nodes() {
  const std::vector<model::AclRule> rules = restrictions_on_nodes();
  bool has_agents = false;
  for (const auto& [name, node] : data_.nodes) {
    if (is_given(node.node.at("Meta"), model::kMigrationMeta)) continue;
    const bool is_agent = has_consul_agent(node);
    has_agents = has_agents || is_agent;
    is_agent ? agent(name, rules) : external_node(name, node);
  }
  if (has_agents)
    note("hosts",
         "each gets a new node ID and coordinates, and failed agents are dropped at the cutover; this plan "
         "cannot see their files, so review 'meshctl config import' on each host for watches, agent tokens "
         "and other settings");
}

// Another policy of a token may grant access to the copies, so the policy that hides a host must hide them
// too.
void ChangeReport::exposed_copies() {
  if (!data_.policy) return;  // a snapshot's agents are not mirrored
  for (const auto& [key, item] : out_.items) {
    if (!item.acl || item.acl->kind != model::AclKind::Policy) continue;
    const auto rules = model::rules_of(*item.acl, datacenter_).value();  // validated by convert_rules()
    for (const model::AclRule& rule : rules) {
      if (rule.resource != model::AclResource::Node || rule.prefix || rule.access != model::AclAccess::Deny)
        continue;
      const auto node = data_.nodes.find(rule.name);
      if (node == data_.nodes.end() || !has_consul_agent(node->second)) continue;
      std::vector<std::string> exposed = copy_names(rule.name);
      std::erase_if(exposed, [&rules](const std::string& copy) { return denies_node(rules, copy); });
      if (!exposed.empty())
        out_.report(
            MigrationSeverity::Blocker, "node " + rule.name,
            fmt::format("the policy {} denies it, but not the copies that stand for it while it moves; "
                        "in Consul, add deny rules for the nodes {} to that policy",
                        item.acl->name, fmt::join(exposed, ", ")));
    }
  }
}

void ChangeReport::proxies() {
  std::map<std::string, std::set<std::string>> by_kind;
  for (const auto& [name, node] : data_.nodes)
    for (const JsonValue& service : node.services)
      if (const std::string kind = service.string_at("Kind"); !kind.empty())
        by_kind[kind].insert(service.string_at("Service"));
  for (const auto& [kind, services] : by_kind) {
    const char* replacement = kind == "connect-proxy"
                                  ? "the agent proxies every service and opens its upstreams"
                              : kind == "mesh-gateway" ? "the mesh's servers act as mesh gateways"
                              : kind == "terminating-gateway"
                                  ? "register the service with kind: terminating-gateway on a moved host"
                                  : "add an ingress listener to the service on a moved host";
    note(kind + " instances",
         fmt::format("Envoy is not used, so {} are not copied; {}", fmt::join(services, ", "), replacement));
  }
}

}  // namespace

void report_changes(const ConsulData& data, const ConsulInventory& inventory, const std::string& datacenter,
                    Converted& out) {
  ChangeReport report(data, datacenter, out);
  report.cluster(inventory);
  report.federation(inventory);
  report.permissions();
  report.dropped_rule_fields();
  report.nodes();
  report.exposed_copies();
  report.proxies();
}

}  // namespace mesh::cli
