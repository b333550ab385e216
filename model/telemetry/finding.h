// What `meshctl doctor` tells: one thing that was looked at on a host, and how it is. Plain values; any thread.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/schema/table_name.h"

namespace mesh::model {

#define MESH_FINDING_LEVEL_VALUES(E) E(0, Ok, "ok") E(1, Warning, "warning") E(2, Error, "error")
MESH_ENUM(FindingLevel, std::uint8_t, MESH_FINDING_LEVEL_VALUES)

// A literal or a column needs model/telemetry/checks.h.
using CheckName = TableName<struct CheckRow>;

// The object of a finding, for code; `where` describes it for people. Empty for the whole host.
#define MESH_FINDING_SUBJECT_FIELDS(F)                                                   \
  F(1, std::string, service, "Service", "", kOmitEmpty)                                  \
  F(2, std::string, instance, "Instance", "its ID", kOmitEmpty)                          \
  F(3, std::string, node, "Node", "the other host, or that of the instance", kOmitEmpty) \
  F(4, std::string, source, "Source", "the caller of the service", kOmitEmpty)           \
  F(5, std::string, route, "Route", "the rule of the service's routes", kOmitEmpty)
struct FindingSubject {
  MESH_MESSAGE(FindingSubject, MESH_FINDING_SUBJECT_FIELDS)
};

#define MESH_FINDING_FIELDS(F)                                                       \
  F(1, FindingLevel, level, "Level", "ok, warning or error")                         \
  F(2, CheckName, check, "Check", "what was looked at: ports, clock, dns, ...")      \
  F(3, std::string, where, "Where", "port, file, server or service")                 \
  F(4, std::string, what, "What", "how it is")                                       \
  F(5, std::string, fix, "Fix", "what to do; empty if nothing")                      \
  F(6, std::string, cause, "Cause", "an ErrorCause by name, for some findings", kOmitEmpty) \
  F(7, FindingSubject, subject, "Subject", "for some findings", kOmitEmpty)
struct Finding {
  MESH_MESSAGE(Finding, MESH_FINDING_FIELDS)
};
// A finding that names no cause, as in releases up to 0.3.0, is judged by its text.
[[nodiscard]] bool has_cause(const Finding& finding, ErrorCause cause);

#define MESH_DIAGNOSIS_FIELDS(F)                                                     \
  F(1, std::string, node, "Node", "of the host")                                     \
  F(2, ListOf<Finding>, findings, "Findings", "in the order of looking")
struct Diagnosis {
  MESH_MESSAGE(Diagnosis, MESH_DIAGNOSIS_FIELDS)
};

struct DescriptorFacts {
  std::size_t open = 0;
  std::size_t limit = 0;
  int pid = 0;
  bool server = false;
  bool exhausted = false;  // an operation has just failed for lack of a descriptor
};
// Empty unless the daemon is at or near its file descriptor limit.
[[nodiscard]] std::optional<Finding> descriptor_finding(const DescriptorFacts& facts);

inline constexpr std::uint64_t kDiskFreeWarning = std::uint64_t{256} << 20;
inline constexpr std::uint64_t kDiskFreeError = std::uint64_t{16} << 20;
// Sizes are in bytes. `wanted` raises the warning threshold.
[[nodiscard]] Finding disk_space_finding(std::string path, std::uint64_t available, std::uint64_t total, std::uint64_t wanted = 0);

// For a check that could not run. It has no fix, because nothing is known to be wrong.
[[nodiscard]] Finding not_checked(CheckName check, std::string where, std::string_view cause);
[[nodiscard]] Finding not_checked(CheckName check, std::string where, const Error& why);

}  // namespace mesh::model
