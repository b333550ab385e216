// The rule, cause and advice for each reason code that names its cause. Constants only.
#pragma once

#include "model/problems/problem_names.h"
#include "model/reason_code.h"

namespace mesh::server {

using EventKinds = std::array<model::EventKind, 5>;

// In `cause` and `advice`, {0} is the destination and {1} its callers.
struct ReasonRule {
  std::array<std::optional<model::ReasonCode>, 4> reasons;
  model::ProblemRule rule;
  std::string_view cause;
  EventKinds changes{};  // that can have this effect
  std::string_view advice{};
};
using model::ReasonCode;
inline constexpr ReasonRule kReasonRules[] = {
    {{ReasonCode::DeniedByIntention, ReasonCode::NoLongerAllowed},
     "denied",
     "An intention denies calls from {1} to {0}.",
     {"intention", "grant"}},
    {{ReasonCode::DeniedByDefault},
     "denied",
     "No intention allows these calls from {1} to {0}, so they are denied by default.",
     {"intention", "grant", "cluster"}},
    {{ReasonCode::TokenRequired, ReasonCode::ClaimsNotAllowed},
     "denied",
     "Calls from {1} to {0} are denied because they lack an acceptable JWT or API key.",
     {"intention", "jwt-provider", "service-defaults"}},
    {{ReasonCode::DeniedByAuthorizer},
     "denied",
     "The external authorizer of {0} denies calls from {1}.",
     {"service-defaults"}},
    {{ReasonCode::CallerNotAllowed, ReasonCode::CallerAmbiguous},
     "denied",
     "Calls to {0} are denied because the calling process is not identified as {1}."},
    {{ReasonCode::NoAuthorizer},
     "authorizer",
     "The external authorizer of {0} is unavailable.",
     {"service-defaults"}},
    {{ReasonCode::NoTokenKeys},
     "authorizer",
     "The JWT signing keys that {0} needs are unavailable.",
     {"jwt-provider"}},
    {{ReasonCode::PolicyUnavailable},
     "authorizer",
     "{1} cannot check the login, contract or quota of calls to {0}.",
     {"jwt-provider", "openapi", "http-route", "service-router"}},
    {{ReasonCode::RateLimited},
     "rate-limit",
     "The rate limit of {0} rejects calls from {1}.",
     {"service-defaults"}},
    {{ReasonCode::ConnectionLimit},
     "connection-limit",
     "The connection limit of {0} rejects calls from {1}.",
     {"service", "service-defaults", "proxy-defaults"},
     "Add instances, or raise MaxInboundConnections."},
    {{ReasonCode::UpstreamLimit},
     "circuit-breaker",
     "The circuit breaker of {1} rejects calls to {0}.",
     {"service-defaults", "ingress-gateway", "api-gateway"}},
    {{ReasonCode::Overloaded, ReasonCode::MessageTooLarge},
     "limit",
     "Calls to {0} exceed a limit of the proxy, or its application reads UDP too slowly.",
     {"service"}},
    {{ReasonCode::FaultInjected},
     "fault-injection",
     "Fault injection in the service-router of {0} fails these calls.",
     {"service-router"}},
    {{ReasonCode::ConnectRefused},
     "not-listening",
     "{0} refuses connections: its application is not listening on the registered port.",
     {"service"},
     "Start the application of {0}, or correct its registered port."},
    {{ReasonCode::PortUnknown},
     "unknown-port",
     "The definition of {0} does not fit the calls from {1}: the port is missing or has another protocol, or "
     "the address does not resolve.",
     {"service"},
     "Check the ports, protocol and address in the definition of {0}. The backend of an http-route needs an "
     "HTTP protocol, such as 'protocol: http'."},
    {{ReasonCode::ConnectTimeout}, "not-accepting", "{0} does not accept connections in time.", {"service"}},
    {{ReasonCode::ResetByDestination},
     "reset",
     "{0} accepts connections and then resets or closes them.",
     {"service"},
     "Read the log of {0}. If it closes HTTP connections that other requests share, set "
     "single_use_connections in its service-defaults."},
    {{ReasonCode::AnswerTimeout, ReasonCode::IdleTimeout, ReasonCode::ResetBySource},
     "timeout",
     "{0} does not respond before its callers time out.",
     {"service", "service-router", "service-resolver", "service-defaults", "proxy-defaults"}},
    {{ReasonCode::HandshakeFailed, ReasonCode::PeerUntrusted, ReasonCode::PeerNoLongerTrusted,
      ReasonCode::NoIdentity},
     "tls",
     "A TLS handshake on the way from {1} to {0} fails.",
     {"mesh"}},
};

}  // namespace mesh::server
