// The tables of rules, and of the kinds of problems, events and actions. Constants only.
// Each rule also has a row in docs/reference/problems.md.
#pragma once

#include <span>

#include "model/problems/problem.h"

namespace mesh::model {

// The permission that shows a problem's details.
enum class DetailAccess : std::uint8_t {
  Named,  // to read every service, host and change that the problem names
  AclRead,
  AclWrite,
  AllNodes,
  Certificates,
};

struct ProblemRuleRow {
  std::string_view name{};
  DetailAccess access = DetailAccess::Named;
  // The cause lies in hosts or the network. Any service that it names is only a victim.
  bool infrastructure = false;
  bool host_down = false;      // which a viewer who may read the node can see anyway
  bool unreachable = false;    // callers cannot reach its hosts, so their connections also fall silent
  bool guards_access = false;  // undoing the change behind it may widen access

  static constexpr std::span<const ProblemRuleRow> table();
};

inline constexpr ProblemRuleRow kProblemRules[] = {
    // Services.
    {.name = "change"},         // a change just before the symptom can have this effect
    {.name = "instance"},       // one instance has most of the bad calls
    {.name = "path"},           // one request path has them
    {.name = "subset"},         // one subset has them
    {.name = "check"},          // a health check fails
    {.name = "flapping"},       // an instance is in a crash loop
    {.name = "maintenance"},    // maintenance mode leaves no instance
    {.name = "no-instance"},    // the service or the route has no instance
    {.name = "not-listening"},  // the application refuses connections
    {.name = "not-accepting"},  // it accepts them too slowly
    {.name = "reset"},          // it resets them
    {.name = "unknown-port"},   // the definition lacks the port or protocol
    {.name = "timeout"},        // callers time out
    {.name = "stalled"},        // the service does not respond on open connections
    {.name = "resource"},       // an instance lacks Problem::resource
    {.name = "error-replies"},  // a database replies with errors
    {.name = "overload"},       // the load has risen
    {.name = "capacity"},       // instances were drained or lost
    {.name = "reconnects"},     // a pool keeps reconnecting
    {.name = "no-traffic"},     // a healthy gateway's calls have stopped
    // Policy.
    {.name = "denied", .guards_access = true},      // policy denies a caller
    {.name = "authorizer", .guards_access = true},  // an authorizer or its keys are unavailable
    {.name = "tls", .guards_access = true},         // a handshake fails
    {.name = "rate-limit"},                         // the service's rate limit
    {.name = "connection-limit"},                   // the service's connection limit
    {.name = "circuit-breaker"},                    // the caller's limit
    {.name = "limit"},                              // a limit of the proxy
    {.name = "fault-injection"},                    // a route fails calls on purpose
    // Hosts and the network.
    {.name = "host", .infrastructure = true},     // it has most bad calls, or lacks Problem::resource
    {.name = "finding", .infrastructure = true},  // a host has a doctor finding
    {.name = "agent-down", .infrastructure = true, .host_down = true, .unreachable = true},
    {.name = "unreachable-host", .infrastructure = true, .unreachable = true},
    {.name = "address-change", .infrastructure = true, .unreachable = true},
    {.name = "zone", .infrastructure = true, .unreachable = true},
    {.name = "caller-host", .infrastructure = true},       // only one host's calls fail
    {.name = "network-delay", .infrastructure = true},     // a host's round trips take longer
    {.name = "packet-loss", .infrastructure = true},       // a host's packets are retransmitted
    {.name = "unreachable-peer", .infrastructure = true},  // a peered cluster is unreachable
    // The cluster.
    {.name = "server-down", .host_down = true},
    {.name = "server-behind"},
    {.name = "no-leader"},
    {.name = "no-server"},
    {.name = "reverted-servers"},
    {.name = "rejected-host"},
    {.name = "certificate", .access = DetailAccess::Certificates},
    {.name = "acl-capacity", .access = DetailAccess::AclRead},
    {.name = "reaping-paused", .access = DetailAccess::AllNodes},
    {.name = "join-token", .access = DetailAccess::AclWrite},
    // No cause is named.
    {.name = "unknown"},  // no evidence is conclusive
    {.name = "hidden"},   // ACLs hide the details
};
constexpr std::span<const ProblemRuleRow> ProblemRuleRow::table() { return kProblemRules; }

// The permission that shows an event, in addition to reading its services and its host.
enum class EventAccess : std::uint8_t { Named, Intentions, WholeMesh };

struct EventKindRow {
  std::string_view name{};
  EventAccess access = EventAccess::WholeMesh;
  bool routing = false;    // it decides which instances receive a call
  bool mesh_wide = false;  // it concerns every service

  static constexpr std::span<const EventKindRow> table();
};

// The kinds of the change history, and "restart".
inline constexpr EventKindRow kEventKinds[] = {
    {.name = "service", .access = EventAccess::Named},
    {.name = "check", .access = EventAccess::Named},
    {.name = "node", .access = EventAccess::Named},
    {.name = "restart", .access = EventAccess::Named},
    {.name = "intention", .access = EventAccess::Intentions},
    {.name = "grant", .access = EventAccess::Intentions},
    {.name = "cluster", .mesh_wide = true},
    {.name = "peering"},
    {.name = "service-defaults", .access = EventAccess::Named},
    {.name = "service-resolver", .access = EventAccess::Named, .routing = true},
    {.name = "service-splitter", .access = EventAccess::Named, .routing = true},
    {.name = "service-router", .access = EventAccess::Named, .routing = true},
    {.name = "http-route", .routing = true},
    {.name = "tcp-route", .routing = true},
    {.name = "proxy-defaults", .mesh_wide = true},
    {.name = "mesh", .mesh_wide = true},
    {.name = "exported-services", .mesh_wide = true},
    {.name = "sameness-group", .mesh_wide = true},
    {.name = "jwt-provider", .mesh_wide = true},
    {.name = "ingress-gateway"},
    {.name = "api-gateway"},
    {.name = "terminating-gateway"},
    {.name = "inline-certificate"},
    {.name = "acme-certificate"},
    {.name = "openapi"},
};
constexpr std::span<const EventKindRow> EventKindRow::table() { return kEventKinds; }

struct EventActionRow {
  std::string_view name{};
  std::string_view of_instance{};  // the verb for an instance

  static constexpr std::span<const EventActionRow> table();
};
inline constexpr EventActionRow kEventActions[] = {{"created", "registered"},
                                                   {"changed", "changed"},
                                                   {"deleted", "deregistered"},
                                                   {"restarted", "restarted"}};
constexpr std::span<const EventActionRow> EventActionRow::table() { return kEventActions; }

struct ProblemKindRow {
  std::string_view name{};

  static constexpr std::span<const ProblemKindRow> table();
};
inline constexpr ProblemKindRow kProblemKinds[] = {{"errors"}, {"slow"}, {"check"}, {"host"}, {"cluster"}};
constexpr std::span<const ProblemKindRow> ProblemKindRow::table() { return kProblemKinds; }

struct ActionKindRow {
  std::string_view name{};

  static constexpr std::span<const ActionKindRow> table();
};
inline constexpr ActionKindRow kActionKinds[] = {{"probe"}, {"allow"}, {"undo"}, {"command"}, {"advice"}};
constexpr std::span<const ActionKindRow> ActionKindRow::table() { return kActionKinds; }

}  // namespace mesh::model
