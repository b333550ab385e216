// Intentions, JWTs and API keys on the instance's host. Worker loop only.
#pragma once

#include <memory>
#include <string>

#include "agent/proxy/auth/admission.h"
#include "agent/proxy/auth/tokens.h"

namespace mesh::proxy {

class Authorization;
struct StageContext;

// What the Destination filters have decided about a request, over all its attempts.
struct RequestAccess {
  std::string admitted_to;  // the service that accepted the tokens
  std::unique_ptr<TokenUse> token_use;
  std::shared_ptr<const TokenProvider> refreshing;  // it rejected a token, and may get new keys
  std::shared_ptr<const Authorization> external;    // the latest query, for the access log
  AdmissionState state;
  bool undecided = false;  // it waits for keys, so there is nothing to recheck
};

// Sets the response if the request is denied. A recheck cannot change the path that was forwarded.
[[nodiscard]] model::Decision decide_access(StageContext& context, bool recheck);
void report_audit(const StageContext& context, model::ReasonCode reason, const std::string& rule);

}  // namespace mesh::proxy
