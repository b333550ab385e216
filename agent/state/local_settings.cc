// The members of LocalState that apply a file's settings to registrations from the API.
#include <fmt/ranges.h>

#include "agent/state/local_state.h"
#include "model/service/service_settings.h"

namespace mesh::agent {

struct LocalState::Settings {
  std::map<std::string, model::ServiceDefinition, model::NameLess> by_name;  // service_settings
  std::map<std::string, model::ServiceDefinition, model::NameLess> by_id;    // services
  std::vector<LocalService> reservations;
};

namespace {

Status check_api_fields(const model::ServiceDefinition& definition) {
  if (definition.exposure != model::Exposure::Open)
    return error(
        Code::Invalid,
        "exposure of {} can be set only in /etc/meshd/conf.d: API clients may not close ports on this host",
        definition.name);
  if (!definition.ingress.empty())
    return error(Code::Invalid,
                 "ingress exposes this host to external clients: define '{}' in the configuration (conf.d), "
                 "not through the API",
                 definition.name);
  if (!definition.netns.empty())
    return error(Code::Invalid, "netns of {} can be set only in /etc/meshd/conf.d", definition.name);
  if (definition.library_mode)
    return error(Code::Invalid, "library_mode of {} can be set only in /etc/meshd/conf.d", definition.name);
  return {};
}

}  // namespace

model::ServiceDefinition LocalService::registration() const {
  model::ServiceDefinition definition = model::definition_of(settings ? settings->registered : instance);
  definition.preserve_client_ip = settings ? settings->preserve_client_ip : preserve_client_ip;
  return definition;
}

bool LocalService::has_file_rule() const {
  return settings ? settings->given.process != model::ProcessMatch{} : source == Source::File;
}

std::span<const LocalService> LocalState::reservations() const {
  return settings_ ? std::span(settings_->reservations) : std::span<const LocalService>();
}

std::vector<const LocalService*> LocalState::claim_holders() const {
  std::vector<const LocalService*> holders;
  for (const auto& [id, service] : services_) holders.push_back(&service);
  for (const LocalService& reservation : reservations()) holders.push_back(&reservation);
  return holders;
}

// The processes of a Nomad allocation are identified by its namespace, and its ports are not the host's.
std::optional<model::ServiceDefinition> LocalState::settings_for(const model::ServiceDefinition& registration,
                                                                 const AddServiceOptions& options) const {
  const std::string& id = registration.id.empty() ? registration.name : registration.id;
  const bool in_allocation =
      sidecars_.enabled && registration.connect.sidecar && !model::nomad_allocation_of(id).empty();
  if (!settings_ || options.in_namespace || in_allocation) return std::nullopt;
  if (const auto entry = settings_->by_name.find(registration.name); entry != settings_->by_name.end())
    return entry->second;
  const auto service = settings_->by_id.find(id);
  if (service == settings_->by_id.end() || !model::same_name(service->second.name, registration.name))
    return std::nullopt;
  return model::inherited_settings(service->second, registration);
}

Status LocalState::add_service(const model::ServiceDefinition& definition, const AddServiceOptions& options) {
  if (options.source == Source::File) return put_definition(definition, options);
  auto settings = settings_for(definition, options);
  if (!settings) {
    MESH_TRY_STATUS(check_api_fields(definition));
    return put_definition(definition, options);
  }
  // Admission never sees a replaced field, so it must not take effect once the settings are removed.
  model::ServiceDefinition own =
      options.restored ? definition : model::without_settings(definition, *settings);
  // A client may register again what it has read.
  if (protections_->contains(model::fold_name(own.name))) {
    own.exposure = model::Exposure::Open;
    own.exposure_except = {};
  }
  MESH_TRY_STATUS(check_api_fields(own));
  // It must also be valid alone, or the reload that removes the settings would fail.
  if (const auto faults = model::service_definition_faults(own); !faults.empty())
    return error(Code::Invalid, "{}", fmt::join(faults, "; "));
  MESH_TRY_STATUS(put_definition(model::with_settings(own, *settings), options));
  LocalService added = *services_.find(own.id.empty() ? own.name : own.id);
  added.settings = std::make_shared<const AppliedSettings>(
      AppliedSettings{std::move(*settings), model::instance_of(own, node_.id), own.preserve_client_ip});
  protect(added);
  services_.set(added.instance.id, added);
  return {};
}

Status LocalState::configure_settings(const std::vector<model::ServiceDefinition>& settings,
                                      const std::vector<model::ServiceDefinition>& services, WallTime now) {
  auto next = std::make_shared<Settings>();
  for (const model::ServiceDefinition& entry : settings) {
    next->by_name.emplace(entry.name, entry);
    LocalService& reservation = next->reservations.emplace_back();
    reservation.instance = model::instance_of(model::declared_service(entry), node_.id);
    reservation.source = Source::File;
    reservation.library_mode = entry.library_mode;
    reservation.ranges = model::port_ranges_of(entry);
    reservation.declared_ranges = model::declared_ranges_of(entry);
    if (identifies_ports(entry)) protect(reservation);
  }
  for (const model::ServiceDefinition& service : services)
    if (service.netns.empty()) next->by_id.emplace(service.id.empty() ? service.name : service.id, service);
  if ((settings_ ? settings_->by_name : Settings().by_name) != next->by_name) ++revision_;
  settings_ = std::move(next);
  const Services before = services_;
  for (const auto& [id, service] : before) {
    if (service.source != Source::Api || service.in_namespace) continue;
    if (!service.settings && !settings_->by_name.contains(service.instance.name)) continue;
    MESH_TRY_STATUS(reapply_settings(service, now)
                        .context("while applying service_settings to the registration of '{}'", id));
  }
  return {};
}

// A registration's own address does not count, or an API client could open the ports that a file declares.
std::string LocalState::file_address(const LocalService& service) const {
  if (!service.settings) return service.instance.address;
  if (!settings_ || settings_->by_name.contains(service.instance.name)) return {};
  const auto defined = settings_->by_id.find(service.instance.id);
  return defined != settings_->by_id.end() ? defined->second.address : std::string();
}

std::set<std::string> LocalState::protected_addresses() const {
  std::set<std::string> addresses;
  if (!settings_ || protections_->empty()) return addresses;
  for (const auto& [id, service] : settings_->by_id)
    if (!service.address.empty() && protections_->contains(model::fold_name(service.name)))
      addresses.insert(service.address);
  return addresses;
}

void LocalState::protect_reservations() {
  if (!settings_ || settings_->reservations.empty()) return;
  auto next = std::make_shared<Settings>(*settings_);
  for (LocalService& reservation : next->reservations)
    if (identifies_ports(next->by_name.at(reservation.instance.name))) protect(reservation);
  settings_ = std::move(next);
}

// Like a restart, this changes neither its checks nor the date of its registration.
Status LocalState::reapply_settings(const LocalService& service, WallTime now) {
  const model::ServiceDefinition own = service.registration();
  const AddServiceOptions options{.now = now,
                                  .restored = true,
                                  .ignored_fields = service.ignored_fields,
                                  .sidecar_target = service.sidecar_target};
  if (service.settings && settings_for(own, options) == service.settings->given) return {};
  const Checks checks = checks_;
  MESH_TRY_STATUS(add_service(own, options));
  LocalService next = *services_.find(own.id);
  next.registered_at = service.registered_at;
  services_.set(own.id, next);
  if (!service.sidecar || service.has_file_direct_port() || next.has_file_direct_port()) return {};
  checks_ = checks;  // with those of its own sidecar
  return set_sidecar(own.id, *service.sidecar, service.sidecar_use);
}

}  // namespace mesh::agent
