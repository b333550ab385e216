// The critical check that the catalog shows for a registration that FileClaims displaces. Without it, the
// instance would look healthy although it receives no calls. Any thread.
#pragma once

#include "base/text/utf8.h"
#include "model/service/check.h"
#include "model/service/service.h"

namespace mesh::agent {

// These name no service, because the readers of the check may have no access to the other one.
inline constexpr std::string_view kPortConflictReason = "its port belongs to another service";
inline constexpr std::string_view kPortConflictFix =
    "use another port, or register it again with service:write on both services";

[[nodiscard]] inline std::string conflict_check_id(std::string_view instance_id) {
  return std::string(cut_text(fmt::format("_port_conflict:{}", instance_id), model::kCheckIdMax));
}

[[nodiscard]] inline model::Check conflict_check_of(const model::NodeId& node,
                                                    const model::ServiceInstance& instance) {
  model::Check check;
  check.node_id = node;
  check.check_id = conflict_check_id(instance.id);
  check.name = "Port conflict";
  check.status = model::CheckStatus::Critical;
  check.output = fmt::format("It receives no calls, because {}; {}", kPortConflictReason, kPortConflictFix);
  check.service_id = instance.id;
  check.service_name = instance.name;
  return check;
}

}  // namespace mesh::agent
