#include "model/catalog/history.h"

#include "base/hash.h"
#include "base/schema/message_json.h"
#include "model/acl/attribution.h"
#include "model/cluster/member.h"
#include "model/acl/permit.h"
#include "model/names.h"
#include "model/peering/history_records.h"
#include "model/problems/silence.h"
#include "model/routing/entry_json.h"

namespace mesh::model {

MESH_ENUM_TABLE(HistoryPart, MESH_HISTORY_PART_VALUES)
MESH_MESSAGE_TABLE(HistoryEntry, MESH_HISTORY_ENTRY_FIELDS)
MESH_MESSAGE_TABLE(HistoryRequest, MESH_HISTORY_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(HistoryResponse, MESH_HISTORY_RESPONSE_FIELDS)

namespace {

std::string pair_name(const std::string& source, const std::string& destination) { return fmt::format("{} -> {}", source, destination); }

HistorySubject row_subject(const Node& row) { return {"node", row.name, {}, AclResource::Node}; }
HistorySubject row_subject(const ServiceInstance& row) { return {"service", row.id, {row.name}, AclResource::Service}; }
HistorySubject row_subject(const Intention& row) { return {"intention", pair_name(row.source, row.destination), {row.destination, row.source}, AclResource::Intention}; }
HistorySubject row_subject(const Grant& row) { return {"grant", pair_name(row.source, row.destination), {row.destination, row.source}, AclResource::Intention}; }
HistorySubject row_subject(const AclObject& row) { return {std::string(enum_text(row.kind)), row.name.empty() ? row.id : row.name, {}, AclResource::Acl}; }
HistorySubject row_subject(const AclSettings& row) { return {"acl-secrets", std::string(enum_text(row.secrets)), {}, AclResource::Acl}; }
HistorySubject row_subject(const Principal& row) { return {is_group_source(row.name) ? "group" : "person", row.name, {}, AclResource::Acl}; }
HistorySubject row_subject(const Forwarder& row) { return {"forwarding-host", row.node_id.text(), {}, AclResource::Acl}; }
HistorySubject row_subject(const Member& row) { return {"member", row.name}; }
HistorySubject row_subject(const ProblemSilence& row) { return {"silence", row.title, row.services}; }
HistorySubject row_subject(const Cluster& row) { return {"cluster", row.datacenter}; }
HistorySubject row_subject(const ConfigEntry& row) { return {std::string(enum_text(row.kind)), row.name, {row.name}, need_of(row.kind, {}, AclAccess::Read).resource}; }
HistorySubject row_subject(const Check& row) {
  if (row.service_id.empty()) return {"check", row.check_id, {}, AclResource::Node};
  return {"check", row.check_id, {row.service_name}, AclResource::Service};
}
HistorySubject row_subject(const PeeringRecord& row) { return {"peering", row.name, {}, AclResource::Peering}; }
HistorySubject row_subject(const PeerLinkRecord& row) { return {"peer-link", row.name, {}, AclResource::Peering}; }
HistorySubject row_subject(const ImportedInstanceRecord& row) {
  return {"imported-service", ServiceKey{row.peer, row.id}.text(), {ServiceKey{row.peer, row.service}.text(), row.service},
          AclResource::Service, row.sibling ? row.peer : std::string()};
}

// The peering may be gone, so rules for single names do not count as they do in Site::read_need().
bool shows_import(const Rights& rights, const HistorySubject& subject) {
  const Rights scoped = subject.sibling.empty() ? rights : rights.in_datacenter(subject.sibling);
  return scoped.allows({AclResource::Service, AclAccess::Read, {}, Need::Of::All}) &&
         scoped.allows({AclResource::Node, AclAccess::Read, {}, Need::Of::All});
}

template <Message Row>
void write_row_json(JsonWriter& out, const Row& row) { write_json(out, row); }
void write_row_json(JsonWriter& out, const ConfigEntry& row) { write_json(out, entry_json(row)); }

template <Message T, class Visitor>
Status visit_decoded(ByteView bytes, const Visitor& visit) {
  MESH_TRY(row, decode<T>(bytes));
  visit(row);
  return {};
}

template <class Visitor>
Status visit_history_row(TableId table, ByteView bytes, const Visitor& visit) {
  switch (table.value()) {
    case kTableNodes.value(): return visit_decoded<Node>(bytes, visit);
    case kTableInstances.value(): return visit_decoded<ServiceInstance>(bytes, visit);
    case kTableChecks.value(): return visit_decoded<Check>(bytes, visit);
    case kTableIntentions.value(): return visit_decoded<Intention>(bytes, visit);
    case kTableGrants.value(): return visit_decoded<Grant>(bytes, visit);
    case kTableGatewayConfig.value():
    case kTableExtendedConfig.value():
    case kTableConfig.value(): return visit_decoded<ConfigEntry>(bytes, visit);
    case kTableAcl.value(): return visit_decoded<AclObject>(bytes, visit);
    case kTableAclSettings.value(): return visit_decoded<AclSettings>(bytes, visit);
    case kTablePrincipals.value(): return visit_decoded<Principal>(bytes, visit);
    case kTableForwarders.value(): return visit_decoded<Forwarder>(bytes, visit);
    case kTableCluster.value(): return visit_decoded<Cluster>(bytes, visit);
    case kTableMembers.value(): return visit_decoded<Member>(bytes, visit);
    case kTableSilences.value(): return visit_decoded<ProblemSilence>(bytes, visit);
    case kPeeringRecordTable.value(): return visit_decoded<PeeringRecord>(bytes, visit);
    case kPeerLinkRecordTable.value(): return visit_decoded<PeerLinkRecord>(bytes, visit);
    case kImportedInstanceRecordTable.value(): return visit_decoded<ImportedInstanceRecord>(bytes, visit);
    default: return error(Code::Corrupt, "the history contains a row from table {}, which this release does not support", table.value());
  }
}

}  // namespace

std::optional<HistoryPart> history_part(TableId table) {
  if (table >= kTableNodes && table <= kTableChecks) return HistoryPart::Catalog;
  for (const TableId one : {kTableIntentions, kTableGrants, kTableConfig, kTableExtendedConfig, kTableGatewayConfig, kTableAcl, kTableAclSettings, kTableCluster, kTableMembers, kTableSilences,
                            kTablePrincipals, kTableForwarders})
    if (table == one) return HistoryPart::Policy;
  return std::nullopt;
}

Bytes history_key(HistoryPart part) { return Bytes(1, static_cast<char>(part)); }

Bytes history_key(HistoryPart part, WallTime time, std::uint64_t index, std::uint32_t number) {
  Bytes key = history_key(part);
  append_be64(key, static_cast<std::uint64_t>(std::max(time, WallTime()).time_since_epoch().count()));
  append_be64(key, index);
  append_be32(key, number);
  return key;
}

Result<HistorySubject> subject_of(const HistoryEntry& entry) {
  HistorySubject subject;
  for (const std::optional<Bytes>* row : {&entry.before, &entry.after})
    if (*row) MESH_TRY_STATUS(visit_history_row(entry.table_id, **row, [&subject](const auto& decoded) { subject = row_subject(decoded); }));
  return subject;
}

RoutedServices routed_services(const HistoryEntry& entry) {
  RoutedServices names;
  if (!is_config_table(entry.table_id)) return names;
  const auto add = [&names](const auto& backends) {
    for (const auto& backend : backends) names.backends.insert(fold_name(backend.name));
  };
  for (const std::optional<Bytes>* row : {&entry.before, &entry.after}) {
    if (!*row) continue;
    const auto config = decode<ConfigEntry>(**row);
    if (!config.ok() || config->kind == ConfigKind::ExportedServices) continue;
    add(config->services);
    for (const GatewayRule& rule : config->rules) add(rule.services);
    for (const GatewayListener& listener : config->listeners) add(listener.services);
    for (const ServiceRoute& route : config->routes) names.backends.insert(fold_name(route.destination.service));
    for (const ServiceSplit& split : config->splits) names.backends.insert(fold_name(split.service));
    for (const EntryReference& parent : config->parents) names.gateways.insert(fold_name(parent.name));
  }
  return names;
}

bool shows(Rights& rights, const HistoryEntry& entry, const HistorySubject& subject) {
  if (entry.table_id == kImportedInstanceRecordTable) return shows_import(rights, subject);
  if (!entry.node.empty() && !rights.shows(to_read(AclResource::Node, entry.node))) return false;
  if (subject.resource == AclResource::Node) return true;
  if (subject.resource == AclResource::Acl) return rights.shows(by_rule(to_read(AclResource::Acl)));
  if (subject.resource == AclResource::Intention) return rights.shows(intentions_to(subject.services.front(), AclAccess::Read));
  if (subject.resource == AclResource::Mesh && rights.is_migrated())
    return rights.shows(need_of(enum_from_text<ConfigKind>(subject.kind).value_or(ConfigKind::None), subject.name, AclAccess::Read));
  return rights.shows(to_read(subject.resource, has_names(subject.resource) ? std::string_view(subject.services.front()) : std::string_view()));
}

void write_history_row(JsonWriter& out, const Rights& rights, TableId table, const std::optional<Bytes>& row) {
  if (!row) return out.null();
  const auto write = [&]<class Row>(const Row& decoded) {
    auto shown = redacted(rights, decoded);
    // A contract's data is large and unreadable. Its hash still shows a change.
    if constexpr (std::is_same_v<Row, ConfigEntry>)
      if (shown.contract) shown.contract->data = fmt::format("{:016x}", xxh3_64(shown.contract->data));
    write_row_json(out, shown);
  };
  CHECK(visit_history_row(table, *row, write).ok(), "undecodable row");
}

std::string node_of_row(const Catalog& catalog, TableId table, ByteView key) {
  const Node* node = history_part(table) == HistoryPart::Catalog || table == kTableForwarders ? catalog.node(key.substr(0, key.find('\0'))) : nullptr;
  return node == nullptr ? std::string() : node->name;
}

}  // namespace mesh::model
