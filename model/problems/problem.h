// An entry of /v1/mesh/problems: one cause of trouble, its evidence and the next action. Plain values; any
// thread.
#pragma once

#include "base/schema/table_name.h"
#include "model/problems/silence.h"
#include "model/telemetry/traffic_slice.h"

namespace mesh::model {

// These are text on the wire, so that an agent can show those of a newer server. A literal or a column needs
// model/problems/problem_names.h.
using ProblemRule = TableName<struct ProblemRuleRow>;
using ProblemKind = TableName<struct ProblemKindRow>;
using EventKind = TableName<struct EventKindRow>;
using EventAction = TableName<struct EventActionRow>;
using ActionKind = TableName<struct ActionKindRow>;

#define MESH_AFFECTED_CALLER_FIELDS(F)                                                 \
  F(1, std::string, name, "Name", "")                                                  \
  F(2, std::string, via, "Via", "the service that it calls on the way to the problem") \
  F(3, double, errors, "Errors", "share of those calls")                               \
  F(4, double, p99, "P99", "seconds")
struct AffectedCaller {
  MESH_MESSAGE(AffectedCaller, MESH_AFFECTED_CALLER_FIELDS)
};

#define MESH_COMMON_FACTOR_FIELDS(F)                                          \
  F(1, std::string, dimension, "Dimension", "the name of a TrafficDimension") \
  F(2, std::string, value, "Value", "")                                       \
  F(3, double, share, "Share", "of the failed or slow calls")                 \
  F(4, double, call_share, "CallShare", "of all calls")
struct CommonFactor {
  MESH_MESSAGE(CommonFactor, MESH_COMMON_FACTOR_FIELDS)
};

// Something that happened in the mesh and may have caused a problem.
#define MESH_PROBLEM_EVENT_FIELDS(F)                                                                        \
  F(1, WallTime, time, "Time", "")                                                                          \
  F(2, EventKind, kind, "Kind", "a history kind, such as intention, service-router or service; or restart") \
  F(3, std::string, name, "Name", "of the object; an instance is NODE/ID")                                  \
  F(4, EventAction, action, "Action", "created, changed, deleted or restarted")                             \
  F(5, ListOf<std::string>, services, "Services", "that it concerns; * for all")                            \
  F(6, std::string, node, "Node", "", kOmitEmpty)                                                           \
  F(7, std::string, summary, "Summary", "one sentence")                                                     \
  F(8, std::uint64_t, change, "Change", "its index in the history", kOmitEmpty)                             \
  F(9, bool, undoable, "Undoable", "an undo would succeed now")                                             \
  F(10, std::string, instance, "Instance", "its ID on Node, if the object is one", kOmitEmpty)              \
  F(11, std::string, source, "Source", "of an intention or grant", kOmitEmpty)                              \
  F(12, std::string, destination, "Destination", "of an intention or grant", kOmitEmpty)                    \
  F(13, bool, passing, "Passing", "a check began to pass", kOmitEmpty)
struct ProblemEvent {
  MESH_MESSAGE(ProblemEvent, MESH_PROBLEM_EVENT_FIELDS)
};

#define MESH_PROBLEM_ACTION_FIELDS(F)                                                         \
  F(1, ActionKind, kind, "Kind", "probe, allow, undo, command or advice")                     \
  F(2, std::string, text, "Text", "one sentence")                                             \
  F(3, std::string, command, "Command", "a shell command that works on any host", kOmitEmpty) \
  F(4, std::string, source, "Source", "of a probe or allow", kOmitEmpty)                      \
  F(5, std::string, destination, "Destination", "of a probe or allow", kOmitEmpty)            \
  F(6, std::uint64_t, change, "Change", "to undo", kOmitEmpty)
struct ProblemAction {
  MESH_MESSAGE(ProblemAction, MESH_PROBLEM_ACTION_FIELDS)
};

#define MESH_SILENCE_MARK_FIELDS(F)             \
  F(1, std::string, id, "ID", "of the silence") \
  F(2, WallTime, until, "Until", "")            \
  F(3, std::string, why, "Why", "")
struct SilenceMark {
  MESH_MESSAGE(SilenceMark, MESH_SILENCE_MARK_FIELDS)
};

// A figure is absent if it was not measured.
#define MESH_HOP_FIGURES_FIELDS(F)                                                                        \
  F(1, std::optional<double>, time, "Time", "mean seconds per request or turn", kOmitEmpty)               \
  F(2, std::optional<double>, errors, "Errors", "share of calls", kOmitEmpty)                             \
  F(3, std::optional<double>, error_replies, "ErrorReplies", "share of a database's replies", kOmitEmpty) \
  F(4, std::optional<double>, round_trip, "RoundTrip", "seconds between the two hosts", kOmitEmpty)       \
  F(5, std::optional<double>, rate, "Rate", "requests or turns per second", kOmitEmpty)
struct HopFigures {
  MESH_MESSAGE(HopFigures, MESH_HOP_FIGURES_FIELDS)
};

#define MESH_PROBLEM_HOP_FIELDS(F)                        \
  F(1, std::string, source, "Source", "")                 \
  F(2, std::string, destination, "Destination", "")       \
  F(3, HopFigures, before, "Before", "the problem began") \
  F(4, HopFigures, now, "Now", "")
struct ProblemHop {
  MESH_MESSAGE(ProblemHop, MESH_PROBLEM_HOP_FIELDS)
};

#define MESH_PROBLEM_FIELDS(F)                                                                   \
  F(1, std::string, id, "ID", "the same for as long as the problem lasts")                       \
  F(2, ProblemSeverity, severity, "Severity", "")                                                \
  F(3, ProblemKind, kind, "Kind", "errors, slow, check, host or cluster")                        \
  F(4, std::string, title, "Title", "the symptom")                                               \
  F(5, std::string, cause, "Cause", "one or two sentences; says so if the cause is unknown")     \
  F(6, ProblemRule, rule, "Rule", "the rule that named the cause; unknown if none did")          \
  F(7, std::string, service, "Service", "the deepest affected service", kOmitEmpty)              \
  F(8, std::string, node, "Node", "the host at fault", kOmitEmpty)                               \
  F(9, WallTime, since, "Since", "")                                                             \
  F(10, ListOf<std::string>, services, "Services", "every affected service, callers included")   \
  F(11, ListOf<AffectedCaller>, callers, "Callers", "nearest first")                             \
  F(12, ListOf<CommonFactor>, common, "Common", "most specific first")                           \
  F(13, ListOf<std::string>, evidence, "Evidence", "sentences with the figures")                 \
  F(14, ListOf<ProblemEvent>, events, "Events", "just before it began; most likely cause first") \
  F(15, ListOf<ProblemAction>, actions, "Actions", "best first")                                 \
  F(16, std::optional<SilenceMark>, silence, "Silence", "set while it is silenced", kOmitEmpty)  \
  F(17, bool, denial, "Denial", "Service denies a caller, and is not failing", kOmitEmpty)       \
  F(18, ListOf<ProblemHop>, path, "Path", "from the harmed caller to the cause", kOmitEmpty)     \
  F(19, std::string, resource, "Resource", "that ran short: the name of a Resource", kOmitEmpty) \
  F(30, bool, has_traffic, "HasTraffic", "the text describes calls", kHidden)                    \
  F(31, ListOf<std::string>, named_services, "NamedServices", "also in the text", kHidden)       \
  F(32, ListOf<std::string>, named_nodes, "NamedNodes", "in the text", kHidden)                  \
  F(33, ListOf<std::string>, named_agents, "NamedAgents", "whose findings it quotes", kHidden)   \
  F(34, ListOf<EventKind>, named_kinds, "NamedKinds", "of the changes in the text", kHidden)
struct Problem {
  MESH_MESSAGE(Problem, MESH_PROBLEM_FIELDS)
};

#define MESH_PROBLEM_LIST_FIELDS(F)                                                                   \
  F(1, ListOf<Problem>, problems, "Problems", "worst first")                                          \
  F(2, WallTime, time, "Time", "of the newest data")                                                  \
  F(3, bool, stale, "Stale", "problems may be missing")                                               \
  F(4, std::string, stale_reason, "StaleReason", "")                                                  \
  F(5, bool, filtered, "Filtered", "ACLs hid problems or details")                                    \
  F(6, ListOf<std::string>, unreported_nodes, "UnreportedNodes", "hosts whose calls are not counted") \
  F(7, std::string, hash, "Hash", "changes when a problem begins, ends or gets another cause")        \
  F(8, ListOf<ProblemSilence>, silences, "Silences", "if the request asks for them", kHidden)
struct ProblemList {
  MESH_MESSAGE(ProblemList, MESH_PROBLEM_LIST_FIELDS)
};

}  // namespace mesh::model
