#include "model/identity/person_certificate.h"

#include <fmt/format.h>

#include "base/uuid.h"
#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PersonSignRequest, MESH_PERSON_SIGN_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(PersonSignResponse, MESH_PERSON_SIGN_RESPONSE_FIELDS)

std::string person_uri(std::string_view id, const ClusterName& cluster) {
  return fold_name(
      fmt::format("spiffe://{}/person/dc/{}/id/{}", cluster.trust_domain, cluster.datacenter, id));
}

std::string person_in(std::span<const std::string> uris, const ClusterName& cluster) {
  if (uris.size() != 1 || uris.front().find("/person/") == std::string::npos) return {};
  const std::string id = uris.front().substr(uris.front().rfind('/') + 1);
  return Uuid::parse(id).ok() && uris.front() == person_uri(id, cluster) ? id : std::string();
}

}  // namespace mesh::model
