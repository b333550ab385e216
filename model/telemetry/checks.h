// The table of doctor's checks and of the steps of `explain`. Constants only.
// Each of doctor's checks also has a row in docs/reference/doctor.md.
#pragma once

#include <span>

#include "model/reason_code.h"
#include "model/telemetry/finding.h"

namespace mesh::model {

// The findings that an agent sends to the leader. Most warnings are advice, or appear on healthy hosts.
enum class Reported : std::uint8_t { Never, Errors, Warnings };

// When a reported finding is a problem, even if no call fails.
enum class Raises : std::uint8_t { Always, IfLasting, Never };

struct CheckRow {
  std::string_view name{};
  Reported reported = Reported::Never;
  Raises raises = Raises::Always;
  bool per_subject = false;  // each subject has a separate problem
  // Its findings can explain calls that fail for a reason with one of these traits.
  ReasonTrait explains = ReasonTrait::None;
  bool explains_application = false;  // and calls that are slow, or that the application fails

  static constexpr std::span<const CheckRow> table();
};

inline constexpr CheckRow kChecks[] = {
    // Agents run these in the background, and doctor runs them too.
    {.name = "address", .reported = Reported::Errors, .explains = ReasonTrait::Network},
    {.name = "certificates", .reported = Reported::Warnings, .explains = ReasonTrait::Trust},
    {.name = "client addresses", .reported = Reported::Errors},
    {.name = "clock", .reported = Reported::Warnings, .explains = ReasonTrait::Trust},
    {.name = "clone", .reported = Reported::Errors},
    {.name = "closed ports", .reported = Reported::Warnings},
    {.name = "containers", .reported = Reported::Errors},
    {.name = "data",
     .reported = Reported::Warnings,
     .explains = ReasonTrait::Shortage,
     .explains_application = true},
    {.name = "descriptors",
     .reported = Reported::Warnings,
     .explains = ReasonTrait::Shortage | ReasonTrait::Network,
     .explains_application = true},
    {.name = "egress", .reported = Reported::Warnings},
    {.name = "exposure", .reported = Reported::Errors},
    {.name = "gossip", .reported = Reported::Errors},
    {.name = "ingress", .reported = Reported::Errors},
    {.name = "keys", .reported = Reported::Warnings},
    {.name = "login", .reported = Reported::Errors},
    {.name = "openapi", .reported = Reported::Errors},
    {.name = "ports", .reported = Reported::Errors, .explains = ReasonTrait::Network},
    {.name = "quotas", .reported = Reported::Errors},
    {.name = "reverted", .reported = Reported::Warnings},
    {.name = "service-tls",
     .reported = Reported::Errors,
     .per_subject = true,
     .explains = ReasonTrait::Trust},
    {.name = "services", .reported = Reported::Warnings, .raises = Raises::IfLasting, .per_subject = true},
    {.name = "snapshots", .reported = Reported::Warnings},
    {.name = "steering", .reported = Reported::Errors},
    {.name = "tokens", .reported = Reported::Warnings, .explains = ReasonTrait::TokenKeys},
    {.name = "traces", .reported = Reported::Warnings},
    {.name = "udp", .reported = Reported::Errors},
    // Agents run these when they see harm.
    {.name = "dns",
     .reported = Reported::Errors,
     .explains = ReasonTrait::Shortage,
     .explains_application = true},
    {.name = "firewall", .reported = Reported::Errors},
    {.name = "mtu",
     .reported = Reported::Errors,
     .explains = ReasonTrait::Network | ReasonTrait::Waited | ReasonTrait::Garbled | ReasonTrait::Trust |
                 ReasonTrait::Occupied,
     .explains_application = true},
    {.name = "traffic", .reported = Reported::Warnings, .raises = Raises::Never},  // the result of a probe
    // Only doctor runs these.
    {.name = "acl"},
    {.name = "agent"},
    {.name = "configuration"},
    {.name = "conntrack"},
    {.name = "crashes"},
    {.name = "discovery"},
    {.name = "exports"},
    {.name = "forwarding"},
    {.name = "gateways"},
    {.name = "health"},
    {.name = "identity"},
    {.name = "library"},
    {.name = "memory"},
    {.name = "nomad"},
    {.name = "peering"},
    {.name = "peers"},
    {.name = "protocol"},
    {.name = "routes"},
    {.name = "servers"},
    {.name = "tasks"},
    {.name = "xds"},
    // The other steps of `explain`.
    {.name = "api-key"},
    {.name = "authorizer"},
    {.name = "balancing"},
    {.name = "caller"},
    {.name = "canary"},
    {.name = "capture"},
    {.name = "catalog"},
    {.name = "certificate"},
    {.name = "compression"},
    {.name = "cors"},
    {.name = "direct port"},
    {.name = "export"},
    {.name = "exposed path"},
    {.name = "fault"},
    {.name = "instances"},
    {.name = "limits"},
    {.name = "listener"},
    {.name = "mirror"},
    {.name = "peer"},
    {.name = "policy"},
    {.name = "problems"},
    {.name = "request size"},
    {.name = "requests"},
    {.name = "response"},
    // The other hops of a probe.
    {.name = "application"},
    {.name = "network"},
    {.name = "payload"},
    {.name = "probe"},
    {.name = "tls"},
};
constexpr std::span<const CheckRow> CheckRow::table() { return kChecks; }

}  // namespace mesh::model
