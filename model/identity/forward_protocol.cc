#include "model/identity/forward_protocol.h"

#include <fmt/format.h>

namespace mesh::model {

MESH_MESSAGE_TABLE(ForwardCheck, MESH_FORWARD_CHECK_FIELDS)

std::string denial_for_person(std::string_view person, std::string_view service) {
  return fmt::format(
      "{0} may not connect to {1}; an operator can grant access with: "
      "meshctl intentions allow {0} {1} --for 1h --why REASON",
      person, service);
}

}  // namespace mesh::model
