// Flows: who has called whom, as the agents of the called services saw it. Only callers with a proven identity are in it.
//
// FlowTable keeps them within bounds: paths as templates (path_template.h), fewer of them where there are many, and the rows that
// were not seen for longest go when it is full. Values; FlowTable belongs to one thread.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/service/service.h"
#include "model/telemetry/caller_record.h"

namespace mesh::model {

inline constexpr std::size_t kFlowsOfAgentMax = 8'192;
inline constexpr std::size_t kFlowsToldMax = 16'384;      // in one answer
inline constexpr Duration kFlowKept = hours(30 * 24);     // since it was seen last

// What the current policy decides (flow_verdict.h). Conditional: it depends on what the record omits, such as a token.
#define MESH_CURRENT_VERDICT_VALUES(E)                                                                       \
  E(0, Unknown, "unknown") E(1, Allowed, "allowed") E(2, Granted, "granted") E(3, Audited, "audited")        \
  E(4, Denied, "denied") E(5, Conditional, "conditional")
MESH_ENUM(CurrentVerdict, std::uint8_t, MESH_CURRENT_VERDICT_VALUES)

#define MESH_FLOW_FIELDS(F)                                                                                  \
  F(1, std::string, source, "Source", "who calls: a service, node/NAME or person/NAME")                      \
  F(2, std::string, destination, "Destination", "the service called")                                        \
  F(3, Protocol, protocol, "Protocol", "tcp: connections; http: requests, of gRPC, too")                     \
  F(4, std::string, method, "Method", "of HTTP; other: an unusual one", kOmitEmpty)                                              \
  F(5, std::string, path, "Path", "of HTTP: {} is an id, {*} any segment, * at the end all that follows", kOmitEmpty)\
  F(6, WallTime, first_seen, "FirstSeen", "")                                                                \
  F(7, WallTime, last_seen, "LastSeen", "")                                                                  \
  F(8, std::uint64_t, count, "Count", "since then")                                                          \
  F(9, std::uint64_t, refused, "Refused", "of these, by policy: all or none", kOmitEmpty)                    \
  F(10, std::uint64_t, audited, "Audited", "of these, let through by an audit alone", kOmitEmpty)             \
  F(11, std::uint64_t, granted, "Granted", "of these, let through by a grant: all or none", kOmitEmpty) \
  F(20, CurrentVerdict, current, "Current", "only in API responses: the verdict of the current policy", kOmitEmpty) \
  F(21, ListOf<std::string>, groups, "Groups", "only in API responses: a person's groups that the mesh knows, as group/NAME", kOmitEmpty)
struct Flow {
  MESH_MESSAGE(Flow, MESH_FLOW_FIELDS)
};

inline constexpr std::string_view kOtherMethod = "other";

// What policy made of it. Rows of one are never joined with those of another: a path that was refused would hide among others.
enum class Verdict : std::uint8_t { Allowed, Granted, Refused };
[[nodiscard]] Verdict verdict_of(const Flow& flow);

// What makes two flows the same.
struct FlowKey {
  std::string destination;
  std::string source;
  std::string method;  // empty: connections
  Verdict verdict = Verdict::Allowed;
  std::string path;
  friend auto operator<=>(const FlowKey&, const FlowKey&) = default;
};
[[nodiscard]] FlowKey key_of(const Flow& flow);

// To have seen both. REQUIRES an `into` that has been seen.
void add_flow(Flow& into, const Flow& more);

// One for each caller and service, without method and path.
[[nodiscard]] std::vector<Flow> pairs_of(const std::vector<Flow>& flows);

class FlowTable {
 public:
  // kept: the rows of one that there was.
  explicit FlowTable(std::size_t rows_max, const std::vector<Flow>& kept = {});

  void add(const Flow& seen);
  // Those that were not seen since.
  void forget(WallTime before);

  // Those that changed after this revision.
  [[nodiscard]] std::vector<Flow> rows(std::uint64_t after = 0) const;
  [[nodiscard]] std::size_t size() const { return rows_.size(); }
  // Each change has a number: of the last one, of the last new row, of the last row that is gone.
  [[nodiscard]] std::uint64_t revision() const { return revision_; }
  [[nodiscard]] std::uint64_t added_at() const { return added_at_; }
  [[nodiscard]] std::uint64_t gone_at() const { return gone_at_; }
  // Rows that went since it was full.
  [[nodiscard]] std::uint64_t left_out() const { return left_out_; }
  // How often the paths of a group were folded, which costs far more than adding a row.
  [[nodiscard]] std::uint64_t folds() const { return folds_; }

 private:
  struct Row {
    Flow flow;
    std::uint64_t revision = 0;
  };
  using Rows = std::map<FlowKey, Row>;
  using Group = std::vector<Rows::iterator>;  // one method and verdict between two services
  void change(Row& row, const Flow& seen);
  [[nodiscard]] Group group_of(const FlowKey& key);
  void fold(const Group& group, std::string_view added);
  void turn(const Rows::iterator& row, const std::string& path);
  void make_room();

  std::size_t rows_max_;
  Rows rows_;
  std::uint64_t revision_ = 0;
  std::uint64_t added_at_ = 0;
  std::uint64_t gone_at_ = 0;
  std::uint64_t left_out_ = 0;
  std::uint64_t folds_ = 0;
};

// ---- between agents and servers (protocol.h)

inline constexpr std::string_view kFlowReportPath = "/mesh.Server/FlowReport";  // FlowReport -> FlowReportResponse
inline constexpr std::string_view kFlowsPath = "/mesh.Server/Flows";            // FlowsRequest -> FlowsResponse

// whole: these are all that the agent has; else they take the place of those that it has told before.
#define MESH_FLOW_REPORT_FIELDS(F)                                                                           \
  F(1, bool, whole, "Whole", "")                                                                             \
  F(2, ListOf<Flow>, flows, "Flows", "")                                                                     \
  F(3, ListOf<DirectFlow>, direct, "Direct", "like Flows: each replaces the row that was reported before")   \
  F(4, ListOf<HostPorts>, ports, "Ports", "of all local services that have a port, in every report")         \
  F(5, WallTime, since, "Since", "the agent has recorded flows since then; 0: it does not say")              \
  F(6, WallTime, lost_at, "LostAt", "when it last dropped a row or a call")                                  \
  F(7, std::uint64_t, watched_hash, "WatchedHash", "of the addresses that it watches")                       \
  F(8, std::string, watch_fault, "WatchFault", "why it cannot see its processes' short direct connections")
struct FlowReport {
  MESH_MESSAGE(FlowReport, MESH_FLOW_REPORT_FIELDS)
};
#define MESH_FLOW_REPORT_RESPONSE_FIELDS(F)                                                                  \
  F(1, bool, wants_all, "WantsAll", "this leader knows nothing of the agent yet")                            \
  F(2, std::uint64_t, watched_hash, "WatchedHash", "0: there is nothing to watch")                           \
  F(3, ListOf<WatchedAddress>, watched, "Watched", "only if the report has another hash")
struct FlowReportResponse {
  MESH_MESSAGE(FlowReportResponse, MESH_FLOW_REPORT_RESPONSE_FIELDS)
};

#define MESH_FLOWS_REQUEST_FIELDS(F)                                                                         \
  F(1, std::string, service, "Service", "that calls or is called; empty: all")                               \
  F(2, Duration, since, "Since", "seen at most so long ago; 0: ever")                                        \
  F(3, bool, ports_only, "PortsOnly", "return only Ports, and only those that are counted, closed or local")
struct FlowsRequest {
  MESH_MESSAGE(FlowsRequest, MESH_FLOWS_REQUEST_FIELDS)
};
#define MESH_FLOWS_RESPONSE_FIELDS(F)                                                                        \
  F(1, ListOf<Flow>, flows, "Flows", "by destination and source")                                            \
  F(2, std::uint64_t, left_out, "LeftOut", "beyond the most that are told", kOmitEmpty)                      \
  F(3, ListOf<DirectFlow>, direct, "Direct", "connections that bypass the mesh", kOmitEmpty)                 \
  F(4, ListOf<HostPorts>, ports, "Ports", "of the requested service, from the hosts that report now", kOmitEmpty) \
  F(5, std::optional<RecordCoverage>, coverage, "Coverage", "absent if the leader is of an older release", kOmitEmpty)
struct FlowsResponse {
  MESH_MESSAGE(FlowsResponse, MESH_FLOWS_RESPONSE_FIELDS)
};

// Whether the text names a service or a node, in this cluster or in a peer, or a person.
[[nodiscard]] bool is_valid_caller(std::string_view text);

}  // namespace mesh::model
