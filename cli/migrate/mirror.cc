#include "cli/migrate/mirror.h"

#include <algorithm>
#include <set>

#include "base/ascii.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "base/text/utf8.h"
#include "cli/invocation.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

using model::RegisterCommand;

constexpr std::string_view kMeshCopySuffix = "-meshd";
constexpr std::string_view kHoldSuffix = "-moving";
constexpr std::string_view kConsulSideSuffix = "-consul";
constexpr const char* kHoldUntilMeta = "meshd-hold-until";
constexpr const char* kHoldNewNameMeta = "meshd-hold-as";
constexpr const char* kConsulAgentMeta = "consul-network-segment";  // every agent sets it
constexpr const char* kMeshAliveCheck =
    "meshd-alive";  // Consul deletes unknown nodes that have a serfHealth check

void sort_registration(RegisterCommand& body) {
  std::sort(body.services.begin(), body.services.end(),
            [](const auto& a, const auto& b) { return a.id < b.id; });
  std::sort(body.checks.begin(), body.checks.end(),
            [](const auto& a, const auto& b) { return a.check_id < b.check_id; });
}

const model::ServiceInstance* instance_in(const RegisterCommand& body, std::string_view id) {
  const auto found = std::find_if(body.services.begin(), body.services.end(),
                                  [id](const auto& one) { return model::same_name(one.id, id); });
  return found == body.services.end() ? nullptr : &*found;
}

const model::Check* check_in(const RegisterCommand& body, std::string_view id) {
  const auto found = std::find_if(body.checks.begin(), body.checks.end(),
                                  [id](const auto& one) { return one.check_id == id; });
  return found == body.checks.end() ? nullptr : &*found;
}

// A missing instance counts as critical.
model::CheckStatus health_in(const RegisterCommand& body, std::string_view id) {
  auto status = instance_in(body, id) != nullptr ? model::CheckStatus::Passing : model::CheckStatus::Critical;
  for (const model::Check& check : body.checks)
    if (check.service_id.empty() || check.service_id == id) status = std::min(status, check.status);
  return status;
}

void drop_orphaned_checks(RegisterCommand& body) {
  std::erase_if(body.checks, [&body](const auto& check) {
    return !check.service_id.empty() && instance_in(body, check.service_id) == nullptr;
  });
}

Result<model::ServiceInstance> convert_instance(const JsonValue& json) {
  MESH_TRY(definition, from_json<model::ServiceDefinition>(json_without(json, {"Proxy", "Connect"}),
                                                           {.allow_idle = true}));
  if (const auto faults = model::service_definition_faults(definition); !faults.empty())
    return Error(Code::Invalid, faults.front());
  return model::instance_of(definition, {});
}

model::Check convert_check(const JsonValue& json, bool external) {
  model::Check check{
      .check_id = json.string_at("CheckID"),
      .name = json.string_at("Name"),
      .status =
          enum_from_text<model::CheckStatus>(json.string_at("Status")).value_or(model::CheckStatus::Critical),
      .notes = json.string_at("Notes"),
      .output = std::string(cut_text(json.string_at("Output"), model::kCheckOutputMax)),
      .service_id = json.string_at("ServiceID")};
  if (!is_utf8(check.output)) check.output.clear();
  const auto definition = from_json<model::CheckDefinition>(json.at("Definition"), {.allow_idle = true});
  if (external && definition.ok()) check.definition = *definition;
  return check;
}

// Omits Consul's own service and Envoy's, which are of no use in the mesh.
Result<RegisterCommand> convert_node(const ConsulNode& source, Converted& out) {
  MESH_TRY(node, from_json<model::Node>(json_without(source.node, {"Datacenter"})));
  if (const auto fault = model::catalog_node_fault(node.name); !fault.empty())
    return error(Code::Invalid, "the name {}", fault);
  const bool agent = has_consul_agent(source);
  node.meta.emplace(model::kMigrationMeta, agent ? model::kFromConsulAgent : model::kFromConsulCatalog);
  if (node.meta.size() > model::kServiceMetaMax)
    return error(Code::Invalid, "it has too many metadata pairs");
  if (agent) node.id = {};  // the host may join the mesh with it
  RegisterCommand body{.node = std::move(node)};
  for (const JsonValue& json : source.services) {
    if (json.string_at("Service") == "consul" || !json.string_at("Kind").empty()) continue;
    auto instance = convert_instance(json);
    if (instance.ok())
      body.services.push_back(std::move(*instance));
    else
      out.report(MigrationSeverity::Unsupported,
                 fmt::format("instance {} on {}", json.string_at("ID"), body.node.name),
                 instance.error().message);
  }
  for (const JsonValue& json : source.checks) body.checks.push_back(convert_check(json, !agent));
  drop_orphaned_checks(body);
  sort_registration(body);
  return body;
}

// Empty if Consul has no such node.
RegisterCommand node_in_consul(const ConsulData& data, const std::string& name) {
  const auto found = data.nodes.find(name);
  if (found == data.nodes.end()) return {};
  Converted ignored;
  auto body = convert_node(found->second, ignored);
  return body.ok() ? std::move(*body) : RegisterCommand();
}

#define MESH_MIRRORED_SERVICE_FIELDS(F)                                                   \
  F(1, std::string, id, "ID", "")                                                         \
  F(2, std::string, name, "Service", "")                                                  \
  F(3, ListOf<std::string>, tags, "Tags", "")                                             \
  F(4, std::string, address, "Address", "")                                               \
  F(5, std::uint16_t, port, "Port", "")                                                   \
  F(6, MapOf<model::ServiceAddress>, tagged_addresses, "TaggedAddresses", "", kOmitEmpty) \
  F(7, MapOf<std::string>, meta, "Meta", "")                                              \
  F(8, model::Weights, weights, "Weights", "")
struct MirroredService {
  MESH_MESSAGE(MirroredService, MESH_MIRRORED_SERVICE_FIELDS)
};
MESH_MESSAGE_TABLE(MirroredService, MESH_MIRRORED_SERVICE_FIELDS)

#define MESH_MIRRORED_CHECK_FIELDS(F)            \
  F(1, std::string, id, "CheckID", "")           \
  F(2, std::string, name, "Name", "")            \
  F(3, model::CheckStatus, status, "Status", "") \
  F(4, std::string, service_id, "ServiceID", "")
struct MirroredCheck {
  MESH_MESSAGE(MirroredCheck, MESH_MIRRORED_CHECK_FIELDS)
};
MESH_MESSAGE_TABLE(MirroredCheck, MESH_MIRRORED_CHECK_FIELDS)

// The body of /v1/catalog/register. Consul rejects fields that it does not know.
#define MESH_MIRRORED_NODE_FIELDS(F)                                \
  F(1, std::string, name, "Node", "")                               \
  F(2, std::string, address, "Address", "")                         \
  F(3, MapOf<std::string>, tagged_addresses, "TaggedAddresses", "") \
  F(4, MapOf<std::string>, meta, "NodeMeta", "")                    \
  F(5, std::optional<MirroredService>, service, "Service", "")      \
  F(6, ListOf<MirroredCheck>, checks, "Checks", "")
struct MirroredNode {
  MESH_MESSAGE(MirroredNode, MESH_MIRRORED_NODE_FIELDS)
};
MESH_MESSAGE_TABLE(MirroredNode, MESH_MIRRORED_NODE_FIELDS)

MapOf<std::string> meta_for_consul(const MapOf<std::string>& meta) {
  const auto allowed = [](char c) { return is_letter(c) || is_digit(c) || c == '-' || c == '_'; };
  MapOf<std::string> out;
  for (const auto& [key, value] : meta)
    if (!key.starts_with("consul-") && std::all_of(key.begin(), key.end(), allowed)) out[key] = value;
  return out;
}

// An instance is written together with its checks and the node's, so it never appears healthier than it is.
MirroredNode mirrored(const RegisterCommand& body, const model::ServiceInstance& one) {
  MirroredNode out{body.node.name, body.node.address, body.node.tagged_addresses,
                   meta_for_consul(body.node.meta)};
  out.service = MirroredService{
      one.id,     one.name, one.tags, one.address, one.port, one.tagged_addresses, meta_for_consul(one.meta),
      one.weights};
  for (const model::Check& check : body.checks)
    if (check.service_id.empty() || check.service_id == one.id)
      out.checks.push_back({check.check_id, check.name, check.status, check.service_id});
  return out;
}

ConsulWrite consul_removal(const std::string& node, const char* field = nullptr, const std::string& id = {}) {
  JsonMembers body{{"Node", JsonValue(node)}};
  if (field != nullptr) body.emplace_back(field, JsonValue(id));
  return {node, "catalog/deregister", json_text(JsonValue(std::move(body)))};
}

void update_in_consul(const RegisterCommand& present, const RegisterCommand& wanted,
                      std::vector<ConsulWrite>& writes) {
  const std::string& name = wanted.node.name;
  for (const model::ServiceInstance& instance : wanted.services) {
    const MirroredNode body = mirrored(wanted, instance);
    const model::ServiceInstance* old = instance_in(present, instance.id);
    if (old == nullptr || mirrored(present, *old) != body)
      writes.push_back({name, "catalog/register", to_json(body)});
  }
  for (const model::ServiceInstance& instance : present.services)
    if (instance_in(wanted, instance.id) == nullptr)
      writes.push_back(consul_removal(name, "ServiceID", instance.id));
  for (const model::Check& check : present.checks)
    if (check_in(wanted, check.check_id) == nullptr &&
        (check.service_id.empty() || instance_in(wanted, check.service_id) != nullptr))
      writes.push_back(consul_removal(name, "CheckID", check.check_id));
}

RegisterCommand copy_for_consul(const model::Catalog& mesh, const model::Node& node) {
  RegisterCommand body = registration_of(mesh, node);
  body.node.name += kMeshCopySuffix;
  body.node.meta[model::kMigrationMeta] = model::kFromMesh;
  std::erase_if(body.services, [](const model::ServiceInstance& one) {
    return one.name == "consul" || one.kind != model::ServiceKind::Typical ||
           one.exposure == model::Exposure::Mesh;
  });
  drop_orphaned_checks(body);
  for (model::Check& check : body.checks)
    if (check.check_id == model::kSerfHealth) check.check_id = kMeshAliveCheck;
  sort_registration(body);
  return body;
}

std::string held_host(const std::string& hold) { return hold.substr(0, hold.rfind(kHoldSuffix)); }

bool has_failed_agent(const RegisterCommand& body) {
  const model::Check* alive = check_in(body, model::kSerfHealth);
  return alive != nullptr && alive->status == model::CheckStatus::Critical;
}

// An agent can register itself once more in the seconds between leaving and exiting. That node has no
// serfHealth check, and stays until Consul's leader reconciles its members, which takes up to a minute.
bool has_departed_agent(const RegisterCommand& body) {
  return has_failed_agent(body) || (migration_origin(body.node) == model::kFromConsulCatalog &&
                                    body.node.meta.contains(kConsulAgentMeta));
}

bool awaits_move(const RegisterCommand& body) {
  return !body.services.empty() && migration_origin(body.node) != model::kFromConsulCatalog &&
         !has_failed_agent(body);
}

// The name of Consul's copy of the mesh host that replaces a held one. A renamed host is recognized by its
// address, but only once its Consul agent is gone, because several agents can share an address.
std::string successor_of(const ConsulData& data, const model::Node& hold) {
  const auto given = hold.meta.find(kHoldNewNameMeta);
  const std::string host = held_host(hold.name);
  const std::string expected =
      (given != hold.meta.end() ? given->second : host) + std::string(kMeshCopySuffix);
  const RegisterCommand old = node_in_consul(data, host);
  const bool by_address = given == hold.meta.end() && (old.node.name.empty() || has_departed_agent(old));
  std::string found;
  for (const auto& [name, source] : data.nodes) {
    if (model::same_name(name, expected)) return name;
    if (by_address && source.node.string_at("Address") == hold.address &&
        source.node.at("Meta").string_at(model::kMigrationMeta) == model::kFromMesh)
      found = name;
  }
  return found;
}

// A hold ends when it expires, or when Consul shows that the host serves everything through the mesh's agent.
bool hold_has_ended(const ConsulData& data, RegisterCommand hold, WallTime now) {
  if (parse_time(hold.node.meta[kHoldUntilMeta]).value_or(now) <= now) return true;
  const RegisterCommand moved = node_in_consul(data, successor_of(data, hold.node));
  return std::all_of(hold.services.begin(), hold.services.end(),
                     [&](const auto& one) { return health_in(moved, one.id) >= health_in(hold, one.id); });
}

}  // namespace

bool has_consul_agent(const ConsulNode& node) {
  return std::ranges::any_of(
      node.checks, [](const JsonValue& check) { return check.string_at("CheckID") == model::kSerfHealth; });
}

std::vector<std::string> copy_names(const std::string& host) {
  std::vector<std::string> names;
  for (const std::string_view suffix : {kHoldSuffix, kMeshCopySuffix, kConsulSideSuffix})
    names.push_back(host + std::string(suffix));
  return names;
}

RegisterCommand registration_of(const model::Catalog& mesh, const model::Node& node) {
  RegisterCommand body{.node = {.name = node.name,
                                .address = node.address,
                                .tagged_addresses = node.tagged_addresses,
                                .meta = node.meta}};
  const auto add = [](auto& rows, auto row) {
    row.node_id = {};
    row.owner = {};
    row.create_index = row.modify_index = 0;
    rows.push_back(std::move(row));
  };
  for (const model::ServiceInstance* instance : mesh.instances_on(node.id)) add(body.services, *instance);
  for (const model::Check* check : mesh.checks_on(node.id)) add(body.checks, *check);
  for (model::Check& check : body.checks) check.service_name.clear();
  sort_registration(body);
  return body;
}

void convert_nodes(const ConsulData& data, const model::Catalog& mesh, Converted& out) {
  std::set<std::string_view> agent_addresses;
  for (const model::Node* node : mesh.nodes())
    if (!node->version.empty()) agent_addresses.insert(node->address);
  for (const auto& [name, source] : data.nodes) {
    auto body = convert_node(source, out);
    if (!body.ok()) {
      out.report(MigrationSeverity::Unsupported, "node " + name, body.error().message);
      continue;
    }
    const std::string_view origin = migration_origin(body->node);
    if (origin == model::kFromMesh || (!data.policy && origin != model::kFromConsulCatalog)) continue;
    if (has_departed_agent(*body) && agent_addresses.contains(body->node.address))
      continue;  // it was renamed
    if (const model::Node* own = mesh.node_by_name(name); own != nullptr && migration_origin(*own).empty()) {
      // The host is in both systems. Its Consul side matters only while that agent is alive.
      if (body->services.empty() || has_departed_agent(*body)) continue;
      body->node.name += kConsulSideSuffix;
    }
    if (awaits_move(*body)) out.hosts_to_move.insert(origin == model::kFromHold ? held_host(name) : name);
    out.add({.node = std::move(*body)});
  }
}

std::vector<ConsulWrite> mirror_to_consul(const ConsulData& data, const model::Catalog& mesh, WallTime now) {
  std::vector<ConsulWrite> writes;
  std::set<std::string> copies;
  for (const model::Node* node : mesh.nodes()) {
    if (!migration_origin(*node).empty()) continue;
    const RegisterCommand wanted = copy_for_consul(mesh, *node);
    const RegisterCommand present = node_in_consul(data, wanted.node.name);
    const bool taken = !present.node.name.empty() && migration_origin(present.node) != model::kFromMesh;
    if (wanted.services.empty() || taken) continue;
    copies.insert(wanted.node.name);
    update_in_consul(present, wanted, writes);
  }
  for (const auto& [name, source] : data.nodes) {
    const std::string origin = source.node.at("Meta").string_at(model::kMigrationMeta);
    if ((origin == model::kFromMesh && !copies.contains(name)) ||
        (origin == model::kFromHold && hold_has_ended(data, node_in_consul(data, name), now)))
      writes.push_back(consul_removal(name));
  }
  return writes;
}

Result<Hold> hold_node(const ConsulData& data, const std::string& name, const std::string& new_name,
                       WallTime until) {
  if (!new_name.empty() && !model::is_agent_name(new_name))
    return error(Code::Invalid, "--as: '{}' is not a valid node name; {}", new_name, model::kAgentNameRule);
  const RegisterCommand host = node_in_consul(data, name);
  if (migration_origin(host.node) != model::kFromConsulAgent)
    return error(Code::NotFound, "Consul has no agent named {}; hold a host before you stop its agent", name);
  RegisterCommand body = host;
  body.node.name += kHoldSuffix;
  body.node.meta[model::kMigrationMeta] = model::kFromHold;
  body.node.meta[kHoldUntilMeta] = format_time(until);
  if (!new_name.empty()) body.node.meta[kHoldNewNameMeta] = new_name;
  std::erase_if(body.services,
                [&host](const auto& one) { return health_in(host, one.id) == model::CheckStatus::Critical; });
  std::erase_if(body.checks, [](const auto& check) { return check.check_id == model::kSerfHealth; });
  drop_orphaned_checks(body);
  const RegisterCommand present = node_in_consul(data, body.node.name);
  if (!present.node.name.empty() && migration_origin(present.node) != model::kFromHold)
    return error(Code::Conflict, "Consul already has a node named {}", body.node.name);
  Hold hold{std::move(body), {}};
  if (!hold.node.services.empty()) update_in_consul(present, hold.node, hold.writes);
  return hold;
}

}  // namespace mesh::cli
