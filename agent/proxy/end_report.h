// Why a connection, a request or one attempt at an instance ended.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "model/reason_code.h"

namespace mesh::proxy {

struct OwnAnswer;

struct EndReport {
  model::ReasonCode reason = model::ReasonCode::Connected;
  std::string text;                           // for display; may be empty
  std::string rule;                           // ID of the intention that decided
  std::string endpoint{};                     // the instance that was tried, if not the connection's own
  std::shared_ptr<const OwnAnswer> answer{};  // overrides the reason's default HTTP response
};

// Released agents do not know CONNECTION_LIMIT, so it travels between agents as OVERLOADED with this mark.
inline constexpr std::string_view kConnectionLimitMark = "max_inbound_connections";

}  // namespace mesh::proxy
