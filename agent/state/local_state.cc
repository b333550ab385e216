#include "agent/state/local_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/schema/message.h"
#include "base/text/utf8.h"
#include "model/catalog/address_index.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kMaintenance = "maintenance";  // type of a check that nobody runs

// Consul's words: clients look for them, and register anew.
Status no_such(std::string_view what, std::string_view id) {
  return error(Code::NotFound, "Unknown {0} ID \"{1}\". Ensure that the {0} ID is passed, not the {0} name.", what, id);
}

model::Check row_of(const model::CheckDefinition& definition, const model::Node& node, std::string_view service_name) {
  model::Check row;
  row.node_id = node.id;
  row.check_id = definition.check_id;
  row.name = definition.name;
  row.status = definition.status.value_or(model::CheckStatus::Critical);
  row.notes = definition.notes;
  row.service_id = definition.service_id;
  row.service_name = std::string(service_name);
  row.type = std::string(model::check_type(definition));
  if (row.type.empty()) row.type = kMaintenance;
  row.interval = definition.interval;
  row.timeout = definition.timeout;
  return row;
}

template <class Row>
Status check_size(std::string_view what, std::string_view id, const Row& row) {
  const std::size_t size = encode(row).size();
  if (size <= kLocalRowBytesMax) return {};
  return error(Code::Invalid, "{} '{}' takes {} bytes; the limit is {}", what, id, size, kLocalRowBytesMax);
}

std::set<std::string> dated_claims(const LocalService& service) {
  std::set<std::string> keys;
  if (service.direct && !service.in_allocation()) keys.insert(service.direct_key());
  if (service.in_namespace) return keys;
  if (service.instance.process != model::ProcessMatch{}) keys.insert(kProcessClaimKey);
  for (const model::Upstream& upstream : service.instance.upstreams) keys.insert(upstream.bind);
  for (const model::Ingress& ingress : service.instance.ingress) keys.insert({ingress.bind, ingress.gateway});
  keys.erase("");
  return keys;
}

}  // namespace

MESH_MESSAGE_TABLE(ClaimRecord, MESH_CLAIM_RECORD_FIELDS)

WallTime LocalService::held_since(const std::string& key) const {
  const auto found = claims.since.find(key);
  return found != claims.since.end() ? found->second : registered_at;
}

std::string LocalService::direct_key() const { return fmt::format("direct {} {}", direct->bind_address, direct->bind_port); }

void LocalState::set_claims(std::string_view id, ClaimRecord claims) {
  const LocalService* found = services_.find(id);
  if (found == nullptr || found->claims == claims) return;
  LocalService service = *found;
  service.claims = std::move(claims);
  if (service.source == Source::Api)
    for (const auto& [key, since] : service.claims.since) latest_claim_ = std::max(latest_claim_, since);
  services_.set(service.instance.id, service);
}

// A repeated claim keeps its date. A new one from the API is the latest, even if the clock was set back.
void LocalState::date_claims(const std::string& id, const LocalService* old, const AddServiceOptions& options) {
  const LocalService& service = *services_.find(id);
  const bool from_api = options.source == Source::Api;
  const WallTime now = from_api && !options.restored ? std::max(options.now, latest_claim_ + milliseconds(1)) : options.now;
  std::set<std::string> kept = old != nullptr ? dated_claims(*old) : std::set<std::string>();
  if (old != nullptr && old->instance.process != service.instance.process) kept.erase(kProcessClaimKey);
  ClaimRecord record = old != nullptr && from_api ? old->claims : ClaimRecord{};
  if (old != nullptr && old->claims.restricted_checks) {  // a reload retains the API's checks
    record.restricted_checks = true;
    record.approved = old->claims.approved;
    record.approved_listeners = old->claims.approved_listeners;
  }
  record.since = {};
  for (const std::string& key : dated_claims(service)) record.since[key] = old != nullptr && kept.contains(key) ? old->held_since(key) : now;
  set_claims(id, std::move(record));
}

std::string maintenance_check_id(std::string_view service_id) {
  return service_id.empty() ? "_node_maintenance" : fmt::format("_service_maintenance:{}", service_id);
}

void LocalState::set_node_meta(MapOf<std::string> meta) {
  if (meta == node_.meta) return;
  node_.meta = std::move(meta);
  ++revision_;
}

model::ServiceInstance LocalService::dialled() const {
  model::ServiceInstance target = instance;
  if (sidecar_target) target.address = sidecar_target->address;
  if (in_allocation()) target.address = allocation_alias(instance.id).to_string();
  if (sidecar_target && sidecar_target->port != 0 && !target.ports.empty()) target.port = target.ports.front().port = sidecar_target->port;
  if (!socket_path.empty()) target.port = target.ports.front().port = 0;
  return target;
}

Status LocalState::put_definition(const model::ServiceDefinition& definition, const AddServiceOptions& options) {
  const auto faults = model::service_definition_faults(definition);
  if (!faults.empty()) return error(Code::Invalid, "{}", fmt::join(faults, "; "));
  auto instance = model::instance_of(definition, node_.id);
  const auto checks = model::checks_of(definition);
  const auto names_path = [](const model::CheckDefinition& check) { return !check.socket_path.empty() || check.listener.starts_with('/'); };
  if ((options.source == Source::Api || options.container) && std::ranges::any_of(checks, names_path))
    return error(Code::Invalid, "a check of {} names a Unix socket, which only a host's service in /etc/meshd/conf.d can", definition.name);
  if (!services_.contains(instance.id) && find_instance(instance.id) != nullptr)
    return error(Code::Conflict, "a sidecar on this host has the ID {}; deregister it, or use a different ID", instance.id);
  const bool connects = sidecars_.enabled && options.source == Source::Api && !options.restored;
  if (connects) MESH_TRY_STATUS(check_connect_registration(definition));
  if (!services_.contains(instance.id) && services_.size() >= kLocalServicesMax)
    return error(Code::Overloaded, "this node has reached the limit of {} services; deregister some", services_.size());
  if (checks_.size() + checks.size() > kLocalChecksMax)
    return error(Code::Overloaded, "this node has {} checks; {} more would exceed the limit of {}", checks_.size(),
                 checks.size(), kLocalChecksMax);
  LocalState next = *this;  // so that a check that is refused leaves nothing behind
  const std::string id = instance.id;
  MESH_TRY_STATUS(next.put_service(std::move(instance), checks, options));
  LocalService added = *next.services_.find(id);
  added.ignored_fields = options.ignored_fields;
  added.library_mode = definition.library_mode;
  added.ranges = model::port_ranges_of(definition);
  added.declared_ranges = model::declared_ranges_of(definition);
  added.preserve_client_ip = definition.preserve_client_ip;
  if (options.source == Source::File && !options.container) added.socket_path = model::socket_path_of(definition);
  added.sidecar_target = options.sidecar_target;
  if (const auto& sidecar = definition.connect.sidecar; sidecar && !options.in_namespace)
    added.sidecar_target = model::ServiceAddress{.address = sidecar->proxy.address, .port = sidecar->proxy.port};
  if (connects && definition.connect.sidecar && !model::nomad_allocation_of(id).empty()) added.in_namespace = true;
  protect(added);
  // Reloading an unchanged definition is not a new registration, which would reset overridden tags.
  if (const LocalService* old = services_.find(id); old != nullptr && options.source == Source::File && old->instance == added.instance)
    added.revision = old->revision;
  next.services_.set(id, std::move(added));
  MESH_TRY_STATUS(next.put_sidecar(definition, options, *this));
  next.date_claims(id, services_.find(id), options);
  *this = std::move(next);
  return {};
}

Status LocalState::put_service(model::ServiceInstance instance, const std::vector<model::CheckDefinition>& checks,
                               const AddServiceOptions& options) {
  const std::string id = instance.id;
  MESH_TRY_STATUS(check_size("service", id, instance));
  const bool anew = services_.contains(id) || (options.source == Source::Api && !options.restored);
  services_.set(id, LocalService{std::move(instance), options.source, options.now, anew ? revision_ + 1 : 0,
                                 options.container, options.in_namespace});
  if (options.replace_existing_checks) {
    std::vector<model::CheckDefinition> kept = checks;
    if (const LocalCheck* maintenance = checks_.find(maintenance_check_id(id))) kept.push_back(maintenance->definition);
    if (options.source == Source::File && !options.container)  // a reload replaces only the file's checks
      for (const auto& [check_id, check] : checks_)
        if (check.source == Source::Api && model::same_name(check.row.service_id, id)) kept.push_back(check.definition);
    remove_checks_of(id, kept);
  }
  for (const auto& check : checks) MESH_TRY_STATUS(put_check(check, options.source));
  name_checks_of(services_.find(id)->instance);
  ++revision_;
  return {};
}

// The servers write the instance's id and name into its checks: a row that says otherwise would be written for ever.
void LocalState::name_checks_of(const model::ServiceInstance& instance) {
  std::vector<LocalCheck> stale;
  for (const auto& [id, check] : checks_)
    if (model::same_name(check.row.service_id, instance.id) && (check.row.service_id != instance.id || check.row.service_name != instance.name)) stale.push_back(check);
  for (LocalCheck& check : stale) {
    check.row.service_id = instance.id;
    check.row.service_name = instance.name;
    const std::string id = check.row.check_id;
    checks_.set(id, std::move(check));
  }
}

Status LocalState::check_row_size(const model::ServiceInstance& instance) { return check_size("service", instance.id, instance); }

LocalState LocalState::with_services(const std::vector<LocalService>& services, std::uint64_t revision) const {
  LocalState copy = *this;
  for (const LocalService& service : services) copy.services_.set(service.instance.id, service);
  copy.revision_ = revision;
  return copy;
}

void LocalState::set_host_names(HostNames names) {
  host_names_ = std::move(names);
  ++revision_;
}

void LocalState::set_found_addresses(AddressesByInstance found) {
  found_addresses_ = std::make_shared<const AddressesByInstance>(std::move(found));
  ++revision_;
}

std::string LocalState::host_address(const std::string& name, const model::ServiceInstance* row) const {
  if (const std::string* resolved = host_names_.find(name)) return *resolved;
  if (row != nullptr && row->owner == model::Owner::Agent && row->address == name)
    if (const auto tag = row->tagged_addresses.find(std::string(model::kHostAddressTag)); tag != row->tagged_addresses.end())
      return tag->second.address;
  return !name.empty() && model::names_node(node_, name) ? node_.address : std::string();
}

Status LocalState::remove_service(std::string_view id) {
  if (const LocalService* parent = sidecar_parent(id)) {
    LocalService service = *parent;
    remove_checks_of(id, {});
    service.sidecar_draining = service.direct && service.in_allocation();
    if (!service.sidecar_draining) {
      service.sidecar.reset();
      service.direct.reset();
      service.sidecar_use = SidecarUse::Stored;
    }
    services_.set(service.instance.id, service);
    ++revision_;
    return {};
  }
  const LocalService* service = services_.find(id);
  if (service == nullptr) return no_such("service", id);
  if (service->lists_sidecar()) remove_checks_of(service->sidecar->id, {});
  remove_checks_of(id, {});
  services_.erase(id);
  ++revision_;
  return {};
}

Status LocalState::drain_service(std::string_view id) {
  const LocalService* found = services_.find(id);
  if (found == nullptr || found->draining) return no_such("service", id);
  LocalService service = *found;
  MESH_TRY_STATUS(remove_service(id));
  service.draining = service.sidecar_draining = true;
  services_.set(service.instance.id, service);
  return {};
}

std::vector<std::string> LocalState::remove_withdrawn(const model::Node& row) {
  std::vector<std::string> gone;
  for (const auto& [id, since] : row.withdrawn) {
    if (find_instance(id) == nullptr) continue;
    const LocalService* service = services_.contains(id) ? services_.find(id) : sidecar_parent(id);
    if (service->registered_at < since && remove_service(id).ok()) gone.push_back(id);
  }
  return gone;
}

Status LocalState::add_check(const model::CheckDefinition& definition, Source source) {
  model::CheckDefinition full = definition;
  if (full.check_id.empty()) full.check_id = full.name;
  if (full.name.empty()) full.name = full.check_id;
  if (full.check_id.empty()) return error(Code::Invalid, "Name: is required");
  if (const auto fault = model::check_definition_fault(full); !fault.empty()) return error(Code::Invalid, "{}", fault);
  if (!full.service_id.empty() && find_instance(full.service_id) == nullptr) return no_such("service", full.service_id);
  if (!checks_.contains(full.check_id) && checks_.size() >= kLocalChecksMax)
    return error(Code::Overloaded, "this node has reached the limit of {} checks; deregister some", checks_.size());
  MESH_TRY_STATUS(put_check(std::move(full), source));
  ++revision_;
  return {};
}

Status LocalState::remove_check(std::string_view check_id) {
  if (!checks_.erase(check_id)) return no_such("check", check_id);
  ++revision_;
  return {};
}

Status LocalState::begin_maintenance(std::string_view service_id, std::string_view reason) {
  const model::ServiceInstance* service = service_id.empty() ? nullptr : find_instance(service_id);
  if (service == nullptr && !service_id.empty()) return no_such("service", service_id);
  model::CheckDefinition check;
  if (service != nullptr) check.service_id = service->id;
  check.check_id = maintenance_check_id(check.service_id);
  check.name = service != nullptr ? "Service Maintenance Mode" : "Node Maintenance Mode";
  check.notes = std::string(cut_text(reason, model::kCheckOutputMax));
  if (reason.empty())  // Consul's text
    check.notes = fmt::format("Maintenance mode is enabled for this {}, but no reason was provided. This is a default message.",
                              service != nullptr ? "service" : "node");
  check.status = model::CheckStatus::Critical;
  MESH_TRY_STATUS(put_check(std::move(check), Source::Api));
  ++revision_;
  return {};
}

Status LocalState::end_maintenance(std::string_view service_id) {
  if (!service_id.empty() && find_instance(service_id) == nullptr) return no_such("service", service_id);
  if (checks_.erase(maintenance_check_id(service_id))) ++revision_;
  return {};
}

Result<bool> LocalState::report_check(std::string_view check_id, model::CheckStatus status, std::string_view output) {
  const LocalCheck* found = checks_.find(check_id);
  if (found == nullptr)  // older programs look for the second sentence
    return error(Code::NotFound, "{} CheckID \"{}\" does not have associated TTL",
                 no_such("check", check_id).error().message, check_id);
  const std::string_view kept = cut_text(output, model::kCheckOutputMax);
  if (found->row.status == status && found->row.output == kept) return false;
  LocalCheck changed = *found;
  changed.row.status = status;
  changed.has_passed = changed.has_passed || status != model::CheckStatus::Critical;
  changed.row.output = std::string(kept);
  if (changed.has_passed == found->has_passed) {
    before_results_ = definition_revision();
    result_revision_ = revision_ + 1;
  }
  const std::string id = changed.row.check_id;
  checks_.set(id, std::move(changed));
  ++revision_;
  return true;
}

void LocalState::note_report(std::string_view check_id, WallTime at) {
  const LocalCheck* found = checks_.find(check_id);
  if (found == nullptr) return;
  LocalCheck check = *found;
  check.reported_at = at;
  const std::string id = check.row.check_id;
  checks_.set(id, std::move(check));
}

Status LocalState::put_check(model::CheckDefinition definition, Source source) {
  const model::ServiceInstance* service = definition.service_id.empty() ? nullptr : find_instance(definition.service_id);
  model::Check row = row_of(definition, node_, service == nullptr ? std::string_view() : service->name);
  const LocalCheck* before = checks_.find(definition.check_id);
  if (before != nullptr) {
    if (!model::same_name(before->row.service_id, row.service_id))
      return error(Code::Conflict, "check '{}' already belongs to service '{}'; use a different CheckID",
                   definition.check_id, before->row.service_id);
    if (!definition.status || definition.status == before->definition.status) row.status = before->row.status;
    row.output = before->row.output;
  }
  const std::string id = definition.check_id;
  MESH_TRY_STATUS(check_size("check", id, row));
  const bool has_passed = row.status != model::CheckStatus::Critical || (before != nullptr && before->has_passed);
  checks_.set(id, LocalCheck{std::move(definition), std::move(row), source, std::nullopt, has_passed});
  return {};
}

void LocalState::remove_checks_of(std::string_view service_id, std::span<const model::CheckDefinition> except) {
  std::vector<std::string> gone;
  for (const auto& [id, check] : checks_) {
    if (!model::same_name(check.row.service_id, service_id)) continue;
    const bool named = std::any_of(except.begin(), except.end(),
                                   [&id = id](const auto& kept) { return model::same_name(kept.check_id, id); });
    if (!named) gone.push_back(id);
  }
  for (const auto& id : gone) checks_.erase(id);
}

}  // namespace mesh::agent
