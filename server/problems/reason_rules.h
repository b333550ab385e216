// The cause that each reason code implies without other evidence. Plain values; any thread.
#pragma once

#include <string_view>

#include "server/problems/failure_reason.h"

namespace mesh::server {

inline constexpr ReasonSet kTrustReasons{ReasonCode::HandshakeFailed, ReasonCode::PeerUntrusted,
                                         ReasonCode::PeerNoLongerTrusted, ReasonCode::NoIdentity};
inline constexpr ReasonSet kTimeoutReasons{ReasonCode::AnswerTimeout, ReasonCode::IdleTimeout,
                                           ReasonCode::ResetBySource};

// In `cause`, {0} is the destination and {1} its callers.
struct ReasonRule {
  ReasonSet reasons;
  std::string_view rule;
  std::string_view cause;
  std::string_view changes;  // the kinds of change that can have this effect
};
inline constexpr ReasonRule kReasonRules[] = {
    {{ReasonCode::DeniedByIntention, ReasonCode::NoLongerAllowed},
     "denied",
     "An intention denies calls from {1} to {0}.",
     "intention grant"},
    {{ReasonCode::DeniedByDefault},
     "denied",
     "No intention allows these calls from {1} to {0}, so they are denied by default.",
     "intention grant cluster"},
    {{ReasonCode::TokenRequired, ReasonCode::ClaimsNotAllowed},
     "denied",
     "Calls from {1} to {0} are denied because they lack an acceptable JWT or API key.",
     "intention jwt-provider service-defaults"},
    {{ReasonCode::DeniedByAuthorizer},
     "denied",
     "The external authorizer of {0} denies calls from {1}.",
     "service-defaults"},
    {{ReasonCode::CallerNotAllowed, ReasonCode::CallerAmbiguous},
     "denied",
     "Calls to {0} are denied because the calling process is not identified as {1}.",
     ""},
    {{ReasonCode::NoAuthorizer},
     "authorizer",
     "The external authorizer of {0} is unavailable.",
     "service-defaults"},
    {{ReasonCode::NoTokenKeys},
     "authorizer",
     "The JWT signing keys that {0} needs are unavailable.",
     "jwt-provider"},
    {{ReasonCode::PolicyUnavailable},
     "authorizer",
     "{1} cannot check the login, contract or quota of calls to {0}.",
     "jwt-provider openapi http-route service-router"},
    {{ReasonCode::RateLimited},
     "rate-limit",
     "The rate limit of {0} rejects calls from {1}.",
     "service-defaults"},
    {{ReasonCode::ConnectionLimit},
     "connection-limit",
     "The connection limit of {0} rejects calls from {1}.",
     "service service-defaults proxy-defaults"},
    {{ReasonCode::UpstreamLimit},
     "circuit-breaker",
     "The circuit breaker of {1} rejects calls to {0}.",
     "service-defaults ingress-gateway api-gateway"},
    {{ReasonCode::Overloaded, ReasonCode::MessageTooLarge},
     "limit",
     "Calls to {0} exceed a limit of the proxy, or its application reads UDP too slowly.",
     "service"},
    {{ReasonCode::FaultInjected},
     "fault-injection",
     "Fault injection in the service-router of {0} fails these calls.",
     "service-router"},
    {{ReasonCode::ConnectRefused},
     "not-listening",
     "{0} refuses connections: its application is not listening on the registered port.",
     "service"},
    {{ReasonCode::PortUnknown},
     "unknown-port",
     "The definition of {0} does not fit the calls from {1}: the port is missing or has another protocol, or "
     "the address does not resolve.",
     "service"},
    {{ReasonCode::ConnectTimeout}, "not-accepting", "{0} does not accept connections in time.", "service"},
    {{ReasonCode::ResetByDestination},
     "reset",
     "{0} accepts connections and then resets or closes them.",
     "service"},
    {kTimeoutReasons, "timeout", "{0} does not respond before its callers time out.",
     "service service-router service-resolver service-defaults proxy-defaults"},
    {kTrustReasons, "tls", "Mutual TLS between {1} and {0} fails.", "mesh"},
};

}  // namespace mesh::server
