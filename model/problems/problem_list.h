// The RPC messages behind /v1/mesh/problems, and functions on a finished list. Pure; any thread.
#pragma once

#include "model/acl/viewer.h"
#include "model/problems/problem.h"
#include "model/problems/resources.h"
#include "model/telemetry/finding.h"

namespace mesh::model {

inline constexpr std::string_view kProblemsPath = "/mesh.Server/Problems";  // ProblemsRequest -> ProblemList
inline constexpr std::string_view kHostReportPath = "/mesh.Server/HostReport";

inline constexpr std::size_t kHostFindingsMax = 16;
inline constexpr std::size_t kHostFindingBytesMax = 512;  // of each text
inline constexpr std::size_t kHostRestartsMax = 64;
inline constexpr Duration kRestartReportPeriod = minutes(10);
// An unchanged report is repeated this often, which shows that the host can reach the leader.
inline constexpr Duration kHostReportRefresh = seconds(10);
inline constexpr Duration kHostReportRefreshMax = minutes(1);       // in a large cluster
inline constexpr Duration kDisabledHostReportRefresh = minutes(5);  // without remote diagnostics

#define MESH_PROBLEMS_REQUEST_FIELDS(F)                                                        \
  F(1, Viewer, viewer, "Viewer", "")                                                           \
  F(2, std::string, service, "Service", "only the problems affecting it")                      \
  F(3, std::string, hash, "Hash", "if the list still has it, the response has no other field") \
  F(4, bool, silences, "Silences", "return the silences instead of the problems")
struct ProblemsRequest {
  MESH_MESSAGE(ProblemsRequest, MESH_PROBLEMS_REQUEST_FIELDS)
};

#define MESH_REPORTED_FINDING_FIELDS(F) \
  F(1, Finding, finding, "Finding", "") \
  F(2, Duration, age, "Age", "since the agent first saw it")
struct ReportedFinding {
  MESH_MESSAGE(ReportedFinding, MESH_REPORTED_FINDING_FIELDS)
};

// The application of an instance has replaced its listening socket.
#define MESH_INSTANCE_RESTART_FIELDS(F)             \
  F(1, std::string, instance, "Instance", "its ID") \
  F(2, Duration, age, "Age", "since the agent noticed")
struct InstanceRestart {
  MESH_MESSAGE(InstanceRestart, MESH_INSTANCE_RESTART_FIELDS)
};

// Times are relative, so that a host's wrong clock does not distort them.
#define MESH_HOST_REPORT_FIELDS(F)                                                                 \
  F(1, bool, enabled, "Enabled", "remote diagnostics are on; otherwise it is empty")               \
  F(2, Duration, uptime, "Uptime", "of the agent's process")                                       \
  F(3, ListOf<ReportedFinding>, findings, "Findings", "errors first")                              \
  F(4, ListOf<InstanceRestart>, restarts, "Restarts", "within kRestartReportPeriod, newest first") \
  F(5, ListOf<ResourceReport>, resources, "Resources", "none from released agents")
struct HostReport {
  MESH_MESSAGE(HostReport, MESH_HOST_REPORT_FIELDS)
};

#define MESH_HOST_REPORT_RECEIPT_FIELDS(F) \
  F(1, Duration, refresh, "Refresh", "when to repeat an unchanged report; 0: kHostReportRefresh")
struct HostReportReceipt {
  MESH_MESSAGE(HostReportReceipt, MESH_HOST_REPORT_RECEIPT_FIELDS)
};

// Drops what exceeds the limits, and replaces control characters and invalid UTF-8 with '?'.
void sanitize(HostReport& report);

[[nodiscard]] bool affects_service(const Problem& problem, std::string_view service);
// For a service that the problem affects: whether it lowers that service's status. A denial marks only the
// callers.
[[nodiscard]] bool marks_service(const Problem& problem, std::string_view service);

// The value for `list.hash`. It ignores figures and times, which change with every step.
[[nodiscard]] std::string problem_list_hash(const ProblemList& list);

enum class ServerOutage : std::uint8_t { Unreachable, NoLeader, NoResponse, Rejected };
// The list that an agent returns when it cannot get the leader's.
[[nodiscard]] ProblemList outage_problem_list(ServerOutage outage, WallTime since);

}  // namespace mesh::model
