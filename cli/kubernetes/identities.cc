#include "cli/kubernetes/identities.h"

#include "model/names.h"

namespace mesh::cli {

Result<PodIdentities> PodIdentities::parse(const std::vector<std::string>& mappings) {
  PodIdentities identities;
  for (const std::string& mapping : mappings) {
    const std::size_t slash = mapping.find('/');
    const std::size_t equals = mapping.find('=', slash);
    if (equals == std::string::npos || !model::is_dns_label(mapping.substr(0, slash)) ||
        !model::is_dns_name(mapping.substr(slash + 1, equals - slash - 1)))
      return error(Code::Invalid, "--service {:?}: expected NAMESPACE/ACCOUNT=SERVICE", mapping);
    const std::string service = model::fold_name(mapping.substr(equals + 1));
    // Another namespace could create the account that has such a name by default.
    if (!model::is_mesh_name(service) || service.find(kIdentitySeparator) != std::string::npos)
      return error(Code::Invalid,
                   "--service {:?}: the service name must consist of letters, digits and single hyphens",
                   mapping);
    if (!identities.mapped_.emplace(model::fold_name(mapping.substr(0, equals)), service).second)
      return error(Code::Invalid, "--service: {} is mapped twice", mapping.substr(0, equals));
  }
  return identities;
}

Result<std::string> PodIdentities::service_of(std::string_view ns, std::string_view account) const {
  if (const auto found = mapped_.find(fmt::format("{}/{}", ns, account)); found != mapped_.end())
    return found->second;
  std::string name = fmt::format("{}{}{}", ns, kIdentitySeparator, account);
  const bool ambiguous = ns.find(kIdentitySeparator) != std::string_view::npos;
  if (!ambiguous && model::is_mesh_name(name)) return name;
  return error(Code::Invalid,
               "the identity {:?} is {}; name it with 'meshctl kubernetes manifest --service {}/{}=NAME'",
               name, ambiguous ? "ambiguous" : "not a DNS label of at most 63 characters", ns, account);
}

}  // namespace mesh::cli
