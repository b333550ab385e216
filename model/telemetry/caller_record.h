// The parts of the record of callers other than flows (flow.h): connections that bypass the mesh, the state
// of each host's ports, and what the record lacks. Plain values; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/service/service.h"

namespace mesh::model {

// Connections to a service's own port.
//
// Two hosts can see them. The service's host knows only the client's address, and reports a row without a
// source. The caller's host knows the process, and reports a row with a source and its own node name. The
// leader answers with the second kind, and with those of the first kind that the second does not explain.
//
// A closed port still admits its own host, so `same_host` connections are at risk only once they are
// captured.
#define MESH_DIRECT_FLOW_FIELDS(F)                                                                      \
  F(1, std::string, destination, "Destination", "the service called")                                   \
  F(2, std::string, address, "Address", "of the client, if only the service's host saw it", kOmitEmpty) \
  F(3, std::string, node, "Node", "the caller's host, if it is a member", kOmitEmpty)                   \
  F(4, std::string, source, "Source", "the process's identity: a service, or node/NAME", kOmitEmpty)    \
  F(5, std::string, unit, "Unit", "the process's systemd unit, or else its control group", kOmitEmpty)  \
  F(6, WallTime, first_seen, "FirstSeen", "")                                                           \
  F(7, WallTime, last_seen, "LastSeen", "when one last began or was open")                              \
  F(8, std::uint64_t, count, "Count", "connections since then")                                         \
  F(9, std::uint64_t, refused, "Refused", "of these, by a closed port", kOmitEmpty)                     \
  F(10, std::uint32_t, open, "Open", "connections that are open now", kOmitEmpty)                       \
  F(11, bool, captured, "Captured", "the unit's new connections now go through the mesh", kOmitEmpty)   \
  F(12, bool, same_host, "SameHost", "they went to an address of the caller's own host", kOmitEmpty)
struct DirectFlow {
  MESH_MESSAGE(DirectFlow, MESH_DIRECT_FLOW_FIELDS)
};

// How other hosts can reach the ports of a service's instances on one host. With several instances or ports,
// each field describes the one that is least favorable to its claim.
#define MESH_PORT_REACH_VALUES(E) E(0, Unknown, "unknown") E(1, Network, "network") E(2, Local, "local")
MESH_ENUM(PortReach, std::uint8_t, MESH_PORT_REACH_VALUES)

#define MESH_HOST_PORTS_FIELDS(F)                                                                        \
  F(1, std::string, service, "Service", "")                                                              \
  F(2, std::string, node, "Node", "set by the leader")                                                   \
  F(3, Exposure, exposure, "Exposure", "the mildest that the kernel enforces on them")                   \
  F(4, std::optional<Exposure>, declared, "Declared",                                                    \
    "the strictest in the host's files; absent: a file does "                                            \
    "not declare all of the ports",                                                                      \
    kOmitEmpty)                                                                                          \
  F(5, PortReach, reach, "Reach",                                                                        \
    "local: one listens only on loopback or a Unix socket; unknown: nothing listens")                    \
  F(6, WallTime, counted_since, "CountedSince", "direct connections have been counted since then",       \
    kOmitEmpty)                                                                                          \
  F(7, std::string, fault, "Fault", "why the wanted exposure is not enforced", kOmitEmpty)               \
  F(8, bool, all_local, "AllLocal", "none of them listens beyond loopback or a Unix socket", kOmitEmpty) \
  F(9, bool, misses_own, "MissesOwn", "short connections of the host's own processes go unseen", kOmitEmpty)
struct HostPorts {
  MESH_MESSAGE(HostPorts, MESH_HOST_PORTS_FIELDS)
};

// An address at which the agents of all hosts record the direct connections of their own processes.
#define MESH_WATCHED_ADDRESS_FIELDS(F)                   \
  F(1, std::string, address, "Address", "with the port") \
  F(2, std::string, service, "Service", "")
struct WatchedAddress {
  MESH_MESSAGE(WatchedAddress, MESH_WATCHED_ADDRESS_FIELDS)
};

#define MESH_RECORD_GAP_FIELDS(F)                                                                   \
  F(1, std::string, node, "Node", "the host concerned, if any", kOmitEmpty)                         \
  F(2, std::string, text, "Text", "what is missing and why, as a sentence without a full stop")     \
  F(3, std::string, service, "Service", "the service concerned, if the text names one", kOmitEmpty) \
  F(4, bool, paths_only, "PathsOnly", "HTTP paths are missing, but no caller is", kOmitEmpty)
struct RecordGap {
  MESH_MESSAGE(RecordGap, MESH_RECORD_GAP_FIELDS)
};

// Without gaps, the record has every call through the mesh from `since` to `until`.
#define MESH_RECORD_COVERAGE_FIELDS(F)                                                                     \
  F(1, WallTime, since, "Since", "")                                                                       \
  F(2, WallTime, until, "Until", "")                                                                       \
  F(3, ListOf<RecordGap>, gaps, "Gaps", "")                                                                \
  F(4, ListOf<std::string>, uncounted, "Uncounted",                                                        \
    "services with a host that counts no direct connections", kOmitEmpty)                                  \
  F(5, WallTime, direct_since, "DirectSince", "the other services' direct callers are known from then on", \
    kOmitEmpty)
struct RecordCoverage {
  MESH_MESSAGE(RecordCoverage, MESH_RECORD_COVERAGE_FIELDS)
};

}  // namespace mesh::model
