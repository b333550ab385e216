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
  name = RuleSource::parse(name).name;
  if (is_node_source(name)) return to_read(AclResource::Node, name.substr(kNodeSourcePrefix.size()));
  return to_read(AclResource::Service, name);
}

}  // namespace mesh::model
