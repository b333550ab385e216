// The handler of /v1/mesh/person-warnings.
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "model/policy/person_exposure.h"

namespace mesh::agent {

Status handlers::person_warnings(Reading& reading) {
  const std::string_view service = reading.target().query.get("destination").value_or("");
  if (service.empty()) return error(Code::Invalid, "required query parameter 'destination' is not set");
  if (service != model::kAnyService) {
    MESH_TRY_STATUS(reading.rights().require(model::to_read(model::AclResource::Service, service)));
    reading.use_service(service);
  }
  const model::Catalog& catalog = reading.catalog();
  if (!reading.newer(catalog.instances_index())) return {};
  if (reading.defer(service == model::kAnyService ? catalog.instance_count()
                                                  : catalog.instance_count(service)))
    return {};
  const auto is_visible = [&reading](std::string_view name) {
    return reading.shows(model::AclResource::Service, name);
  };
  JsonWriter& out = reading.json();
  out.begin_list();
  for (const std::string& warning : model::person_warnings(catalog, service, is_visible)) out.string(warning);
  out.end_list();
  return {};
}

}  // namespace mesh::agent
