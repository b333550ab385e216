// Why a connection, a request or one attempt at an instance ended.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "model/reason_code.h"
#include "net/http1/message.h"

namespace mesh::proxy {

// Overrides the default response for a reason code.
struct OwnAnswer {
  int status = 0;  // 0: the default
  net::HttpHeaders headers{};
  int grpc_status = 0;                // replaces the HTTP status for a gRPC call; 0: none
  std::optional<std::string> body{};  // by default, the reason and its text
};

struct EndReport {
  model::ReasonCode reason = model::ReasonCode::Connected;
  std::string text;                           // for display; may be empty
  std::string rule;                           // ID of the intention that decided
  std::string endpoint{};                     // the instance that was tried, if not the connection's own
  std::shared_ptr<const OwnAnswer> answer{};  // overrides the reason's default HTTP response
};

[[nodiscard]] inline EndReport answered_with(OwnAnswer answer, model::ReasonCode reason, std::string text) {
  return {reason, std::move(text), {}, {}, std::make_shared<const OwnAnswer>(std::move(answer))};
}

// Released agents do not know CONNECTION_LIMIT, so it travels between agents as OVERLOADED with this mark.
inline constexpr std::string_view kConnectionLimitMark = "max_inbound_connections";
// Accompanies CONNECT_TIMEOUT between agents if the destination has waited as long as it may, so that the
// source does not try again.
inline constexpr std::string_view kFinalTimeoutMark = "connect_timeout";

}  // namespace mesh::proxy
