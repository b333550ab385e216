// The members of LocalState that apply the catalog's protections to the services of this host's files.
#include "agent/state/local_state.h"

namespace mesh::agent {
namespace {

PortExposure exposure_in_effect(const LocalService& service) {
  return {service.instance.exposure, service.instance.exposure_except};
}

}  // namespace

bool LocalService::has_file_ports() const {
  if (container || in_namespace) return false;
  return settings ? identifies_ports(settings->given) : source == Source::File;
}

PortExposure LocalService::declared_exposure() const {
  return unprotected ? *unprotected : exposure_in_effect(*this);
}

void LocalState::protect(LocalService& service) const {
  if (!service.has_file_ports()) return;
  const PortExposure declared = service.declared_exposure();
  const PortExposure wanted = is_local_address(*local_addresses_, file_address(service))
                                  ? protected_exposure(declared, *protections_, service.instance.name)
                                  : declared;
  service.unprotected = wanted == declared ? nullptr : std::make_shared<const PortExposure>(declared);
  service.instance.exposure = wanted.exposure;
  service.instance.exposure_except = wanted.except;
}

void LocalState::set_protections(ProtectionsPtr protections) {
  protections_ = std::move(protections);
  protect_all();
}

void LocalState::set_local_addresses(LocalAddressesPtr addresses) {
  local_addresses_ = std::move(addresses);
  protect_all();
}

void LocalState::protect_all() {
  const Services before = services_;
  for (const auto& [id, service] : before) {
    LocalService next = service;
    protect(next);
    if (exposure_in_effect(next) != exposure_in_effect(service)) services_.set(id, std::move(next));
  }
  protect_reservations();
  ++revision_;
}

}  // namespace mesh::agent
