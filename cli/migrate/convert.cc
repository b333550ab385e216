#include "cli/migrate/convert.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "base/text/utf8.h"
#include "base/uuid.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/acl/login.h"
#include "model/config/unsupported_fields.h"
#include "model/names.h"
#include "model/plan/config_entries.h"
#include "model/policy/authorize.h"
#include "model/policy/intention_check.h"
#include "model/policy/rule_source.h"
#include "model/policy/service_intentions.h"
#include "model/routing/entry_json.h"
#include "model/routing/gateway.h"
#include "net/crypto/crypto.h"
#include "net/oidc/discovery.h"
#include "net/tls/identity.h"

namespace mesh::cli {

MESH_ENUM_TABLE(MigrationSeverity, MESH_MIGRATION_SEVERITY_VALUES)
MESH_MESSAGE_TABLE(MigrationFinding, MESH_MIGRATION_FINDING_FIELDS)

namespace {

using model::AclKind;

// An unknown field that has a value might be a restriction, so it is an error.
template <Message M>
Result<M> read_strictly(const JsonValue& json) {
  return from_json<M>(json_without(json, {"Hash", "CreateIndex", "ModifyIndex"}),
                      {.refuse_unknown = true, .allow_idle = true});
}

bool is_built_in_policy(std::string_view id) {
  const auto all = model::built_in_acl();
  return std::any_of(all.begin(), all.end(),
                     [id](const auto& one) { return one->kind == AclKind::Policy && one->id == id; });
}

// Reads a token, policy or role without the fields that only tokens have.
Result<model::AclObject> convert_permissions(const JsonValue& json) {
  JsonList templated;
  for (const JsonValue& one : json.at("TemplatedPolicies").items())
    templated.push_back(json_without(one, {"TemplateID"}));
  return read_strictly<model::AclObject>(
      json_with(json, "TemplatedPolicies", JsonValue(std::move(templated))));
}

Result<model::AclObject> convert_token(const JsonValue& json) {
  if (!json.string_at("Rules").empty())
    return error(
        Code::Invalid,
        "a legacy token with embedded rules; upgrade it with 'consul acl token update -upgrade-legacy'");
  const std::string secret = json.string_at("SecretID");
  if (secret.empty() || secret == "<hidden>")
    return error(Code::Invalid, "Consul did not disclose the secret");
  MESH_TRY(token, convert_permissions(json_without(json, {"SecretID", "Type", "Legacy", "ExpirationTTL"})));
  if (token.id != model::kAnonymousAccessor) token.secret_hash = net::sha256(secret);
  token.created_at = parse_time(json.string_at("CreateTime")).value_or(WallTime());
  return token;
}

Result<model::AclObject> convert_login(AclKind kind, const JsonValue& json, const Converted& out) {
  model::AclObject object{.description = json.string_at("Description")};
  if (kind == AclKind::BindingRule) {
    MESH_TRY(binding,
             read_strictly<model::BindingRule>(json_without(json, {"ID", "Description", "AuthMethod"})));
    object.id = json.string_at("ID");
    object.auth_method = json.string_at("AuthMethod");
    object.binding = std::move(binding);
    return object;
  }
  const bool is_oidc = json.string_at("Type") == "oidc";
  if (json.string_at("Type") != "jwt" && !is_oidc)
    return error(Code::Invalid, "only auth methods of type jwt and oidc are supported");
  if (is_oidc && !out.accepts_oidc) return error(Code::Invalid, "to copy type oidc, first upgrade all hosts");
  const JsonValue config = json_without(
      json.at("Config"), {"ExpirationLeeway", "NotBeforeLeeway", "VerboseOIDCLogging", "OIDCClientUsePKCE"});
  if (is_oidc)
    MESH_TRY_STATUS(net::oidc_url(config.string_at("OIDCDiscoveryURL")).context("OIDCDiscoveryURL"));
  for (const JsonValue& uri : config.at("AllowedRedirectURIs").items())
    MESH_TRY_STATUS(net::HttpUrl::parse(uri.string().value_or(""), net::HttpUrl::Schemes::HttpAndHttps)
                        .context("AllowedRedirectURIs"));
  MESH_TRY(method, read_strictly<model::AuthMethod>(json_with(
                       json_without(json, {"Name", "Description", "TokenNameFormat"}), "Config", config)));
  object.name = json.string_at("Name");
  object.id = derived_id(object.name);
  object.method = std::move(method);
  return object;
}

const model::AclObject* converted_method(const Converted& out, const std::string& name) {
  const auto found = out.items.find("auth-method " + derived_id(name));
  return found == out.items.end() ? nullptr : &*found->second.acl;
}

Result<model::AclObject> convert_acl(AclKind kind, const JsonValue& json, const Converted& out) {
  constexpr std::size_t kDescriptionBytes = 256;
  MESH_TRY(object, kind == AclKind::Token ? convert_token(json)
                   : kind > AclKind::Role ? convert_login(kind, json, out)
                                          : convert_permissions(json));
  object.kind = kind;
  object.id = model::fold_name(object.id);
  if (object.id.empty()) return error(Code::Invalid, "it has no ID");
  object.description = printable(cut_text(object.description, kDescriptionBytes));
  // Snapshots retain links to deleted objects, which the API omits.
  std::erase_if(object.policies, [&](const auto& link) {
    return !is_built_in_policy(link.id) && !out.items.contains("policy " + link.id);
  });
  std::erase_if(object.roles, [&](const auto& link) { return !out.items.contains("role " + link.id); });
  for (auto* links : {&object.policies, &object.roles})
    for (model::AclLink& link : *links) link.name.clear();
  const model::AclObject* method = converted_method(out, object.auth_method);
  if (method == nullptr) object.auth_method.clear();
  if (method != nullptr && object.binding)
    MESH_TRY_STATUS(model::check_selector(method->method->config, object.binding->selector));
  MESH_TRY_STATUS(model::rules_of(object, {}));
  return object;
}

void add_acl(const ConsulData& data, AclKind kind, const JsonValue& json, WallTime now, Converted& out) {
  const std::string id = json.string_at(kind == AclKind::Token ? "AccessorID" : "ID");
  if (kind == AclKind::Policy && is_built_in_policy(id)) return;
  if (kind == AclKind::BindingRule && converted_method(out, json.string_at("AuthMethod")) == nullptr) return;
  const bool anonymous = kind == AclKind::Token && id == model::kAnonymousAccessor;
  auto object = convert_acl(kind, json, out);
  if (!object.ok()) {
    const bool only_grants = kind == AclKind::AuthMethod || (kind == AclKind::Token && !anonymous);
    const std::string name = json.string_at("Name");
    return out.report(only_grants ? MigrationSeverity::Unsupported : MigrationSeverity::Blocker,
                      fmt::format("{} {}", enum_text(kind), name.empty() ? id : name),
                      object.error().message);
  }
  constexpr std::size_t kStrongSecretLength = 22;  // 128 bits in base64
  if (kind == AclKind::Token && !anonymous && !object->has_expired(now) &&
      json.string_at("SecretID").size() < kStrongSecretLength)
    out.report(MigrationSeverity::Note, "token " + id,
               "its secret is weak, and every agent holds its hash; replace the token");
  // In an open Consul the anonymous token needs no policy, and copying it would disable DNS in a closed mesh.
  const bool unrestricted = anonymous && data.policy && !data.policy->api_denies &&
                            object->policies.empty() && object->roles.empty();
  if (!unrestricted && !object->has_expired(now))
    out.add({.acl = std::move(*object), .secret = anonymous ? "" : json.string_at("SecretID")});
}

void add_intention(const std::string& source, const std::string& destination, Result<model::Intention> rule,
                   Converted& out) {
  const std::string name = fmt::format("intention {} -> {}", rule.ok() ? rule->source : source, destination);
  Status valid = rule.ok() ? model::check_rule(*rule) : rule.error();
  if (valid.ok() && model::is_node_source(source))
    valid = error(Code::Invalid, "in the mesh this source would mean a host");
  if (valid.ok() && model::RuleSource::parse(source).is_qualified())
    valid = error(Code::Invalid, "in the mesh this source would mean a peer's service");
  if (valid.ok()) valid = model::prepare_write(*rule, nullptr);
  if (!valid.ok()) return out.report(MigrationSeverity::Blocker, name, valid.error().message);
  if (rule->id.empty()) rule->id = derived_id(name);
  out.add({.intention = std::move(*rule)});
}

Result<model::Intention> convert_legacy_intention(const JsonValue& json) {
  MESH_TRY(site, read_strictly<model::IntentionSource>(JsonValue(JsonMembers{
                     {"Peer", json.at("SourcePeer")}, {"SamenessGroup", json.at("SourceSamenessGroup")}})));
  MESH_TRY(rule, read_strictly<model::Intention>(json_without(
                     json, {"DefaultAddr", "DefaultPort", "SourcePeer", "SourceSamenessGroup"})));
  const model::RuleSource source{rule.source, site.peer, site.sameness_group};
  MESH_TRY(qualified, source.text());
  rule.source = std::move(qualified);
  return rule;
}

void add_legacy_intention(JsonValue json, Converted& out) {
  const std::string source = json.string_at("SourceName"), destination = json.string_at("DestinationName");
  for (const char* name : {"SourceNS", "DestinationNS", "SourcePartition", "DestinationPartition"})
    if (json.string_at(name) == "default" || json.string_at(name) == "*") json = json_without(json, {name});
  if (json.string_at("SourceType") == "consul") json = json_without(json, {"SourceType"});
  add_intention(source, destination, convert_legacy_intention(json), out);
}

// Consul ranks `* -> default/*` above `web -> */*`. Without namespaces, their order would be reversed.
void check_namespace_precedence(const JsonList& intentions, Converted& out) {
  const auto is_catch_all = [](const JsonValue& rule) {
    return rule.string_at("SourceName") == "*" && rule.string_at("DestinationName") == "*" &&
           rule.string_at("DestinationNS") != "*";
  };
  const auto catch_all = std::find_if(intentions.begin(), intentions.end(), is_catch_all);
  if (catch_all == intentions.end()) return;
  for (const JsonValue& rule : intentions)
    if (rule.string_at("DestinationNS") == "*" && rule.string_at("Action") != catch_all->string_at("Action"))
      out.report(MigrationSeverity::Blocker, fmt::format("intention {} -> */*", rule.string_at("SourceName")),
                 "* -> * overrides it in Consul, but would not in the mesh; delete it");
}

Result<model::Intention> convert_source(const JsonValue& entry_json, const JsonValue& json) {
  MESH_TRY(entry, read_strictly<model::ServiceIntentions>(entry_json));
  MESH_TRY(source, read_strictly<model::IntentionSource>(json));
  MESH_TRY(rule, model::intention_of(entry, source));
  rule.id = json.string_at("LegacyID");
  for (const auto& [key, value] : json.at("LegacyMeta").members())
    rule.meta[key] = value.string().value_or("");
  return rule;
}

void add_service_intentions(const JsonValue& json, Converted& out) {
  const JsonValue entry = json_without(json, {"Sources"});
  const std::string destination = json.string_at("Name");
  std::uint64_t position = 0;
  for (const JsonValue& source : json.at("Sources").items()) {
    Result<model::Intention> rule = convert_source(entry, source);
    if (rule.ok()) rule->position = position += model::kSourcePositionGap;
    add_intention(source.string_at("Name"), destination, std::move(rule), out);
  }
}

// Without these fields, a route or a plaintext listener is lost but nobody gains access. The rest of the
// entry is copied, because it may have restrictions.
JsonValue without_skippable_fields(JsonValue json, const std::string& name, Converted& out) {
  const bool permissive = json.string_at("MutualTLSMode") == "permissive";
  const bool external = !json.string_at("ExternalSNI").empty();
  const bool destination = json.at("Destination").is_object();
  for (const auto& [field, is_set] :
       {std::pair("MutualTLSMode", permissive), std::pair("ExternalSNI", external),
        std::pair("Destination", destination)}) {
    if (!is_set) continue;
    out.report(MigrationSeverity::Unsupported, name,
               fmt::format("{} is not supported, so the entry is copied without it; {}", field,
                           model::entry_field_replacement(model::ConfigEntry::table(), field)));
    json = json_without(json, {field});
  }
  return json;
}

void add_config_entry(const JsonValue& json, Converted& out) {
  const std::string kind = json.string_at("Kind");
  if (kind == model::kServiceIntentions) return add_service_intentions(json, out);
  if (kind == "bound-api-gateway") return;  // Consul derives it from the other entries
  const std::string name = fmt::format("entry {}/{}", kind, json.string_at("Name"));
  if (kind == enum_text(model::ConfigKind::InlineCertificate)) {
    // The leader would reject the whole batch for one unusable pair.
    const auto pair = net::TlsIdentity::from_pem(json.string_at("Certificate"), json.string_at("PrivateKey"),
                                                 net::TlsWorld::Outside);
    if (!pair.ok())
      return out.report(MigrationSeverity::Unsupported, name,
                        "Certificate and PrivateKey are not a usable pair: " + pair.error().message);
  }
  if (!model::config_kind(kind).ok())
    return out.report(MigrationSeverity::Unsupported, name, "the mesh has no entries of this kind");
  std::vector<std::string> ignored;
  auto entry =
      model::read_entry(without_skippable_fields(json_without(json, {"Status", "Hash"}), name, out), ignored);
  for (const std::string& field : ignored)
    out.report(MigrationSeverity::Note, name, field + " has no effect");
  if (kind == enum_text(model::ConfigKind::ExportedServices))
    out.report(MigrationSeverity::Note, name,
               "create the peerings again under the same names; their callers need intentions");
  if (entry.ok() && kind == "mesh") entry->name = kind;  // Consul omits its fixed name
  const std::string problem = entry.ok()
                                  ? fmt::format("{}", fmt::join(model::config_entry_faults(*entry), "; "))
                                  : entry.error().message;
  // An ingress-gateway only opens listeners.
  const bool can_skip = kind == enum_text(model::ConfigKind::IngressGateway);
  problem.empty()
      ? out.add({.entry = std::move(*entry)})
      : out.report(can_skip ? MigrationSeverity::Unsupported : MigrationSeverity::Blocker, name, problem);
}

std::set<std::string> services_without_connect(const ConsulData& data) {
  std::set<std::string> plain, connected;
  for (const auto& [node_name, node] : data.nodes) {
    for (const JsonValue& service : node.services) {
      const std::string name = model::fold_name(service.string_at("Service"));
      if (service.at("Connect").at("Native").boolean() == true) connected.insert(name);
      connected.insert(model::fold_name(service.at("Proxy").string_at("DestinationServiceName")));
      if (service.string_at("Kind").empty()) plain.insert(name);
    }
  }
  std::erase_if(plain, [&connected](const std::string& name) { return connected.contains(name); });
  return plain;
}

// In Consul, an ingress-gateway's `*` reaches only Connect services. In the mesh, every service is one.
void skip_widening_wildcards(const ConsulData& data, Converted& out) {
  std::vector<model::ConfigEntry> entries;
  for (const auto& [name, item] : out.items)
    if (item.entry) entries.push_back(*item.entry);
  for (const model::ConfigEntry& gateway : entries) {
    if (std::ranges::none_of(gateway.listeners, model::has_wildcard)) continue;
    const model::Catalog catalog = catalog_of(entries, data.datacenter);
    std::set<std::string> exposed;
    for (const std::string& service : services_without_connect(data))
      for (const model::GatewayListener& listener : gateway.listeners)
        if (wildcard_covers(catalog, listener, service)) exposed.insert(service);
    if (exposed.empty()) continue;
    const std::string name = item_name({.entry = gateway});
    out.items.erase(name);
    out.report(
        MigrationSeverity::Unsupported, name,
        fmt::format("the service * would also expose {}, which Consul does not because they have no sidecar; "
                    "list the services by name, or write the entry in the mesh if intentions protect these",
                    fmt::join(exposed, ", ")));
  }
}

void add_prepared_query(const JsonValue& json, Converted& out) {
  const std::string name = "query " + json.string_at(json.string_at("Name").empty() ? "ID" : "Name");
  if (!json.string_at("Session").empty())
    return out.report(MigrationSeverity::Note, name, "not copied, because it ends with its session");
  auto query = read_strictly<model::PreparedQuery>(json_without(json, {"Token"}));
  const Status valid = query.ok() ? model::check_query(*query) : query.error();
  if (!valid.ok()) return out.report(MigrationSeverity::Unsupported, name, valid.error().message);
  if (const std::string token = json.string_at("Token"); !token.empty())
    query->token_hash = net::sha256(token);
  if (query->selection.failover != model::QueryFailover{})
    out.report(MigrationSeverity::Note, name, "it fails over once peerings with those names exist");
  out.add({.query = std::move(*query), .secret = json.string_at("Token")});
}

}  // namespace

std::string derived_id(std::string_view name) {
  const Bytes hash = net::sha256(model::fold_name(name));
  Uuid::Raw raw{};
  std::copy_n(hash.begin(), raw.size(), raw.begin());
  return Uuid::from_random(raw).to_string();
}

std::string item_name(const model::MigrationItem& item) {
  if (item.acl) return fmt::format("{} {}", enum_text(item.acl->kind), item.acl->id);
  if (item.intention)
    return model::fold_name(
        fmt::format("intention {} -> {}", item.intention->source, item.intention->destination));
  if (item.entry) return "entry " + model::fold_name(model::config_name(item.entry->kind, item.entry->name));
  return item.query ? "query " + item.query->id : "node " + model::fold_name(item.node->node.name);
}

void Converted::add(model::MigrationItem item) {
  const std::string name = item_name(item);
  if (const Bytes encoded = encode(item);
      encoded.size() > kMigrationBatchBytes || !decode<model::MigrationItem>(encoded).ok())
    return report(item.node ? MigrationSeverity::Unsupported : MigrationSeverity::Blocker, name,
                  "it is too large or contains invalid text");
  if (!items.emplace(name, std::move(item)).second)
    report(MigrationSeverity::Blocker, name,
           "Consul has two that differ only in case or namespace; delete one");
}

void Converted::report(MigrationSeverity severity, std::string object, std::string message) {
  findings.push_back({severity, std::move(object), std::move(message)});
}

const MigrationFinding* Converted::first(MigrationSeverity severity) const {
  const auto found = std::find_if(findings.begin(), findings.end(),
                                  [severity](const auto& one) { return one.severity == severity; });
  return found == findings.end() ? nullptr : &*found;
}

void convert_rules(const ConsulData& data, WallTime now, Converted& out) {
  for (const AclKind kind :
       {AclKind::Policy, AclKind::Role, AclKind::AuthMethod, AclKind::BindingRule, AclKind::Token})
    if (const auto list = data.acl.find(kind); list != data.acl.end())
      for (const JsonValue& json : list->second) add_acl(data, kind, json, now, out);
  for (const JsonValue& json : data.intentions) add_legacy_intention(json, out);
  check_namespace_precedence(data.intentions, out);
  for (const JsonValue& json : data.entries) add_config_entry(json, out);
  skip_widening_wildcards(data, out);
  for (const JsonValue& json : data.queries) add_prepared_query(json, out);
}

std::string escape_invalid_utf8(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const std::size_t size = utf8_length(text);
    if (size == 0)
      out += fmt::format("\\x{:02x}", static_cast<unsigned char>(text.front()));
    else
      out += text.substr(0, size);
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
  return out;
}

std::string key_problem(const model::KvEntry& entry) {
  if (entry.key.empty() || !is_utf8(entry.key)) return "the name is empty or not UTF-8";
  if (const std::string fault = model::text_fault(entry.key, model::kKvKeyMax); !fault.empty())
    return "the name " + fault;
  if (entry.value.size() > model::kKvValueMax)
    return fmt::format("the value exceeds {} KiB", model::kKvValueMax >> 10);
  return entry.modify_index == 0 || entry.modify_index >= model::kMigrationIndexOffset
             ? "its index is out of range"
             : "";
}

}  // namespace mesh::cli
