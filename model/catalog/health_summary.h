// Instance counts by service and node, for /v1/mesh/summary. Pure; any thread.
#pragma once

#include "model/acl/viewer.h"
#include "model/catalog/row_table.h"
#include "model/cluster/member.h"
#include "model/problems/problem.h"

namespace mesh::model {

inline constexpr std::string_view kSummaryPath = "/mesh.Server/Summary";
inline constexpr std::size_t kSummaryChecksMax = 100;
inline constexpr std::size_t kSummaryOutputBytesMax = 512;

#define MESH_SUMMARY_REQUEST_FIELDS(F)          \
  F(1, Viewer, viewer, "Viewer", "")            \
  F(2, bool, omit_services, "OmitServices", "") \
  F(3, bool, omit_nodes, "OmitNodes", "")
struct SummaryRequest {
  MESH_MESSAGE(SummaryRequest, MESH_SUMMARY_REQUEST_FIELDS)
};

#define MESH_SERVICE_COUNTS_FIELDS(F)                                                      \
  F(1, std::string, name, "Name", "")                                                      \
  F(2, ListOf<std::string>, tags, "Tags", "")                                              \
  F(3, std::optional<CheckStatus>, status, "Status", "none if ACLs hide every instance")   \
  F(4, std::uint32_t, instances, "Instances", "")                                          \
  F(5, std::uint32_t, passing, "Passing", "")                                              \
  F(6, std::uint32_t, warning, "Warning", "")                                              \
  F(7, std::uint32_t, critical, "Critical", "")                                            \
  F(8, std::optional<CheckStatus>, check_status, "CheckStatus", "Status without problems") \
  F(9, std::string, problem, "Problem", "the title of the worst", kOmitEmpty)              \
  F(20, std::uint32_t, drained, "Drained", "critical instances in maintenance mode", kOmitEmpty)
struct ServiceCounts {
  MESH_MESSAGE(ServiceCounts, MESH_SERVICE_COUNTS_FIELDS)
};

#define MESH_NODE_COUNTS_FIELDS(F)                                                                 \
  F(1, std::string, name, "Name", "")                                                              \
  F(2, std::string, address, "Address", "")                                                        \
  F(3, bool, server, "Server", "")                                                                 \
  F(4, CheckStatus, status, "Status", "")                                                          \
  F(5, std::uint32_t, instances, "Instances", "")                                                  \
  F(6, std::uint32_t, passing, "Passing", "")                                                      \
  F(7, std::uint32_t, warning, "Warning", "")                                                      \
  F(8, std::uint32_t, critical, "Critical", "")                                                    \
  F(9, std::optional<CheckStatus>, check_status, "CheckStatus", "Status without problems")         \
  F(10, std::string, problem, "Problem", "the title of the worst", kOmitEmpty)                     \
  F(20, std::uint32_t, drained, "Drained", "critical instances in maintenance mode", kOmitEmpty)   \
  F(21, bool, maintenance, "Maintenance", "the host is drained, and none of its own checks fails", \
    kOmitEmpty)                                                                                    \
  F(22, std::string, version, "Version", "of its agent", kOmitEmpty)
struct NodeCounts {
  MESH_MESSAGE(NodeCounts, MESH_NODE_COUNTS_FIELDS)
};

#define MESH_FAILING_CHECK_FIELDS(F)                 \
  F(1, std::string, node, "Node", "")                \
  F(2, std::string, service_name, "ServiceName", "") \
  F(3, std::string, service_id, "ServiceID", "")     \
  F(4, std::string, check_id, "CheckID", "")         \
  F(5, std::string, name, "Name", "")                \
  F(6, CheckStatus, status, "Status", "")            \
  F(7, std::string, output, "Output", "")
struct FailingCheck {
  MESH_MESSAGE(FailingCheck, MESH_FAILING_CHECK_FIELDS)
};

#define MESH_HEALTH_SUMMARY_FIELDS(F)                              \
  F(1, std::uint64_t, index, "Index", "")                          \
  F(2, bool, stale, "Stale", "computed from an agent's cache")     \
  F(3, std::string, stale_reason, "StaleReason", "")               \
  F(4, std::uint64_t, age_seconds, "AgeSeconds", "")               \
  F(5, bool, filtered, "Filtered", "ACLs hid some rows")           \
  F(6, ListOf<ServiceCounts>, services, "Services", "worst first") \
  F(7, ListOf<NodeCounts>, nodes, "Nodes", "worst first")          \
  F(8, ListOf<FailingCheck>, failing, "Failing", "worst first")    \
  F(9, std::uint64_t, failing_total, "FailingTotal", "")           \
  F(10, bool, traffic_known, "TrafficKnown", "Status takes traffic into account")
struct HealthSummary {
  MESH_MESSAGE(HealthSummary, MESH_HEALTH_SUMMARY_FIELDS)
};

// Whether all instances of this name are sidecars, which belong to another service.
[[nodiscard]] bool is_sidecar_service(const Catalog& catalog, std::string_view name);

// Whether the host is ephemeral and was stopped cleanly, as an autoscaler does to scale in.
[[nodiscard]] bool is_scaled_in(const Catalog& catalog, const RowTable<Member>& members,
                                const std::string& node_id);

// Linear in the size of the catalog, so call it off the event loops. Only servers have the members.
[[nodiscard]] HealthSummary summarize_health(const Catalog& catalog, const SummaryRequest& request,
                                             WallTime now, const RowTable<Member>& members = {});

// Completes a summary of checks with the problems that the same viewer sees. `list` is null if they are
// unknown.
void add_problems(HealthSummary& summary, const ProblemList* list);

}  // namespace mesh::model
