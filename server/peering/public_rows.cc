#include "server/peering/public_rows.h"

#include "base/text/regex_scope.h"
#include "base/text/utf8.h"
#include "base/uuid.h"
#include "model/catalog/silence_grace.h"
#include "model/names.h"
#include "model/peering/exports.h"
#include "model/peering/peer_messages.h"
#include "server/rpc/validate.h"

namespace mesh::server {

namespace {

// A peer's rows must meet the rules for local registrations.
Status validate_as_registration(const model::NodeId& node_id, model::RegisterCommand body) {
  if (!Uuid::parse(node_id).ok()) return error(Code::Invalid, "the node ID is not a UUID");
  return validate(model::make_command(std::move(body)));
}

Status validate_import(const model::Node& node) {
  model::RegisterCommand body;
  body.node = node;
  return validate_as_registration(node.id, std::move(body));
}

// The settings that a caller's proxy uses.
Status validate_imported_traffic_settings(const model::ServiceInstance& instance) {
  model::ServiceDefinition definition;
  definition.name = "imported";
  definition.port = 1;
  definition.protocol = model::Protocol::Http;
  definition.timeouts = instance.timeouts;
  definition.http = instance.http;
  if (const auto faults = model::service_definition_faults(definition); !faults.empty())
    return Error(Code::Invalid, faults.front());
  for (const model::ServicePort& port : instance.ports)
    if (!model::text_fault(port.name, model::kServiceNameMax).empty())
      return error(Code::Invalid, "invalid port name");
  return {};
}

Status validate_import(const model::ServiceInstance& instance) {
  if (instance.id.empty()) return error(Code::Invalid, "the service ID is empty");
  MESH_TRY_STATUS(validate_imported_traffic_settings(instance));
  model::RegisterCommand body;
  body.node.name = "imported";
  body.services.push_back(instance);
  return validate_as_registration(instance.node_id, std::move(body));
}

Status validate_import(const model::Check& check) {
  if (!check.service_name.empty() && !model::name_fault(check.service_name).empty())
    return error(Code::Invalid, "invalid service name");
  model::RegisterCommand body;
  body.node.name = "imported";
  body.checks.push_back(check);
  return validate_as_registration(check.node_id, std::move(body));
}

Status validate_import(const model::ConfigEntry& entry) {
  if (!has_trait(entry.kind, model::kImportable))
    return error(Code::Invalid, "this kind of configuration entry does not cross sites");
  if (entry.subsets.size() > model::kSubsetsMax) return error(Code::Invalid, "too many subsets");
  RegexScope bounded(kInlineRegexCost);
  if (const auto faults = model::config_entry_faults(entry); !faults.empty())
    return Error(Code::Invalid, faults.front());
  return {};
}

template <class T>
Result<model::RowChange> sanitize_as(const Bytes& key, ByteView value,
                                     [[maybe_unused]] std::string_view alias) {
  MESH_TRY(received, decode<T>(value, model::kPeerDecodeLimits));
  if constexpr (std::is_same_v<T, model::Node>) received.datacenter = alias;
  model::RowChange row = public_row(received);
  if (row.key != key) return error(Code::Invalid, "the row does not match its key");
  MESH_TRY(kept, decode<T>(row.value.value_or(Bytes())));
  MESH_TRY_STATUS(validate_import(kept));
  return row;
}

// A check is never dropped for its labels, because its instance would then look healthy.
std::string public_label(std::string_view text) {
  const std::string_view label = cut_text(text, model::kCheckIdMax);
  return std::string(model::text_fault(label, label.size()).empty() ? label : "");
}

}  // namespace

model::RowChange public_row(const model::Node& node) {
  model::Node out;
  out.id = node.id;
  out.name = node.name;
  out.address = node.address;
  out.datacenter = node.datacenter;
  out.tagged_addresses = node.tagged_addresses;
  out.meta = node.meta;
  out.mesh_port = node.mesh_port;
  out.create_index = out.modify_index = node.create_index;  // private fields change modify_index
  return {model::kTableNodes, node.id.text(), encode(out)};
}

model::RowChange public_row(const model::ServiceInstance& instance) {
  model::ServiceInstance out;
  out.node_id = instance.node_id;
  out.id = instance.id;
  out.name = instance.name;
  out.tags = instance.tags;
  out.address = instance.address;
  out.port = instance.port;
  out.tagged_addresses = instance.tagged_addresses;
  out.meta = instance.meta;
  out.weights = instance.weights;
  out.ports = instance.ports;
  model::Timeouts timeouts = instance.timeouts;
  for (Duration* timeout : {&timeouts.idle, &timeouts.half_close})
    *timeout = std::min<Duration>(*timeout, hours(365 * 24));  // a deadline must not overflow
  out.timeouts = timeouts;
  out.limits = instance.limits;
  out.http = instance.http;
  if (instance.connect->native) out.connect.edit().native = true;
  out.owner = instance.owner;
  out.create_index = instance.create_index;
  out.modify_index = instance.modify_index;  // the newest instance's HTTP settings apply
  return {model::kTableInstances, model::key_on_node(instance.node_id, instance.id), encode(out)};
}

model::RowChange public_row(const model::Check& check) {
  model::Check out;
  out.node_id = check.node_id;
  out.check_id = check.check_id;
  out.name = public_label(check.name);
  out.status = check.status;
  if (model::is_in_grace(check)) out.notes = check.notes;
  out.service_id = check.service_id;
  out.service_name = check.service_name;
  out.type = public_label(check.type);
  out.create_index = out.modify_index = check.create_index;
  return {model::kTableChecks, model::key_on_node(check.node_id, check.check_id), encode(out)};
}

model::RowChange public_row(const model::ConfigEntry& entry) {
  model::ConfigEntry out;
  out.kind = entry.kind;
  out.name = entry.name;
  out.protocol = entry.protocol;
  for (const auto& [name, subset] : entry.subsets)
    if (model::is_exportable_filter(subset.filter)) out.subsets[name] = subset;
  if (out.subsets.contains(entry.default_subset)) out.default_subset = entry.default_subset;
  return {model::kTableConfig, model::config_key(entry.kind, entry.name), encode(out)};
}

Result<model::RowChange> sanitize_row(const model::RowChange& row, std::string_view alias) {
  if (!row.value) return row;
  if (row.key.size() + row.value->size() > kImportRowBytesMax)
    return error(Code::Invalid, "the row is larger than {} bytes", kImportRowBytesMax);
  if (row.table_id == model::kTableNodes) return sanitize_as<model::Node>(row.key, *row.value, alias);
  if (row.table_id == model::kTableInstances)
    return sanitize_as<model::ServiceInstance>(row.key, *row.value, alias);
  if (row.table_id == model::kTableChecks) return sanitize_as<model::Check>(row.key, *row.value, alias);
  if (row.table_id == model::kTableConfig) return sanitize_as<model::ConfigEntry>(row.key, *row.value, alias);
  return error(Code::Unsupported, "table {} does not cross sites", row.table_id.value());
}

}  // namespace mesh::server
