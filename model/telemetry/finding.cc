#include "model/telemetry/finding.h"

#include <algorithm>
#include <cerrno>

#include "base/text/message_decoder.h"
#include "model/telemetry/checks.h"

namespace mesh::model {

MESH_ENUM_TABLE(FindingLevel, MESH_FINDING_LEVEL_VALUES)
MESH_MESSAGE_TABLE(FindingSubject, MESH_FINDING_SUBJECT_FIELDS)
MESH_MESSAGE_TABLE(Finding, MESH_FINDING_FIELDS)
MESH_MESSAGE_TABLE(Diagnosis, MESH_DIAGNOSIS_FIELDS)

std::optional<Finding> descriptor_finding(const DescriptorFacts& facts) {
  constexpr std::size_t kFreeMin = 8;  // one request can need several
  constexpr std::size_t kPackagedLimit = 262'144;
  const bool at_limit = facts.exhausted || facts.open + kFreeMin > facts.limit;
  if (!at_limit && facts.open < facts.limit - facts.limit / 10) return std::nullopt;
  const std::size_t wanted = std::max(2 * facts.limit, kPackagedLimit);
  return Finding{at_limit ? FindingLevel::Error : FindingLevel::Warning, "descriptors", "this host",
                 fmt::format("{} file descriptors are open and the limit is {}{}", facts.open, facts.limit,
                             at_limit ? ": the daemon cannot accept connections or open files" : ""),
                 fmt::format("run 'prlimit --pid {0} --nofile={1}' now, and set LimitNOFILE={1} with 'systemctl edit {2}'; "
                             "or close unused connections to the daemon",
                             facts.pid, wanted, facts.server ? "meshd-server" : "meshd")};
}

Finding disk_space_finding(std::string path, std::uint64_t available, std::uint64_t total, std::uint64_t wanted) {
  const std::string space = fmt::format("{} MiB of {} MiB free", available >> 20, total >> 20);
  if (available >= kDiskFreeWarning + wanted) return {FindingLevel::Ok, "data", std::move(path), space, {}};
  return {available < kDiskFreeError ? FindingLevel::Error : FindingLevel::Warning, "data", std::move(path), space,
          "free some disk space; on a full disk, writes and certificate renewals fail"};
}

Finding not_checked(CheckName check, std::string where, std::string_view cause) {
  return {FindingLevel::Warning, check, std::move(where), fmt::format("not checked: {}", cause), {}};
}

Finding not_checked(CheckName check, std::string where, const Error& why) {
  Finding finding = not_checked(check, std::move(where), why.message);
  if (why.errno_value == EMFILE) finding.cause = cause_name(ErrorCause::DescriptorLimit);
  return finding;
}

bool has_cause(const Finding& finding, ErrorCause cause) {
  return finding.cause.empty() ? message_reports(finding.what, cause) : finding.cause == cause_name(cause);
}

}  // namespace mesh::model
