#include "model/acl/viewer.h"

#include "model/policy/authorize.h"
#include "model/policy/rule_source.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(Viewer, MESH_VIEWER_FIELDS)

Rights Viewer::rights(const Catalog& catalog, WallTime now) const {
  if (unrestricted) return {};
  return {catalog, accessor.empty() ? kAnonymousAccessor : std::string_view(accessor), now};
}

Need to_read_endpoint(std::string_view name) {
  if (is_person_source(name)) return {AclResource::Service, AclAccess::Read, {}, Need::Of::Some};
  name = RuleSource::parse(name).name;
  if (is_node_source(name)) return to_read(AclResource::Node, name.substr(kNodeSourcePrefix.size()));
  return to_read(AclResource::Service, name);
}

std::string_view shown_source(const Rights& rights, std::string_view source, std::string_view destination) {
  if (!is_person_source(source) || rights.allows(by_rule(to_read(AclResource::Acl)))) return source;
  const bool administers = rights.allows(intentions_to(destination, AclAccess::Write)) ||
                           rights.allows(by_rule(to_write(AclResource::Service, destination)));
  return administers ? source : kAnyPerson;
}

}  // namespace mesh::model
